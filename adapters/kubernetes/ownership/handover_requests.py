"""Carries out a handover: within the write itself where the API server allows that, or else by a second request."""

import asyncio
import json
from dataclasses import replace
from typing import Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.connection.client import OutcomeUnknown
from adapters.kubernetes.connection.refusals import refusal
from adapters.kubernetes.connection.requests import Request, Verb
from adapters.kubernetes.drafting.drafts import Draft
from adapters.kubernetes.objects.fields import ALLOCATED, MISSING, Object
from adapters.kubernetes.objects.kinds import Address
from adapters.kubernetes.objects.managed_fields import (
    APPLY,
    Owner,
    Path,
    entries_of,
    manifest_of,
    owned_paths,
    value_at,
)
from adapters.kubernetes.ownership.handover import Handover
from remit import Unavailable

TRIES_MAX: Final = 15
_PAUSE_S: Final = 0.05


async def as_single_request(api: Api, draft: Draft, handover: Handover) -> Request | None:
    """Return the same write in the name of the only owner that it concerns, if a dry run shows the same result."""
    if draft.before is None or draft.after is None or len(handover.claims) != 1:
        return None
    owner = Owner.of(handover.claims[0])
    wanted = owned_paths(handover.entries_for(draft.after))
    if owner.subresource or owner not in wanted:
        return None
    request = replace(draft.request, manager=owner.manager)
    if owner.operation == APPLY:
        if ALLOCATED in str(draft.new):  # the manifest would fix a value that only the dry run has chosen
            return None
        request = Request(Verb.APPLY, manifest_of(draft.after, wanted[owner]), owner.manager)
    response = await request.dry_run(api, draft.address, draft.before)
    if response.status != 200:
        return None
    result = json.loads(response.body)
    has_same_owners = _present(result, owned_paths(entries_of(result))) == _present(result, wanted)
    has_same_content = replace(draft, after=result).new == draft.new
    has_same_secrets = result.get("data") == draft.after.get("data")
    return request if has_same_owners and has_same_content and has_same_secrets else None


async def hand_over(api: Api, address: Address, handover: Handover, stored: Object) -> Object:
    """Correct the managedFields of an object that was just written, and return it.

    Raises Rejected if the cluster refuses that for good, and OutcomeUnknown if it is worth another attempt.
    """
    try:
        for number in range(TRIES_MAX):
            if handover.is_complete(stored):
                return stored
            request = Request(Verb.MERGE, {"metadata": {"managedFields": handover.entries_for(stored)}})
            response = await request.write(api, address, stored)
            if response.status == 200:
                corrected: Object = json.loads(response.body)
                return corrected
            if response.status not in (404, 409):
                raise refusal(response, hide_values=address.kind.is_secret)
            await asyncio.sleep(_PAUSE_S * number)  # controllers update the status in a burst after a write
            live = await api.read(address.path)
            if live is None or live["metadata"]["uid"] != stored["metadata"]["uid"]:
                return stored
            stored = live
    except Unavailable:  # that would say that the write itself had no effect
        raise OutcomeUnknown("handover_failed") from None
    raise OutcomeUnknown("handover_failed")


def _present(stored: Object, owned: dict[Owner, set[Path]]) -> set[tuple[Owner, Path]]:
    """Leave out the fields that a manifest has set to null, which have an owner but no value."""
    return {(owner, path) for owner, paths in owned.items() for path in paths if value_at(stored, path) is not MISSING}
