"""Changes in batches on PostgreSQL."""

# ruff: noqa: S608 (names are quoted, and the agent's statement was screened)

from __future__ import annotations

import json
from collections.abc import Sequence

from adapters._database.batches.batcher import Batcher
from adapters._database.batches.chunks import CHUNK_CHARS_MAX, Columns, Group
from adapters._database.preview.derivation import SearchDerivation
from adapters._database.preview.screening import Screened
from adapters._database.rows.source import TooManyRows
from adapters._database.write.verification import CHANGED, NOT_APPROVED
from remit import Rejected


class PostgresqlBatcher(Batcher):
    """Without triggers and cascades, RETURNING tells everything, so no row has to be handled by itself."""

    length = "octet_length(CAST({} AS text))"

    async def change(self, screened: Screened) -> list[Group]:
        target = self.target
        table = target.table
        if target.triggers or target.links or screened.statement.joined or "select" not in table.rights:
            return await super().change(screened)
        if target.action == "delete":
            before = await self._returned(screened, tuple(table.columns))
            after = None
        else:
            before = await self._locked(screened)
            after = _in_order(await self._returned(screened, target.columns), before, table.key)
        await self.source.session.run("SET CONSTRAINTS ALL IMMEDIATE")
        group = Group((table.schema, table.name), table.label, table.key, target.written, "", before, after)
        return [group] if group.rows else []

    def _items(self, names: Sequence[str]) -> list[str]:
        return self.source.select_list(self.target.table, names, self.target.derivation.alias)

    async def _locked(self, screened: Screened) -> Columns:
        """This is the lock that the UPDATE takes. A stronger one would hold up inserts of rows that refer to these."""
        names = self.target.columns
        derivation = SearchDerivation(self.source, screened)
        rows = f"{derivation.select_items(self._items(names))} FOR NO KEY UPDATE"
        return await self._columns(rows, names)

    async def _returned(self, screened: Screened, names: Sequence[str]) -> Columns:
        return await self._columns(f"{screened.statement.sql}\nRETURNING {', '.join(self._items(names))}", names)

    async def _columns(self, statement: str, names: Sequence[str]) -> Columns:
        """Return a statement's result by column. Raises TooManyRows instead of fetching too much."""
        aliases = [f"c{index}" for index in range(len(names))]
        lists = ", ".join(f"array_to_json(array_agg({each}))" for each in aliases)
        size = " + ".join(f"coalesce(sum(octet_length({each})), 0)" for each in aliases)
        result = await self.source.session.run(
            f"WITH remit_rows ({', '.join(aliases)}) AS ({statement}) "
            f"SELECT {lists} FROM remit_rows HAVING {size} <= {CHUNK_CHARS_MAX}"
        )
        if not result.rows:
            raise TooManyRows
        return {name: json.loads(text or "[]") for name, text in zip(names, result.rows[0], strict=True)}


def _in_order(after: Columns, before: Columns, key: Sequence[str]) -> Columns:
    """Return the new values in the order of the old ones. Raises Rejected if another row has come to match."""
    values = {name: column for name, column in after.items() if name not in key}
    if all(after[name] == before[name] for name in key):
        return values
    positions = {each: index for index, each in enumerate(zip(*(after[name] for name in key), strict=True))}
    locked = list(zip(*(before[name] for name in key), strict=True))
    if positions.keys() != set(locked):
        raise Rejected(CHANGED, NOT_APPROVED)
    return {name: [column[positions[each]] for each in locked] for name, column in values.items()}
