"""Reads the signed diff of a list of changes as tables of fields. What does not fit a table exactly stays a diff."""

import re
from collections import Counter, defaultdict, deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import groupby
from typing import Final, NamedTuple

from execution.core.calls.changes import Change, ChangeAction
from execution.text.invisible_chars import escape_invisible
from server.console.layout.word_diff import DiffSpan, diff_spans
from server.operations.approvals.diff import CONTINUED
from server.operations.approvals.stored_wording import says_diff_is_cut

GRID_COLUMNS_MAX: Final = 6
_SCROLLED_COLUMNS_MAX: Final = 12
_UNLISTED: Final = Change(kind="", name="", action=ChangeAction.UNKNOWN)
_OBJECTS_IN_VIEW: Final = 4
_MARKED_CHARS_MIN: Final = 50
_MARKED_CHARS_MAX: Final = 2_000
_HEADING: Final = re.compile(r"@@ (create|change|move|delete) (.*) @@")
_FIELD: Final = re.compile(r'(.+?): (["\[{].*|-?\d[\d.e+-]*|true|false|null)', re.DOTALL)


class Cell(NamedTuple):
    """A field's values as JSON. An empty one means that the field does not exist on that side."""

    before: str
    after: str

    def spans(self) -> list[DiffSpan]:
        """Return two long texts as one with the changed words marked. Empty if showing both is clearer."""
        sides = (self.before, self.after)
        if not all(each.startswith('"') and _MARKED_CHARS_MIN <= len(each) <= _MARKED_CHARS_MAX for each in sides):
            return []
        spans = list(diff_spans(*sides))
        same = sum(len(span.text) for span in spans if span.kind == "same")
        return spans if 2 * same >= len(self.after) else []


@dataclass(frozen=True, slots=True)
class ObjectDiff:
    """One object. `fields` is None if its lines are not whole fields. `listed` is its entry in the signed list."""

    action: str
    name: str
    lines: Sequence[str]
    fields: dict[str, Cell] | None
    listed: Change = field(default_factory=lambda: _UNLISTED)

    @property
    def verb(self) -> str:
        """The first word of its heading."""
        return (self.listed.verb or self.action).capitalize()

    @property
    def shown_name(self) -> str:
        """Its fuller name, if it has one."""
        return f"{self.listed.kind} {self.listed.full_name}" if self.listed.full_name else self.name


@dataclass(frozen=True)
class FieldTable:
    """Objects with the same action and fields. Several are shown as a grid with one row for each.

    Each of `columns` is in one of `own_columns`, `shared_columns` and `minor_columns`.
    """

    objects: Sequence[ObjectDiff]

    @property
    def action(self) -> str:
        return self.objects[0].action

    @property
    def columns(self) -> list[str]:
        return list(self.objects[0].fields or ())

    @cached_property
    def minor_columns(self) -> list[str]:
        """The columns that are folded, because they are minor in every object."""
        return [name for name in self.columns if all(name in each.listed.minor_fields for each in self.objects)]

    @cached_property
    def shared_columns(self) -> list[str]:
        """The columns that are shown once, because all objects have the same value. A narrow grid of edits has none."""
        names = [name for name in self.columns if name not in self.minor_columns]
        if len(self.objects) == 1 or (self.action == "change" and len(names) <= GRID_COLUMNS_MAX):
            return []
        return [name for name in names if name in self.same_columns]

    @cached_property
    def own_columns(self) -> list[str]:
        """The columns that each object shows."""
        return [name for name in self.columns if name not in (*self.minor_columns, *self.shared_columns)]

    @cached_property
    def context_columns(self) -> list[str]:
        """The names of the unchanged values."""
        return list(dict.fromkeys(name for each in self.objects for name in each.listed.context))

    @cached_property
    def same_columns(self) -> set[str]:
        """The columns in which all objects have the same cell."""
        return {name for name in self.columns if len({(each.fields or {})[name] for each in self.objects}) == 1}

    def is_duplicate(self, found: ObjectDiff) -> bool:
        """Whether a new object differs from another in nothing but its ID."""
        return self.action == "create" and self._contents[_content(found)] > 1

    @cached_property
    def _contents(self) -> Counter[object]:
        return Counter(map(_content, self.objects))

    @property
    def lines(self) -> list[str]:
        return [line for each in self.objects for line in each.lines]


