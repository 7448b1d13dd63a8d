"""Gives a change's entries what only its approver gets: fuller names, unchanged values, and how the rows differ.

One row shows its parents and its most telling values. Several show where they differ, and say once what they share.
"""

import re
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import Any, Final

from adapters.database.review.labels import has_masked_label, page_label_columns
from adapters.database.review.naming import PROBABLY, Naming, identifiers, records_author
from adapters.database.review.relatives import Relatives, estimate_key
from adapters.database.review.telling_columns import (
    Kind,
    is_date,
    is_routine,
    kind_of,
    ranked,
    readable_columns,
    stamps_among,
    text_of,
)
from adapters.database.review.time_shifts import time_shifts
from adapters.database.rows.catalog import ForeignKey
from adapters.database.rows.changes import Row, RowChange, Unknown
from adapters.database.rows.display import shown
from adapters.database.rows.timestamps import unix_time
from remit import Change

_NAMED_PARENTS_MAX: Final = 3
_PARENTS_MAX: Final = 6
_GRANDPARENTS_MAX: Final = 2
_VALUES_MAX: Final = 8
_FURTHER_VALUES_MAX: Final = 4
"""A wide table gets these too, if they are more than defaults and timestamps."""
_COLUMNS_MAX: Final = 5
"""Of the values in which several rows differ."""
_RELATED_COLUMNS_MAX: Final = 2
_DEFAULTS_MAX: Final = 3
_SHARED_MAX: Final = 6
_SPLITS_MAX: Final = 3
"""By parents. There is one fewer by states."""
_SPLIT_VALUES_MAX: Final = 4
_RANGES_MAX: Final = 2
_SUMMED_ROWS_MIN: Final = 3
_RANGE_ROWS_MIN: Final = 6
_SUMMED_GROUPS_MAX: Final = 3
_NUMERAL: Final = re.compile(r"-?[\d.]+(e[-+]?\d+)?", re.IGNORECASE)
_UNIT_COLUMN: Final = re.compile(r"(ccy|currency|measure|unit|uom)_?(code|id|name|type)?$", re.IGNORECASE)


@dataclass(frozen=True, eq=False)
class _Facet:
    """Something that each row has: a column, a parent or a parent's parent. `values` has one for each row."""

    name: str
    values: Sequence[Hashable]
    text: Callable[[Row], str]
    key: ForeignKey | None = None
    kind: Kind = Kind.REFERENCE

    @cached_property
    def counts(self) -> Counter[Hashable]:
        return Counter(self.values)

    @property
    def differs(self) -> bool:
        return len(self.counts) > 1


class Contexts:
    """The context of one call's rows. `is_sample` says that these are not all of them."""

    def __init__(self, relatives: Relatives, changes: Sequence[RowChange], *, is_sample: bool) -> None:
        groups: defaultdict[Hashable, list[RowChange]] = defaultdict(list)
        cascades: defaultdict[Hashable, list[RowChange]] = defaultdict(list)
        for change in changes:
            (cascades if change.cause else groups)[_event(change)].append(change)
        self._groups = {event: _Group(relatives, group) for event, group in groups.items()}
        self._cascades = {event: _Group(relatives, group) for event, group in cascades.items()}
        self._relatives = relatives
        self._is_sample = is_sample

    def of_some(self, changes: Sequence[RowChange]) -> Contexts:
        """Return the context of only these of the call's changes."""
        return Contexts(self._relatives, changes, is_sample=self._is_sample)

    def added_to(self, entry: Change, change: RowChange) -> Change:
        """Return a row's entry with its context. A row that only a cascade reaches has none."""
        entry = replace(entry, identifiers=self.identifiers([change])[0])
        group = None if change.cause else self._groups.get(_event(change))
        if group is None:
            nulls = () if change.action == "update" else _null_fields(_fields(entry), change)
            quantities = self._quantities(entry, change)
            opaque = tuple(name for name in _fields(entry) if name not in quantities)
            return replace(entry, minor_fields=nulls, opaque_fields=opaque)
        return group.added_to(entry, change)

    def _quantities(self, entry: Change, change: RowChange) -> set[str]:
        """Return the fields that may be totalled of a row that a cascade deletes."""
        group = self._cascades.get(_event(change))
        if group is None or change.action != "delete" or self._has_several_units:
            return set()
        return set(_fields(entry)).difference(group.opaque_fields(entry, change), group.other_than_numbers)

    @cached_property
    def _has_several_units(self) -> bool:
        """A cascade's rows can have their unit from any of the rows that lead to them."""
        return any(group.has_several_units for group in (*self._groups.values(), *self._cascades.values()))

    def identifiers(self, changes: Sequence[RowChange]) -> list[dict[str, str]]:
        """Return the values by which History finds each of one table's rows."""
        return identifiers(self._relatives.labels.dialect, changes[0].table, list(map(self._relatives.row, changes)))

    def searched_texts(self, change: RowChange) -> dict[str, str]:
        """Return the unchanged values by which the page names and describes a row."""
        group = None if change.cause else self._groups.get(_event(change))
        return group.searched_texts[id(change)] if group else {}

    def highlights(self) -> tuple[str, ...]:
        """Return the sentences above the list."""
        groups = [group for group in self._groups.values() if len(group.rows) > 1][:_SUMMED_GROUPS_MAX]
        return tuple(text for group in groups for text in group.highlights(self._place(group)))

    def _place(self, group: _Group) -> str:
        """Say which rows a sentence is about, unless it is about all."""
        if self._is_sample:
            return f" in a sample of {len(group.rows):,} rows of {group.label}"
        return f" in {len(group.rows):,} rows of {group.label}" if len(self._groups) > 1 else ""


