"""Describes the effects of a call that add up if it is made again, in terms that survive a rewording.

A retry finds the values that the first call left. So a relative change is described in several ways, of which at least
one is the same both times: by its difference, by its factor, and by the terms of its expression in any order.
"""

import heapq
from collections.abc import Hashable, Iterator, Mapping
from contextlib import suppress
from datetime import datetime
from decimal import Context, Decimal
from typing import Final

from adapters.database.preview.forecast import Forecast
from adapters.database.preview.inner_edits import inner_edits
from adapters.database.preview.prediction import Effect, Mode
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange, Unknown, Value, known, pick
from adapters.database.rows.dialect import Dialect
from adapters.database.statement.clauses import OnConflict
from adapters.database.statement.text import Fragment

_ROWS_MAX: Final = 100
"""Of a larger statement, the first rows in a fixed order stand for all."""
_ROUNDED: Final = Context(prec=9)
"""The last digits of a double's difference or factor depend on the old value."""
_GROUPING: Final = ("(", ")")


def cumulative_effects(found: Forecast) -> list[str]:
    """Return the texts for `Preview.cumulative_effects`."""
    return [ascii((effect.table.root, each)) for effect in found.effects for each in _describe(found.dialect, effect)]


def _describe(dialect: Dialect, effect: Effect) -> Iterator[Hashable]:
    statement = effect.screened.statement
    relative = _relative_assignments(dialect, effect)
    if not effect.rows or not (relative or statement.action == "insert"):
        return
    if effect.mode is not Mode.LISTED:  # its sample may be of other rows next time
        yield "statement", _terms(statement.text)
    computed = _computed_key(effect)
    own = (change for change in effect.changes if not change.cause)
    for change in heapq.nsmallest(_ROWS_MAX, own, key=_order):
        if change.before is None:
            yield from _new_row(change, computed, is_upsert=statement.conflict is not None)
        row = _identity(change)
        for column, value in relative.items():
            yield from ((row, column, edit) for edit in _edits(dialect, change, column, value))


def _relative_assignments(dialect: Dialect, effect: Effect) -> dict[str, Fragment]:
    """Return the values that may build on their column's old one, also through a subquery, a join or a CTE."""
    statement = effect.screened.statement
    conflict = statement.conflict or OnConflict()
    relative = {}
    for assignment in (*statement.assignments, *conflict.assignments):
        column = dialect.column(effect.table, assignment.column)
        value = assignment.value
        if column is None or value.is_constant:
            continue
        names = {name for qualifier, name in value.qualified_names() if qualifier != "excluded"} - value.calls
        if names:
            names |= statement.ctes.names | statement.joined.names | statement.tables.names
        if any(dialect.column(effect.table, name) == column for name in names):
            relative[column.name] = value
    return relative


def _computed_key(effect: Effect) -> str | None:
    """Return a key column that the statement numbers itself, as with `max(id) + 1`. A retry gets another number."""
    key = effect.table.key
    if len(key) != 1 or "max" not in effect.screened.statement.text.calls:
        return None
    return key[0]


def _order(change: RowChange) -> str:
    return ascii(_identity(change))


def _identity(change: RowChange) -> Hashable:
    """A row without a known key is identified by the values that the statement leaves or gives it."""
    row = change.before or change.row
    if key := known(pick(row, change.table.visible_key)):
        return key
    assigned = change.written if change.before else ()
    return _known_values({name: value for name, value in row.items() if name not in assigned})


def _known_values(row: Mapping[str, Value]) -> Hashable:
    return tuple(sorted((name, value) for name, value in row.items() if not isinstance(value, Unknown)))


def _new_row(change: RowChange, computed_key: str | None, *, is_upsert: bool) -> Iterator[Hashable]:
    """Generated keys and the current time are unknown, and so are left out.

    A row adds nothing if its given key cannot be inserted twice, or if it belongs to a parent that is new itself.
    """
    table = change.table
    references = (name for key in table.references for name in key.columns if name in change.written)
    if any(isinstance(change.row.get(name), Unknown) for name in references):
        return
    if computed_key is None and known(pick(change.row, table.visible_key)) and not is_upsert:
        return
    yield "insert", _known_values({name: value for name, value in change.row.items() if name != computed_key})


def _edits(dialect: Dialect, change: RowChange, name: str, expression: Fragment) -> Iterator[Hashable]:
    """For a row that an upsert inserts, these are what its retry would do."""
    old = (change.before or {}).get(name)
    new = change.row.get(name)
    if change.before is not None and old == new and name in change.table.visible:
        return
    if _reads_only_own_row(dialect, change.table, expression):
        yield "terms", _terms(expression)
    if not isinstance(new, str) or isinstance(old, Unknown):
        return
    column = change.table.columns[name]
    before = "" if old is None else str(dialect.show(old, column))
    after = str(dialect.show(new, column))
    if steps := list(_steps(before, after, expression)):
        yield from steps
    elif edits := inner_edits(before or None, after, may_start_empty=True):
        yield "edits", ascii(edits)
    elif before in after:
        yield "extend", after.replace(before, "", 1)


def _reads_only_own_row(dialect: Dialect, table: Table, expression: Fragment) -> bool:
    """Otherwise the same expression, such as `stock + excluded.stock`, can stand for any amount."""
    qualifiers = {qualifier for qualifier, _ in expression.qualified_names()} - {""}
    return qualifiers <= {dialect.name(table.name)} and "select" not in expression.words


def _steps(before: str, after: str, expression: Fragment) -> Iterator[Hashable]:
    """Yield nothing unless the values are numbers or times."""
    with suppress(ArithmeticError):
        old = Decimal(before or 0)
        new = Decimal(after)
        yield "add", str((new - old).normalize(_ROUNDED))
        if any(expression.at(index) in ("*", "/") for index in range(len(expression))):
            yield "multiply", str((new / old).normalize(_ROUNDED))
    with suppress(ValueError, TypeError):
        yield "shift", str(datetime.fromisoformat(after) - datetime.fromisoformat(before))


def _terms(text: Fragment) -> Hashable:
    return tuple(sorted(token.text for token in text.tokens if token.text not in _GROUPING))
