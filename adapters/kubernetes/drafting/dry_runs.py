"""Asks the API server what a write would store."""

import asyncio
import json
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from adapters.kubernetes.connection.api import Api, default_namespace
from adapters.kubernetes.connection.client import Response
from adapters.kubernetes.connection.refusals import refusal, server_warnings
from adapters.kubernetes.connection.requests import Request, Verb, replacement
from adapters.kubernetes.drafting.drafts import Draft, KubeCall, earlier_drafts, planned_kinds
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import Address
from remit import ChangeAction, Rejected, Unavailable

WARNINGS_MAX: Final = 5
TRIES_MAX: Final = 8
PAUSE_S: Final = 0.05
BUSY: Final = "The object keeps changing between Remit's read and its request."
UNCHECKED: Final = "The cluster can check this fully only after the plan's earlier calls, and may add default values."


class Stale(Exception):
    """The object was written between the read and the request, so both must be repeated."""


async def dry_run(call: KubeCall, draft: Draft, live: Object | None, request: Request | None = None) -> Draft:
    """Return the draft with the server's result of its request, or of `request` in its place."""
    response = await (request or draft.request).dry_run(call.client, draft.address, live)
    if response.status == 409:
        raise Stale
    if response.status in (200, 201):
        return _with_result(draft, response)
    error = refusal(response, hide_values=draft.address.kind.is_secret)
    is_refused = isinstance(error, Rejected) or response.status == 404  # a kind that is not defined yet has no route
    if not (is_refused and _depends_on_plan(call, draft, response)):
        raise error
    if draft.before is None and f'namespaces "{draft.address.namespace}"' in error.message:
        await _validate_elsewhere(call, draft)
    return replace(draft, is_provisional=True, is_predicted=True, notes=(*draft.notes, UNCHECKED))


async def dry_run_in_plan(call: KubeCall, draft: Draft, live: Object | None) -> Draft:
    """Have the server validate `draft.after` and add its defaults, when the stored object is not `draft.before`."""
    after = draft.after
    assert after is not None
    address = draft.address
    if live is not None and dig(draft.before, "metadata", "uid") == live["metadata"]["uid"]:
        return await dry_run(call, draft, live, replacement(address, live, after))
    draft = replace(draft, is_predicted=True)
    if draft.before is not None and address.kind.label in ("Service", "Job"):
        return draft  # a creation would be refused for the values that the cluster has assigned
    metadata = {key: value for key, value in after["metadata"].items() if key not in ("uid", "resourceVersion")}
    try:
        return await dry_run(call, draft, None, Request(Verb.POST, after | {"metadata": metadata}))
    except Stale:  # the name is still taken, which the server tests last
        return replace(draft, notes=(*draft.notes, "The cluster may add default values."))


async def dry_run_on_latest(api: Api, address: Address, request_for: Callable[[Object], Request]) -> Response | None:
    """Dry-run a request on the object's latest version. Returns None if the object does not exist.

    A conflict says nothing about the request, so it is never returned.
    """
    for number in range(TRIES_MAX):
        await asyncio.sleep(PAUSE_S * number)
        live = await api.read(address.path)
        if live is None:
            return None
        response = await request_for(live).dry_run(api, address, live)
        if response.status != 409:
            return response
    raise Unavailable(message=BUSY)


def _with_result(draft: Draft, response: Response) -> Draft:
    warnings = [] if draft.address.kind.is_secret else server_warnings(response)[:WARNINGS_MAX]
    notes = (*draft.notes, *(f"The cluster warns: {text}" for text in warnings))
    return replace(draft, after=json.loads(response.body), notes=notes)


def _depends_on_plan(call: KubeCall, draft: Draft, response: Response) -> bool:
    """Whether an earlier call may remove the cause of the refusal, by creating a namespace or freeing a port."""
    message = response.body.decode(errors="replace")
    for earlier in earlier_drafts(call):
        frees = earlier.action is not ChangeAction.CREATE or earlier.address.kind.label == "ResourceQuota"
        if frees and ("already allocated" in message or "exceeded quota" in message):
            return True
        is_missed = (
            f'\\"{earlier.address.name}\\" not found' in message or f"{earlier.address.name} was found" in message
        )
        if earlier.action is ChangeAction.CREATE and is_missed and response.status in (403, 404):
            return True
    return draft.address.kind.label in {kind.label for kind in planned_kinds(call)}


async def _validate_elsewhere(call: KubeCall, draft: Draft) -> None:
    """Validation does not depend on the namespace, so an object for a future one is tried in the default one."""
    address = Address(draft.address.kind, default_namespace(call.settings), draft.address.name)
    body = draft.request.body | {"metadata": draft.request.body["metadata"] | {"namespace": address.namespace}}
    response = await Request(Verb.POST, body).dry_run(call.client, address, None)
    if response.status == 422 and b"denied" not in response.body:
        raise refusal(response, hide_values=address.kind.is_secret)
