"""Finds what people have corrected in earlier versions of an article, and a new proposal would take away again."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from execution.articles.text.notices import quote_excerpt
from execution.core.command import SagaState
from execution.core.decisions.stale_gates import pivot_done
from execution.engine.gates import approval_subject
from execution.store.batches.lockstep import read_each
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects import history as object_history
from execution.text.diffs.matcher import FastMatcher
from server.operations.approvals.articles.editor_changes import (
    COVER,
    TERM_FIELDS,
    ValueChange,
    plain_text_of,
    read_editor_changes,
)
from server.operations.approvals.articles.live_article import content_as_saved, cover_label, with_revision
from server.operations.approvals.diff import GONE
from server.operations.approvals.fields import field_label
from server.operations.approvals.request import RequestScreen
from server.runtime.installation import Installation

_VERSIONS_MAX: Final = 10
_LISTED_MAX: Final = 8
_CONTEXT_WORDS: Final = 2
_COMPARISONS_MAX: Final = 250_000
"""Longer sequences are matched by their rare items only, which is coarser but fast."""
_WORD: Final = re.compile(r"(?:[^\W\u0e00-\u0eff\u2e80-\u9fff]+|\S)\s*")
"""A word or a mark, with the space after it. Scripts without spaces are compared by character."""
_Words = Sequence[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class _Replacement:
    """Words that a person replaced, with those beside them."""

    left: _Words
    old: _Words
    new: _Words
    right: _Words

    def is_missing_from(self, text: str) -> bool:
        """Whether a `_searchable` text has the old words back, or has the new ones beside neither neighbour."""

        def has(*parts: _Words) -> bool:
            return _searchable([word for part in parts for word in part]) in text

        if not self.new:  # the neighbours alone would be found whether or not the words are back
            return has(self.left, self.old, self.right)
        if has(self.left, self.new, self.right):
            return False
        if self.old and has(self.left, self.old, self.right):
            return True
        follows_left = bool(self.left) and has(self.left, self.new)
        precedes_right = bool(self.right) and has(self.new, self.right)
        return not (follows_left or precedes_right)

    def describe(self) -> str:
        old, new = (" ".join("".join((*self.left, *own, *self.right)).split()) for own in (self.old, self.new))
        return f"changed {quote_excerpt(old)} to {quote_excerpt(new)}"


def reverted_changes(at: Installation, conn: Connection, screen: RequestScreen) -> list[str]:
    """Return a sentence about each correction that the proposal lacks."""
    root = screen.saga.root
    roots = object_history.newest_roots(conn, root.tenant, root.workflow_id, _VERSIONS_MAX)
    ids = [each.command_id for each in roots if each.command_type == root.command_type]
    earlier = read_each(conn, [each for each in ids if each != root.command_id], registry.load_saga)
    proposed = _written_values(screen)
    live = {**screen.live.fields, "content": screen.live.content} if screen.live else {}

    found: list[str] = []
    is_before_live = False
    for saga in earlier:  # newest first
        if pivot_done(saga) and not is_before_live:
            is_before_live = True
            changes = _changes_on_site(at, conn, saga, live) if "replaces" in screen.subject else {}
            found += (f"In WordPress, someone {each}." for each in _missing(changes, proposed))
        changes = read_editor_changes(at, conn, saga)
        # What the live article lacks too was already given up with an approval.
        given_up = set(_missing(changes, live)) if is_before_live else set()
        lost = (each for each in _missing(changes, proposed) if each not in given_up)
        found += (f"In version {saga.root.object_version}, an editor {each}." for each in lost)
    rest = len(found) - _LISTED_MAX
    return [*found[:_LISTED_MAX], f"And {rest} more."] if rest > 0 else found


def _written_values(screen: RequestScreen) -> dict[str, Any]:
    subject = screen.subject
    values = {**subject, "content": screen.proposed, COVER: cover_label(subject)}
    if "edits" not in subject:
        return values
    written = {"content", *(name.replace("featured_media", COVER) for name in subject["edits"])}
    return {name: value for name, value in values.items() if name in written}


def _changes_on_site(
    at: Installation, conn: Connection, saga: SagaState, live: Mapping[str, Any]
) -> dict[str, ValueChange]:
    """Compare the live texts with those that this command wrote."""
    if not saga.approvals:
        return {}
    approved = with_revision(approval_subject(saga.approvals[-1]))
    if "content_ref" not in approved:
        return {}
    before = {"title": approved["title"], "content": content_as_saved(at, conn, saga, approved["content_ref"])}
    pairs = {name: (text, live.get(name, text)) for name, text in before.items()}
    return {name: ValueChange(*pair) for name, pair in pairs.items() if pair[0] != pair[1] and GONE not in pair}


def _missing(changes: Mapping[str, ValueChange], values: Mapping[str, Any]) -> Iterator[str]:
    """Describe the changes that these values lack. A field that is not among them is not judged."""
    for name, change in changes.items():
        if name not in values:
            continue
        value = values[name] or ""
        if name in TERM_FIELDS:
            yield from _missing_terms(name, change, value)
        elif name == COVER:
            yield from ["changed the featured image"] if value != change.after else []
        else:
            before, after, text = (plain_text_of(name, each) for each in (change.before, change.after, value))
            searched = _searchable(_WORD.findall(text))
            lost = (each for each in _replacements(before, after) if each.is_missing_from(searched))
            yield from (f"{each.describe()} in the {field_label(name)}" for each in lost)


def _missing_terms(name: str, change: ValueChange, terms: Sequence[str]) -> Iterator[str]:
    """WordPress ignores case, and a category may be named by its path."""

    def by_key(names: Sequence[str]) -> dict[str, str]:
        return {each.rpartition(">")[2].strip().casefold(): each for each in names}

    before, after, present = by_key(change.before), by_key(change.after), by_key(terms)
    for key in sorted(after.keys() - before.keys() - present.keys()):
        yield f"added {quote_excerpt(after[key])} to the {name}"
    for key in sorted((before.keys() - after.keys()) & present.keys()):
        yield f"removed {quote_excerpt(before[key])} from the {name}"


def _replacements(before: str, after: str) -> Iterator[_Replacement]:
    """Match the lines first, and then the words of those that differ."""
    old_lines, new_lines = before.split("\n"), after.split("\n")
    for old_part, new_part in _differing_parts(old_lines, new_lines):
        old, new = (_WORD.findall("\n".join(lines)) for lines in (old_lines[old_part], new_lines[new_part]))
        for removed, added in _differing_parts([word.strip() for word in old], [word.strip() for word in new]):
            yield _Replacement(
                left=new[max(0, added.start - _CONTEXT_WORDS) : added.start],
                old=old[removed],
                new=new[added],
                right=new[added.stop : added.stop + _CONTEXT_WORDS],
            )


def _differing_parts(old: _Words, new: _Words) -> list[tuple[slice, slice]]:
    opcodes = FastMatcher(None, old, new, autojunk=len(old) * len(new) > _COMPARISONS_MAX).get_opcodes()
    return [(slice(i, end_i), slice(j, end_j)) for kind, i, end_i, j, end_j in opcodes if kind != "equal"]


def _searchable(words: _Words) -> str:
    """Join words so that a search finds only whole ones."""
    return "".join(f" {word.strip()}" for word in words) + " "
