"""Turns a list of changes into the result of a check: without secrets, of limited size, and with a diff."""

import hashlib
import json
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from functools import cache
from typing import Any, Final

from execution.catalog import UndoOutlook
from execution.core.calls.all_changes import pack
from execution.core.calls.changes import CONTEXT_ATTRIBUTES, Change, ChangeAction, ChangeList, ChangeValue, field_json
from execution.core.events import canonical
from execution.intents.model import Context, Result
from execution.intents.previews.compare import DIFF_CHARS_MAX, own_result
from execution.intents.redaction import mask_secrets, secrets_of
from execution.text.diffs.line_diff import fit_diff, mark_tabs_and_crlf, unified_diff
from execution.text.invisible_chars import escape_invisible

LISTED_CHANGES_MAX: Final = 50
"""Further changes are only counted."""
_TEXT_CHARS_MAX: Final = 500
_NOTES_MAX: Final = 20
_CHANGE_DIFF_CHARS_MAX: Final = 8_000


def show_changes(ctx: Context[Any, Any], changes: ChangeList, *, fields: Mapping[str, Any] | None = None) -> Result:
    """Return this from a check to show the approver a list of changes. The check fails if the list changes later.

    The first 50 changes are shown with their diffs and the rest are counted, but the approval covers all of them.

    Args:
        ctx: The check's context. The intent's secrets are removed from what is shown.
        changes: What the call will do.
        fields: More fields for the result's `data`.
    """
    from execution.core.calls.change_context import context_json, stored_wording  # only a worker's preview needs them
    from execution.intents.previews.lossy_writes import lost_text_fields_of  # only workers get here

    secrets = secrets_of(ctx.settings)
    diff = diff_of_changes(changes, secrets)
    is_whole = len(changes.all_changes) <= len(changes.changes) and not is_cut(diff)
    packed = None
    if changes.all_changes and not is_whole:
        packed = pack(changes.all_changes, _masker(secrets)) or None
    all_count = len(changes.all_changes) if packed else 0
    wording = stored_wording(changes.wording, _masker(secrets))
    data = replace(
        lost_text_fields_of(changes, secrets),
        diff=diff,
        packed_changes=packed,
        changes_json=stored_changes(replace(changes, all_count=all_count), secrets),
        change_context_json=context_json(
            changes, LISTED_CHANGES_MAX, cache(lambda text: _shown(text, secrets)), wording
        ),
        others={"digest": _digest(ctx.key, changes)},
    )
    if reason := next((change.irreversible for change in changes.changes if change.irreversible), ""):
        data = replace(data, outlook_json=canonical(asdict(UndoOutlook(kind="final", note=_shown(reason, secrets)))))
    return own_result(ctx, {**data.stored(), **(fields or {})})


def is_cut(diff: str) -> bool:
    """Whether a result of `diff_of_changes` leaves out a change, or part of a value."""
    return "\n… " in diff


def _digest(key: str, changes: ChangeList) -> str:
    """Digest the fields that release 0.4.0 had, because its waiting commands compare this value."""
    added = ("key", "whole", *CONTEXT_ATTRIBUTES)
    listed = [{name: value for name, value in asdict(each).items() if name not in added} for each in changes.changes]
    whole = {"changes": listed, "is_complete": changes.is_complete, "notes": changes.notes, "target": changes.target}
    return hashlib.sha256(json.dumps([key, whole], sort_keys=True, default=str).encode()).hexdigest()


def _masker(secrets: Collection[str]) -> Callable[[str], str]:
    """Return a function that masks a text. Field names and many values repeat in a long list."""
    return cache(lambda text: mask_secrets(text, secrets))


