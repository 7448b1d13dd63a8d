"""Names rows and values for pages and messages. It shows no stored value that is left out."""

import sys
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from adapters.database.rows.catalog import Table, Trigger
from adapters.database.rows.changes import Masked, Row, Unknown, Value, known, pick
from adapters.database.rows.dialect import Dialect
from remit import ChangeAction, Fact

PARTS_MAX: Final = 8
_NAME_CHARS_MAX: Final = 60
_KEY_CHARS_MAX: Final = 255
_KEYLESS_NAME_COLUMNS: Final = 4
ACTIONS: Final = {"insert": ChangeAction.CREATE, "update": ChangeAction.CHANGE, "delete": ChangeAction.DELETE}


def shown(dialect: Dialect, table: Table, name: str, value: Value, chars_max: int) -> Any:
    """Return a value for a page. Long text is cut to `chars_max` characters."""
    if value is None:
        return None
    if isinstance(value, Masked):
        text: object = value.description
    elif isinstance(value, Unknown):
        text = f"<known only at the write: {value.shown}>"
    elif table.columns[name].is_unreviewed:
        text = "<left out>"
    else:
        text = dialect.show(value, table.columns[name])
    return shortened(text, chars_max)


def shown_safely(dialect: Dialect, table: Table, name: str, value: Value, chars_max: int) -> Any:
    """Like `shown`, for a value that may still have its secrets."""
    text = shown(dialect, table, name, value, sys.maxsize)
    if table.masker and isinstance(value, str) and isinstance(text, str):
        text = table.column_maskers.get(name, table.masker).value(text)
    return shortened(text, chars_max)


def shown_column(dialect: Dialect, table: Table, name: str, values: Sequence[Value]) -> list[Any]:
    """Like `shown` for each of a column's values, without cutting them."""
    column = table.columns[name]
    if column.is_unreviewed:
        return [shown(dialect, table, name, value, sys.maxsize) for value in values]
    return [
        dialect.show(value, column) if isinstance(value, str) else shown(dialect, table, name, value, sys.maxsize)
        for value in values
    ]


def shown_column_safely(
    dialect: Dialect, table: Table, name: str, values: Sequence[Value], chars_max: int
) -> list[Any]:
    """Like `shown_safely` for each of a column's values. A value that repeats is searched for secrets once."""
    distinct = list(set(values))
    texts = dict(zip(distinct, shown_column(dialect, table, name, distinct), strict=True))
    masker = table.masker and table.column_maskers.get(name, table.masker)
    for value, text in texts.items():
        if isinstance(text, str):
            masked = masker.value(text) if masker and isinstance(value, str) else text
            texts[value] = shortened(masked, chars_max)
    return [texts[value] for value in values]


def shortened(value: object, chars_max: int) -> Any:
    """Cut a long text, and say how long it is."""
    if not isinstance(value, str) or len(value) <= chars_max:
        return value
    return f"{value[:chars_max]}… <{len(value):,} characters in all>"


def shown_values(
    dialect: Dialect, table: Table, columns: Sequence[str], values: Sequence[Value], chars_max: int = _NAME_CHARS_MAX
) -> str:
    """Return text such as `actor_id 1, film_id 23`."""
    pairs = zip(columns, values, strict=True)
    return ", ".join(f"{name} {shown_safely(dialect, table, name, value, chars_max)}" for name, value in pairs)


def row_key(dialect: Dialect, table: Table, row: Row) -> str:
    """Return the name by which a search finds a row. It has room for long keys, such as digests and URLs."""
    return row_name(dialect, table, row, _KEY_CHARS_MAX)


def row_name(dialect: Dialect, table: Table, row: Row, chars_max: int = _NAME_CHARS_MAX) -> str:
    """Return a name such as `customer 41`. A row without a key is named by its first columns."""
    key = table.visible_key
    if not key:
        names = [name for name in table.visible if isinstance(row.get(name), str)][:_KEYLESS_NAME_COLUMNS]
        return f"{table.label} ({shown_values(dialect, table, names, pick(row, names)) or 'no key'})"
    values = pick(row, key)
    if any(isinstance(value, Unknown) and not isinstance(value, Masked) for value in values):
        return f"{table.label} (new)"
    if len(key) == 1:
        return f"{table.label} {shown_safely(dialect, table, key[0], values[0], chars_max)}"
    return f"{table.label} ({shown_values(dialect, table, key, values, chars_max)})"


def row_keys(dialect: Dialect, table: Table, rows: Sequence[Row]) -> list[str]:
    """Like `row_key` for each row."""
    return row_names(dialect, table, rows, _KEY_CHARS_MAX)


def row_names(dialect: Dialect, table: Table, rows: Sequence[Row], chars_max: int = _NAME_CHARS_MAX) -> list[str]:
    """Like `row_name` for each row."""
    if len(table.visible_key) == 1:
        (name,) = table.visible_key
        values = [row[name] for row in rows]
        if known(values):
            return [f"{table.label} {text}" for text in shown_column_safely(dialect, table, name, values, chars_max)]
    return [row_name(dialect, table, row, chars_max) for row in rows]


def list_first(names: Sequence[str], limit: int) -> str:
    """Join the first names and count the rest, as in `a, b and 3 more`."""
    more = f" and {len(names) - limit} more" if len(names) > limit else ""
    return ", ".join(names[:limit]) + more


def joined(parts: Sequence[str], limit: int = PARTS_MAX) -> str:
    """Return `a, b and c`, and count what exceeds the limit."""
    if len(parts) > limit:
        return list_first(parts, limit)
    return " and ".join(filter(None, [", ".join(parts[:-1]), *parts[-1:]]))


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
