"""Asks the cluster, before the approval, whether it would accept the undo of a write."""

import json
from dataclasses import replace
from functools import partial
from typing import Final

from adapters.kubernetes.connection.client import Response
from adapters.kubernetes.connection.refusals import refusal
from adapters.kubernetes.connection.requests import Request, Verb
from adapters.kubernetes.drafting.drafts import Draft, KubeCall, earlier_draft
from adapters.kubernetes.drafting.dry_runs import BUSY, dry_run_on_latest
from adapters.kubernetes.drafting.transitions import why_one_way
from adapters.kubernetes.objects.content import recreatable, visible, without_addresses
from adapters.kubernetes.objects.fields import Object, differences, dig, digest
from adapters.kubernetes.preview.adoption import why_undo_would_destroy
from remit import ChangeAction, Unavailable

RBAC_GROUP: Final = "rbac.authorization.k8s.io"
_LOCKED_OUT: Final = "Remit's own account gets its rights from it, and may be unable to restore it."


async def why_undo_is_refused(call: KubeCall, draft: Draft) -> str:
    """Return a sentence, or nothing if the account's rights and the cluster's policies allow the undo."""
    verb = {ChangeAction.CREATE: "delete", ChangeAction.DELETE: "create"}.get(draft.action)
    if verb is not None:
        is_allowed = await call.client.permission(verb, draft.address)
        if is_allowed is None:
            return f"The cluster did not say whether Remit's account may {verb} it again."
        if not is_allowed:
            return f"Remit's account may not {verb} it again."
    if reason := await why_undo_would_destroy(call, draft):
        return reason
    if draft.old is None:
        return ""
    if await _removes_own_rights(call, draft):
        return _LOCKED_OUT
    if reason := await why_one_way(call.client, draft):
        return reason
    if earlier_draft(call, draft.address) is not None:  # the content to restore is not stored yet
        return ""
    return await _why_content_is_refused(call, draft)


async def _why_content_is_refused(call: KubeCall, draft: Draft) -> str:
    response = await _try_current_content(call, draft)
    if response.status in (200, 201):
        return _why_rewritten(draft, json.loads(response.body))
    error = refusal(response)
    if isinstance(error, Unavailable):
        raise error
    if "attempting to grant RBAC permissions" in error.message:
        return "Remit's account may not grant these permissions again, because it does not hold them itself."
    # A name that is taken and a quota that is full are caused by the object that is about to be deleted.
    is_denied = response.status == 403 or "denied" in error.message
    if is_denied and "exceeded quota" not in error.message:
        return f"The cluster would refuse to restore it: {error.message}"
    return ""


def _why_rewritten(draft: Draft, tried: Object) -> str:
    """A webhook that replaces the current value on every update would also replace it in the undo."""
    rewritten = {each.path for each in differences(draft.old, visible(draft.address.kind, tried))}
    for each in draft.changed_fields:
        if each.path in rewritten:
            return f"An admission webhook would not let {each.path} return to its current value."
    return ""


async def _try_current_content(call: KubeCall, draft: Draft) -> Response:
    """Dry-run a write of the content that the undo would restore, so that RBAC and admission policies judge it."""
    assert draft.old is not None
    address = draft.address
    if draft.after is None:
        content = recreatable(address.kind, draft.old)
        if address.kind.label == "Service":
            content = without_addresses(content)
        recreate = partial(Request(Verb.POST, content).dry_run, call.client, address, None)
        return await call.client.rules.get((address.path, digest(content)), recreate)
    patch: Object = {}
    if address.kind.group == RBAC_GROUP:  # the server skips its escalation check if nothing changes
        patch = {"metadata": {"annotations": {"remit-undo-check": ""}}}
    response = await dry_run_on_latest(call.client, address, lambda live: Request(Verb.MERGE, patch))
    if response is None:  # it was deleted during the preview
        raise Unavailable(message=BUSY)
    return response


async def _removes_own_rights(call: KubeCall, draft: Draft) -> bool:
    address = draft.address
    is_account = address.kind.label == "ServiceAccount" and draft.after is None
    if not (is_account or (address.kind.group == RBAC_GROUP and _takes_away(draft))):
        return False
    user = await call.client.own_user()
    if is_account:
        return user.get("username") == f"system:serviceaccount:{address.namespace}:{address.name}"
    if "system:masters" in user.get("groups", ()):
        return False
    if address.kind.name.endswith("Binding"):
        return _binds(draft.old, user) and not _binds(draft.new, user)
    bindings = replace(address.kind, plural=f"{address.kind.name.lower()}bindings")
    listed = await call.client.read_if_possible(bindings.path(address.namespace)) or {}
    return any(dig(each, "roleRef", "name") == address.name and _binds(each, user) for each in listed.get("items", ()))


def _takes_away(draft: Draft) -> bool:
    """Whether a role or a binding loses any of its rules or subjects."""
    return any(
        item not in (dig(draft.new, section) or ())
        for section in ("rules", "subjects")
        for item in dig(draft.old, section) or ()
    )


def _binds(binding: Object | None, user: Object) -> bool:
    for subject in dig(binding, "subjects") or ():
        name = subject["name"]
        if subject["kind"] == "ServiceAccount":
            name = f"system:serviceaccount:{subject.get('namespace') or dig(binding, 'metadata', 'namespace')}:{name}"
        if name in (user.get("groups", ()) if subject["kind"] == "Group" else (user.get("username"),)):
            return True
    return False
