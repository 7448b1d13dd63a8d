"""Refuses a write that stores what a read has shortened or masked, and records when a write removes much of a text.

Every kind of system comes here with the whole values before and after the write, not with what its page shows of them.
"""

from collections.abc import Collection, Iterable, Iterator
from typing import Any, Final, NamedTuple

from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.refusals import CREDENTIAL_MASK, CUT_TEXT, MASK_WRITTEN_BACK, REFUSALS, describe_placeholder
from execution.core.calls.signed_changes import SHORTENED
from execution.core.events import canonical
from execution.core.outcomes import FailureClass, Unprepared
from execution.intents.redaction import contains_secret, mask_secrets, masks_in, secrets_of, with_secret_patterns
from execution.text.diffs.cut_text import has_cut_mark, is_cut_copy, unmarked_cut
from execution.text.diffs.lost_text import describe_large_loss, is_shortened
from execution.text.diffs.text_pairs import text_pairs
from execution.text.plurals import plural

_NAMED_MAX: Final = 3
_NAME_CHARS_MAX: Final = 80


class _Loss(NamedTuple):
    """Where a text loses much, and how much. `is_cut_off`: it now stops where a read cuts it."""

    place: str
    phrase: str
    is_cut_off: bool
    is_shortened: bool


def refuse_cut_text(before: Any, after: Any) -> None:
    """Raise Unprepared if the new value has a text that a read has shortened."""
    if any(is_cut_copy(pair.after, pair.before) for pair in text_pairs(before, after)):
        raise _refusal(CUT_TEXT)


def refuse_mask(before: Any, after: Any, secrets: Collection[str]) -> None:
    """Raise Unprepared if the new value has a mask where the old one has a secret."""
    if len(masks_in(after)) > len(masks_in(before)) and contains_secret(before, secrets):
        raise _refusal(MASK_WRITTEN_BACK)


def refuse_lossy_changes(changes: ChangeList, arguments: Any, settings: Any) -> None:
    """Raise Unprepared if a connector's write stores a shortened text or a mask."""
    # A preview may mask its own values, and a system may copy a text that has a mark. Only what the agent sent counts.
    masks = masks_in(arguments)
    has_mark = has_cut_mark(str(arguments))
    secrets: Collection[str] = secrets_of(settings)
    # A connector's reads mask credentials themselves, unless this setting turns that off.
    if CREDENTIAL_MASK in masks and getattr(settings, "mask_credentials", True):
        secrets = with_secret_patterns(secrets)
    for change in changes.all_changes or changes.changes:
        before, after = _whole_values(change)
        if before or has_mark:
            refuse_cut_text(before, after)
        if masks:
            refuse_mask(before, after, secrets)


def unchecked_mask_warning(changes: ChangeList, arguments: Any) -> str:
    """Return a warning if a connector's write has a mask, and its preview lacks the value that this would replace."""
    replacing = (each for each in changes.changes if each.action in (ChangeAction.CHANGE, ChangeAction.UNKNOWN))
    is_unseen = any(each.before is None and each.count == 1 for each in replacing)
    return describe_placeholder(arguments) if is_unseen else ""


def lost_text_fields(before: Any, after: Any, secrets: Collection[str]) -> PreviewData:
    """Return the fields of a check's result for one value. A deletion has none, because its page says so already."""
    return _fields([] if after is None else [("", before, after)], secrets)


def lost_text_fields_of(changes: ChangeList, secrets: Collection[str]) -> PreviewData:
    """Like `lost_text_fields` for a list of changes, including those that its diff only counts."""
    listed = changes.all_changes or changes.changes
    edits = (
        each for each in listed if each.action in (ChangeAction.CHANGE, ChangeAction.MOVE) and each.after is not None
    )
    return _fields(((each.name if len(listed) > 1 else "", *_whole_values(each)) for each in edits), secrets)


def _whole_values(change: Change) -> tuple[Any, Any]:
    return change.whole or (change.before, change.after)


def _fields(edits: Iterable[tuple[str, Any, Any]], secrets: Collection[str]) -> PreviewData:
    losses = list(_losses(edits))
    if not losses:
        return PreviewData()
    losses.sort(key=lambda each: (not each.is_cut_off, not each.is_shortened))
    phrases = [[_shown(each.place, secrets), each.phrase] for each in losses[:_NAMED_MAX]]
    if any(each.is_shortened for each in losses):
        phrases[0].append(SHORTENED)
    if rest := len(losses) - len(phrases):
        phrases.append(["", f"also removes much of {rest:,} more {plural('text', rest)}"])
    has_cut_text = any(each.is_cut_off for each in losses)
    return PreviewData(lost_text_json=canonical(phrases), is_cut_off=has_cut_text or None)


def _losses(edits: Iterable[tuple[str, Any, Any]]) -> Iterator[_Loss]:
    for name, before, after in edits:
        for pair in text_pairs(before, after):
            if loss := describe_large_loss(pair.before, pair.after):
                place = " of ".join(filter(None, [pair.path and f"`{pair.path}`", name]))
                is_cut_off = bool(unmarked_cut(pair.after, pair.before))
                yield _Loss(place, loss, is_cut_off, is_shortened(pair.before, pair.after))


def _shown(place: str, secrets: Collection[str]) -> str:
    line = " ".join(mask_secrets(place, secrets).split())
    return line if len(line) <= _NAME_CHARS_MAX else f"{line[: _NAME_CHARS_MAX - 1]}…"


def _refusal(code: str) -> Unprepared:
    return Unprepared(FailureClass.BUSINESS, code, message=REFUSALS[code])
