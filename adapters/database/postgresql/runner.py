"""Runs approved statements on PostgreSQL."""

from collections.abc import Sequence

from adapters.database.connection.rounds import ask
from adapters.database.preview.prediction import (
    Effect,
)
from adapters.database.rows.changes import (
    Row,
    RowChange,
)
from adapters.database.settings import quoted
from adapters.database.side_effects.counters import RowCounter
from adapters.database.write.returning import ReturningRunner
from adapters.database.write.verification import (
    require_count,
)


class PostgresqlRunner(ReturningRunner):
    """Also handles rules, which allow no RETURNING, and rows that are routed to an inheriting table."""

    async def check_constraints(self) -> None:
        await ask(self.source.session, "SET CONSTRAINTS ALL IMMEDIATE")

    def _returned_items(self, effect: Effect, columns: Sequence[str]) -> list[str]:
        return self.source.select_list(
            effect.table, columns, quoted(effect.screened.statement.alias or effect.table.name)
        )

    async def _returned_rows(self, effect: Effect, own: Sequence[RowChange], key: Sequence[str]) -> list[Row]:
        if not _has_rule(effect):
            return await super()._returned_rows(effect, own, key)
        require_count(effect, (await ask(self.source.session, effect.screened.statement.sql)).count)
        return [change.row for change in own]  # every row has a key, and is read again

    async def _run_counted(self, effect: Effect) -> None:
        if _has_rule(effect):
            await self._run_unknown(effect)
        else:
            await super()._run_counted(effect)

    async def _run_unknown(self, effect: Effect) -> None:
        counter = await RowCounter.start(self.source)
        count = (await self.source.session.run(effect.screened.statement.sql)).count
        if effect.action == "insert" and count < effect.rows and (effect.table.is_inherited or _has_rule(effect)):
            count = sum(inserted for inserted, _, _ in (await counter.changed()).values())
        require_count(effect, count)


def _has_rule(effect: Effect) -> bool:
    return any(trigger.is_instead for trigger in effect.table.fired_by(effect.action, effect.written))