def _event(change: RowChange) -> Hashable:
    return change.table, change.action, change.written if change.action == "update" else ()


def _fields(entry: Change) -> tuple[str, ...]:
    sides = (side for side in (entry.before, entry.after) if isinstance(side, dict))
    return tuple(dict.fromkeys(name for side in sides for name in side))


def _null_fields(fields: Sequence[str], change: RowChange) -> tuple[str, ...]:
    return tuple(name for name in fields if name in change.row and change.row[name] is None)


def _is_unknown(name: str, change: RowChange) -> bool:
    """Whether a value is left to the write, or has a masked secret."""
    return isinstance(change.row.get(name), Unknown)


class _Group:
    """Rows of one table to which the same thing happens."""

    def __init__(self, relatives: Relatives, changes: Sequence[RowChange]) -> None:
        self._relatives = relatives
        self._dialect = relatives.labels.dialect
        self._naming = Naming(relatives)
        self._table = changes[0].table
        self._action = changes[0].action
        self._written = changes[0].written if self._action == "update" else ()
        self.label = self._table.label
        self._changes = changes
        self.rows = list(map(relatives.row, changes))

    @cached_property
    def _keys(self) -> list[ForeignKey]:
        return self._naming.keys(self._table)

    @cached_property
    def _parents(self) -> list[_Facet]:
        """The references that the change keeps, and that lead to a known row."""
        facets = []
        for key in self._keys:
            values = list(zip(*([row.get(name) for row in self.rows] for name in key.columns), strict=True))
            examples = dict(zip(values, self.rows, strict=True)).values()
            if set(key.columns).isdisjoint(self._written) and any(self._relatives.parent(key, row) for row in examples):
                name = self._naming.reference_name(self._table, key)
                facets.append(_Facet(name, values, partial(self._parent_text, key), key))
        return facets

    def _parent_text(self, key: ForeignKey, row: Row) -> str:
        return self._naming.parent_text(key, row, is_short=len(self.rows) > 1) or self._text(key.columns[0], row)

    @cached_property
    def _grandparents(self) -> list[_Facet]:
        """The parents' owners, such as the organization of an item's warehouse, unless the rows name their own."""
        reached = {key.parent for key in self._keys if not records_author(key)}
        facets = []
        for parent in self._parents:
            assert parent.key is not None
            if records_author(parent.key):
                continue
            examples = dict(zip(parent.values, self.rows, strict=True))
            found = {value: self._relatives.parent(parent.key, row) for value, row in examples.items()}
            table = next(each.table for each in found.values() if each)
            for key in self._naming.owner_keys(table):
                if key.parent in reached:
                    continue
                owners = {value: each and tuple(map(each.row.get, key.columns)) for value, each in found.items()}
                if any(each and self._relatives.parent(key, each.row) for each in found.values()):
                    reached.add(key.parent)
                    text = partial(self._grandparent_text, parent.key, key)
                    name = self._naming.reference_name(table, key)
                    if parent.name.endswith(PROBABLY):
                        name = name.removesuffix(PROBABLY) + PROBABLY
                    name = f"{parent.name.removesuffix(PROBABLY)}'s {name}"
                    facets.append(_Facet(name, [owners[value] for value in parent.values], text))
        return facets

    def _grandparent_text(self, first: ForeignKey, second: ForeignKey, row: Row) -> str:
        parent = self._relatives.parent(first, row)
        return self._naming.parent_text(second, parent.row, is_short=True) if parent else ""

    @cached_property
    def _columns(self) -> list[_Facet]:
        """The other columns that the change keeps, the most telling first."""
        table = self._table
        taken = {*table.key, *self._written}
        taken |= {name for facet in self._parents if facet.key for name in facet.key.columns}
        values = {name: [row.get(name) for row in self.rows] for name in readable_columns(table) if name not in taken}
        examples = {
            name: text_of(self._dialect, table, name, next((each for each in column if isinstance(each, str)), None))
            for name, column in values.items()
        }
        return [
            _Facet(name, values[name], partial(self._text, name), kind=kind_of(table, name, examples[name]))
            for name in ranked(table, examples)
        ]

    def _text(self, name: str, row: Row) -> str:
        return text_of(self._dialect, self._table, name, row.get(name))

    @cached_property
    def _named_parents(self) -> list[ForeignKey]:
        """The parents in a row's name. Several rows have theirs beside them, or above them if they are the same."""
        if len(self.rows) > 1:
            return []
        keys = [facet.key for facet in self._parents if facet.key]
        return ([key for key in keys if not records_author(key)] or keys)[:_NAMED_PARENTS_MAX]

    def _is_routine(self, facet: _Facet) -> bool:
        return is_routine(self._table, facet.name, facet.text(self.rows[0]))

    def _is_in_name(self, facet: _Facet, row: Row) -> bool:
        label = self._naming.label(self._table, row) if self._table.visible_key else ""
        is_name = facet.kind is Kind.IDENTIFIER or facet.name in page_label_columns(self._table)
        return is_name and bool(text := facet.text(row)) and f" {text} " in f" {label} ".replace(", ", " , ")

    @cached_property
    def _shown(self) -> list[_Facet]:
        """The facets that stand beside each row."""
        columns = [facet for facet in self._columns if not self._is_in_name(facet, self.rows[0])]
        if len(self.rows) == 1:
            further = [facet for facet in columns[_VALUES_MAX:] if not self._is_routine(facet)]
            related = [*self._parents[:_PARENTS_MAX], *self._grandparents[:_GRANDPARENTS_MAX]]
            return [*related, *columns[:_VALUES_MAX], *further[:_FURTHER_VALUES_MAX]]
        grandparents = self._grandparents if self._action == "update" else ()  # other pages show only columns
        related = [facet for facet in (*self._parents, *grandparents) if facet.differs]
        own = [facet for facet in columns if facet.differs and facet.kind is not Kind.BOOKKEEPING]
        count = max(_RELATED_COLUMNS_MAX, _COLUMNS_MAX - 1 - len(own))
        return [*related[:count], *own][: _COLUMNS_MAX if len(self._written) < 3 else _COLUMNS_MAX - 1]

    @cached_property
    def has_several_units(self) -> bool:
        """Whether the rows or their parents differ in a column such as a currency, so that no numbers compare."""
        sets = [self.rows]
        for facet in self._parents:
            examples = dict(zip(facet.values, self.rows, strict=True)).values()
            parents = (self._relatives.parent(facet.key, row) for row in examples if facet.key)
            found = [each for each in parents if each]
            sets.append([each.row for each in found])
            for key in self._naming.owner_keys(found[0].table):
                owners = (self._relatives.parent(key, each.row) for each in found)
                sets.append([each.row for each in owners if each])
        units = ((rows, name) for rows in sets if len(rows) > 1 for name in rows[0] if _UNIT_COLUMN.search(name))
        return any(len({str(row.get(name)) for row in rows}) > 1 for rows, name in units)

    def added_to(self, entry: Change, change: RowChange) -> Change:
        """Return one row's entry with its context."""
        table = self._table
        row = self._relatives.row(change)
        fields = _fields(entry)
        context = {}
        if self._action == "update":
            texts = {facet.name: facet.text(row) for facet in self._shown}
            context = texts if len(self.rows) > 1 else {name: text for name, text in texts.items() if text}
        return replace(
            entry,
            # The signed name can have masked values, which the approver should not lose.
            full_name="" if has_masked_label(table) else self._naming.full_name(table, row, self._named_parents),
            context=context,
            value_notes={name: note for name in fields if (note := self._note(name, change, row))},
            minor_fields=self._minor_fields(fields, change),
            opaque_fields=self.opaque_fields(entry, change),
        )

    def opaque_fields(self, entry: Change, change: RowChange) -> tuple[str, ...]:
        """Return the fields that are neither totalled nor quoted above the list."""
        table = self._table
        opaque = {*table.key, *(name for key in self._keys for name in key.columns)}
        opaque |= table.columns.keys() - readable_columns(table)
        if self.has_several_units:
            opaque |= table.columns.keys() - self.other_than_numbers
        fields = _fields(entry)
        return tuple(
            name for name in fields if name in opaque or name not in table.columns or _is_unknown(name, change)
        )

    @cached_property
    def other_than_numbers(self) -> set[str]:
        """The columns in which no row has a number, before or after the change."""
        rows = [*self.rows, *(change.row for change in self._changes if change.action == "update")]

        def has_number(name: str) -> bool:
            value = next((each for row in rows if isinstance(each := row.get(name), str)), None)
            text = str(shown(self._dialect, self._table, name, value, sys.maxsize))
            return _NUMERAL.fullmatch(text) is not None

        return {name for name in readable_columns(self._table) if not has_number(name)}

    @cached_property
    def searched_texts(self) -> dict[int, dict[str, str]]:
        """By the identity of each change, the texts that can stand in its name, beside it or above the list."""
        columns = [each for each in self._columns if self._action == "update"]  # other rows list them as fields
        few = [each for each in columns if 1 < len(each.counts) <= _SPLIT_VALUES_MAX]
        named = [each for each in columns if self._is_in_name(each, self.rows[0])]
        beside = [each for each in (*self._shown, *self._shared) if each in columns]
        found: list[dict[str, str]] = [{} for _ in self.rows]
        for facet in dict.fromkeys((*named, *self._parents, *self._grandparents, *beside, *few)):
            texts = {value: facet.text(row) for value, row in dict(zip(facet.values, self.rows, strict=True)).items()}
            for own, value in zip(found, facet.values, strict=True):
                if texts[value]:
                    own[facet.name] = texts[value]
        return dict(zip(map(id, self._changes), found, strict=True))

    def _note(self, name: str, change: RowChange, row: Row) -> str:
        if name not in readable_columns(self._table):
            return ""
        value = change.row.get(name)
        if isinstance(value, Unknown):
            return self._estimate_note(name, change)
        sides = [row, {**row, **change.row}] if self._action == "update" else [row]
        key = next((key for key in self._keys if key.columns[-1] == name), None)
        if key is None:
            is_unix_time = any(unix_time(self._dialect, self._table.columns[name], side.get(name)) for side in sides)
            texts = [self._text(name, side) for side in sides] if is_unix_time else []
        else:
            is_short = any(facet.key == key and facet.differs for facet in self._parents)
            texts = [self._naming.parent_note(self._table, key, side, is_short=is_short) for side in sides]
            if len(sides) > 1 and texts == [self._relatives.labels.of_value(self._table, name, side) for side in sides]:
                return ""  # the values have these labels already
        return " → ".join(text or "none" for text in texts) if any(texts) else ""

    def _estimate_note(self, name: str, change: RowChange) -> str:
        table = self._table
        estimate = self._relatives.estimates.get(estimate_key(change, name))
        text = text_of(self._dialect, table, name, estimate)
        if not text:
            return ""
        note = f"{text} at the preview"
        old = shown(self._dialect, table, name, (change.before or {}).get(name), sys.maxsize)
        if is_date(text) and isinstance(old, str) and is_date(old):
            shifts = list(time_shifts(old[:10], text[:10]))
            return f"{note}, {shifts[-1].removeprefix('moves ')}" if shifts else note
        return note

    def _minor_fields(self, fields: Sequence[str], change: RowChange) -> tuple[str, ...]:
        """No value is minor that a statement gives a column, apart from null, the key and the time of the write."""
        table = self._table
        columns = [name for name in fields if name in table.columns]
        minor = set(stamps_among(self._dialect, table, columns, change.row))
        if self._action != "update":
            minor |= set(_null_fields(columns, change))
            minor |= set(table.visible_key if len(table.visible_key) == 1 and not self._is_key_a_parent else ())
        if self._action == "insert" and change.written:
            minor |= set(columns).difference(change.written, self._telling_defaults(change.written))
        elif self._action != "update":
            minor |= set(columns).intersection(readable_columns(table)).difference(self._telling_columns, table.key)
        if self._action == "insert":  # a row that belongs to nothing may be a mistake
            minor -= set([key.columns[0] for key in self._keys if not records_author(key)][:_NAMED_PARENTS_MAX])
            minor -= set(self._relatives.unusual_nulls.get(table, ()))
        return () if minor.issuperset(fields) else tuple(name for name in fields if name in minor)

    @property
    def _is_key_a_parent(self) -> bool:
        return any(facet.key and facet.key.columns == self._table.key for facet in self._parents)

    def _telling_defaults(self, written: Sequence[str]) -> list[str]:
        """A statement may have forgotten a state or a flag."""
        facets = (facet for facet in self._columns if facet.kind in (Kind.STATE, Kind.FLAG))
        return [facet.name for facet in facets if facet.name not in written][:_DEFAULTS_MAX]

    @cached_property
    def _telling_columns(self) -> set[str]:
        """Of a whole row, the columns that stay in view."""
        facets = [*self._shown, *(self._shared if len(self.rows) > 1 else ())]
        facets += [facet for facet in self._columns if self._is_in_name(facet, self.rows[0])]
        return {name for facet in facets for name in (facet.key.columns if facet.key else [facet.name])}

    @cached_property
    def _shared(self) -> list[_Facet]:
        """What several rows have in common, unless nearly every row of the table will have it too."""
        related = [facet for facet in (*self._parents, *self._grandparents) if not facet.differs]
        related.sort(key=lambda facet: bool(facet.key and records_author(facet.key)))
        own = [facet for facet in self._columns if not facet.differs and not self._is_routine(facet)]
        return [*related[: _SHARED_MAX - 2], *own[:_SHARED_MAX]][: _SHARED_MAX + 1]

    def highlights(self, place: str) -> Iterator[str]:
        """Say how the rows split by their parents and states, which dates they span, and what they share."""
        count = len(self.rows)
        if count >= _SUMMED_ROWS_MIN:
            few = min(_SPLIT_VALUES_MAX, count - 1)
            related = sorted((*self._parents, *self._grandparents), key=lambda facet: len(facet.counts))
            states = [facet for facet in self._columns if facet.kind in (Kind.STATE, Kind.FLAG, Kind.TEXT)]
            states.sort(key=lambda facet: (facet.kind is not Kind.STATE, len(facet.counts)))
            for facets, splits_max in ((related, _SPLITS_MAX), (states, _SPLITS_MAX - 1)):
                splits = [facet for facet in facets if 1 < len(facet.counts) <= few][:splits_max]
                yield from (f"{facet.name}{place}: {self._split(facet)}." for facet in splits)
        dates = [facet for facet in self._columns if facet.kind is Kind.DATE and facet.differs]
        if count >= _RANGE_ROWS_MIN and (ranges := list(filter(None, map(self._range, dates[:_RANGES_MAX])))):
            yield f"Dates{place}: {'; '.join(ranges)}."
        # The other values of new and deleted rows are among their fields.
        shared = [each for each in self._shared if self._action == "update" or each not in self._columns]
        if texts := [f"{facet.name}: {text}" for facet in shared if (text := facet.text(self.rows[0]))]:
            yield f"The same{place or f' in all {count:,} rows'}: {'; '.join(texts)}."

    def _split(self, facet: _Facet) -> str:
        examples = dict(zip(facet.values, self.rows, strict=True))
        texts = {value: facet.text(row) or self._blank_text(facet, row) for value, row in examples.items()}
        if facet.key and len(set(texts.values())) < len(texts):  # two parents have the same name
            column = facet.key.columns[-1]
            texts = {value: f"{text} #{self._text(column, examples[value])}" for value, text in texts.items()}
        return ", ".join(f"{texts[value]} ({count:,})" for value, count in facet.counts.most_common())

    def _blank_text(self, facet: _Facet, row: Row) -> str:
        """Tell null from the empty text, and both from a value that is not worth showing."""
        if facet.key or row.get(facet.name) is None:
            return "none"
        is_empty = shown(self._dialect, self._table, facet.name, row[facet.name], sys.maxsize) == ""
        return "empty text" if is_empty else "another value"

    def _range(self, facet: _Facet) -> str:
        column = self._table.columns[facet.name]
        stored = [value for value in facet.counts if isinstance(value, str)]
        order: dict[str, Any] = {value: str(self._dialect.show(value, column)) for value in stored}
        first, last = (self._text(facet.name, {facet.name: end(stored, key=order.__getitem__)}) for end in (min, max))
        return f"{facet.name} from {first} to {last}" if first != last else ""
