"""What an inbox row says of a call or a plan: which objects, what changes, and how to recognize them.

It is an excerpt. A row that can be selected also has the whole change, folded.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Final, NamedTuple

from execution.core.calls.list_summary import is_irregularity
from execution.proposal import CallView
from execution.text.plurals import count_of
from execution.views.results.change_lists import changes_of
from server.console.layout.change import SUMMARY_CHARS_MAX, Change, Diff, DiffLine
from server.console.layout.field_tables import Cell, FieldTable, ObjectDiff
from server.console.layout.word_diff import DiffSpan
from server.operations.approvals.argument_layout import ArgumentBlock
from server.operations.approvals.call_summary import CallSummary
from server.operations.approvals.summaries.plan_summary import PlanSummary
from server.operations.approvals.summaries.row_details import unnamed_context

PLAN_CALLS_MAX: Final = 8
"""A longer plan shows its summary instead of its calls."""
_OBJECTS_MAX: Final = 8
_EXAMPLES: Final = 3
"""Of a longer list. Its sentences say more than further examples would."""
_PLAN_LINES_MAX: Final = 5
_SENTENCES_MAX: Final = 4
_FIELDS_MAX: Final = 10
_CONTEXT_MAX: Final = 8
_DIFF_LINES_MAX: Final = 6
_SHARE: Final = 2
"""Each of several objects gets this many times fewer fields and lines than a single one."""
_ARGUMENT_CHARS_MAX: Final = 600
_VALUE_CHARS_MAX: Final = 90
_SAME_CHARS_MAX: Final = 70
_ACTIONS: Final = ("Create", "Change", "Move", "Delete")
_LINE_MARKS: Final = {"add": "ins", "del": "del"}


class RowValue(NamedTuple):
    """A field or an argument. `note` says what it stands for, and `quote` is what its tool says about it."""

    name: str
    spans: Sequence[DiffSpan]
    note: str = ""
    quote: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class RowObject:
    """One object with its changed fields or lines. `context` has unchanged values."""

    name: str = ""
    values: Sequence[RowValue] = ()
    lines: Sequence[DiffLine] = ()
    context: Mapping[str, str] = field(default_factory=dict)
    detail: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class RowChange:
    """`heading` replaces a title that the agent has written. `arguments` are the agent's, and come last."""

    heading: str = ""
    sentences: Sequence[str] = ()
    objects: Sequence[RowObject] = ()
    more: str = ""
    arguments: Sequence[RowValue] = ()


def row_of_call(change: Change, summary: CallSummary, sections: Mapping[str, Sequence[tuple[str, str]]]) -> RowChange:
    """Return the excerpt of a single call. `sections` has the rows of what its checks have read, by heading."""
    count = sum(map(_object_count, change.parts))
    objects = list(islice(_objects(change, is_alone=count == 1), _shown_count(count, summary.has_unshown)))
    heading = summary.counts if summary.target else ""
    if summary.target and count == 1 and not summary.has_unshown:
        heading = objects[0].name
        objects = [replace(objects[0], name="")]
    elif not summary.target and count == 1 and objects[0].name.startswith(_ACTIONS):  # the title says as much
        objects = [replace(objects[0], name="")]
    is_cut = count > len(objects)
    for name, rows in sections.items():
        objects.append(RowObject(name=name, context=_context(dict(rows), 1)))
    # The values of one object say more than the statement that sets them.
    needs_arguments = not summary.target or count != 1 or summary.has_unshown
    patterns = summary.overview if is_cut or summary.has_unshown else ()
    return RowChange(
        heading=heading,
        sentences=_most_telling([*summary.highlights, *patterns]),
        objects=objects,
        more="and more" if is_cut else "",
        arguments=_arguments(change) if needs_arguments else (),
    )


def row_of_plan(summary: PlanSummary, calls: Sequence[tuple[CallView, Change]]) -> RowChange:
    """Return the excerpt of a plan. `calls` is empty if it has too many to show them one by one."""
    objects = [each for call, change in calls for each in _objects_of_plan_call(call, change, len(calls))]
    more = ""
    if not calls:
        objects = [RowObject(name=line.text, detail=line.detail) for line in summary.lines[:_PLAN_LINES_MAX]]
        more = "and more" if len(summary.lines) > _PLAN_LINES_MAX else ""
    return RowChange(heading=summary.sum, sentences=_most_telling(summary.comparisons), objects=objects, more=more)


