"""Turns row changes into the list that the approver sees. It shows no stored value that is left out."""

from __future__ import annotations

import os.path
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from adapters._database._catalog import Column, Table, Trigger
from adapters._database._dialect import Dialect
from adapters._database._rows import LEFT_OUT, Row, RowChange, Unknown, Value, pick
from adapters._database._statement import Action
from execution.api._connector import Fact
from execution.core._changes import Change, ChangeAction

ENTRIES_MAX: Final = 50
NEW_VALUE_CHARS_MAX: Final = 10_000
_OLD_VALUE_CHARS_MAX: Final = 1_000
_NAME_CHARS_MAX: Final = 60
_CONTEXT_CHARS: Final = 100
_LABEL_COLUMNS: Final = ("firstname", "lastname", "name", "title", "subject", "username", "email")
_LABELS_MAX: Final = 2
_KEYLESS_NAME_COLUMNS: Final = 4
ACTIONS: Final = {"insert": ChangeAction.CREATE, "update": ChangeAction.CHANGE, "delete": ChangeAction.DELETE}


def shown(dialect: Dialect, table: Table, name: str, value: Value, chars_max: int, start: int = 0) -> Any:
    """Return a value for a page. Long text is cut to `chars_max` characters from `start`."""
    if value is None:
        return None
    if isinstance(value, Unknown):
        text: object = f"<known only at the write: {value.description}>"
    elif table.columns[name].is_unreviewed:
        text = "<left out>"
    else:
        text = dialect.show(value, table.columns[name])
    if not isinstance(text, str) or len(text) <= chars_max:
        return text
    return f"{'…' if start else ''}{text[start : start + chars_max]}… <{len(text):,} characters in all>"


def shown_values(dialect: Dialect, table: Table, columns: Sequence[str], values: Sequence[Value]) -> str:
    """Return text such as `actor_id 1, film_id 23`."""
    pairs = zip(columns, values, strict=True)
    return ", ".join(f"{name} {shown(dialect, table, name, value, _NAME_CHARS_MAX)}" for name, value in pairs)


def row_name(dialect: Dialect, table: Table, row: Row) -> str:
    """Return a name such as `customer 41`. A row without a key is named by its first columns."""
    key = table.visible_key
    if not key:
        names = [name for name in table.visible if isinstance(row.get(name), str)][:_KEYLESS_NAME_COLUMNS]
        return f"{table.label} ({shown_values(dialect, table, names, pick(row, names)) or 'no key'})"
    values = pick(row, key)
    if any(isinstance(value, Unknown) for value in values):
        return f"{table.label} (new)"
    if len(key) == 1:
        return f"{table.label} {shown(dialect, table, key[0], values[0], _NAME_CHARS_MAX)}"
    return f"{table.label} ({shown_values(dialect, table, key, values)})"


def entries(
    dialect: Dialect,
    changes: Sequence[RowChange],
    irreversible: Mapping[Table, str],
    room: int,
    *,
    is_proposal: bool = False,
) -> list[Change]:
    """List the changes in at most about `room` entries, with some of each table and action, and count the rest."""
    groups: defaultdict[tuple[Table, Action], list[RowChange]] = defaultdict(list)
    for change in changes:
        groups[change.table, change.action].append(change)
    quotas = _quotas([len(group) for group in groups.values()], room)
    listed = []
    for ((table, action), group), quota in zip(groups.items(), quotas, strict=True):
        ordered = group if action == "insert" else sorted(group, key=_order)
        reason = irreversible.get(table, "")
        listed += [entry(dialect, change, reason, is_proposal=is_proposal) for change in ordered[:quota]]
        if rest := len(group) - quota:
            listed.append(summary(table, action, rest, reason, is_rest=True))
    return listed


def _quotas(sizes: Sequence[int], room: int) -> list[int]:
    for share in range(room, 1, -1):
        if sum(min(size, share + 1) for size in sizes) <= room:
            return [size if size <= share + 1 else share for size in sizes]
    return [1] * len(sizes)


def _order(change: RowChange) -> list[tuple[int, str]]:
    """Shorter texts come first, which puts whole numbers in their order."""
    values = pick(change.before or {}, change.table.visible_key or change.table.visible)
    return [(len(value), value) if isinstance(value, str) else (0, "") for value in values]


def summary(table: Table, action: Action, count: int, irreversible: str, *, is_rest: bool = False) -> Change:
    """Return one entry for rows that are not listed."""
    name = f"{table.label}: {count:,} {'more ' if is_rest else ''}row{'' if count == 1 else 's'}"
    return Change(kind="row", name=name, action=ACTIONS[action], count=count, irreversible=irreversible)


