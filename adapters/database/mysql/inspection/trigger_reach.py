"""Follows a trigger through routines, views and further triggers to the tables that it may change."""

from adapters.database.connection.session import Session
from adapters.database.mysql.inspection.inventory import Inventories
from adapters.database.mysql.inspection.stored_code import (
    called_functions,
    called_procedures,
    listed_tables,
    written_tables,
)
from adapters.database.rows.catalog import Name


class TriggerReach:
    """What one trigger's code can reach.

    Attributes:
        routines: The code of the routines that it runs, by type, database and name.
        tables: The tables and views that it may change.
        other_engines: The engines of those that are not in InnoDB.
        unseen: The routines, views and other databases' tables that the catalog does not describe.
    """

    def __init__(self, session: Session, inventories: Inventories) -> None:
        self._session = session
        self._inventories = inventories
        self.routines: dict[tuple[str, str, str], str] = {}
        self.tables: set[Name] = set()
        self.other_engines: dict[Name, str] = {}
        self.unseen: set[Name] = set()

    async def follow(self, schema: str, code: str) -> None:
        """Add what a piece of code in this database reaches."""
        for name in sorted(called_procedures(code, schema)):
            await self._call("procedure", *name)
        for name in sorted(called_functions(code, schema)):
            await self._call("function", *name)
        for name in sorted(written_tables(code, schema)):
            await self._write(*name)

    async def _call(self, kind: str, schema: str, name: str) -> None:
        inventory = await self._inventories.of(self._session, schema)
        code = inventory.routines.get((kind, name.lower()))
        is_built_in = code is None and kind == "function" and inventory.is_complete
        if is_built_in or (kind, schema, name) in self.routines:
            return
        if not code:
            self.unseen.add((schema, name))
            return
        self.routines[kind, schema, name] = code
        await self.follow(schema, code)

    async def _write(self, schema: str, name: str) -> None:
        inventory = await self._inventories.of(self._session, schema)
        if not inventory.is_complete:
            self.unseen.add((schema, name))
        for table in inventory.named(name):
            if (schema, table) in self.tables:
                continue
            self.tables.add((schema, table))
            if table in inventory.other_engines:
                self.other_engines[schema, table] = inventory.other_engines[table]
            if inventory.kinds[table] == "view":
                await self._write_view((schema, table), inventory.views.get(table, ""))
            for trigger in inventory.triggers[table]:
                await self.follow(schema, trigger.code)

    async def _write_view(self, view: Name, query: str) -> None:
        if not query:
            self.unseen.add(view)
        for name in sorted(listed_tables(query.partition(" from ")[2], view[0])):
            await self._write(*name)
