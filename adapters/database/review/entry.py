"""Turns one row's change into its entry on the page. It shows no stored value that is left out."""

import sys
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import groupby
from operator import attrgetter
from typing import Any, Final

from adapters.database.review.context import Contexts
from adapters.database.review.differences import (
    SHOWN_CHARS_MAX,
    Difference,
    as_json,
    json_difference,
    may_have_parts,
    text_difference,
)
from adapters.database.review.labels import Labels, label_columns
from adapters.database.rows.catalog import Column, Table
from adapters.database.rows.changes import LEFT_OUT, Masked, Row, RowChange, Unknown
from adapters.database.rows.display import ACTIONS, joined, row_key, row_keys, shortened, shown, shown_column
from remit import Change, Headline, plural

_OLD_VALUE_CHARS_MAX: Final = 1_000


def change_kind(change: RowChange) -> Hashable:
    """Identify the rows to which the same thing happens."""
    return change.table, change.action, frozenset(change.written)


@dataclass
class Entries:
    """Makes one page's entries. A proposal's values for left-out columns are the agent's own, so they are shown."""

    labels: Labels
    is_proposal: bool
    alters_nothing: bool = False
    has_cut_value: bool = False
    omitted_columns: frozenset[str] = frozenset()
    contexts: Contexts | None = None
    headlines: dict[Hashable, Headline] = field(default_factory=dict)
    """By `change_kind`. Each goes to the first entry of its kind."""

    def of(self, change: RowChange, irreversible: str = "") -> Change:
        """Return a row's entry. An update shows what differs in its assigned columns, or all if the row has no key."""
        key = row_key(self.labels.dialect, change.table, change.before or change.row)
        revealed = _for_approver(change)
        name = self.labels.name(revealed.table, revealed.before or revealed.row)
        entry = self._entry(revealed, name, key, irreversible)
        if not change.cause and (headline := self.headlines.pop(change_kind(change), None)):
            entry = replace(entry, headline=headline)
        return self.contexts.added_to(entry, change) if self.contexts else entry

    def of_all(self, changes: Sequence[RowChange]) -> list[Change]:
        """Like `of` for each of a table's changes with one action. It works by column, which is much faster.

        A foreign key keeps its plain value, for a spreadsheet. Its label is part of the context.
        """
        rows = [change.before or change.row for change in changes]
        keys = row_keys(self.labels.dialect, changes[0].table, rows)
        identifiers = self.contexts.identifiers(changes) if self.contexts else [{} for _ in changes]
        entries: list[Change] = []
        for (table, _), run in groupby(map(_for_approver, changes), attrgetter("table", "written")):
            alike = list(run)
            positions = slice(len(entries), len(entries) + len(alike))
            names = self.labels.names(table, rows[positions])
            contexts = [self.contexts.searched_texts(each) if self.contexts else {} for each in changes[positions]]
            entries += self._entries(alike, names, keys[positions], contexts, identifiers[positions])
        return entries

    def _entries(
        self,
        changes: Sequence[RowChange],
        names: Sequence[str],
        keys: Sequence[str],
        contexts: Sequence[dict[str, str]],
        identifiers: Sequence[dict[str, str]],
    ) -> list[Change]:
        first = changes[0]
        if _is_plain_update(first) and not self.alters_nothing:
            old = self._short_values(first.table, first.written, [change.before or {} for change in changes])
            new = self._short_values(first.table, first.written, [change.row for change in changes])
            if old and new:
                return [
                    Change(
                        kind="row",
                        name=name,
                        key=key,
                        action=ACTIONS["update"],
                        before=before,
                        after=after,
                        context=context,
                        identifiers=own,
                    )
                    for name, key, before, after, context, own in zip(
                        names, keys, old, new, contexts, identifiers, strict=True
                    )
                ]
        return [
            self._entry(change, name, key, context=context | self._reference_labels(change), identifiers=own)
            for change, name, key, context, own in zip(changes, names, keys, contexts, identifiers, strict=True)
        ]

    def _reference_labels(self, change: RowChange) -> dict[str, str]:
        """Return the labels of the rows to which an update's foreign keys refer, before and after it."""
        found = {}
        for name in change.written if change.action == "update" else ():
            labels = [self.labels.of_value(change.table, name, row or {}) for row in (change.before, change.after)]
            if any(labels):
                found[f"{name} refers to"] = " → ".join(label or "none" for label in labels)
        return found

    def _short_values(self, table: Table, written: Sequence[str], rows: Sequence[Row]) -> list[dict[str, Any]] | None:
        """Return the assigned columns of each row, or None if a value might not be shown whole."""
        sides: list[dict[str, Any]] = [{} for _ in rows]
        for name in (name for name in table.visible if name in written):
            values = shown_column(self.labels.dialect, table, name, [row[name] for row in rows])
            if any(map(may_have_parts, set(values))):
                return None
            for side, value in zip(sides, values, strict=True):
                side[name] = value
        return sides

    def _entry(
        self,
        change: RowChange,
        name: str,
        key: str,
        irreversible: str = "",
        context: dict[str, str] | None = None,
        identifiers: dict[str, str] | None = None,
    ) -> Change:
        """Without a `context`, foreign keys have their labels in their values."""
        cautions = []
        before: dict[str, Any] | None = None
        after: dict[str, Any] | None = None
        whole = None
        plain_values = {}
        if change.before is not None and change.after is not None:
            table = change.table
            names = tuple(each for each in table.visible if each in change.written or not table.visible_key)
            whole = (self._values(table, change.before, names), self._values(table, change.after, names))
            found = self._differences(table, change.before, change.after, *whole, has_labels=context is None)
            before, after = self._cut(found.before), self._cut(found.after)
            if context is None:
                plain_values = self._plain_values(change, *whole)
            whole = _without_unknown(whole, change.after)
            if found.removed:
                cautions.append(f"removes the JSON {plural('key', len(found.removed))} {joined(found.removed)}")
            if self.alters_nothing:  # a page says each caution of the whole call
                cautions.append("no value changes")
        elif change.after is not None:
            after = self._cut(self._values(change.table, change.after, change.table.visible))
        else:
            values = self._values(change.table, change.row, _identity_first(change.table, change.row))
            before = {column: shortened(value, _OLD_VALUE_CHARS_MAX) for column, value in values.items()}
        for side in filter(None, (before, after)):
            side.update({name: as_json(side[name]) for name in _json_columns(change.table) if name in side})
        self._add_left_out(change, before, after)
        return Change(
            kind="row",
            name=name,
            key=key,
            action=ACTIONS[change.action],
            before=before,
            after=after,
            caution="; ".join(cautions),
            irreversible=irreversible,
            whole=whole,
            context=context or {},
            plain_values=plain_values,
            identifiers=identifiers or {},
        )

    def _plain_values(self, change: RowChange, old: dict[str, Any], new: dict[str, Any]) -> dict[str, tuple[Any, Any]]:
        """Return the values of the assigned foreign keys that get a label."""
        rows = (change.before or {}, change.row)
        assigned = (name for name in old if name in change.written)
        labelled = (name for name in assigned if any(self.labels.of_value(change.table, name, row) for row in rows))
        return {name: (old[name], new[name]) for name in labelled}

    def _values(self, table: Table, row: Row, names: tuple[str, ...]) -> dict[str, Any]:
        return {name: shown(self.labels.dialect, table, name, row[name], sys.maxsize) for name in names}

    def _differences(
        self, table: Table, old_row: Row, new_row: Row, old: dict[str, Any], new: dict[str, Any], *, has_labels: bool
    ) -> Difference:
        found = Difference()
        for name in old:
            part = json_difference(name, old[name], new[name]) or text_difference(name, old[name], new[name])
            if part is None and not has_labels:
                part = Difference({name: old[name]}, {name: new[name]})
            elif part is None:
                sides = ((old_row, old[name]), (new_row, new[name]))
                part = Difference(*({name: self._with_label(table, name, *side)} for side in sides))
            found.before |= part.before
            found.after |= part.after
        return found

    def _with_label(self, table: Table, name: str, row: Row, value: object) -> object:
        label = self.labels.of_value(table, name, row)
        return f"{value} ({label})" if label else value

    def _cut(self, values: dict[str, Any]) -> dict[str, Any]:
        cut = {name: _without_middle(value) for name, value in values.items()}
        self.has_cut_value |= cut != values
        return cut

    def _add_left_out(self, change: RowChange, before: dict[str, Any] | None, after: dict[str, Any] | None) -> None:
        table = change.table
        for name in (name for name in table.hidden if name in change.written):
            if after is not None and self.is_proposal:
                after |= self._cut(self._values(table, change.row, (name,)))
            elif after is not None and before is not None:
                after[name] = "<the earlier value, left out>"
            if before is not None:
                before[name] = "<left out>"
        is_stored_row = after is None or (before is None and not self.is_proposal)
        if is_stored_row and table.visible:
            self.omitted_columns |= {f"{table.label}.{name}" for name in table.hidden}


