"""Lays out one call as a reviewer reads it: its short arguments, then its diffs, then its other values.

Every argument appears. One that only repeats a signed diff is folded.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import Any, Final, NamedTuple

from execution.core.calls.changes import ChangeList
from execution.core.calls.wording import WordedChange
from execution.intents.previews.compare import is_unpredicted
from execution.text.invisible_chars import escape_invisible
from server.console.layout.field_tables import FieldTable, ObjectDiff, field_tables, is_list_of_changes
from server.console.layout.mail import Mail
from server.console.layout.word_diff import DiffSpan, diff_spans
from server.operations.approvals.argument_layout import ArgumentBlock, argument_blocks
from server.operations.approvals.argument_notes import note_path
from server.operations.approvals.diff import CONTINUED
from server.operations.approvals.stored_wording import says_object_is_absent

MARKED_CHARS_MAX: Final = 20_000
"""How much of one diff is compared word by word. Later lines are marked only as a whole."""
_FEW_OBJECTS: Final = 12
_SHORT_LINES: Final = 6
_SHORT_CHARS: Final = 400
_KINDS: Final = {"+": "add", "-": "del", " ": "same", "@": "gap"}


class DiffLine(NamedTuple):
    """`kind` is add, del, same, gap (omitted unchanged lines) or note. `spans` mark the changed words."""

    kind: str
    spans: Sequence[DiffSpan]

    @property
    def text(self) -> str:
        return "".join(span.text for span in self.spans)


@dataclass(frozen=True, slots=True)
class Diff:
    """A titled diff. `context` has unchanged values of its object."""

    heading: str
    lines: Sequence[DiffLine]
    context: Mapping[str, str] = field(default_factory=dict)

    def count(self, kind: str) -> int:
        """Count the added or deleted lines. A long line may be wrapped into several."""
        return sum(line.kind == kind and not line.text.startswith(CONTINUED) for line in self.lines)


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """One call. `fields` are its short arguments, and `folded` the values that its signed diffs already show.

    `descriptions` has what the tool's schema says about its numbers.
    """

    fields: Sequence[Sequence[str]]
    parts: Sequence[Diff | FieldTable | ArgumentBlock]
    folded: Sequence[Diff | ArgumentBlock]
    descriptions: Mapping[str, str] = field(default_factory=dict)
    mail: Mail | None = None
    """The same arguments as an email, which a page shows in their place."""
    wording: Sequence[WordedChange] = ()
    """The connector's own words. A page shows them, and folds all else."""

    def description(self, *path: str) -> str:
        """Return the description of a number among the arguments, or an empty string."""
        return self.descriptions.get(note_path(".".join(path)), "") if self.descriptions else ""

    @property
    def size(self) -> int:
        """The characters that are shown without unfolding anything."""
        return _size(ArgumentBlock("", rows=self.fields)) + sum(map(_size, self.parts))

    def count(self, kind: str) -> int:
        """Count the added or deleted lines of all diffs."""
        return sum(part.count(kind) for part in self.parts if isinstance(part, Diff))


def change_of(
    arguments: Mapping[str, Any], signed_diffs: Sequence[str] = (), listed: ChangeList | None = None
) -> Change:
    """Lay out a call. `signed_diffs` are unified diffs against the current values, and `listed` has their context."""
    blocks = argument_blocks(arguments)
    shown = [part for text in signed_diffs if text for part in _signed_parts(text, listed or ChangeList())]
    diffs = [part for part in shown if isinstance(part, Diff)]
    fields = blocks.pop(0).rows if blocks and not blocks[0].path else ()
    others = [Diff(block.path, diff_lines(block.lines)) if block.is_diff else block for block in blocks]
    repeated = _repeated_parts(others, fields, [line for diff in diffs for line in diff.lines])
    rest = [part for part in others if part not in repeated]
    objects = sum(len(part.objects) for part in shown if isinstance(part, FieldTable))
    wording = listed.wording if listed else ()
    if objects > _FEW_OBJECTS and _is_short_text(rest):
        # A statement says how the rows were chosen, which their values cannot. Many rows would push it out of view.
        return Change(fields=fields, parts=[*rest, *shown], folded=repeated, wording=wording)
    return Change(fields=fields, parts=[*shown, *rest], folded=repeated, wording=wording)


def _is_short_text(parts: Sequence[Diff | ArgumentBlock]) -> bool:
    lines = sum(len(part.lines) for part in parts)
    return all(part.lines for part in parts) and lines <= _SHORT_LINES and sum(map(_size, parts)) <= _SHORT_CHARS


