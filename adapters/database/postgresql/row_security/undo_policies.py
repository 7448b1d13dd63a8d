"""Tests the policies for an undo on the tables as the write leaves them, if they read what it changes."""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from adapters.database.batches.stored_code import calls_in, names_in, without_comments
from adapters.database.connection.client import Database
from adapters.database.connection.rounds import together_by_key
from adapters.database.postgresql.batcher import definitions, tables_in
from adapters.database.preview.prediction import Effect
from adapters.database.preview.row_tests import UntestableRows, failing_row
from adapters.database.preview.undo_policies import PolicyReads, dependency, still_in_effect, undo_conditions
from adapters.database.preview.undo_triggers import Event, events_of
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Overlay, Row
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted
from adapters.database.statement.routine_code import tokens_of
from remit import RiskKind

_NAME: Final = r'(?:"[^"]+"|[\w$]++)'
_FROM_ITEM: Final = re.compile(rf"(?:\b(?:from|join|table)\b|,)[\s(]*(?:only\s+)?((?:{_NAME}\.)?{_NAME})", re.I)


async def policy_reads(source: RowSource, condition: str) -> PolicyReads:
    """Follow a condition through functions, views and the policies of the tables that it reads."""
    reads = PolicyReads()
    codes = [condition]
    for code in codes:  # the list grows until nothing new is found
        items = _FROM_ITEM.findall(without_comments(code))
        last_names = names_in(" ".join(item.rpartition(".")[2] for item in items))
        named = await tables_in(source, " ".join(items)) if items else []
        tables = [table for table in named if table.name.lower() in last_names]
        (reads.direct if code == condition else reads.indirect).update(tables)
        reads.names |= names_in(code)
        views = [table for table in tables if table.kind == "view"]
        further = [text for _, text in await definitions(source, views, calls_in(code))]
        further += [table.policies["select"] for table in tables if table.policies.get("select", "true") != "true"]
        codes.extend(text for text in further if text not in codes)
    return reads


class UndoPolicies:
    """Judges the statements of one call in turn. An undo reverses the last one first."""

    def __init__(self, database: Database, source: RowSource) -> None:
        self._database = database
        self._source = source
        self._reads: dict[str, PolicyReads] = {}
        self._earlier: list[Event] = []

    async def obstacles(self, effect: Effect) -> dict[Table, str]:
        """Return why the policies would refuse the undo. What is only possible goes into the effect's findings."""
        events = events_of(effect.changes)
        conditions = {condition for table, action, _ in events for condition, _ in undo_conditions(table, action)}
        unread = {each: policy_reads(self._source, each) for each in sorted(conditions - self._reads.keys())}
        self._reads |= await together_by_key(self._source.session, unread)
        obstacles = {}
        for table, action in dict.fromkeys(event[:2] for event in events if event[0].policies):
            changes = [each for each in effect.changes if (each.table, each.action) == (table, action)]
            for condition, is_for_old_rows in undo_conditions(table, action):
                rows = [(each.before if is_for_old_rows else each.after) or {} for each in changes]
                in_effect = still_in_effect(table, action, events, is_for_old_rows=is_for_old_rows)
                if obstacle := await self._judge(effect, in_effect, table, condition, rows):
                    obstacles[table] = obstacle
        self._earlier += events
        return obstacles

    async def _judge(
        self, effect: Effect, events: Sequence[Event], table: Table, condition: str, rows: Sequence[Row]
    ) -> str:
        reads = self._reads[condition]
        if not reads.tables:
            return ""
        overlay = self._source.overlay.copy()
        overlay.apply([each for each in effect.changes if (each.table, each.action, each.written) in events])
        changed = [each for each in reads.direct if overlay.covers(each)]
        if changed and not any(
            reads.names & set(map(str.lower, overlay.unknown_columns(each.root))) for each in changed
        ):
            holds = await self._holds(table, condition, rows, overlay, changed)
            if holds is False:
                return f"An undo would fail. {dependency(table, changed)}"
            if holds:
                reads = replace(reads, direct=set())
        untested = reads.taken_away([*self._earlier, *events])
        if not untested:
            return ""
        doubt = f"An undo might fail. {dependency(table, (each for each, _, _ in untested))}"
        # A function that looks a row up among deleted ones hardly ever finds it, unless it accepts even an empty row.
        is_likely = any(done == "delete" and each is not table for each, done, _ in untested)
        if is_likely and not await self._holds(table, condition, [dict.fromkeys(table.columns)], overlay, ()):
            return doubt
        effect.findings.add(RiskKind.UNDO_MAY_FAIL, doubt)
        return ""

    async def _holds(
        self, table: Table, condition: str, rows: Sequence[Row], overlay: Overlay, changed: Sequence[Table]
    ) -> bool | None:
        """Evaluate it as the writer, with the overlay in the place of the changed tables. None if that fails."""
        names = {(each.schema, each.name): quoted(each.name) for each in changed}
        failure = f"({tokens_of(condition, 'postgresql').replacing(names)}) IS NOT TRUE"
        async with self._database.reading_hidden() as session:
            source = replace(self._source, session=session, overlay=overlay)
            shadows = [f"{quoted(each.name)} AS NOT MATERIALIZED ({source.overlaid(each)})" for each in changed]
            try:
                return await failing_row(source, table, rows, failure, shadows) is None
            except UntestableRows:
                return None
