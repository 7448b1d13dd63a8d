"""Compares the objects, just before a write, with what its approver saw."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from execution.core.calls.attachments import unsealed_plan
from execution.core.calls.check_fields import STATE_FIELD, PreviewData
from execution.core.calls.readings import CURRENT, Reading, Readings
from execution.core.outcomes import FailureClass, Unprepared
from execution.core.stale_reads.own_writes import supplies_values
from execution.core.states import State
from execution.intents.objects.saved_secrets import decrypted_values
from execution.intents.previews.compare import edit_digest, require_safe_write
from execution.intents.redaction import contains_secret, never_saved, secrets_of
from execution.intents.watch import AnyContext, Watch
from execution.ports import Ports
from execution.store.commands import registry
from execution.store.commands.saved_values import SavedValues, calls_while_waiting, load_saved_values
from execution.store.connection import Connection

_PART_CHARS: Final = 12


@dataclass(frozen=True, slots=True)
class _OwnChanges:
    """The digest that the agent's earlier proposals have left, and the value that the first of them found."""

    digest: str
    approved_value: Any = None


def state_field(name: str) -> str:
    """Return the field of a check's result that holds the digest of this reading."""
    return STATE_FIELD if name == CURRENT else f"{STATE_FIELD}_{name}"


async def require_approved_state(watch: Watch, now: Readings, ctx: AnyContext, ports: Ports) -> None:
    """Refuse to overwrite a change, unless the same agent's earlier proposals made it while this one waited."""
    guard = watch.guard
    if guard is None:
        return
    approved = ctx.results[guard].data if guard in ctx.results else {}
    preview = PreviewData.of(approved)
    for name, found in now.items():
        signed_digest = (preview.source_digests or {}).get(name) or approved.get(state_field(name), found.digest)
        if signed_digest == found.digest:
            continue
        if name == CURRENT and _is_same_edit(watch, ctx, preview, found):
            continue
        if preview.is_based_on_reads:  # the earlier proposals may be those of another worker with the same name
            raise Unprepared(FailureClass.BUSINESS, guard)
        if name == CURRENT and await _has_only_own_additions(ctx, ports, preview, found):
            continue
        own = await _own_changes(ctx, ports, preview, found.object, signed_digest)
        if own.digest != found.digest or (name == CURRENT and not _may_follow(watch, ctx, preview, own, found)):
            raise Unprepared(FailureClass.BUSINESS, guard)


def part_digests(value: Any) -> list[str]:
    """Return the sorted digests of the strings, numbers and booleans in a JSON value."""
    if isinstance(value, dict | list):
        members = value.values() if isinstance(value, dict) else value
        return sorted({digest for member in members for digest in part_digests(member)})
    return [Reading.of(value).digest[:_PART_CHARS]]


async def _has_only_own_additions(ctx: AnyContext, ports: Ports, approved: PreviewData, found: Reading) -> bool:
    """Whether earlier proposals ran meanwhile, and the object has only values that were shown or that they wrote."""
    if approved.part_digests is None:
        return False
    if found.missing or ports.journal is None or contains_secret(found.value, secrets_of(ctx.settings)):
        return False
    written = await ports.journal.read(partial(_arguments_while_waiting, ctx.command_id, approved))
    known = {*approved.part_digests.split(), *part_digests(written)}
    return bool(written) and known.issuperset(part_digests(found.value))


def _calls_to_follow(conn: Connection, root_id: str, approved: PreviewData) -> list[str]:
    """A write that brings its own values would undo what another session has written, of which it knows nothing."""
    from execution.store.objects.own_writes import session_of  # only workers get here

    call_ids = calls_while_waiting(conn, root_id)
    if not supplies_values(approved.packed_values):
        return call_ids
    roots = filter(None, (registry.find(conn, each) for each in (root_id, *call_ids)))
    sessions = {root.command_id: session_of(conn, root) for root in roots}
    return [each for each in call_ids if sessions.get(each) == sessions[root_id]]


def _arguments_while_waiting(root_id: str, approved: PreviewData, conn: Connection) -> list[Any]:
    calls = (registry.load_saga(conn, each) for each in _calls_to_follow(conn, root_id, approved))
    return [unsealed_plan(call).get("arguments") for call in calls if call.root.state is State.SUCCESS]


def _is_same_edit(watch: Watch, ctx: AnyContext, approved: PreviewData, found: Reading) -> bool:
    if approved.edit_digest is None or found.missing:
        return False
    return approved.edit_digest == edit_digest(ctx, *watch.sides(ctx, found))


def _may_follow(watch: Watch, ctx: AnyContext, approved: PreviewData, own: _OwnChanges, found: Reading) -> bool:
    """Earlier proposals must not lead the write to something that nobody was warned of, or an edit to other lines."""
    secrets = never_saved(secrets_of(ctx.settings))
    if found.missing or (approved.warning is None and contains_secret(found.value, secrets)):
        return False
    now = watch.sides(ctx, found)
    require_safe_write(ctx, found, now[1])
    if approved.edit_digest is None or now[1] is None:  # an edit that no longer applies gets the system's own error
        return True
    earlier = Reading.of(own.approved_value)
    if earlier.digest != approved.state_digest:  # only a digest of it was saved
        return False
    from execution.text.diffs.changed_lines import changes_same_place  # only workers get here

    signed = watch.sides(ctx, earlier)
    return all(isinstance(text, str) for text in (*signed, *now)) and changes_same_place(signed, now)


async def _own_changes(ctx: AnyContext, ports: Ports, approved: PreviewData, name: str, digest: str) -> _OwnChanges:
    if not name or ports.journal is None:
        return _OwnChanges(digest)
    writes = await ports.journal.read(partial(_writes_of_object, ctx.command_id, approved, name))
    return _follow_writes([decrypted_values(ports, call_id, saved) for call_id, saved in writes], name, digest)


def _writes_of_object(
    root_id: str, approved: PreviewData, name: str, conn: Connection
) -> list[tuple[str, SavedValues]]:
    """Return the ID and the readings of each earlier proposal that read the object while this one waited."""
    writes = []
    for call_id in _calls_to_follow(conn, root_id, approved):
        saved = load_saved_values(conn, call_id)
        if any(each["object"] == name for each in (saved.before or {}).values()):
            writes.append((call_id, saved))
    return writes


def _follow_writes(writes: Sequence[SavedValues], name: str, digest: str) -> _OwnChanges:
    """Follow each write that found the object as the one before had left it."""
    found = []
    for write in writes:
        for key, before in (write.before or {}).items():
            after = (write.after or {}).get(key)
            if after and after["digest"] and (before["object"], before["digest"]) == (name, digest):
                found.append(before["value"])
                digest = str(after["digest"])
                break
    return _OwnChanges(digest, found[0] if found else None)
