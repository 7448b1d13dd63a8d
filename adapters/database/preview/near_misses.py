"""Counts the rows that a condition only just leaves out: by a null, or by a value at the end of a range.

Only the approver gets the counts. The reader evaluates the statement's own tests, and returns no stored value.
"""

# ruff: noqa: S608 (the agent's own SQL is put into a query that the database keeps from writing)

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import date, timedelta
from typing import Final

from adapters.database.connection.rounds import ask, together
from adapters.database.preview.derivation import SearchDerivation
from adapters.database.preview.inserts import derive
from adapters.database.preview.prediction import Effect, Mode
from adapters.database.review.telling_columns import readable_columns
from adapters.database.rows.catalog import Table
from adapters.database.rows.dialect import column_list
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted
from adapters.database.statement.conditions import conjuncts
from adapters.database.statement.text import Fragment
from remit import Rejected

_SEARCHED_ROWS_MAX: Final = 10_000
_ROWS_WITH_SUBQUERY_MAX: Final = 500
"""A subquery may run once for each row."""
_STATEMENTS_MAX: Final = 5
_TESTS_MAX: Final = 12
_EXCLUDING: Final = ("<", "<=", ">", ">=", "<>", "!=", "between", "not")
"""Nobody expects `=`, IN or LIKE to match a null."""
_BOUND: Final = re.compile(
    r"(?:(?:date|timestamp)\s*)?'(\d{4}-\d\d-\d\d[\d :.]*)'(?:::\w+)?|(-?\d{1,18}(?:\.\d{1,9})?)", re.IGNORECASE
)
_DAY_CHARS: Final = 10


async def near_misses(source: RowSource, effects: Sequence[Effect]) -> dict[Table, list[str]]:
    """Return texts such as `2 with due_on null` for the statements that change several rows."""
    chosen = [each for each in effects[:_STATEMENTS_MAX] if _is_plain_search(each) and _is_alone(source, each, effects)]
    found = await together(source.session, [_count(source, each) for each in chosen], is_isolated=True)
    return {effect.table: texts for effect, texts in zip(chosen, found, strict=True)}


def _is_plain_search(effect: Effect) -> bool:
    """The rows of a condition on a secret are unknown, so it is never evaluated here."""
    statement = effect.screened.statement
    is_plain = not (statement.joined or statement.ctes or statement.is_only) and statement.limit is None
    return is_plain and bool(statement.where) and effect.rows > 1 and effect.mode is not Mode.UNKNOWN


def _is_alone(source: RowSource, effect: Effect, effects: Sequence[Effect]) -> bool:
    """Another statement may change the rows that this one leaves out, or what its condition reads."""
    changed = {table.root for other in effects if other is not effect for table, _ in other.events}
    changed |= source.overlay.opaque
    return not any(each.root in changed or source.overlay.covers(each) for each in effect.screened.mentioned.values())


async def _count(source: RowSource, effect: Effect) -> list[str]:
    table = effect.table
    where = effect.screened.statement.where
    used = _columns_in(source, table, where)
    if table.name_columns or not set(used) <= set(readable_columns(table)):
        return []
    with suppress(Rejected):  # a test may fail for a row that another test keeps from it
        search = await derive(source, effect.screened)
        assert isinstance(search, SearchDerivation)
        if not (misses := dict(_misses(search))):
            return []
        limit = _ROWS_WITH_SUBQUERY_MAX if "select" in where.words else _SEARCHED_ROWS_MAX
        counts = ", ".join(f"count(CASE WHEN {condition} THEN 1 END)" for condition in misses.values())
        rows = f"SELECT {column_list(used)} FROM {table.sql} LIMIT {limit}"
        result = await ask(source.session, f"SELECT count(*), {counts} FROM ({rows}) AS {search.alias}")
        searched, *found = map(int, result.rows[0])
        doubt = "at least " if searched == limit else ""
        return [f"{doubt}{count:,} with {text}" for text, count in zip(misses, found, strict=True) if count]
    return []


def _columns_in(source: RowSource, table: Table, text: Fragment) -> list[str]:
    return [name for name in table.visible if source.dialect.name(name) in text.names]


def _misses(search: SearchDerivation) -> Iterator[tuple[str, str]]:
    """Yield a description and a condition for each way to fail only the tests of one column."""
    where = search.statement.where
    tests = conjuncts(where)
    if len(tests) > _TESTS_MAX:
        return
    for name in _columns_in(search.source, search.table, where):
        column = f"{search.alias}.{quoted(name)}"
        own = [each for each in tests if _columns_in(search.source, search.table, each) == [name]]
        own = [each for each in own if "select" not in each.words]
        for test in () if search.table.key == (name,) else own:
            for text, condition in _at_bound(test, name, column):
                yield text, " AND ".join([condition, *(f"({each})" for each in tests if each is not test)])
        if not search.table.columns[name].is_required and any(each.find(*_EXCLUDING) < len(each) for each in own):
            others = (f"({each})" for each in tests if each not in own)
            yield f"{name} null", " AND ".join([f"{column} IS NULL", *others, f"({where}) IS NULL"])


def _at_bound(test: Fragment, name: str, column: str) -> Iterator[tuple[str, str]]:
    """A strict comparison leaves out its bound, and a date without a time leaves out the rest of its day."""
    test = test[2:] if test.at(1) == "." else test
    operator = test.at(1)
    bound = test[test.find("and") + 1 :] if operator == "between" else test[2:]
    found = _BOUND.fullmatch(str(bound))
    if not (found and test.tokens[0].is_name):
        return
    value = found[1] or found[2]
    is_sign_test = bool(found[2]) and float(value) == 0
    if operator in ("<", ">") and not is_sign_test:
        yield f"{name} {value}", f"{column} = {bound}"
    elif operator in ("<=", "=", "between") and found[1] and len(value) == _DAY_CHARS:
        with suppress(ValueError, OverflowError):
            following = date.fromisoformat(value) + timedelta(days=1)
            yield f"{name} later on {value}", f"{column} > {bound} AND {column} < '{following}'"