def stored_changes(changes: ChangeList, secrets: Collection[str]) -> str:
    """Return the JSON of a list without its values, which are signed as a diff."""
    listed = [*changes.changes[:LISTED_CHANGES_MAX], *_counted(changes.changes[LISTED_CHANGES_MAX:])]
    notes = tuple(_shown(note, secrets) for note in changes.notes[:_NOTES_MAX])
    if len(changes.notes) > _NOTES_MAX:
        notes += (f"{len(changes.notes) - _NOTES_MAX} more notes are not shown.",)
    kept = tuple(_without_values(each, secrets) for each in listed)
    summary = tuple(_shown(sentence, secrets) for sentence in changes.summary[:_NOTES_MAX])
    target = _shown(changes.target, secrets)
    return ChangeList(
        kept,
        changes.is_complete,
        notes,
        target,
        summary,
        all_count=changes.all_count,
        unlisted=_shown(changes.unlisted, secrets),
        reach=changes.reach and tuple(_shown(name, secrets) for name in changes.reach),
        repeats=changes.repeats,
        altered=tuple(_shown(name, secrets) for name in changes.altered),
    ).to_json()


def _without_values(change: Change, secrets: Collection[str]) -> Change:
    texts: dict[str, Any] = {
        name: _shown(getattr(change, name), secrets)
        for name in ("kind", "name", "destination", "irreversible", "caution", "key")
    }
    return replace(change, before=None, after=None, **texts)


def _counted(changes: Sequence[Change]) -> list[Change]:
    """Merge changes of one kind and action. Each entry keeps the first reason and caution of its changes."""
    merged: dict[tuple[object, ...], Change] = {}
    for change in changes:
        key = (change.kind, change.action, bool(change.irreversible), bool(change.caution))
        first = merged.get(key, replace(change, name="", destination="", count=0, key=""))
        merged[key] = replace(first, count=first.count + change.count)
    return list(merged.values())


def _shown(text: str, secrets: Collection[str]) -> str:
    masked = mask_secrets(text, secrets)
    return masked if len(masked) <= _TEXT_CHARS_MAX else f"{masked[: _TEXT_CHARS_MAX - 1]}…"


def diff_of_changes(changes: ChangeList, secrets: Collection[str]) -> str:
    """Return the masked diff of the first changes, and count the others."""
    parts: list[str] = []
    room = DIFF_CHARS_MAX
    for change in changes.changes[:LISTED_CHANGES_MAX]:
        limit = room if len(changes.changes) == 1 else _CHANGE_DIFF_CHARS_MAX
        part = fit_diff("\n".join(_change_lines(change, secrets)), limit)
        if parts and len(part) > room:
            break
        parts.append(part)
        room -= len(part)
    rest: Counter[str] = Counter()
    for change in changes.changes[len(parts) :]:
        rest[f"{change.action} {_one_line(change.kind, secrets)}"] += change.count
    parts += [f"… {count:,} more not shown: {what}" for what, count in rest.items()]
    return "\n".join(["--- current", "+++ proposed", *parts]) if parts else "(no difference)"


def _change_lines(change: Change, secrets: Collection[str]) -> Iterator[str]:
    target = f" to {change.destination}" if change.action is ChangeAction.MOVE else ""
    count = f" ({change.count:,})" if change.count != 1 else ""
    yield f"@@ {_one_line(f'{change.action} {change.kind} {change.name}{target}{count}', secrets)} @@"
    before, after = change.before, change.after
    if isinstance(before, Mapping) and isinstance(after, Mapping):
        differing = {name for name in {*before, *after} if _field(before, name) != _field(after, name)}
        before, after = ({name: each[name] for name in each if name in differing} for each in (before, after))
    old, new = (mark_tabs_and_crlf(mask_secrets(_as_text(each), secrets)) for each in (before, after))
    lines = unified_diff(old, new, ("current", "proposed"), whole=True)[2:]
    if not lines and _as_text(before) != _as_text(after):
        yield "… the values differ in a way that cannot be shown"
    is_text = isinstance(before, str) or isinstance(after, str)
    yield from (line for line in lines if is_text or not line.startswith("@@"))


def _one_line(text: str, secrets: Collection[str]) -> str:
    return escape_invisible(" ".join(_shown(text, secrets).split()))


def _as_text(value: ChangeValue) -> str:
    if value is None or isinstance(value, str):
        return value or ""
    return "\n".join(f"{' '.join(name.split())}: {_field(value, name)}" for name in value)


def _field(fields: Mapping[str, Any], name: str) -> str | None:
    return field_json(fields[name]) if name in fields else None
