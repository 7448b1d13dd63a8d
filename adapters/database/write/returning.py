"""Runs the agent's own text, on databases whose RETURNING clause tells which rows it changed."""

from abc import abstractmethod
from collections.abc import Sequence

from adapters.database.connection.rounds import ask, both
from adapters.database.preview.inserts import derive
from adapters.database.preview.prediction import (
    Effect,
    Mode,
    SetDigest,
    list_rows,
)
from adapters.database.rows.changes import (
    Row,
    RowChange,
    known,
    pick,
)
from adapters.database.rows.dialect import column_list
from adapters.database.settings import quoted
from adapters.database.write.runner import StatementRunner
from adapters.database.write.verification import (
    other_outcome,
    require_approved,
    require_count,
    require_returned,
    require_stored,
    stored_rows,
)


class ReturningRunner(StatementRunner):
    """Compares the returned rows with the approved ones."""

    _prepared: list[RowChange] | None = None

    async def prepare(self, effect: Effect) -> None:
        if effect.mode is Mode.LISTED:
            self._prepared = await self._lock(effect)

    @abstractmethod
    def _returned_items(self, effect: Effect, columns: Sequence[str]) -> list[str]:
        """Return the expressions of a RETURNING clause for these columns."""

    def _returning(self, effect: Effect, sql: str, columns: Sequence[str]) -> str:
        return f"{sql}\nRETURNING {', '.join(self._returned_items(effect, columns))}"

    def _confined(self, effect: Effect, own: Sequence[RowChange]) -> str:
        """Return the statement, in which DO UPDATE skips every row but the approved and locked ones.

        RETURNING does not tell an updated row from a new one. With this condition every other returned row is new, and
        a conflict that the page did not show leaves the count too low.
        """
        statement = effect.screened.statement
        if statement.conflict is None or not statement.conflict.assignments:
            return statement.sql
        table = effect.table
        alias = quoted(statement.alias or table.name)
        keys = [known(pick(change.before or {}, table.key)) for change in own]
        tests = [f"{column_list([name], alias)} IS NULL" for name in table.key if None in keys]
        if values := [key for key in keys if key]:
            listed = self.source.dialect.values([table.columns[name] for name in table.key], values)
            tests.append(f"({column_list(table.key, alias)}) IN ({listed})")
        is_approved = " OR ".join(tests) or "1 = 0"
        if where := statement.conflict.where:
            return statement.text.substituting([(where, f"({where}) AND ({is_approved})")])
        return f"{statement.sql}\nWHERE {is_approved}"

    async def _returned_rows(self, effect: Effect, own: Sequence[RowChange], key: Sequence[str]) -> list[Row]:
        """Run the statement, and return the keys of its rows, or whole rows if `key` is empty."""
        names = key or self.source.columns(effect.table)
        result = await ask(self.source.session, self._returning(effect, self._confined(effect, own), names))
        return [self.source.decode(names, row) for row in result.rows]

    async def _run_counted(self, effect: Effect) -> None:
        if not effect.checked:
            await self._run_unknown(effect)
            return
        outcome = SetDigest()
        count = 0
        async with self.source.session.stream(
            self._returning(effect, effect.screened.statement.sql, effect.checked)
        ) as results:
            async for result in results:
                outcome.add(tuple(map(self.source.dialect.decode, result)))
                count += 1
        require_count(effect, count)
        if outcome.value != effect.outcome:
            raise other_outcome(effect.triggers, "stored other values than the approved ones")

    async def _run_listed(self, effect: Effect) -> list[RowChange]:
        source = self.source
        table = effect.table
        locked = await self._lock(effect) if self._prepared is None else self._prepared
        self._prepared = None
        own = [change for change in locked if not change.cause]
        key = source.key(table)
        is_keyed = bool(key) and not any(None in map(change.row.get, key) for change in own)
        usable_key = key if is_keyed else ()
        # The statement must be the first request, because the next statement's `prepare` follows it.
        returned, current = await both(
            source.session, self._returned_rows(effect, own, usable_key), stored_rows(source, effect, locked)
        )
        require_count(effect, len(returned))
        if effect.action != "delete" and (is_keyed or (key and effect.action == "insert")):
            stored = current[table] | await source.by_key(
                table, (row for row in returned if pick(row, key) not in current[table])
            )
            returned = [stored.get(pick(row, key), row) for row in returned]
        inserted = [change for change in effect.changes if change.before is None]
        inserted_rows = require_returned(source, effect, [*own, *inserted], returned, usable_key)
        done = require_stored(source, effect, locked, current)
        order = {pick(row, key): index for index, row in enumerate(returned)}
        done.sort(key=lambda change: order.get(pick(change.row, key), 0) if change.table is table else 0)
        return done + [RowChange(table, pick(row, key), None, row, effect.written) for row in inserted_rows]

    async def _lock(self, effect: Effect) -> list[RowChange]:
        """Lock the rows that the statement will change or delete now, and require them to be the approved ones."""
        if effect.action == "insert" and not effect.updated:
            return []
        return require_approved(effect, await list_rows(await derive(self.source, effect.screened), effect.rows))
