"""Finds the few calls of a plan that differ from the many like them, such as one move to another folder."""

import posixpath
import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from execution.core.calls.changes import Change, ChangeAction
from execution.core.calls.risk_kinds import Risk, RiskKind
from execution.proposal import CallView
from execution.text.titles import shorten_title
from execution.views.results.change_lists import changes_of

SIMILAR_CALLS_MIN: Final = 5
RARE_SHARE: Final = 20
"""A trait is rare if only one change has it, or at most one in this many."""
USUAL_SHARE: Final = 0.75
"""Rare traits stand out only if this share of the changes has none."""
_QUOTED_CHARS_MAX: Final = 80


def is_path(name: str) -> bool:
    """Whether a name is an absolute path."""
    return name.startswith("/") and not name.startswith("//")


def changed_lines(diff: str) -> tuple[list[str], list[str]]:
    """Return the removed and the added lines of a diff that are not blank."""
    lines = diff.split("\n")[2:]
    removed = [line[1:] for line in lines if line[:1] == "-" and line[1:].strip()]
    added = [line[1:] for line in lines if line[:1] == "+" and line[1:].strip()]
    return removed, added


def unusual_calls(calls: Sequence[CallView], folder: str) -> list[Risk]:
    """Return what is unusual about each such call, with its position. `folder` contains all the paths."""
    found: dict[int, list[str]] = defaultdict(list)
    traits: dict[tuple[ChangeAction, str], list[tuple[int, object, str]]] = defaultdict(list)
    for call in calls:
        for change in changes_of(call).changes:
            if _hides(change, folder):
                found[call.position].append(f"Goes to a hidden place: {_relative(change.destination, folder)}.")
            for name, value, sentence in _traits(call, change, folder):
                traits[change.action, name].append((call.position, value, sentence))
    for members in (each for each in traits.values() if len(each) >= SIMILAR_CALLS_MIN):
        counts = Counter(value for _, value, _ in members)
        rare = [each for each in members if counts[each[1]] <= max(1, len(members) // RARE_SHARE)]
        if len(rare) <= len(members) * (1 - USUAL_SHARE):
            for position, _, sentence in rare:
                found[position] = found[position] or [sentence]
    return [Risk(RiskKind.EXCEPTION, text, call=position) for position, texts in found.items() for text in texts]


def _traits(call: CallView, change: Change, folder: str) -> Iterator[tuple[str, object, str]]:
    """Yield the name of each trait, its value, and what to say if that value is rare."""
    if is_path(change.name) and change.kind != "folder":
        source = _relative(change.name, folder)
        if is_path(change.destination):
            target = _relative(change.destination, folder)
            moved = f"Unlike the others, moves {source} to {target}."
            yield "source", _top_folder(source), moved
            yield "destination", _top_folder(target), moved
            yield "destination folder", posixpath.dirname(target), moved
            yield "name kept", posixpath.basename(source) == posixpath.basename(target), moved
            yield "type", (posixpath.splitext(source)[1], posixpath.splitext(target)[1]), moved
        else:
            yield "folder", _top_folder(source), f"Not where the others are: {source}."
    if change.action is ChangeAction.CHANGE and call.diff and not change.caution:
        removed, added = changed_lines(call.diff)
        old, new = (set(" ".join(lines).split()) for lines in (removed, added))
        quoted = shorten_title(" ".join(added or removed), _QUOTED_CHARS_MAX)
        sentence = f"Unlike the other edits, {'writes' if added else 'removes'} “{quoted}”."
        words = " ".join([*sorted(old - new), "→", *sorted(new - old)])
        yield "words", words, sentence
        yield "words without numbers", re.sub(r"\d+", "0", words), sentence
        yield "new words", frozenset(new - old), sentence


def _hides(change: Change, folder: str) -> bool:
    if not is_path(change.name) or not is_path(change.destination):
        return False
    was_hidden, is_hidden = (
        any(part.startswith(".") for part in _relative(name, folder).split("/"))
        for name in (change.name, change.destination)
    )
    return is_hidden and not was_hidden


def _relative(path: str, folder: str) -> str:
    return posixpath.relpath(path, folder)


def _top_folder(relative: str) -> str:
    return relative.partition("/")[0] if "/" in relative else ""