def _without_middle(value: Any) -> Any:
    """The end stays in view, because that is where a text that was cut off differs."""
    if not isinstance(value, str) or len(value) <= SHOWN_CHARS_MAX:
        return value
    half = SHOWN_CHARS_MAX // 2
    return f"{value[:half]}… <{len(value) - 2 * half:,} characters not shown> …{value[-half:]}"


def _without_unknown(whole: tuple[dict[str, Any], dict[str, Any]], row: Row) -> tuple[dict[str, Any], dict[str, Any]]:
    """The description of a value that is known only at the write is not its text, so it says nothing about a loss."""
    old, new = whole
    names = [name for name in old if isinstance(row[name], Masked) or not isinstance(row[name], Unknown)]
    return {name: old[name] for name in names}, {name: new[name] for name in names}


def _is_plain_update(change: RowChange) -> bool:
    """Whether its entry has only the assigned columns, of which none is left out or gets a label."""
    table = change.table
    special = {*table.hidden, *(name for key in table.references for name in key.columns)}
    return change.action == "update" and bool(table.visible_key) and special.isdisjoint(change.written)


@lru_cache(maxsize=64)
def _json_columns(table: Table) -> list[str]:
    return [name for name, column in table.columns.items() if column.base in ("json", "jsonb")]


def _identity_first(table: Table, row: Row) -> tuple[str, ...]:
    """Order a deleted row's columns: its key, its name, what it refers to, other values, and nulls."""
    referring = [name for key in table.references for name in key.columns]
    first = [name for name in (*table.key, *label_columns(table), *referring) if name in table.visible]
    return tuple(sorted(dict.fromkeys((*first, *table.visible)), key=lambda name: row[name] is None))


def _for_approver(change: RowChange) -> RowChange:
    """Return a change for the page. Masked columns whose values it has are shown, and unreviewed ones are left out."""
    if not _has_private_columns(change.table):
        return change
    rows = [row for row in (change.before, change.after) if row is not None]
    masked = (name for name, column in change.table.columns.items() if column.is_masked)
    revealed = tuple(name for name in masked if all(row.get(name, LEFT_OUT) is not LEFT_OUT for row in rows))
    return replace(change, table=_table_for_approver(change.table, revealed))


@lru_cache(maxsize=64)
def _has_private_columns(table: Table) -> bool:
    return any(column.is_masked or column.is_unreviewed for column in table.columns.values())


@lru_cache(maxsize=64)
def _table_for_approver(table: Table, revealed: tuple[str, ...]) -> Table:
    columns: dict[str, Column] = {}
    for name, column in table.columns.items():
        if name in revealed:
            columns[name] = replace(column, is_hidden=False)
        elif column.is_unreviewed:
            columns[name] = replace(column, is_hidden=True, is_unreviewed=False)
    return replace(table, columns={**table.columns, **columns}) if columns else table
