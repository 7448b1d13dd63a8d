"""Sums up the rows of one table to which the same thing happens, for the first line that their approver reads."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Final

from adapters.database.review.labels import has_masked_label, name_columns, personal_name_columns
from adapters.database.review.naming import Naming, records_author
from adapters.database.review.patterns import Group, Patterns
from adapters.database.review.places import Places, describe
from adapters.database.review.relatives import Relatives
from adapters.database.review.rules import Rule
from adapters.database.review.statuses import Role, Split, splits
from adapters.database.review.summary import describe_rule
from adapters.database.review.telling_columns import (
    Kind,
    is_date,
    is_routine,
    kind_of,
    ranked,
    readable_columns,
    text_of,
)
from adapters.database.rows.catalog import ForeignKey
from adapters.database.rows.changes import Row, RowChange, Value, by_table, known
from adapters.database.rows.display import row_name
from adapters.database.rows.timestamps import words
from remit import Headline

_NAMES_MAX: Final = 3
_PARENTS_MAX: Final = 2
_NOTES_MAX: Final = 5
_MISSES_MAX: Final = 2
_NULLS_MAX: Final = 2
_LISTED_NAMES_MAX: Final = 8
_RULE_ROWS_MIN: Final = 3
_DAY_CHARS: Final = 10
_REACHED_MAX: Final = 2
_AMOUNTS: Final = (
    re.compile(r"outstanding|balance|due|owed|unpaid|remaining", re.IGNORECASE),
    re.compile(r"amount|total|price|cost|fee(?![a-z])|cents|quantity|qty", re.IGNORECASE),
)
"""What is still open says more than what was charged."""
_Fact = tuple[str, str]


def headline(
    relatives: Relatives,
    changes: Sequence[RowChange],
    patterns: Patterns,
    reached: Sequence[RowChange],
    *,
    is_sample: bool,
) -> Headline:
    """`patterns` are those of the same rows. If `changes` is a sample, they may be those of all rows."""
    rows = _OneRow if len(changes) == 1 and not is_sample else _Rows
    made = rows(relatives, changes, patterns, is_sample=is_sample).headline()
    if is_sample:
        return made
    few = [each for group in by_table(reached).values() if len(group) <= _REACHED_MAX for each in group]
    notes = list(dict.fromkeys(note for each in few if (note := _reached_note(relatives, each, changes))))
    return replace(made, notes=(*notes[:_REACHED_MAX], *made.notes))


def _reached_note(relatives: Relatives, change: RowChange, deleted: Sequence[RowChange]) -> _Fact | None:
    """Say which row a foreign key deletes or unlinks, if it has an amount or a name, and whose it is among several."""
    table, row = change.table, change.before or {}
    naming = Naming(relatives)
    taken = {*table.key, *(name for key in table.references for name in key.columns)}
    texts = {name: text_of(relatives.labels.dialect, table, name, row.get(name)) for name in readable_columns(table)}
    numbers = [name for name in texts if name not in taken and kind_of(table, name, texts[name]) is Kind.NUMBER]
    amounts = [f"{name} {texts[name]}" for pattern in _AMOUNTS for name in numbers if pattern.search(name)]
    text = amounts[0] if amounts else relatives.labels.short_label(table, row)
    if not text:
        return None
    owners = (
        naming.label(each.table, each.row)
        for key in table.references
        for each in (deleted if len(deleted) > 1 else ())
        if key.parent == (each.table.schema, each.table.name)
        and known(map(row.get, key.columns)) == _values(each.row, key.parent_columns)
    )
    owner = next(owners, "")
    return f"{table.label}:", f"{text} ({owner})" if owner else text


def _values(row: Row, names: Sequence[str]) -> tuple[Value, ...]:
    """The row of a sample may lack some columns."""
    return tuple(map(row.get, names))


def _order(text: str) -> tuple[float, str]:
    try:
        return float(text), ""
    except ValueError:
        return 0, text


class _Rows:
    """Several rows show what they share, and how they split."""

    def __init__(
        self, relatives: Relatives, changes: Sequence[RowChange], patterns: Patterns, *, is_sample: bool
    ) -> None:
        self._relatives = relatives
        self._naming = Naming(relatives)
        self._patterns = patterns
        self._is_sample = is_sample
        self._first = changes[0]
        self._table = changes[0].table
        self._action = changes[0].action
        self._written = changes[0].written if self._action == "update" else ()
        self._rows = list(map(relatives.row, changes))
        self._new_rows = [change.row for change in changes]
        self._splits = [] if self._action == "insert" else splits(relatives, self._table, self._rows)
        self._kept = [each for each in self._splits if each.column not in self._written and not each.is_plain]

    def headline(self) -> Headline:
        flag, flagged = self._flag()
        statuses = [each for each in self._kept if each.role <= Role.SWITCH and each is not flagged][:1]
        skipped = [*self._written, *(each.column for each in self._splits)]
        name = self._name()
        count = _PARENTS_MAX + (not self._relatives.labels.page_label(self._table, self._rows[0]))
        places, named = Places(self._relatives, self._table, self._rows, skipped).facts(
            count, has_counts=not self._is_sample
        )
        facts = [*(("", self._split_text(each)) for each in statuses), *places]
        others = [each for each in self._kept if each is not flagged and each not in statuses]
        if self._is_sample and (facts or others):
            facts.insert(0, ("in a sample:", ""))
        if misses := self._relatives.near_misses.get(self._table):
            facts.insert(0, ("leaves out", ", ".join(misses[:_MISSES_MAX])))
        return Headline(
            noun=self._table.label,
            name=name,
            flag=flag,
            facts=tuple(self._with_namesakes(facts)),
            fields=(*self._unusual_nulls(), *self._fields()),
            named_fields=(*named, *self._columns_in(name)),
            notes=tuple(self._notes(others)[:_NOTES_MAX]),
        )

    def _label(self, row: Row) -> str:
        return self._naming.label(self._table, row) if self._table.visible_key else ""

    def _name(self) -> str:
        """Return the names of a few rows, or the few that many rows share."""
        names = name_columns(self._table, self._rows[0]) or self._table.visible_key
        examples = {_values(row, names): row for row in self._rows}
        if self._is_sample or len(examples) > _NAMES_MAX:
            return ""
        rows = self._rows if len(self._rows) <= _NAMES_MAX else examples.values()
        labels = dict.fromkeys(map(self._label, rows))
        return ", ".join(labels) if all(labels) else ""

    def _columns_in(self, name: str) -> list[str]:
        return []

    def _text(self, name: str, row: Row) -> str:
        return text_of(self._relatives.labels.dialect, self._table, name, row.get(name))

    def _split_text(self, split: Split) -> str:
        return split.text(has_counts=not self._is_sample)

    def _flag(self) -> tuple[str, Split | None]:
        """Return the flag, and the split that it has said. To delete rows that are marked as deleted is ordinary."""
        for split in self._splits:
            is_marked = split.role is Role.DELETION and split in self._kept
            if is_marked and len(split.counts) == 1 and self._action == "update" and not self._is_sample:
                return split.text(), split
            if split.role <= Role.STATUS and split.rare:
                states = (
                    f"{'some' if self._is_sample else f'{count:,}'} {split.prefix}{state}"
                    for state, count in split.rare
                )
                return ", ".join(states), split
        for crossing in self._relatives.crossings.get(self._table, ()):
            if any(set(key.columns) & set(self._first.written) for key in (crossing.first[0], crossing.second[0])):
                name = self._naming.reference_name(self._table, crossing.first[0])
                return f"{name} of another {self._naming.reference_name(self._table, crossing.first[1])}", None
        return "", None

    def _with_namesakes(self, facts: list[_Fact]) -> list[_Fact]:
        return facts

    def _fields(self) -> Iterator[tuple[str, str, str]]:
        """Say once what happens to each column, where its rows follow a few rules."""
        for name, column in self._patterns.assigned.items():
            groups = sorted(column.groups().items(), key=lambda item: -item[1].count)
            if name not in readable_columns(self._table) or (len(groups) > 1 and len(self._rows) <= _RULE_ROWS_MIN):
                continue
            texts = [self._rule_text(name, rule, group) for rule, group in groups]
            if len(groups) > 1 and self._patterns.all.count > len(self._rows) * self._is_sample:
                texts = [f"{text} ({group.count:,})" for text, (_, group) in zip(texts, groups, strict=True)]
            rule = groups[0][0]
            is_constant = rule is not None and rule.kind == "value"
            yield name, self._old_values(name) if is_constant else "", ", ".join(texts)

    def _unusual_nulls(self) -> list[tuple[str, str, str]]:
        names = self._relatives.unusual_nulls.get(self._table, ()) if self._action == "insert" else ()
        return [(name, "", "null") for name in names[:_NULLS_MAX]]

    def _rule_text(self, name: str, rule: Rule | None, group: Group) -> str:
        example = group.examples[0]
        if rule is None:
            texts = [self._value(name, each.row) or "…" for each in group.examples[:_NAMES_MAX]]
            return ", ".join(texts) + (", …" if group.count > len(texts) else "")
        if rule.kind == "value" and (text := self._value(name, example.row)):
            return text
        if self._key_of(name) and rule.kind in ("amount", "percent"):  # IDs are no quantities
            names = list(dict.fromkeys(self._value(name, row) for row in self._new_rows))
            return ", ".join(names) if all(names) and len(names) <= _NAMES_MAX else "various"
        text = describe_rule(rule, name, group, self._relatives.labels)
        for start, sign in (("rises by ", "+"), ("falls by ", "−"), ("becomes ", "")):
            if text.startswith(start):
                return sign + text.removeprefix(start).removesuffix(" before rounding")
        return text

    def _old_values(self, name: str) -> str:
        groups = sorted(self._patterns.values.get(name, {}).values(), key=lambda group: -group.count)
        if self._is_sample and self._patterns.all.count <= len(self._rows):
            return ""
        if not 0 < len(groups) <= _NAMES_MAX:
            return "various"
        texts = [self._value(name, group.examples[0].before or {}) or "other" for group in groups]
        if len(groups) > 1:
            texts = [f"{text} ({group.count:,})" for text, group in zip(texts, groups, strict=True)]
        return ", ".join(texts)

    def _key_of(self, name: str) -> ForeignKey | None:
        return next((key for key in self._relatives.keys(self._table) if key.columns == (name,)), None)

    def _value(self, name: str, row: Row, *, has_owner: bool = False) -> str:
        """Return a value, or the name of the row that it refers to. Empty if it cannot be shown whole on a line."""
        key = self._key_of(name)
        parent = self._relatives.parent(key, row) if key else None
        if key and parent:
            text = describe(self._relatives, parent, is_brief=not has_owner)
            keys = self._naming.owner_keys(parent.table)[:1] if has_owner else ()
            owners = [self._naming.parent_text(each, parent.row, is_short=True) for each in keys]
            doubt = "probably " if self._relatives.is_probable(self._table, key) else ""
            return doubt + " in ".join(filter(None, [text, *owners]))
        return "null" if row.get(name) is None else self._text(name, row)

    @cached_property
    def _columns(self) -> dict[str, Kind]:
        """The unchanged columns that are neither keys nor states, the most telling first."""
        taken = {*self._table.key, *self._written, *name_columns(self._table, self._rows[0])}
        taken |= {name for key in self._relatives.keys(self._table) for name in key.columns}
        taken |= {each.column for each in self._splits if each.role <= Role.SWITCH}
        examples = {
            name: self._text(name, next((row for row in self._rows if isinstance(row.get(name), str)), {}))
            for name in readable_columns(self._table)
            if name not in taken
        }
        return {name: kind_of(self._table, name, examples[name]) for name in ranked(self._table, examples)}

    def _notes(self, others: Sequence[Split]) -> list[_Fact]:
        """An example shows the size of a rule's effect, and the dates show where a condition ends."""
        if self._action == "insert":
            return []
        others = [each for each in others if len(each.counts) < len(self._rows)]
        others.sort(key=lambda each: (not each.rare, len(each.counts) == 1))
        states = [("", self._split_text(each)) for each in others]
        said = {each.column for each in others if each.role is Role.EVENT}
        dates = [name for name, kind in self._columns.items() if kind is Kind.DATE and name not in said]
        dates.sort(key=lambda name: is_routine(self._table, name, "2000-01-01"))
        ranges = [(name, self._range(name)) for name in dates[:2]]
        numbers = [name for name, kind in self._columns.items() if kind is Kind.NUMBER]
        ranges += [(name, self._range(name)) for name in numbers[:2] if all(each.column != name for each in others)]
        return [
            *states[:1],
            *ranges[:1],
            *self._examples(),
            *states[1:2],
            *self._some_names(),
            *ranges[1:],
            *states[2:],
        ]

    def _some_names(self) -> list[_Fact]:
        if self._name() or not name_columns(self._table, self._rows[0]):
            return []
        labels = dict.fromkeys(filter(None, map(self._label, self._rows[:_LISTED_NAMES_MAX])))
        return [("", ", ".join(labels) + (", …" if len(self._rows) > _LISTED_NAMES_MAX else ""))] if labels else []

    def _examples(self) -> list[_Fact]:
        for name, column in self._patterns.assigned.items():
            if len(column.groups()) > 1 and len(self._rows) <= _RULE_ROWS_MIN:  # each row's values are shown
                continue
            for rule, group in () if self._key_of(name) else column.groups().items():
                if rule and rule.kind in ("percent", "amount") and name in readable_columns(self._table):
                    sides = (group.examples[0].before or {}, group.examples[0].row)
                    return [("e.g.", " → ".join(self._text(name, side) for side in sides))]
        return []

    def _range(self, name: str) -> str:
        dialect, column = self._relatives.labels.dialect, self._table.columns[name]
        stored = {value for row in self._rows if isinstance(value := row.get(name), str)}
        ends = [end(stored, key=lambda value: _order(str(dialect.show(value, column)))) for end in (min, max)]
        texts = (self._text(name, {name: value}) for value in ends)
        return " to ".join(dict.fromkeys(text[:_DAY_CHARS] if is_date(text) else text for text in texts))


