"""Sets of rows on PostgreSQL. Each column travels as one value, in both directions."""

# ruff: noqa: S608 (names are quoted, values are escaped as literals, and the agent's statement was screened)

from collections.abc import Mapping, Sequence
from itertools import count
from typing import Any, ClassVar, Final

from adapters.database.connection.rounds import ask
from adapters.database.postgresql.arrays import array_of, unnested
from adapters.database.preview.derivation import SearchDerivation
from adapters.database.rows.catalog import Column, Table
from adapters.database.rows.source import TooManyRows
from adapters.database.sets.columns import Columns, identities, is_uniform, take
from adapters.database.sets.storage import SetStorage, skipped_rows
from adapters.database.write.verification import CHANGED, NOT_APPROVED
from remit import Rejected

_ESCAPE: Final = "\x1f"
_ESCAPED: Final = f"{_ESCAPE}e"
_NULL: Final = f"{_ESCAPE}n"
_SEPARATOR: Final = f"{_ESCAPE},"


class PostgresqlSetStorage(SetStorage):
    """Foreign keys are checked at the end of a statement, so the order of its rows does not matter."""

    row_address: ClassVar[Mapping[str, str]] = {"tableoid": "oid", "ctid": "tid"}

    async def fetch(self, query: str, width: int, *, is_numbered: bool = False) -> list[list[Any]]:
        aliases = [f"c{index}" for index in range(width + is_numbered)]
        aggregates = ", ".join(map(_joined, aliases))
        # This keeps a result that is certainly too large in the server, which computes equal aggregates once.
        size = " + ".join(f"coalesce(octet_length({_joined(alias)}), 0)::bigint" for alias in aliases[:width]) or "0"
        markup_max = f"{width * len(_NULL + _SEPARATOR)} * count(*)"
        result = await ask(
            self.session,
            f"WITH remit_rows ({', '.join(aliases)}) AS ({query}) "
            f"SELECT {aggregates} FROM remit_rows HAVING {size} - {markup_max} <= {self.budget.chars}",
        )
        if not result.rows:
            raise TooManyRows
        texts = result.rows[0]
        columns = list(map(_split, texts))
        if is_numbered:
            columns[width] = list(map(int, columns[width]))
        self._spend(len(columns[0]), sum(map(_value_bytes, filter(None, texts[:width]))))
        return columns

    async def relation(self, types: Sequence[Column], values: Sequence[Sequence[Any]]) -> str:
        # The subquery hides the number of rows from the planner, so it uses indexes instead of scanning in every batch.
        arrays = ", ".join(f"unnest((SELECT {array}))" for array in map(array_of, types, values))
        aliases = ", ".join(f"c{index}" for index in range(len(types)))
        items = ", ".join(f"CAST(c{index} AS {each.base}) AS column{index + 1}" for index, each in enumerate(types))
        position = f"row_number() OVER () - 1 AS column{len(types) + 1}"
        return f"SELECT {items}, {position} FROM (SELECT {arrays}) AS given ({aliases})"

    async def _inserted_rows(self, table: Table, rows: Columns) -> str:
        """A value that all rows share is sent and parsed once. The first array gives the number of rows."""
        items: list[str] = []
        for name, values in rows.items():
            column = table.columns[name]
            if items and is_uniform(values):
                items.append(self.source.dialect.literal(values[0], column))
            else:
                items.append(unnested(column, values))
        return f"SELECT {', '.join(items)}"

    async def lock_rows(self, derivation: SearchDerivation, items: Sequence[str]) -> list[list[Any]]:
        lock = self.source.lock(derivation.table, derivation.alias)
        if lock and derivation.written:  # a stronger lock than the UPDATE's own would hold up inserts of children
            lock = f" FOR NO KEY UPDATE OF {derivation.alias}"
        return await self.fetch(derivation.select_items(items, lock), len(items))

    async def run_update(self, derivation: SearchDerivation, before: Columns, expected: Columns) -> Columns | None:
        key = derivation.table.key
        has_triggers = bool(derivation.table.fired_by("update", derivation.written))
        after = await self._returned(derivation, key if has_triggers else list(before))
        locked = identities(before, key)
        changed = identities(after, key)
        if changed != locked:
            positions = dict(zip(changed, count()))
            if has_triggers and positions.keys() < set(locked):
                raise skipped_rows(derivation.table, "update")
            if positions.keys() != set(locked):
                raise Rejected(CHANGED, NOT_APPROVED)
            after = take(after, [positions[row] for row in locked])
        return None if has_triggers else after

    async def delete_returning(self, derivation: SearchDerivation) -> Columns:
        return await self._returned(derivation, self.source.columns(derivation.table))

    async def _returned(self, derivation: SearchDerivation, names: Sequence[str]) -> Columns:
        items = ", ".join(self.source.select_list(derivation.table, names, derivation.alias))
        columns = await self.fetch(f"{derivation.screened.statement.sql}\nRETURNING {items}", len(names))
        return dict(zip(names, columns, strict=True))

    async def insert_new(self, table: Table, rows: Columns, returned: Sequence[str]) -> Columns:
        items = ", ".join(self.source.select_list(table, returned))
        columns = await self.fetch(f"{await self._insert_statement(table, rows)} RETURNING {items}", len(returned))
        return dict(zip(returned, columns, strict=True))

    async def insert_cycle(self, tables: Mapping[Table, Columns]) -> None:
        statements = [await self._insert_statement(table, rows) for table, rows in tables.items()]
        steps = ", ".join(f"step{index} AS ({sql})" for index, sql in enumerate(statements))
        await ask(self.session, f"WITH {steps} SELECT 1")


def _joined(alias: str) -> str:
    """Return the aggregate whose result `_split` reads. It takes the server a third of the time of a JSON array."""
    escaped = f"""replace(CAST({alias} AS text) COLLATE "C", '{_ESCAPE}', '{_ESCAPED}')"""
    return f"string_agg(coalesce({escaped}, '{_NULL}'), '{_SEPARATOR}')"


def _value_bytes(text: str) -> int:
    """Return the size of the values in an aggregate. Each separator and null is an escape and one more character."""
    return len(text.encode()) - 2 * text.count(_ESCAPE) + text.count(_ESCAPED)


def _split(text: str | None) -> list[Any]:
    if text is None:
        return []
    values = text.split(_SEPARATOR)
    if text.count(_ESCAPE) < len(values):  # it occurs only in the separators
        return values
    return [None if value == _NULL else value.replace(_ESCAPED, _ESCAPE) for value in values]
