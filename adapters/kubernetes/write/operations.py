"""Previews a draft, sends it only while it is the approved one, and finds it again after a lost response."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from adapters.kubernetes.connection.client import OutcomeUnknown, Response
from adapters.kubernetes.connection.refusals import refusal
from adapters.kubernetes.connection.response_cache import now_s
from adapters.kubernetes.drafting.drafts import Draft, KubeCall, identity, record
from adapters.kubernetes.drafting.dropped_fields import report_dropped
from adapters.kubernetes.drafting.dry_runs import BUSY, PAUSE_S, TRIES_MAX, Stale
from adapters.kubernetes.drafting.omitted_fields import staying_fields
from adapters.kubernetes.drafting.proposals import DELETION_WAIT_S, address_of
from adapters.kubernetes.drafting.startups import startup_of
from adapters.kubernetes.objects.changed_passwords import without_unchanged_secrets
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import DEFINITION, Address, defined_kinds
from adapters.kubernetes.objects.managed_fields import entries_of
from adapters.kubernetes.objects.passwords import mask_value
from adapters.kubernetes.ownership.handover import Handover, handover_of, saved_handover, settled
from adapters.kubernetes.ownership.handover_requests import as_single_request, hand_over
from adapters.kubernetes.preview.budgets import BREAKS_BUDGET, within_budgets
from adapters.kubernetes.preview.consequences import is_final_removal, is_too_large_to_save
from adapters.kubernetes.preview.dependents import Dependents, find_dependents
from adapters.kubernetes.preview.previews import preview_of
from adapters.kubernetes.preview.replacements import DraftValues
from adapters.kubernetes.preview.surroundings import has_approved_surroundings, with_surroundings
from adapters.kubernetes.preview.undo_scope import as_saved, saved_scope, with_scope
from adapters.kubernetes.preview.users import Users, find_users
from adapters.kubernetes.workloads.replacements import vacancy_of
from adapters.kubernetes.write import sharing
from adapters.kubernetes.write.outcomes import has_landed, result_of
from remit import ErrorCode, Incomplete, Preview, Rejected, Result, Unavailable

POLL_S: Final = 0.25
SETTLE_S: Final = 2.0
EVICTION_PAUSE_S: Final = 1.0
DEFINITION_WAIT_S: Final = 15.0
_NOT_HANDED_OVER: Final = (
    "Remit still owns the fields that it set, so another tool's next deployment may fail. "
    "`remit doctor` gives the repair."
)


async def _holds_secret(call: KubeCall) -> bool:
    if not call.settings.mask_credentials:
        return False
    return bool(await asyncio.to_thread(mask_value, call.saved) != call.saved)


@dataclass(frozen=True)
class Operation:
    """The functions of a write or an undo. `draft` may raise Stale, and `changed` is the code for a mismatch."""

    draft: Callable[[KubeCall], Awaitable[Draft]]
    changed: str = ErrorCode.CURRENT_VALUE_CHANGED

    def functions(self) -> dict[str, Any]:
        """Return the options of `Write` or `Undo`. By default, the API server ends a request after 60 seconds."""
        functions: dict[str, Any] = {
            "preview": self.preview,
            "save": self.save,
            "apply": self.apply,
            "lookup": self.lookup,
        }
        functions |= {"complete": complete_handover, "holds_secret": _holds_secret}
        return functions | {"timeout_s": 120.0, "max_run_s": 60.0}

    async def preview(self, call: KubeCall) -> Preview:
        call = await sharing.for_preview(call)
        fresh_draft = await self._fresh_draft(call)
        preview = await self._preview_draft(call, fresh_draft)
        sharing.keep_for_write(call, fresh_draft)
        return preview

    async def _preview_draft(self, call: KubeCall, draft: Draft) -> Preview:
        deletes = draft.after is None and draft.before is not None
        if deletes and not await call.client.may("delete", draft.address):
            raise Rejected(ErrorCode.FORBIDDEN, f"Remit's account may not delete {draft.address}.")
        dependents = await find_dependents(call, draft) if deletes else Dependents()
        draft, dependents = await with_scope(call, draft, dependents)
        draft = replace(draft, staying=tuple(await staying_fields(call.client, draft)))
        users = await find_users(call, draft.address) if deletes else Users()
        preview = await preview_of(call, draft, dependents, users)
        if deletes:
            preview = with_surroundings(call, draft.address, preview, dependents, users)
        record(call, replace(draft, after=settled(draft)))
        former_state = preview.state | {"object": draft.former_state}
        if draft.deletes_pod and former_state == preview.state:
            former_state |= {BREAKS_BUDGET: True}  # an approval despite a broken budget holds once it has recovered
        preview = replace(preview, replacements=DraftValues(draft, call.args, call.client).replacements)
        return replace(preview, startup=startup_of(call, draft), former_state=former_state)

    async def save(self, call: KubeCall) -> Object:
        draft = await self._approved_draft(call)
        metadata = dig(draft.before, "metadata") or {}
        saved = {key: metadata.get(key) for key in ("uid", "resourceVersion", "generation")}
        saved |= {"manager": draft.request.manager, "is_final_removal": is_final_removal(draft)}
        checked = sharing.checked_write(call)
        saved |= await saved_scope(replace(call, client=checked.client) if checked else call, draft)
        if draft.before is not None:
            saved["identity"] = identity(draft.before)
        if handover := handover_of(draft):
            saved["handover"] = asdict(handover)
        if draft.before is not None and draft.deletes_pod:
            saved["vacancy"] = await vacancy_of(call.client, draft.address, draft.before)
        if is_too_large_to_save(draft):
            return saved
        before, after = draft.old, draft.new
        if call.settings.mask_credentials:
            before, after = await asyncio.to_thread(without_unchanged_secrets, before, after)
        return saved | {"before": before, "after": after, "owners": entries_of(draft.before)}

    async def apply(self, call: KubeCall) -> Result:
        if call.is_resend and saved_handover(call.saved) and (result := await _earlier_result(call)):
            return result
        try:
            return await self._send(call)
        except Rejected:
            # An earlier attempt may have landed after the lookup, and be the very change that stops this one.
            if call.is_resend and (result := await _earlier_result(call)):
                return result
            raise

    async def lookup(self, call: KubeCall) -> Result | Incomplete | None:
        address, live = await _read_target(call)
        if not has_landed(call, address, live):
            return None
        result = result_of(call, address, live)
        handover = saved_handover(call.saved)
        if live is None or handover is None or handover.is_complete(live):
            return result
        return Incomplete(result, _NOT_HANDED_OVER)

    async def _send(self, call: KubeCall) -> Result:
        for _ in range(TRIES_MAX):
            draft = await self._approved_draft(call)
            if call.is_resend and draft.after is None and draft.before is not None:
                await self._require_approved_surroundings(call, draft)
            draft = as_saved(call, draft)
            is_reused = sharing.discard_checked_write(call)
            draft = await within_budgets(call, draft)
            address = draft.address
            if draft.changes_nothing:
                return report_dropped(result_of(call, address, draft.before), draft)
            if draft.waits and await _wait_until_gone(call, address, DELETION_WAIT_S):
                raise Rejected("terminating", f"The old {address} is still being deleted.")
            handover = handover_of(draft)
            response = await _write(call, draft, handover)
            if response.status in (200, 201, 202):
                return await _finish(call, draft, handover, json.loads(response.body))
            if not 400 <= response.status < 500 or response.status == 408:
                raise OutcomeUnknown(f"http_{response.status}")
            if response.status == 429 and draft.request.evicts:  # a budget's status lags behind its pods
                await asyncio.sleep(EVICTION_PAUSE_S)
            elif response.status != 409 and not (is_reused and response.status == 404):
                raise refusal(response, hide_values=address.kind.is_secret)
        raise Unavailable(message=BUSY)

    async def _require_approved_surroundings(self, call: KubeCall, draft: Draft) -> None:
        """No preview precedes a resend, and the preconditions of a deletion cover only the object itself."""
        preview = await self._preview_draft(replace(call, planned={}), draft)
        if not has_approved_surroundings(call, preview):
            raise Rejected(self.changed, preview.difference or f"What depends on {draft.address} has changed.")

    async def _fresh_draft(self, call: KubeCall) -> Draft:
        for number in range(TRIES_MAX):
            with suppress(Stale):
                return await self.draft(call)
            await asyncio.sleep(PAUSE_S * number)  # controllers update the status in bursts
        raise Unavailable(message=BUSY)

    async def _approved_draft(self, call: KubeCall) -> Draft:
        checked = sharing.checked_write(call)
        draft = checked.draft if checked else await self._fresh_draft(call)
        is_as_approved = call.approved["object"] in (draft.state, draft.former_state)
        if not is_as_approved or draft.pin != call.approved.get("pin"):
            raise Rejected(self.changed, f"{draft.address} has changed since the approval, so nothing was written.")
        return draft


async def _write(call: KubeCall, draft: Draft, handover: Handover | None) -> Response:
    request = handover and await as_single_request(call.client, draft, handover)
    try:
        response = await (request or draft.request).write(call.client, draft.address, draft.before)
        if draft.fallback and response.status == 422 and b"already allocated" in response.body:
            response = await draft.fallback.write(call.client, draft.address, None)
        return response
    finally:  # a write without a response may have landed too
        sharing.note_write(call, draft)


async def original_address(call: KubeCall) -> Address:
    """Return the address of the object that an undo restores."""
    assert call.original is not None
    data = call.original.result.data
    kind = await call.client.kind_of(data["api_version"], data["kind"])
    return call.client.address(kind, data["namespace"], data["name"])


async def _read_target(call: KubeCall) -> tuple[Address, Object | None]:
    address = await address_of(call) if call.original is None else await original_address(call)
    return address, await call.client.read(address.path)


async def complete_handover(call: KubeCall) -> None:
    """Correct managedFields after a stored write. Fields that someone has changed since are no longer Remit's."""
    address, live = await _read_target(call)
    handover = saved_handover(call.saved)
    if handover is not None and live is not None and call.saved["uid"] in (None, live["metadata"]["uid"]):
        await hand_over(call.client, address, handover, live)


