"""Finds the list of changes in a call's signed results."""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import lru_cache
from typing import Any, Final

from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import PreviewData
from execution.text.diffs.lost_text import describe_lost_lines

UNKNOWN: Final = ChangeList((Change(kind="call", name="", action=ChangeAction.UNKNOWN),), is_complete=False)
PLAIN_KIND: Final = "object"
"""The kind of an object about which nothing more is known."""
SHORTENED: Final = "shortened"
"""Ends the first entry of a preview's lost texts if one of them becomes much shorter."""
_LOSES_TEXT_SHOWN: Final = "removes or replaces much of the text shown"


def signed_changes(results: Iterable[Mapping[str, Any]], diff: str = "", *, sets_fields: bool = False) -> ChangeList:
    """Join the lists in the data of a call's checks. A diff without a list is a list of one.

    diff: of an intent that describes its calls itself. sets_fields: it describes new values of an object's fields.
    """
    return join_lists(own_lists(map(PreviewData.of, results), diff), sets_fields=sets_fields)


def own_lists(previews: Iterable[PreviewData], diff: str = "") -> list[ChangeList | None]:
    """Parse the list of `diff`, and then that of each check. None stands for a missing list."""
    lists = [_list_of_diff(diff) if diff else None]
    for preview in previews:
        if preview.changes_json is not None:
            listed = _parse_list(str(preview.changes_json), preview.change_context_json)
            lists.append(_with_lost_text(listed, preview))
        elif preview.diff is not None:
            lists.append(_with_lost_text(_list_of_diff(str(preview.diff)), preview))
        else:
            lists.append(None)
    return lists


def join_lists(own: Iterable[ChangeList | None], *, sets_fields: bool = False) -> ChangeList:
    """Return the list of a whole call. Without any list, its changes are unknown."""
    lists = [each for each in own if each is not None]
    if not lists and sets_fields:
        return ChangeList((Change(kind=PLAIN_KIND, name="", action=ChangeAction.CHANGE),))
    if not lists:
        return UNKNOWN
    return ChangeList(
        tuple(change for each in lists for change in each.changes),
        all(each.is_complete for each in lists),
        tuple(note for each in lists for note in each.notes),
        next((each.target for each in lists if each.target), ""),
        summary=tuple(sentence for each in lists for sentence in each.summary),
        all_count=sum(each.all_count for each in lists),
        unlisted=" ".join(each.unlisted for each in lists if each.unlisted),
        reach=lists[0].reach if len(lists) == 1 else None,
        highlights=tuple(sentence for each in lists for sentence in each.highlights),
        repeats=sum(each.repeats for each in lists),
        wording=lists[0].wording if len(lists) == 1 else (),
    )


def is_exception(summary: str) -> bool:
    """Whether a sentence of a connector's summary singles out a few objects that are treated unlike the rest."""
    return summary.startswith("Exception: ")


def shortens_text(subject: Mapping[str, Any]) -> bool:
    """Whether a check in an approval's subject has found that the write shortens a text by much."""
    previews = (PreviewData.of(result["data"]) for result in subject.get("facts", {}).values())
    return any(SHORTENED in loss[2:] for preview in previews for loss in _lost_texts(preview))


def _lost_texts(preview: PreviewData) -> list[list[str]]:
    try:
        return list(json.loads(preview.lost_text_json or "[]"))
    except ValueError:  # a mask has cut through the JSON
        return [["", "removes much of a text", SHORTENED]]


def _with_lost_text(listed: ChangeList, preview: PreviewData) -> ChangeList:
    """Add the losses that no caution names yet to the first change, because every screen shows cautions first."""
    if preview.lost_text_json is None or not listed.changes:
        return listed
    losses = _lost_texts(preview)
    named = " ".join(change.caution for change in listed.changes)
    phrases = [f"in {place}, it {loss}" if place else loss for place, loss, *_ in losses if loss not in named]
    first, *others = listed.changes
    if first.caution not in ("", _LOSES_TEXT_SHOWN):
        phrases.append(first.caution)
    return replace(listed, changes=(replace(first, caution="; ".join(phrases)), *others))


@lru_cache(maxsize=16)
def _parse_list(text: str, context: str | None) -> ChangeList:
    """One page asks for the same list several times."""
    from execution.core.calls.change_context import with_context  # most commands parse no list

    try:
        return with_context(ChangeList.from_json(text), context)
    except ValueError:  # a mask that was applied to the whole result has cut through the JSON
        return UNKNOWN


def _list_of_diff(diff: str) -> ChangeList:
    """A diff shows only passages of a value, so the share that is lost refers to those."""
    if diff == "(no difference)":
        return ChangeList()
    lines = diff.split("\n")
    action = ChangeAction.CHANGE
    if lines[0].startswith("--- current ("):
        action = ChangeAction.CREATE
    elif re.match(r"@@ \S+ \+0,0 @@", "".join(lines[2:3])):
        action = ChangeAction.DELETE
    before, after = ("\n".join(line[1:] for line in lines[2:] if line[:1] in (sign, " ")) for sign in "-+")
    is_lossy = action is ChangeAction.CHANGE and describe_lost_lines(before, after)
    caution = _LOSES_TEXT_SHOWN if is_lossy else ""
    return ChangeList((Change(kind=PLAIN_KIND, name="", action=action, caution=caution),))