def entry(dialect: Dialect, change: RowChange, irreversible: str, *, is_proposal: bool = False) -> Change:
    """Return the entry of one row. An update shows its assigned columns, or all if the row has no key.

    A proposal's values for left-out columns come from the agent's own text, so they are shown.
    """
    change = _for_approver(change)
    table = change.table
    is_update = change.action == "update"
    names = [name for name in table.visible if name in change.written or not (is_update and table.visible_key)]
    starts = {name: _first_difference(change, name) for name in names}
    old_chars_max = NEW_VALUE_CHARS_MAX if is_update else _OLD_VALUE_CHARS_MAX

    def fields(row: Row | None, chars_max: int) -> dict[str, Any] | None:
        if row is None:
            return None
        return {name: shown(dialect, table, name, row[name], chars_max, starts[name]) for name in names}

    before = fields(change.before, old_chars_max)
    after = fields(change.after, NEW_VALUE_CHARS_MAX)
    for name in (name for name in table.hidden if name in change.written):
        if after is not None and is_proposal:
            after[name] = shown(dialect, table, name, change.row[name], NEW_VALUE_CHARS_MAX)
        elif after is not None and is_update:
            after[name] = "<the earlier value, left out>"
        if before is not None:
            before[name] = "<left out>"
    effect = "changes" if is_update else "deletes"
    cautions = [f"a foreign key to {change.cause} also {effect} rows of {table.label}"] if change.cause else []
    if is_update and not change.alters(change.written):
        cautions.append("no value changes")
    name = row_name(dialect, table, change.before or change.row)
    return Change(
        kind="row",
        name=name + (_label(dialect, table, change.before or {}) if is_update else ""),
        action=ACTIONS[change.action],
        before=before,
        after=after,
        caution="; ".join(cautions),
        irreversible=irreversible,
    )


def _for_approver(change: RowChange) -> RowChange:
    """Return a change for the page. Masked columns whose values it has are shown, and unreviewed ones are left out."""
    rows = [row for row in (change.before, change.after) if row is not None]
    columns: dict[str, Column] = {}
    for name, column in change.table.columns.items():
        if column.is_masked and all(row.get(name, LEFT_OUT) is not LEFT_OUT for row in rows):
            columns[name] = replace(column, is_hidden=False)
        elif column.is_unreviewed:
            columns[name] = replace(column, is_hidden=True, is_unreviewed=False)
    if not columns:
        return change
    return replace(change, table=replace(change.table, columns={**change.table.columns, **columns}))


def _first_difference(change: RowChange, name: str) -> int:
    before = (change.before or {}).get(name)
    after = (change.after or {}).get(name)
    if not (isinstance(before, str) and isinstance(after, str)):
        return 0
    same = len(os.path.commonprefix([before, after]))  # noqa: RUF071 (these are texts, not paths)
    return max(same - _CONTEXT_CHARS, 0)


def _label(dialect: Dialect, table: Table, row: Row) -> str:
    """An update shows few columns, so its name says whose row it is."""
    plain = {name.lower().replace("_", ""): name for name in table.visible if name not in table.key}
    names = [plain[each] for each in _LABEL_COLUMNS if each in plain and isinstance(row.get(plain[each]), str)]
    texts = [str(shown(dialect, table, name, row[name], _NAME_CHARS_MAX)) for name in names[:_LABELS_MAX]]
    return f" ({', '.join(texts)})" if texts else ""


def trigger_notes(triggers: Mapping[Trigger, Table], *, is_undo: bool = False) -> list[str]:
    """Name the triggers and rules that will run."""
    if not triggers:
        return []
    names = "; ".join(f"{each.kind} {each.name} on {table.label}" for each, table in triggers.items())
    note = f"These also run: {names}. What they change is not listed here, but the result will show it."
    return [note if is_undo else f"{note} An undo reverses only the listed rows, and triggers run for it too."]


def facts(events: Collection[tuple[str, str]], columns: Collection[str], rows: int) -> dict[str, Fact]:
    """Return what rules can test. An event is a table's label and an action."""
    return {
        "tables": sorted({label for label, _ in events}),
        "statements": sorted({action for _, action in events}),
        "columns": sorted(columns),
        "rows": rows,
    }


def has_cut_values(changes: Iterable[RowChange]) -> bool:
    """Whether a new value is too long to be shown whole."""
    return any(
        len(value.description if isinstance(value, Unknown) else value or "") > NEW_VALUE_CHARS_MAX
        for change in changes
        if change.after
        for value in pick(change.after, change.written)
    )