async def _earlier_result(call: KubeCall) -> Result | None:
    """Make the handover of a write that an earlier attempt has stored. Returns None if no attempt has."""
    address, live = await _read_target(call)
    if not has_landed(call, address, live):
        return None
    return await _handed_over(call, address, saved_handover(call.saved), live)


async def _handed_over(call: KubeCall, address: Address, handover: Handover | None, stored: Object | None) -> Result:
    """Make the handover, and return the write's result. The write has succeeded even if the cluster refuses this."""
    if handover is None or stored is None:
        return result_of(call, address, stored)
    try:
        stored = await hand_over(call.client, address, handover, stored)
    except Rejected as refused:
        result = result_of(call, address, stored)
        data = {**result.data, "unfinished": f"{_NOT_HANDED_OVER} {refused.message[:500]}"}
        return replace(result, data=data, notice=_NOT_HANDED_OVER)
    return result_of(call, address, stored)


async def _finish(call: KubeCall, draft: Draft, handover: Handover | None, response: Object) -> Result:
    """Give the next call of a plan a settled state. The write has succeeded, so no failure here may deny that."""
    stored: Object | None = response
    with suppress(Rejected, Unavailable):
        if draft.after is None or is_final_removal(draft):
            stored = None if response.get("kind") == "Status" and not draft.request.evicts else response
            stored = stored and await _wait_until_gone(call, draft.address, SETTLE_S)
        elif draft.address.kind.label == DEFINITION:
            await _wait_until_served(call, response)
    return await _handed_over(call, draft.address, handover, stored)


async def _wait_until_gone(call: KubeCall, address: Address, wait_s: float) -> Object | None:
    """Return the object if it is still being deleted after the wait."""
    until_s = now_s() + wait_s
    while True:
        live: Object | None = await call.client.read(address.path)
        if not dig(live, "metadata", "deletionTimestamp"):
            return None
        if now_s() >= until_s:
            return live
        await asyncio.sleep(POLL_S)


async def _wait_until_served(call: KubeCall, definition: Object) -> None:
    until_s = now_s() + DEFINITION_WAIT_S
    while now_s() < until_s:
        with suppress(Rejected):
            for kind in defined_kinds(definition):
                await call.client.kind_of(kind.api_version, kind.name)
            return
        await asyncio.sleep(POLL_S)
