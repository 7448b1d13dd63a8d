"""Tells whether anyone but the DELETE itself has written to the tables that its conditions read.

A row can stop matching because the copy that was to be kept has gone, or because earlier batches have moved an average.
Only the first is a reason to skip it. So Remit sums up the checksums of those tables' rows before it chooses, and each
batch subtracts the rows that it deletes. Any other difference is the application's.
"""

# ruff: noqa: S608 (names are quoted, and the agent's statement was screened)

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from adapters.database.batches.batcher import Batcher
from adapters.database.batches.choice.checksums import checksum_of
from adapters.database.batches.choice.watching import Watched
from adapters.database.batches.target import Target
from adapters.database.preview.prediction import reached_condition
from adapters.database.rows.catalog import Table
from adapters.database.rows.dialect import column_list

SUM_TIMEOUT_S: Final = 10.0
"""Tables that take longer to sum up count as written to."""


async def sum_of_all_rows(target: Target, inputs: Sequence[Watched]) -> int:
    """Read the whole tables."""
    return await _sum(target, inputs, lambda _: "1 = 1")


async def sum_of_deleted_rows(batch: Target, inputs: Sequence[Watched]) -> int:
    """Call it before the batch's statement runs."""
    return await _sum(batch, inputs, partial(_is_deleted, batch))


def _is_deleted(batch: Target, table: Table) -> str:
    paths = (path for path in batch.paths if path[-1].child.root == table.root and path[-1].action == "delete")
    conditions = [reached_condition(batch.derivation, path) for path in paths]
    if table.root == batch.table.root:
        conditions.append(f"({column_list(batch.table.key)}) IN ({batch.derivation.select(batch.table.key)})")
    return " OR ".join(conditions) or "1 = 0"


async def _sum(target: Target, inputs: Sequence[Watched], condition: Callable[[Table], str]) -> int:
    source = target.source
    batcher = Batcher.of(source.dialect.kind)(target)
    await batcher.prepare_checksums()
    sums = []
    for watched in inputs:
        schema, name = watched["table"]
        table = await source.table((schema, name))
        checksum = checksum_of(batcher, table, watched, "remit_input")
        sums.append(f"SELECT coalesce(sum({checksum}), 0) FROM {table.sql} AS remit_input WHERE {condition(table)}")
    result = await source.session.run(" UNION ALL ".join(sums))
    return sum(int(total) for (total,) in result.rows)
