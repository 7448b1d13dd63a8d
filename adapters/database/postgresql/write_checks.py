"""Decides before the approval whether the writer will be allowed to make a change, and to undo it."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from functools import cached_property

from adapters.database.connection.rounds import together
from adapters.database.postgresql.cascade_order import first_failure
from adapters.database.postgresql.row_security.undo_policies import UndoPolicies, policy_reads
from adapters.database.postgresql.row_security.write_policies import (
    filter_notes,
    judge,
    missing_policy,
    naming_failed_policies,
)
from adapters.database.postgresql.session_values import null_from_session
from adapters.database.postgresql.writer_rights import Gap, WriterRights
from adapters.database.preview.deletion_order import check_deletion_order
from adapters.database.preview.prediction import Effect, Mode
from adapters.database.preview.undo_policies import PolicyReads
from adapters.database.preview.write_checks import WriteChecks
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange
from adapters.database.tools import Action
from remit import ErrorCode, Rejected, RiskKind


class PostgresqlWriteChecks(WriteChecks):
    """Tests privileges, row security, and values that come from the application's session."""

    def explaining_errors(self) -> AbstractAsyncContextManager[None]:
        return naming_failed_policies(self._source)

    async def require_allowed(self, effect: Effect) -> None:
        effect.notes += filter_notes(effect.screened.read_tables)
        if effect.rows and (refusal := missing_policy(self._source, effect.table, effect.action)):
            raise Rejected(ErrorCode.PERMISSION_DENIED, refusal)
        gaps = await self._gaps(effect)
        for gap in gaps:
            if gap.is_certain:
                raise Rejected(ErrorCode.PERMISSION_DENIED, str(gap))
        if gaps:
            effect.findings.add(RiskKind.MAY_FAIL, f"The write may fail. {gaps[0]}")
        if effect.rows and (null := await self._null(effect.table, effect.action, effect.written)):
            raise Rejected(ErrorCode.CONSTRAINT_VIOLATED, null)
        await self._require_policies(effect)
        await check_deletion_order(self._source, effect, first_failure)

    async def _null(self, table: Table, action: Action, columns: Collection[str]) -> str:
        return await null_from_session(self._database, self._source, table, action, columns)

    async def _require_policies(self, effect: Effect) -> None:
        tested = _distinct_cases(effect.changes)
        own = _grouped(each for each in tested if not each.cause)
        caused = _grouped(each for each in tested if each.cause)
        groups = [*own, *caused]
        for changes, verdict in zip(groups, await judge(self._database, self._source, groups), strict=True):
            table = changes[0].table
            if verdict.refusal and verdict.reads_tables and not self._source.overlay.is_empty:
                effect.findings.add(
                    RiskKind.MAY_FAIL, f"The write may fail, unless an earlier statement prevents it. {verdict.refusal}"
                )
            elif verdict.refusal:
                raise Rejected(ErrorCode.PERMISSION_DENIED, verdict.refusal)
            elif not verdict.is_tested or (effect.mode is not Mode.LISTED and table.conditions(effect.action)):
                effect.notes.append(_untested(table, "write"))

    async def _gaps(self, effect: Effect) -> list[Gap]:
        source = self._source
        screened = effect.screened
        searches = [
            self._own_gaps(effect.table, effect.action, effect.written, is_certain=effect.rows > 0),
            WriterRights(source).for_text(screened.statement.text, [effect.table, *screened.read_tables]),
        ]
        if effect.updated:
            searches.append(self._own_gaps(effect.table, "update", effect.updated, is_certain=False))
        caused = dict.fromkeys((each.table, each.action, each.written) for each in effect.changes if each.cause)
        searches += [WriterRights(source).for_cascade(*event) for event in caused]
        return [gap for gaps in await together(source.session, searches) for gap in gaps]

    async def _own_gaps(self, table: Table, action: Action, columns: Collection[str], *, is_certain: bool) -> list[Gap]:
        gaps = await WriterRights(self._source).for_change(table, action, columns)
        return [replace(gap, is_certain=gap.is_certain and is_certain) for gap in gaps]

    async def undo_obstacles(self, effect: Effect) -> dict[Table, str]:
        """Return why the writer could not reverse the changes to each table."""
        if effect.mode is not Mode.LISTED:
            return {}
        source = self._source
        groups = _grouped(map(_reversed, _distinct_cases(effect.changes)))
        events = [_event(changes) for changes in groups]
        missing = await together(source.session, [WriterRights(source).for_change(*event) for event in events])
        verdicts = await judge(self._database, source, groups)
        nulls = await together(source.session, [self._null(*event) for event in events])
        found: dict[Table, str] = {}
        for (table, _, _), gaps, verdict, null in zip(events, missing, verdicts, nulls, strict=True):
            if gaps:
                found.setdefault(table, f"An undo {'would' if gaps[0].is_certain else 'might'} fail. {gaps[0]}")
            elif refusal := verdict.refusal or null:
                found.setdefault(table, f"An undo would fail. {refusal}")
            elif not verdict.is_tested:
                effect.notes.append(_untested(table, "undo"))
        return found or await self._undo_policies.obstacles(effect)

    @cached_property
    def _undo_policies(self) -> UndoPolicies:
        return UndoPolicies(self._database, self._source)

    async def policy_reads(self, condition: str) -> PolicyReads:
        return await policy_reads(self._source, condition)


def _untested(table: Table, subject: str) -> str:
    return f"Remit could not test the row security of {table.label} on every row, so it may still refuse the {subject}."


def _distinct_cases(changes: Sequence[RowChange]) -> Sequence[RowChange]:
    """Only policies test a row's values. Without any, one row stands for all that are changed in the same way."""
    examples = {(each.table, each.action, each.written, each.cause): each for each in changes}
    if any(each.table.policies for each in examples.values()):
        return changes
    return list(examples.values())


def _reversed(change: RowChange) -> RowChange:
    written = change.written
    if change.after is None:
        written = tuple(name for name, column in change.table.columns.items() if not column.is_generated)
    elif change.before is None:
        written = ()
    return replace(change, before=change.after, after=change.before, written=written, cause="")


def _event(changes: list[RowChange]) -> tuple[Table, Action, Collection[str]]:
    columns = dict.fromkeys(name for change in changes for name in change.written)
    return changes[0].table, changes[0].action, columns


def _grouped(changes: Iterable[RowChange]) -> list[list[RowChange]]:
    groups = defaultdict(list)
    for change in changes:
        groups[change.table, change.action].append(change)
    return list(groups.values())
