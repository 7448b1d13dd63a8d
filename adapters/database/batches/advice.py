"""Advises `in_batches` only for statements that batches would accept. The check needs further queries."""

from collections.abc import Awaitable, Callable
from typing import Any, Final

from adapters.database.batches.assessment import plan_batches
from adapters.database.batches.target import Target
from adapters.database.connection.client import Database
from adapters.database.preview.clock import read_moment
from adapters.database.preview.derivation import Underivable
from adapters.database.preview.time_limit import TOO_LARGE
from adapters.database.rows.source import RowSource, open_catalog
from adapters.database.statement.clauses import WritingQuery
from remit import Call, Preview, Rejected

_IN_BATCHES_OR_RANGES: Final = (
    "If it is one statement, propose it with `in_batches: true`. "
    "Otherwise split it by ranges of the primary key, and propose each range as a call of its own."
)
_IN_PARTS: Final = "Narrow its conditions to a part of the rows, and propose each part as a call of its own."
_Previewer = Callable[[Call[Any, Database]], Awaitable[Preview]]


def with_checked_advice(preview: _Previewer) -> _Previewer:
    """Add to the refusals of one transaction's preview what to propose instead."""

    async def run(call: Call[Any, Database]) -> Preview:
        try:
            return await preview(call)
        except WritingQuery as error:
            if not await is_divisible(call):
                raise
            raise Rejected(error.code, "To move rows, propose this statement with `in_batches: true`.") from None
        except Rejected as error:
            if error.code != TOO_LARGE:
                raise
            advice = _IN_BATCHES_OR_RANGES if await is_divisible(call) else _IN_PARTS
            raise Rejected(error.code, f"{error.message} {advice}") from None

    return run


async def is_divisible(call: Call[Any, Database]) -> bool:
    """Whether the call's largest statement could run in batches."""
    largest = max(call.args.statements, key=lambda each: each.row_limit)
    try:
        catalog = await open_catalog(call.client)
        async with call.client.reading() as session:
            source = RowSource(session, catalog)
            await plan_batches(await Target.parse(source, largest.sql, await read_moment(session)))
    except Rejected, Underivable:
        return False
    return True
