"""Evaluates the new values that depend on the clock, so that a page can show what they would be at the preview.

An estimate is only shown. The approval covers the expression, which the write evaluates again.
"""

import re
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from adapters.database.connection.rounds import ask, together
from adapters.database.preview.clock import reads_clock
from adapters.database.preview.prediction import Effect
from adapters.database.review.relatives import Estimates, estimate_key
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange, Unknown, pick
from adapters.database.rows.dialect import SEQUENCE_FUNCTIONS
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted
from adapters.database.statement.text import Fragment, tokenize
from remit import Rejected

_EXPRESSIONS_MAX: Final = 20
_INPUTS_MAX: Final = 1_000
_TIME_OR_NUMBER: Final = re.compile(r"[\d .:+TZ-]+")
"""Any other result could be a transformed secret, which no mask would recognize."""


async def estimate_values(source: RowSource, effects: Sequence[Effect]) -> Estimates:
    """Return the estimates for the statements' own rows. An expression that fails has none."""
    groups = defaultdict(list)
    for position, effect in enumerate(effects):
        for change in effect.changes:
            for name in change.written if change.after and not change.cause else ():
                if isinstance(value := change.row.get(name), Unknown):
                    groups[position, name, value.shown].append(change)
    found: Estimates = {}
    reads = []
    for (position, name, sql), changes in groups.items():
        if text := _clock_expression(source, effects[position], sql):
            reads.append((effects[position], name, text, changes))
    reads = reads[:_EXPRESSIONS_MAX]
    await together(source.session, [_estimate(source, *each, found) for each in reads], is_isolated=True)
    return found


def _clock_expression(source: RowSource, effect: Effect, sql: str) -> Fragment | None:
    """A description may be prose, or a column's default with functions that no check has seen."""
    try:
        text = tokenize(sql, source.dialect.kind)
    except Rejected:
        return None
    is_plain = "select" not in text.words and len(text.split()) == 1 and not text.calls & SEQUENCE_FUNCTIONS
    return text if is_plain and text.calls <= effect.screened.statement.text.calls and reads_clock(text) else None


async def _estimate(
    source: RowSource, effect: Effect, name: str, text: Fragment, changes: Sequence[RowChange], found: Estimates
) -> None:
    dialect = source.dialect
    table = effect.table
    inputs = [each for each in table.visible if dialect.name(each) in text.names - text.calls]
    usable = [change for change in changes if _has_inputs(change, name, inputs)]
    rows = {pick(change.before or {}, inputs): change.before or {} for change in usable[:_INPUTS_MAX]}
    if not rows:
        return
    query = f"SELECT {dialect.read_assigned(str(text), table.columns[name])}"
    if inputs:
        alias = quoted(effect.screened.statement.alias or table.name)
        query += f" FROM ({source.listed(table, rows.values(), names=inputs)}) AS {alias} ORDER BY remit_row"
    with suppress(Rejected):
        results = (await ask(source.session, query)).rows
        values = {key: dialect.decode(result[0]) for key, result in zip(rows, results, strict=True)}
        for change in usable:
            value = values.get(pick(change.before or {}, inputs))
            if _is_time_or_number(source, table, name, value):
                found[estimate_key(change, name)] = value


def _has_inputs(change: RowChange, name: str, inputs: Sequence[str]) -> bool:
    """In MySQL an assignment sees those before it, so another assigned column's old value may not be the input."""
    before = change.before or {}
    is_known = all(each in before and not isinstance(before[each], Unknown) for each in inputs)
    return is_known and all(each == name or each not in change.written for each in inputs)


def _is_time_or_number(source: RowSource, table: Table, name: str, value: str | None) -> bool:
    return value is not None and bool(_TIME_OR_NUMBER.fullmatch(str(source.dialect.show(value, table.columns[name]))))