def _content(found: ObjectDiff) -> object:
    fields = found.fields or {}
    if "id" in found.listed.minor_fields:
        return tuple(sorted((name, cell) for name, cell in fields.items() if name != "id"))
    return found.name, tuple(sorted(fields.items()))


def is_list_of_changes(lines: Sequence[str]) -> bool:
    """Whether the body of a diff has a heading for each object. Lines of content always start with a sign."""
    return bool(lines) and _HEADING.fullmatch(lines[0]) is not None


def field_tables(lines: Sequence[str], listed: Sequence[Change] = ()) -> Iterator[FieldTable | ObjectDiff]:
    """Yield the objects of such a diff in their order, except that a few deletions come first."""
    found = _with_entries(list(_objects(lines)), listed)
    for shape, group in groupby(_rare_deletions_first(found), key=_shape):
        objects = list(group)
        if shape is None:
            yield from objects
        elif len((table := FieldTable(objects)).own_columns) <= _SCROLLED_COLUMNS_MAX:
            yield table
        else:
            yield from (FieldTable([each]) for each in objects)


def _with_entries(objects: list[ObjectDiff], listed: Sequence[Change]) -> list[ObjectDiff]:
    """Objects can share a name, as new rows do. The diff and the list have them in the same order."""
    entries: defaultdict[tuple[str, str], deque[Change]] = defaultdict(deque)
    for change in listed:
        entries[change.action.value, escape_invisible(" ".join(f"{change.kind} {change.name}".split()))].append(change)
    return [
        replace(each, listed=queue.popleft()) if (queue := entries.get((each.action, each.name))) else each
        for each in objects
    ]


def _rare_deletions_first(objects: list[ObjectDiff]) -> list[ObjectDiff]:
    """Below many edits, a deletion would be out of view. The order stays if it matters: an object appears twice."""
    deleted = [each for each in objects if each.action == "delete"]
    others = [each for each in objects if each.action != "delete"]
    is_independent = {each.name for each in deleted}.isdisjoint(each.name for each in others)
    if is_independent and len(others) > max(len(deleted), _OBJECTS_IN_VIEW):
        return [*deleted, *others]
    return objects


def _shape(found: ObjectDiff) -> tuple[str, ...] | None:
    return None if found.fields is None else (found.action, *sorted(found.fields))


def _objects(lines: Sequence[str]) -> Iterator[ObjectDiff]:
    starts = [index for index, line in enumerate(lines) if _HEADING.fullmatch(line) or line.startswith("… ")]
    for start, end in zip(starts, [*starts[1:], len(lines)], strict=True):
        if heading := _HEADING.fullmatch(lines[start]):
            body = lines[start + 1 : end]
            is_cut = end < len(lines) and says_diff_is_cut(lines[end])
            yield ObjectDiff(heading[1], heading[2], body, None if is_cut else _fields(body))
        else:
            yield ObjectDiff("", "", lines[start:end], None)


def _fields(lines: Sequence[str]) -> dict[str, Cell] | None:
    if not lines or any(line[:1] not in ("+", "-") for line in lines):
        return None
    before, after = (_side([line[1:] for line in lines if line[0] == sign]) for sign in "-+")
    if before is None or after is None:
        return None
    return {name: Cell(before.get(name, ""), after.get(name, "")) for name in {**before, **after}}


def _side(lines: Sequence[str]) -> dict[str, str] | None:
    whole = "\n".join(lines).replace(f"\n{CONTINUED}", "").split("\n") if lines else []
    found = [_FIELD.fullmatch(line) for line in whole]
    fields = {each[1]: each[2] for each in found if each}
    return fields if len(fields) == len(whole) else None
