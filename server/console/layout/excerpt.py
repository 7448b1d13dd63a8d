"""Shortens the layout of a call that must be approved on its own page, for the fold of its row."""

from dataclasses import replace
from typing import Final

from execution.core.calls.wording import WordedChange
from server.console.layout.change import Change, Diff, DiffLine
from server.console.layout.changed_words import VALUE_CHARS_MAX, around_difference, cut_middle, cut_text
from server.console.layout.field_tables import Cell, FieldTable, ObjectDiff
from server.console.layout.word_diff import DiffSpan
from server.operations.approvals.argument_layout import ArgumentBlock

_PARTS_MAX: Final = 8
_WHOLE_OBJECTS_MAX: Final = 8
_EXAMPLES: Final = 3
_LINES_MAX: Final = 8
_FIELDS_MAX: Final = 20
_CHARS_MAX: Final = 300


def excerpt_of(change: Change) -> Change:
    """Keep the first objects, lines and arguments. A statement is kept although many objects precede it."""
    blocks = [part for part in change.parts if isinstance(part, ArgumentBlock)]
    others = [part for part in change.parts if not isinstance(part, ArgumentBlock)]
    parts = [_table(part) if isinstance(part, FieldTable) else _diff(part) for part in others[:_PARTS_MAX]]
    fields = [(name, cut_middle(text, _CHARS_MAX)) for name, text in change.fields[:_FIELDS_MAX]]
    kept = [*parts, *map(_block, blocks[:_PARTS_MAX])]
    wording = list(map(_worded, change.wording[:_PARTS_MAX]))
    return replace(change, fields=fields, parts=kept, folded=(), mail=None, wording=wording)


def _worded(worded: WordedChange) -> WordedChange:
    items = [replace(each, text=cut_text(each.text, _CHARS_MAX)) for each in worded.items[:_EXAMPLES]]
    return replace(worded, items=items)


def _table(table: FieldTable) -> FieldTable:
    objects = table.objects if len(table.objects) <= _WHOLE_OBJECTS_MAX else table.objects[:_EXAMPLES]
    return FieldTable(list(map(_object, objects)))


def _object(found: ObjectDiff) -> ObjectDiff:
    fields = {
        name: Cell(*around_difference(*cell, VALUE_CHARS_MAX)) if max(map(len, cell)) > _CHARS_MAX else cell
        for name, cell in (found.fields or {}).items()
    }
    return replace(found, fields=fields)


def _diff(diff: Diff) -> Diff:
    """Removed and added lines share the room, so that neither hides the other."""
    removed, added = ([index for index, line in enumerate(diff.lines) if line.kind == kind] for kind in ("del", "add"))
    chosen = removed[: max(_LINES_MAX // 2, _LINES_MAX - len(added))]
    chosen = sorted([*chosen, *added[: _LINES_MAX - len(chosen)]])
    start = chosen[0] if chosen else min(len(diff.lines), _LINES_MAX)
    above = range(max(start - (_LINES_MAX - len(chosen)), 0), start)
    lines = [_line(diff.lines[index]) for index in (*above, *chosen)]
    if left := len(removed) + len(added) - len(chosen):
        lines.append(DiffLine("gap", [DiffSpan("same", f"{left:,} more changed line{'s' * (left > 1)}")]))
    return replace(diff, lines=lines)


def _line(line: DiffLine) -> DiffLine:
    return DiffLine(
        line.kind, [DiffSpan(kind, cut_middle(text, _CHARS_MAX)) for kind, text in line.spans[:_FIELDS_MAX]]
    )


def _block(block: ArgumentBlock) -> ArgumentBlock:
    lines = [cut_text(line, _CHARS_MAX) for line in block.lines[:_LINES_MAX]]
    rows = block.rows if len(block.rows) <= _WHOLE_OBJECTS_MAX else block.rows[:_EXAMPLES]
    is_cut = len(block.lines) > len(lines) or len(block.rows) > len(rows)
    cut_rows = [[cut_text(cell, _CHARS_MAX) for cell in row] for row in rows]
    return replace(block, path=f"The start of {block.path}" if is_cut else block.path, lines=lines, rows=cut_rows)
