"""Finds rows that already break a constraint, such as one that is NOT VALID. The database would refuse their undo."""

# ruff: noqa: S608 (names are quoted, and the conditions come from the catalog)

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, field

from adapters.database.batches.target import Target
from adapters.database.batches.violations import orphan_condition
from adapters.database.preview.prediction import reached_condition
from adapters.database.preview.row_tests import attempt, columns_in
from adapters.database.review.summary import rows
from adapters.database.rows.cascades import Link
from adapters.database.rows.catalog import Table
from adapters.database.rows.dialect import column_list
from adapters.database.settings import quoted
from remit import Rejected, report_progress


@dataclass
class InvalidRows:
    """`obstacle` is set if no row could come back. If some could, their undo is worth keeping, with `warnings`."""

    obstacle: str = ""
    warnings: list[str] = field(default_factory=list)


async def find_invalid_rows(target: Target, matching: int) -> InvalidRows:
    """Test the statement's rows, of which there are `matching`, and those that its cascades delete."""
    found = InvalidRows()
    deleting = (path for path in target.paths if all(link.action == "delete" and link.is_visible for link in path))
    for path in ((), *deleting):
        table = path[-1].child if path else target.table
        tests = [each async for each in _tests(target, table, path)]
        if not tests:
            continue
        report_progress("Checking whether the rows can be restored")
        if path:
            chosen = reached_condition(target.derivation, path)
            counting = f"SELECT count(*) FROM {table.sql} AS {quoted(table.name)} WHERE {chosen}"
        else:
            counting = _counting_own_rows(target)
        result = await attempt(target.source, "SELECT " + ", ".join(f"({counting} AND {test})" for _, test in tests))
        if isinstance(result, Rejected):
            found.warnings.append(f"Remit could not test whether the constraints of {table.label} allow an undo.")
            continue
        for (constraint, _), count in zip(tests, map(int, result[0]), strict=True):
            problem = f"An undo cannot restore {rows(count)} of {table.label}, where {constraint} is already violated."
            if count >= matching and not path:
                return InvalidRows(obstacle=problem)
            if count:
                linked = " Rows that cascades link to those would stay deleted too." if target.links else ""
                found.warnings.append(problem + linked)
    return found


def _counting_own_rows(target: Target) -> str:
    """Return a query that counts the statement's rows, and ends with a condition."""
    table = target.table
    if key := table.visible_key:
        chosen = f"({column_list(key)}) IN ({target.derivation.select(key)})"
        return f"SELECT count(*) FROM {table.sql} AS {quoted(table.name)} WHERE {chosen}"
    named = ", ".join(f"remit_{index} AS {quoted(name)}" for index, name in enumerate(table.visible))
    own_rows = f"SELECT {named} FROM ({target.derivation.select(table.visible)}) AS remit_rows"
    return f"SELECT count(*) FROM ({own_rows}) AS {quoted(table.name)} WHERE 1 = 1"


async def _tests(target: Target, table: Table, path: Sequence[Link]) -> AsyncIterator[tuple[str, str]]:
    """Yield each constraint that an undo would have to meet, with the condition for a row that does not."""
    restored = set(table.columns if target.action == "delete" else target.written)
    visible = set(table.visible)
    for check in table.checks:
        names = set(columns_in(target.source, table, check.condition))
        if check.is_testable and names & restored and names <= visible:
            yield f"CHECK ({check.condition})", f"NOT ({check.condition})"
    for key in table.references:
        if restored.isdisjoint(key.columns) or (path and key == path[-1].key):
            continue
        parent = await target.source.table(key.parent)
        if set(key.columns) <= visible and set(key.parent_columns) <= set(parent.visible) and not parent.is_filtered:
            yield f"the foreign key ({', '.join(key.columns)}) to {parent.label}", orphan_condition(table, key, parent)
