"""Tests the writer's row security policies on the rows of a change, and explains what the reader's policies do."""

# ruff: noqa: S608 (names are quoted, and the conditions come from the catalog)

from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import together
from adapters.database.preview.row_tests import UntestableRows, attempt, failing_row
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange
from adapters.database.rows.display import row_name
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted
from adapters.database.statement.routine_code import tokens_of
from adapters.database.tools import Action
from remit import ErrorCode, Rejected

_REMEDY: Final = "The operator must add or change a policy for the role {role}."
_POLICY_ERRORS: Final = (
    ErrorCode.INVALID_SQL,
    ErrorCode.INVALID_VALUE,
    ErrorCode.LEFT_OUT,
    ErrorCode.PERMISSION_DENIED,
    ErrorCode.REFUSED_BY_TRIGGER,
)


@dataclass(frozen=True)
class Verdict:
    """What the policies say about some changes.

    Attributes:
        refusal: Why they do not allow them. Empty if nothing is known against them.
        reads_tables: The refusal can depend on other rows, which an earlier statement may change.
        is_tested: Every condition could be evaluated for every row.
    """

    refusal: str = ""
    reads_tables: bool = False
    is_tested: bool = True


def missing_policy(source: RowSource, table: Table, action: Action) -> str:
    """Return why row security lets the writer do this to no row at all, or an empty string."""
    for command in (action, "select"):
        if table.policies.get(command) == "false":
            problem = f"{table.label} has row security, and no policy lets Remit's writer {command.upper()} its rows."
            return f"{problem} {_REMEDY.format(role=source.catalog.writer)}"
    return ""


async def judge(database: Database, source: RowSource, groups: Sequence[Sequence[RowChange]]) -> list[Verdict]:
    """Evaluate the policies for each group of changes of one kind to one table.

    It does so as the writer, because they can depend on the role. Policies do not apply to a cascade itself, but the
    writer must be able to read and lock its rows.
    """
    if not any(map(_tests, groups)):
        return [await _verdict(source, changes) for changes in groups]
    async with database.reading_hidden() as session:
        return await together(session, [_verdict(replace(source, session=session), changes) for changes in groups])


async def _verdict(source: RowSource, changes: Sequence[RowChange]) -> Verdict:
    table = changes[0].table
    action = changes[0].action
    if not changes[0].cause and (refusal := missing_policy(source, table, action)):
        return Verdict(refusal)
    is_tested = True
    for condition, rows in _tests(changes).items():
        try:
            row = await failing_row(source, table, rows, f"({condition}) IS NOT TRUE")
        except UntestableRows:
            is_tested = False
            continue
        if row is not None:
            name = row_name(source.dialect, table, row)
            problem = (
                f"Row security on {table.label} does not let Remit's writer {action.upper()} {name}. "
                "Remit also reads and locks the row before and afterwards."
            )
            text = tokens_of(condition, "postgresql")
            reads_tables = "select" in text.words or bool(text.calls - {"current_setting", "and", "or", "not"})
            return Verdict(f"{problem} {_REMEDY.format(role=source.catalog.writer)}", reads_tables)
    return Verdict(is_tested=is_tested)


def _tests(changes: Sequence[RowChange]) -> dict[str, list[Row]]:
    """Return the rows that must satisfy each condition. Remit locks the rows that it changes, and reads them back."""
    table = changes[0].table
    action = changes[0].action
    old = [change.before for change in changes if change.before is not None]
    new = [change.after for change in changes if change.after is not None]
    applied = [("select", [*old, *new])]
    if not changes[0].cause:
        applied += [("insert", new)] if action == "insert" else [(action, old), ("updated", new)]
    if table.can_lock:
        applied.append(("update", [*old, *new]))
    tests: dict[str, list[Row]] = {}
    for command, rows in applied:
        condition = table.policies.get(command, "true")
        if rows and condition != "true":
            tests.setdefault(condition, []).extend(rows)
    return tests


def filter_notes(tables: Iterable[Table]) -> list[str]:
    """Tell the approver which of a statement's tables Remit sees only in part."""
    return [
        f"Row security filters {table.label}. Rows that it hides from Remit are not matched, shown or changed."
        for table in tables
        if table.is_filtered
    ]


@asynccontextmanager
async def naming_failed_policies(source: RowSource) -> AsyncIterator[None]:
    """Replace an error that blames the statement, if a policy makes every read of one of its tables fail."""
    await source.session.defer("SAVEPOINT remit_policies")
    try:
        yield
    except Rejected as error:
        if error.code in _POLICY_ERRORS:
            await source.session.defer("ROLLBACK TO SAVEPOINT remit_policies")
            for table in source.catalog.loaded():
                await _require_working_policies(source, table)
        raise
    await source.session.defer("RELEASE SAVEPOINT remit_policies")


async def _require_working_policies(source: RowSource, table: Table) -> None:
    if not (table.is_filtered and table.visible):
        return
    result = await attempt(source, f"SELECT {quoted(table.visible[0])} FROM {table.sql} LIMIT 1")
    if isinstance(result, Rejected) and result.code in _POLICY_ERRORS:
        raise Rejected(
            "policy_failed",
            f"The row security policy {' or '.join(table.reader_policies)} on {table.label} fails for Remit's reader: "
            f"{result.message} No statement can avoid this. The operator must give Remit's logins the setting or "
            "the privilege that the policy needs, or a policy of their own.",
        ) from None
