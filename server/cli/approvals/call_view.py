"""One call in a terminal: which object, what changes, how to recognize the object, and then the agent's arguments."""

import json
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from rich.console import RenderableType
from rich.padding import Padding
from rich.table import Table

from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.wording import WordedChange
from execution.text.invisible_chars import escape_invisible
from server.cli.approvals.abridging import DiffSection, with_few_rows
from server.cli.output import render_fields, text_line
from server.cli.quoting import DIFF_STYLES, quote_untrusted
from server.operations.approvals.argument_layout import ArgumentBlock
from server.operations.approvals.argument_notes import note_path
from server.operations.approvals.summaries.row_details import unnamed_context

SCREEN_LINES: Final = 24
"""More lines than these would scroll what stands above them out of view."""
_PLAIN_HEADER: Final = ["--- current", "+++ proposed"]
_LISTED_STEPS_MAX: Final = 12
_JOINED_LINES_MAX: Final = 4
_COMMAND_CHARS_MAX: Final = 74
"""With its indentation and backslash, such a line has 80 characters."""
_CONTEXT_MAX: Final = 6


def diff_with_context(lines: Sequence[str], listed: ChangeList, *, whole: bool) -> list[str]:
    """Return a signed diff with each object's fuller name, and below its values what helps to recognize it.

    A connector's own wording stands in for the diff.
    """
    if listed.wording:
        return [line for each in listed.wording for line in _worded_lines(each)]
    sections = _sections(lines[2:] if list(lines[:2]) == _PLAIN_HEADER else lines, listed)
    for change, own in sections:
        if change and change.count == 1:
            own[0] = _heading(change, change.full_name or change.name)
            own.extend(_context_lines(change))
    return [line for each in (sections if whole else with_few_rows(sections, listed)) for line in each.lines]


def _sections(lines: Sequence[str], listed: ChangeList) -> list[DiffSection]:
    entries: defaultdict[str, deque[Change]] = defaultdict(deque)
    for change in listed.changes:  # objects can share a name, as new rows do
        if change.action is not ChangeAction.MOVE:
            count = f" ({change.count:,})" if change.count != 1 else ""
            entries[_heading(change, change.name + count)].append(change)
    sections = [DiffSection(None, [])]
    for line in lines:
        if line.startswith(("@@ create ", "@@ change ", "@@ move ", "@@ delete ", "… ")) or entries.get(line):
            sections.append(DiffSection(entries[line].popleft() if entries.get(line) else None, []))
        sections[-1].lines.append(line)
    return sections


def _worded_lines(worded: WordedChange) -> Iterator[str]:
    """Each line of an object's text has a mark, so that it cannot imitate another object."""
    yield worded.heading
    yield from (f"  {note}" for note in worded.notes)
    for item in worded.items:
        yield f"  * {item.name}  {item.detail}".rstrip()
        if item.quotation:
            yield f"    ({item.quotation})"
        yield from (f"    > {line}" for line in item.text.split("\n") if item.text)
    if worded.unlisted:
        yield f"  and {worded.unlisted:,} more"


def _heading(change: Change, name: str) -> str:
    return f"@@ {escape_invisible(' '.join(f'{change.action} {change.kind} {name}'.split()))} @@"


def _context_lines(change: Change) -> Iterator[str]:
    """They start with a space, as the unchanged lines of a diff do."""
    if change.value_notes:
        yield f" which means: {_joined(change.value_notes)}"
    if context := unnamed_context(change):
        yield f" unchanged at the preview: {_joined(context)}"


def _joined(texts: Mapping[str, str]) -> str:
    pairs = [f"{name}: {text}" for name, text in list(texts.items())[:_CONTEXT_MAX]]
    return " ".join("; ".join(pairs).split())


def with_joined_statements(blocks: Sequence[ArgumentBlock], arguments: Mapping[str, Any]) -> list[ArgumentBlock]:
    """Put a short statement that was broken only for display among the other short arguments."""
    has_line_break = "\\n" in json.dumps(arguments)  # joining lines could hide where a comment ends
    if has_line_break or not blocks or blocks[0].path or not blocks[0].rows:
        return list(blocks)
    first, *others = blocks
    short = [each for each in others if each.path.endswith(": SQL") and len(each.lines) <= _JOINED_LINES_MAX]
    rows = [*((each.path, " ".join(each.lines)) for each in short), *first.rows]
    return [replace(first, rows=rows), *(each for each in others if each not in short)]


def without_later_items(block: ArgumentBlock, steps: Sequence[Mapping[str, Any]]) -> ArgumentBlock:
    """A long loop's items are among the arguments, so its steps are listed for the first item only."""
    if len(block.rows) <= _LISTED_STEPS_MAX:
        return block
    later = {step["name"] for step in steps if step.get("item", {}).get("index") and step["effect"] != "PIVOT"}
    rows = [row for row in block.rows if row[0] not in later]
    if folded := len(block.rows) - len(rows):
        rows.append(("…", f"and {folded:,} more steps for the other items, which --full lists"))
    return replace(block, rows=rows)


def folded_command(parts: Sequence[str]) -> str:
    """Join the parts of a shell command, with a continuation line wherever a terminal would break it."""
    lines = [parts[0]]
    for part in parts[1:]:
        if len(lines[-1]) + len(part) < _COMMAND_CHARS_MAX:
            lines[-1] += f" {part}"
        else:
            lines.append(part)
    return " \\\n    ".join(lines)


def line_count(blocks: Sequence[ArgumentBlock]) -> int:
    """Return about how many lines the blocks take."""
    return sum(2 + len(block.lines) + len(block.rows) for block in blocks)


def render_block(block: ArgumentBlock) -> Iterator[RenderableType]:
    """Render arguments, steps or what a check has read, under their heading."""
    yield text_line(f"\n{block.heading}:", "bold")
    if block.lines:
        yield quote_untrusted(block.lines, DIFF_STYLES if block.is_diff else {})
    elif block.columns:
        drawn = Table(box=None, pad_edge=False)
        for name in block.columns:
            drawn.add_column(text_line(name), overflow="fold")
        for row in block.rows:
            drawn.add_row(*map(text_line, row))
        yield Padding.indent(drawn, 2)
    else:
        yield render_fields((f"  {name}", value) for name, value in block.rows)


def with_descriptions(block: ArgumentBlock, descriptions: Mapping[str, str]) -> ArgumentBlock:
    """Quote what the tool says about each number beside it. That of a table's column follows its name."""

    def described(text: str, path: str) -> str:
        description = descriptions.get(note_path(path))
        return f"{text}  (the tool says: “{description}”)" if description else text

    if block.columns:
        return replace(block, columns=[described(name, f"{block.path}.{name}") for name in block.columns])
    return replace(block, rows=[(name, described(value, name)) for name, value in block.rows])