def _objects_of_plan_call(call: CallView, change: Change, call_count: int) -> list[RowObject]:
    """The calls share the room of one list."""
    listed = changes_of(call)
    objects = list(islice(_objects(change, is_alone=False), min(_EXAMPLES, _OBJECTS_MAX // call_count)))
    if not (listed.target and objects):  # its title names the object
        first = objects[0] if objects else RowObject()
        return [replace(first, name=call.title, values=[*first.values, *_arguments(change)])]
    compared = _most_telling([text for text in listed.highlights if not is_irregularity(text)])[:_SHARE]
    if (rest := sum(each.count for each in listed.changes) - len(objects)) > 0:
        objects.append(RowObject(detail=" ".join([f"and {rest:,} more in this call.", *compared])))
    return objects


def _most_telling(sentences: Sequence[str]) -> list[str]:
    """Outliers and duplicates come first, and a total is never left out for a lesser sentence."""
    ordered = sorted(sentences, key=lambda text: (not is_irregularity(text), not text.startswith("Total")))
    return ordered[:_SENTENCES_MAX]


def _shown_count(count: int, has_unshown: bool = False) -> int:
    return _EXAMPLES if has_unshown or count > _OBJECTS_MAX else count


def _object_count(part: Diff | FieldTable | ArgumentBlock) -> int:
    if isinstance(part, FieldTable):
        return len(part.objects)
    return 1 if isinstance(part, Diff) and part.heading != "More" else 0


def _objects(change: Change, *, is_alone: bool) -> Iterator[RowObject]:
    share = 1 if is_alone else _SHARE
    for part in change.parts:
        if isinstance(part, FieldTable):
            names = [*part.own_columns, *part.shared_columns]
            yield from (_with_fields(each, names, share) for each in part.objects)
        elif isinstance(part, Diff) and _object_count(part):
            lines = _changed_lines(part.lines, _DIFF_LINES_MAX // share)
            yield RowObject(name=part.heading, lines=lines, context=_context(part.context, share))


def _with_fields(found: ObjectDiff, names: Sequence[str], share: int) -> RowObject:
    fields = found.fields or {}
    notes = found.listed.value_notes
    shown = names[: _FIELDS_MAX // share]
    name = f"{found.action.capitalize()} {found.shown_name.removeprefix('row ')}"
    return RowObject(
        name=name,
        values=[RowValue(each, _sides(fields[each], found.action), notes.get(each, "")) for each in shown],
        context=_context(unnamed_context(found.listed), share),
        detail=f"and {len(names) - len(shown)} more fields" if len(names) > len(shown) else "",
    )


def _context(texts: Mapping[str, str], share: int) -> dict[str, str]:
    filled = ((name, cut_text(text, _VALUE_CHARS_MAX)) for name, text in texts.items() if text)
    return dict(islice(filled, _CONTEXT_MAX // share))


def _sides(cell: Cell, action: str) -> list[DiffSpan]:
    if spans := cell.spans():
        return _shortened(spans)
    before, after = (cut_text(text, _VALUE_CHARS_MAX) for text in cell)
    if action != "change":
        return [DiffSpan("same", after or before)]
    if before and after:
        return [DiffSpan("del", before), DiffSpan("same", " → "), DiffSpan("ins", after)]
    return [DiffSpan("ins", after)] if after else [DiffSpan("del", before), DiffSpan("same", " removed")]


def _changed_lines(lines: Sequence[DiffLine], count: int) -> list[DiffLine]:
    """Return the first removed and added lines. If there is room, the lines above them say where they are."""
    filled = [(index, line) for index, line in enumerate(lines) if line.text.strip()]
    removed, added = ([index for index, line in filled if line.kind == kind] for kind in ("del", "add"))
    removed = removed[: max(count // 2, count - len(added))]
    chosen = sorted([*removed, *added[: count - len(removed)]])
    first = chosen[0] if chosen else len(lines)
    above = [index for index, line in filled if index < first and line.kind == "same"]
    room = count - len(chosen)
    shown = [
        DiffLine(lines[index].kind, _shortened(lines[index].spans)) for index in (*above[::-1][:room][::-1], *chosen)
    ]
    if left := sum(line.kind in _LINE_MARKS for _, line in filled) - len(chosen):
        shown.append(DiffLine("gap", [DiffSpan("same", count_of(left, "more changed line"))]))
    return shown


def _shortened(spans: Sequence[DiffSpan]) -> list[DiffSpan]:
    """Keep the first changed words, with some of the text around each."""
    if len(spans) == 1:
        return [DiffSpan(spans[0].kind, cut_text(spans[0].text, SUMMARY_CHARS_MAX))]
    shown = [DiffSpan(kind, _without_middle(text)) for kind, text in spans[:_FIELDS_MAX]]
    return [*shown, DiffSpan("same", "…")] if len(spans) > _FIELDS_MAX else shown


def _without_middle(text: str) -> str:
    half = _SAME_CHARS_MAX // 2
    return text if len(text) <= _SAME_CHARS_MAX else f"{text[:half]}…{text[-half:]}"


def _arguments(change: Change) -> list[RowValue]:
    """Arguments that fit on one line are never cut, because their row has no folded part."""
    values: list[RowValue] = []
    room = _ARGUMENT_CHARS_MAX
    for name, text, quote in _argument_texts(change):
        if room < 0:
            return [*values, RowValue("", [DiffSpan("same", "…")])]
        shown = cut_text(text, SUMMARY_CHARS_MAX)
        values.append(RowValue(name, [DiffSpan("same", shown)], quote=quote))
        room -= len(name) + len(shown)
    return values


def _argument_texts(change: Change) -> Iterator[tuple[str, str, str]]:
    for name, text in change.fields:
        if not (change.parts and name.endswith(": expected rows")):  # the preview has counted them
            yield name, text, change.description(name)
    for part in change.parts:
        if isinstance(part, ArgumentBlock) and part.lines:
            yield part.path, " ↵ ".join(part.lines) if "SQL" not in part.path else " ".join(part.lines), ""
        elif isinstance(part, ArgumentBlock):
            yield from _first_items(part, change)


def _first_items(table: ArgumentBlock, change: Change) -> Iterator[tuple[str, str, str]]:
    quotes = [f"{name}: {text}" for name in table.columns if (text := change.description(table.path, name))]
    count = _shown_count(len(table.rows))
    for number, row in enumerate(table.rows[:count], start=1):
        cells = ", ".join(f"{name} {cell}" for name, cell in zip(table.columns, row, strict=True) if cell)
        yield f"{table.path} {number}", cells, "; ".join(quotes) if number == 1 else ""
    if len(table.rows) > count:
        yield "", f"and {len(table.rows) - count:,} more", ""


def cut_text(text: str, chars_max: int) -> str:
    """Return the text, or its start with an ellipsis."""
    return text if len(text) <= chars_max else f"{text[: chars_max - 1]}…"