class _OneRow(_Rows):
    """One row shows what tells it from its namesakes, and the values against which its change can be judged."""

    def _name(self) -> str:
        row = self._rows[0]
        if has_masked_label(self._table):  # only the signed name may have the masked values
            return ""
        name = row_name(self._relatives.labels.dialect, self._table, row).removeprefix(f"{self._table.label} ")
        is_link = len(self._table.visible_key) > 1 and all(map(self._key_of, self._table.visible_key))
        return self._label(row) or ("" if is_link or name == "(new)" else name)

    def _columns_in(self, name: str) -> list[str]:
        row = self._rows[0]
        is_whole = all(self._text(each, row) in name and "…" not in name for each in name_columns(self._table, row))
        return name_columns(self._table, row) if name and is_whole else []

    @cached_property
    def _namesakes(self) -> Sequence[Row]:
        return self._relatives.namesakes.get(self._table, ())

    @cached_property
    def _siblings(self) -> list[Row]:
        """The namesakes that have the same parents."""
        keys = [key for key in self._naming.keys(self._table) if not records_author(key)][:_PARENTS_MAX]
        names = [name for key in keys for name in key.columns if name not in self._written]
        return [each for each in self._namesakes if _values(each, names) == _values(self._rows[0], names)]

    def _flag(self) -> tuple[str, Split | None]:
        if self._action == "insert" and self._siblings and not self._differing_identifier():
            return "exists already", None
        for key in self._relatives.keys(self._table):
            is_written = self._first.after is not None and not set(key.columns).isdisjoint(self._first.written)
            if is_written and (parent := self._relatives.parent(key, self._first.row)):
                found = splits(self._relatives, parent.table, [parent.row])
                if marks := [each for each in found if each.role is Role.DELETION and not each.is_plain]:
                    return f"{self._naming.reference_name(self._table, key)}: {marks[0].text()}", None
        return super()._flag()

    def _differing_identifier(self) -> bool:
        """Whether a date or a code sets a new row apart from those with its name, as in a series of events."""
        given = [name for name, kind in self._columns.items() if kind <= Kind.DATE and name in self._first.written]
        given = [name for name in given if not is_routine(self._table, name, self._text(name, self._rows[0]))]
        return all(_values(each, given) != _values(self._rows[0], given) for each in self._siblings)

    @cached_property
    def _distinction(self) -> list[_Fact]:
        """The first value that tells the row from its siblings, or its key. A row without a name has its date."""
        row = self._rows[0]
        if self._action == "insert":
            return []
        if self._siblings:
            names = [name for name in self._columns if all(each.get(name) != row.get(name) for each in self._siblings)]
            if not names and name_columns(self._table, row):
                return [(name, self._text(name, row)) for name in self._table.visible_key]
        elif not self._relatives.labels.page_label(self._table, row):
            names = [name for name, kind in self._columns.items() if kind is Kind.DATE]
        else:
            names = []
        return [(name, self._text(name, row)) for name in names[:1]]

    def _with_namesakes(self, facts: list[_Fact]) -> list[_Fact]:
        if not (self._namesakes and name_columns(self._table, self._rows[0])):
            return [*facts, *self._distinction]
        return [*self._distinction, *facts, ("", "name not unique")]

    def _values_of_parent(self) -> list[_Fact]:
        """A new row is judged against the numbers and dates of its parent, such as a payment against its invoice."""
        kinds = {kind for name, kind in self._columns.items() if name in self._first.written} & {Kind.NUMBER, Kind.DATE}
        found = []
        for key in self._naming.owner_keys(self._table):
            if parent := self._relatives.parent(key, self._rows[0]):
                table, row = parent
                names = [name for name in readable_columns(table) if name not in table.key]
                texts = {name: text_of(self._relatives.labels.dialect, table, name, row.get(name)) for name in names}
                wanted = kinds - {Kind.DATE} if personal_name_columns(table) else kinds  # such as a date of birth
                alike = [name for name in ranked(table, texts) if kind_of(table, name, texts[name]) in wanted]
                role = self._naming.reference_name(self._table, key)
                found += [
                    (f"{role}'s {name}", texts[name]) for name in alike if not is_routine(table, name, texts[name])
                ]
        return found

    def _fields(self) -> Iterator[tuple[str, str, str]]:
        """A reference is shown by the names of its rows."""
        for name in self._first.written if self._action != "delete" else ():
            key = self._key_of(name)
            if key and self._relatives.parent(key, self._first.row):
                old, new = (self._value(name, side, has_owner=True) for side in (self._rows[0], self._first.row))
                if old != new or self._action == "insert":
                    yield name, "" if self._action == "insert" else old, new

    def _notes(self, others: Sequence[Split]) -> list[_Fact]:
        """Those of an edit have the kind of a changed value or a word of its name, as a total has for a refund."""
        if self._action == "insert":
            return self._values_of_parent()
        row = self._rows[0]
        readable = [name for name in self._written if name in readable_columns(self._table)]
        kinds = {
            kind_of(self._table, name, self._text(name, self._first.row) or self._text(name, row)) for name in readable
        }
        changed_words = {word for name in readable for word in words(name).split()} - {"at", "id", "is", "on"}
        said = [name for name, _ in self._distinction]
        names = [name for name in self._columns if name not in said and self._text(name, row) != self._label(row)]
        names = [name for name in names if not is_routine(self._table, name, self._text(name, row))]
        names.sort(key=lambda name: (changed_words.isdisjoint(words(name).split()), self._columns[name] not in kinds))
        switches = [("", each.text()) for each in others if each.role <= Role.SWITCH]
        return [*switches[:1], *((name, self._text(name, row)) for name in names)]