def diff_lines(lines: Sequence[str]) -> list[DiffLine]:
    """Parse the body of a unified diff, and mark the words that differ between removed and added lines."""
    found: list[DiffLine] = []
    budget = MARKED_CHARS_MAX
    for is_changed, group in groupby(lines, key=lambda line: line[:1] in ("+", "-")):
        run = list(group)
        old, new = ([line[1:] for line in run if line[:1] == sign] for sign in "-+")
        size = sum(map(len, run))
        if is_changed and old and new and size <= budget:
            budget -= size
            found += _marked_lines(old, new)
        else:
            found += map(_plain_line, run)
    return found


def _signed_parts(text: str, listed: ChangeList) -> list[Diff | FieldTable]:
    body = text.split("\n")[2:]
    if not is_list_of_changes(body):
        return [_signed_diff(text)]
    parts = field_tables(body, listed.changes)
    return [_object_diff(each) if isinstance(each, ObjectDiff) else each for each in parts]


def _object_diff(found: ObjectDiff) -> Diff:
    heading = f"{found.verb} {found.shown_name}".strip() or "More"
    return Diff(heading, diff_lines(found.lines), found.listed.context)


def _signed_diff(text: str) -> Diff:
    """Only the first two lines are a header. A removed line can also start with three hyphens."""
    lines, heading = text.split("\n"), "Changes to the current value"
    if is_unpredicted(text):
        return Diff("As it is now", diff_lines(lines[2:]))
    if text.startswith("--- "):
        if lines[0] == "--- live":  # the edit of a post, in a plan
            heading = "Changes to the content"
        elif lines[0] != "--- current":
            heading = "New" if says_object_is_absent(lines[0]) else "New, or the current value is missing or unreadable"
            lines = lines[:-1] if lines[-1] == "+" else lines  # the final line break is not a line
        starts_at_top = re.fullmatch(r"@@ -[01](,\d+)? \S+ @@", "".join(lines[2:3]))
        lines = lines[3 if starts_at_top else 2 :]
    return Diff(heading, diff_lines(lines))


def _plain_line(line: str) -> DiffLine:
    kind = _KINDS.get(line[:1], "note")
    text = line if kind == "note" else line.rpartition("@@")[2].strip() if kind == "gap" else line[1:]
    return DiffLine(kind, [DiffSpan("same", text)])


def _marked_lines(old: list[str], new: list[str]) -> Iterator[DiffLine]:
    spans = list(diff_spans("\n".join(old), "\n".join(new)))
    for kind, other_side in (("del", "ins"), ("add", "del")):
        lines: list[list[DiffSpan]] = [[]]
        for span in (span for span in spans if span.kind != other_side):
            first, *rest = span.text.split("\n")
            lines[-1].append(DiffSpan(span.kind, first))
            lines += [[DiffSpan(span.kind, text)] for text in rest]
        for line in lines:
            is_related = any(span.kind == "same" and span.text.strip() for span in line)
            yield DiffLine(kind, [span if is_related else DiffSpan("same", span.text) for span in line if span.text])


def _repeated_parts(
    parts: Sequence[Diff | ArgumentBlock], fields: Sequence[Sequence[str]], signed: Sequence[DiffLine]
) -> list[Diff | ArgumentBlock]:
    """Find the arguments from which the signed diff was made, unless that is ambiguous or the diff is cut."""
    if not signed or any(line.kind == "note" for line in signed):
        return []
    kept = [line.text.removeprefix(CONTINUED) for line in signed if line.kind in ("add", "same")]

    def holds_new_value(lines: Sequence[str]) -> bool:
        text = "\n".join(map(escape_invisible, lines))
        return all(line in text for line in kept)

    texts = [part for part in parts if isinstance(part, ArgumentBlock) and part.lines and holds_new_value(part.lines)]
    is_certain = len(texts) == 1 and not any(holds_new_value([value]) for _, value in fields)
    changed = {kind: "".join(line.text for line in signed if line.kind == kind) for kind in ("add", "del")}
    replacements = [
        part
        for part in parts
        if isinstance(part, Diff)
        and all(line.text in changed[line.kind] for line in part.lines if line.kind in changed)
    ]
    return [*replacements, *(texts if is_certain else ())]


def _size(part: Diff | FieldTable | ArgumentBlock) -> int:
    if isinstance(part, FieldTable):
        return sum(len(line) + 1 for line in part.lines)
    if isinstance(part, Diff):
        return sum(len(line.text) + 1 for line in part.lines)
    return sum(len(line) + 1 for line in part.lines) + sum(len(cell) for row in part.rows for cell in row)
