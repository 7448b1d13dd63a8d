"""Drafts the write that reverses an earlier one, and keeps what others have changed in other fields."""

from dataclasses import replace

from adapters.kubernetes.connection.refusals import CHANGED_SINCE
from adapters.kubernetes.connection.requests import Request, Verb, replacement
from adapters.kubernetes.drafting.arguments import ApplyArguments
from adapters.kubernetes.drafting.drafts import RESTORED_BY, Draft, KubeCall, identity, starting_point
from adapters.kubernetes.drafting.dry_runs import dry_run, dry_run_in_plan
from adapters.kubernetes.objects.content import LAST_APPLIED, recreatable, visible, with_record_of, without_addresses
from adapters.kubernetes.objects.edits import comparable, controller_annotations, is_autoscaled, without_replicas
from adapters.kubernetes.objects.fields import (
    MISSING,
    Object,
    Overlap,
    carry_over,
    changed_paths,
    differences,
    dig,
    matches,
)
from adapters.kubernetes.objects.kinds import NAMESPACE, Address
from adapters.kubernetes.objects.passwords import mask_value
from adapters.kubernetes.preview.undo_scope import sparing_claims
from adapters.kubernetes.write.operations import original_address
from remit import Rejected, report_edit


async def draft_undo(call: KubeCall) -> Draft:
    assert call.original is not None
    saved = call.original.saved
    address = await original_address(call)
    live, current, earlier = await starting_point(call, address)
    if saved["after"] is None:
        if current is not None and not _is_releasing_dependents(current):
            raise _changed(address, "exists again")
        return await _recreate(call, address, live)
    is_gone = current is None or dig(current, "metadata", "deletionTimestamp")
    if is_gone and saved["before"] is None:
        return Draft(address=address, request=Request(Verb.DELETE), before=None, after=None)
    if current is None or is_gone:
        raise _changed(address, "was deleted")
    pin = earlier.pin if earlier else identity(current)
    if pin != call.original.result.data["identity"]:
        raise _changed(address, "was replaced by another object of that name")
    if saved["before"] is None:
        _require_as_created(call, address, current)
        draft = Draft(address=address, request=Request(Verb.DELETE), before=current, after=None, pin=pin)
        return await sparing_claims(call, draft) if address.kind.label == NAMESPACE else draft
    updates_record = isinstance(call.args, ApplyArguments)
    left, target, now = saved["after"], saved["before"], visible(address.kind, current)
    if updates_record and _record(left) != _record(now):  # kubectl has applied a file since, and its record stays
        target = with_record_of(left, target)
    try:
        content = carry_over(left, target, now)
    except Overlap as overlap:
        _report_edits(address, target, left, now)
        raise _changed(address, f"was changed at {overlap.path}") from None
    request = replacement(address, current, content)
    after = content | {"metadata": _server_metadata(current) | content["metadata"]}
    draft = Draft(address=address, request=request, before=current, after=after, pin=pin)
    draft = replace(draft, updates_record=updates_record, former_owners=tuple(saved.get("owners", ())))
    return await (dry_run_in_plan(call, draft, live) if earlier else dry_run(call, draft, live))


def _is_releasing_dependents(stored: Object) -> bool:
    """A deletion that keeps the dependents ends only when the garbage collector has removed their owner references."""
    metadata = stored["metadata"]
    return bool(metadata.get("deletionTimestamp")) and metadata.get("finalizers") == ["orphan"]


def _record(content: Object) -> str | None:
    record: str | None = dig(content, "metadata", "annotations", LAST_APPLIED)
    return record


def _server_metadata(stored: Object) -> Object:
    return {key: value for key, value in stored["metadata"].items() if key in ("uid", "managedFields")}


def _require_as_created(call: KubeCall, address: Address, current: Object) -> None:
    """A deletion would lose every later edit, also of a field that the original write did not set."""
    assert call.original is not None
    kind = address.kind
    if kind.is_secret:
        if current["metadata"]["resourceVersion"] != call.original.result.version:
            raise _changed(address, "was changed")
        return
    if paths := edits_since_creation(call, address, current):
        raise _changed(address, f"was changed at {paths[0]}")


def edits_since_creation(call: KubeCall, address: Address, current: Object) -> list[str]:
    """Return the paths at which someone other than a controller has changed an object that the write created."""
    assert call.original is not None
    kind = address.kind
    reported = controller_annotations(current)
    created = comparable(kind, call.original.saved["after"], ignored_annotations=reported)
    content = comparable(kind, visible(kind, current), ignored_annotations=reported)
    if is_autoscaled(current) or dig(call.args.body(), "spec", "replicas") is None:
        created, content = without_replicas(created), without_replicas(content)
    if matches(created, content):
        return []
    return changed_paths(created, content) or ["one of its fields"]


async def _recreate(call: KubeCall, address: Address, live: Object | None) -> Draft:
    assert call.original is not None
    saved = call.original.saved
    content = recreatable(address.kind, saved["before"])
    request = Request(Verb.POST, content, manager=RESTORED_BY + saved["identity"])
    draft = Draft(address=address, request=request, before=None, after=content, pin=saved["identity"], waits=bool(live))
    draft = replace(draft, former_owners=tuple(saved.get("owners", ())))
    if address.kind.label != "Service":
        draft = replace(draft, notes=("The Job runs again.",) if address.kind.label == "Job" else ())
        return await (dry_run_in_plan(call, draft, live) if live else dry_run(call, draft, None))
    # A dry run cannot tell whether an address is free, so the write itself falls back to a new one.
    fallback = replace(request, body=without_addresses(content))
    await dry_run_in_plan(call, replace(draft, after=fallback.body), live)
    note = "If its former address or a node port is taken, it gets a new address and new node ports."
    return replace(draft, fallback=fallback, notes=(note,))


def _report_edits(address: Address, earlier: Object, written: Object, present: Object) -> None:
    """Whole objects are masked, because a variable's name can be what makes its value a secret."""
    own = {each.path: each.before for each in differences(mask_value(earlier), mask_value(written))}
    for path, left, now in differences(mask_value(written), mask_value(present)):
        if path in own:
            values = {"earlier": own[path], "written": left, "present": now}
            report_edit(
                str(address), path, **{when: None if each is MISSING else each for when, each in values.items()}
            )


def _changed(address: Address, event: str) -> Rejected:
    return Rejected(CHANGED_SINCE, f"After this command, {address} {event}. An undo would overwrite that.")
