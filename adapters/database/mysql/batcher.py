"""Changes in batches on MySQL and MariaDB."""

from collections.abc import Collection, Sequence
from typing import Final

from adapters.database.batches.batcher import Batcher, Key
from adapters.database.batches.stored_code import StoredWrite, names_in
from adapters.database.mysql.catalog import MysqlCatalog
from adapters.database.rows.catalog import Column, Table, Trigger
from adapters.database.statement.clauses import ACTIONS

_STRING_TYPES: Final = ("char", "text", "blob", "varbinary", "set")
_NUMERIC_TYPES: Final = (
    *("tinyint", "smallint", "mediumint", "int", "bigint", "decimal", "float", "double", "bit"),
    *("year", "date", "time", "datetime", "timestamp"),
)


class MysqlBatcher(Batcher):
    """An ENUM sorts by its position, and a TIMESTAMP is compared in local time, which repeats an hour."""

    unordered_types = ("enum", "set", "bit", "float", "timestamp")
    integer_division = "DIV"
    as_text = "CAST({} AS BINARY)"

    def checksum(self, values: Sequence[str]) -> str:
        """The values themselves could together exceed `max_allowed_packet`."""
        return f"CRC32(CONCAT_WS(',', {', '.join(f'IFNULL(CRC32({value}), -1)' for value in values)}))"

    def space_separated(self, numbers: Sequence[str]) -> str:
        return f"CONCAT_WS(' ', {', '.join(numbers)})"

    def holds_filled_value(self, table: Table, column: Column, value: str) -> list[str]:
        """A NOT NULL column without a default is filled with its type's empty value, or with an ENUM's first."""
        if column.default or not column.is_required:
            return []
        if column.base == "enum":
            return [f"{value} = 1"]
        if column.base.endswith(_STRING_TYPES):
            return [f"LENGTH({value}) = 0"]
        if column.base == "json":
            return [f"JSON_TYPE({value}) = 'NULL'"]
        return [f"{value} + 0 = 0"] if column.base in _NUMERIC_TYPES else []

    def compared(self, operator: str, key: Key) -> str:
        """The servers scan the whole index for `(a, b) > (1, 2)`."""
        *leading, (last, value) = zip(self.key_columns, self._literals(key), strict=True)
        condition = f"{last} {operator} {value}"
        for column, value in reversed(leading):
            condition = f"{column} = {value} AND ({condition})"
            if operator != "=":
                condition = f"{column} {operator[0]} {value} OR {condition}"
        return f"({condition})"

    def _listed(self, keys: Sequence[Key]) -> str:
        return ", ".join(f"({', '.join(self._literals(key))})" for key in keys)

    def head(self, assignments: Sequence[str], joined: str) -> str:
        """Both forms allow an alias on every release. A list of values has no index, so it must be read first."""
        table = str(self.target.screened.statement.target)
        alias = self.target.derivation.alias
        if not assignments:
            return f"DELETE {alias} FROM {table}"
        tables = f"{joined} STRAIGHT_JOIN {table}" if joined else table
        return f"UPDATE {tables} SET {', '.join(f'{alias}.{each}' for each in assignments)}"  # noqa: S608 (screened)

    @property
    def _catalog(self) -> MysqlCatalog:
        assert isinstance(self.source.catalog, MysqlCatalog)
        return self.source.catalog

    async def definitions(self, views: Collection[Table], calls: Collection[str]) -> list[tuple[str, str]]:
        """A statement that calls a stored function has already been refused."""
        inventory = await self._catalog.inventory(self.source.session)
        return [(f"view {view.label}", inventory.views.get(view.name, "")) for view in views]

    async def trigger_writes(self, table: Table, trigger: Trigger) -> list[tuple[Table, StoredWrite]] | None:
        """The server does not let a trigger write to the statement's own table."""
        reach = self._catalog.reach[table.schema, trigger.name]
        if reach.unseen:
            return None
        code = f"{trigger.code};{trigger.called_code}"
        words = names_in(code)
        actions = [each for each in ACTIONS if each in words or "replace" in words]
        tables = (await self.source.tables(sorted(reach.tables))).values()
        return [(each, StoredWrite(actions, each.name, code)) for each in tables if each is not self.target.table]
