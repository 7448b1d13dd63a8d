"""Reads the catalog of MySQL and MariaDB, and refuses one that may hide triggers or foreign keys."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import groupby
from typing import Final, Self

from adapters.database.connection.client import Database
from adapters.database.connection.session import Row, Rows, Session
from adapters.database.mysql.dialect import MysqlDialect
from adapters.database.mysql.effects import WITH_EFFECTS
from adapters.database.mysql.inspection.cascades import CASCADE_VARIABLES, CascadeRules
from adapters.database.mysql.inspection.inventory import Inventories, Inventory, unreadable
from adapters.database.mysql.inspection.privileges import Privileges
from adapters.database.mysql.inspection.stored_code import (
    assigned_columns,
    called_functions,
    listed_tables,
    replaces_rows_of,
    write_actions,
)
from adapters.database.mysql.inspection.trigger_reach import TriggerReach
from adapters.database.mysql.names import database_name, literal
from adapters.database.mysql.session import MysqlSession
from adapters.database.mysql.text import unescaped
from adapters.database.mysql.values.types import members
from adapters.database.rows.catalog import (
    Catalog,
    Check,
    Column,
    ColumnKey,
    ExpressionIndex,
    ForeignKey,
    Name,
    Referential,
    Table,
    Trigger,
)
from adapters.database.settings import quoted
from adapters.database.statement.clauses import ACTIONS
from adapters.database.statement.code_writes import CodeWrite, UnknownWrites
from adapters.database.statement.text import fold
from remit import ErrorCode, Rejected

# InnoDB checks NO ACTION at once, and does not carry out SET DEFAULT.
_RULES: Final[dict[str, Referential]] = {"CASCADE": "cascade", "SET NULL": "set null"}
_UNSAFE_FUNCTIONS: Final = re.compile(
    r"sleep|benchmark|load_file|(release|release_all|is_free|is_used)_locks?|row_count|found_rows|rownum"
    rf"|(next|last|set)val|(master|source)_\w+_wait|wait_for_executed_gtid_set|{WITH_EFFECTS}"
)
_INEXACT_DEFAULT: Final = "its default"


class MysqlCatalog(Catalog):
    """Either login can read it, through the catalog procedure.

    Attributes:
        cascades: How the server carries out foreign keys for the writer.
        reach: What each trigger of the loaded tables can change, by its database and name.
    """

    def __init__(self, schema: str, reader: Privileges, writer: Privileges, cascades: CascadeRules) -> None:
        super().__init__()
        self.cascades = cascades
        self._schema = schema
        self._reader = reader
        self._writer = writer
        self._inventories = Inventories()
        self.reach: dict[Name, TriggerReach] = {}

    @classmethod
    async def open(cls, database: Database) -> Self:
        async with database.reading() as session:
            reader = await session.run("SHOW GRANTS")
        async with database.describing_writer() as session:
            writer, variables = await session.run_all(["SHOW GRANTS", CASCADE_VARIABLES])
        schema = database_name(database.settings)
        return cls(schema, _privileges(reader), _privileges(writer), CascadeRules.of(variables))

    async def inventory(self, session: Session) -> Inventory:
        """Return the objects of the application's database. Raises Rejected unless they are all visible."""
        found = await self._inventories.of(session, self._schema)
        if not found.is_complete:
            raise unreadable(f"The owner of its catalog procedure lacks a privilege on {self._schema}.")
        return found

    async def hidden_views(self, session: Session) -> Mapping[str, str]:
        return (await self.inventory(session)).views

    async def resolve(self, session: Session, names: Collection[Name]) -> dict[Name, Name]:
        inventory = await self.inventory(session)
        resolved = {}
        for schema, name in names:
            if schema in MysqlDialect.system_schemas:
                raise Rejected("unsupported_table", f"A write cannot use the system table {schema}.{name}.")
            if schema in ("", fold(self._schema)) and (found := inventory.named(name)):
                if len(found) > 1:
                    raise Rejected("unsupported_table", f"The names {' and '.join(found)} differ only in case.")
                resolved[schema, name] = (self._schema, found[0])
        return resolved

    async def single_column_keys(self, session: Session, schema: str) -> list[ColumnKey]:
        links = (await self.inventory(session)).links
        return [
            ColumnKey((link[0], link[1]), pairs[0][0], (link[3], link[4]), pairs[0][1])
            for link, pairs in links.items()
            if link[0] == schema and len(pairs) == 1
        ]

    async def unsafe_functions(
        self, session: Session, calls: Collection[str], fields: Collection[Name], views: Collection[Table]
    ) -> list[str]:
        inventory = await self.inventory(session)
        called = {(self._schema, name) for name in calls} | {each for each in fields if each[1] in calls}
        pending = [view.name for view in views]
        for view in pending:
            if not (query := inventory.views.get(view)):
                raise Rejected("unsupported_table", f"Remit cannot see what the view {view} runs. Use its tables.")
            called |= called_functions(query, self._schema)
            used = {name for _, name in listed_tables(query, self._schema)}
            pending += used.intersection(inventory.views).difference(pending)
        return sorted(
            name
            for schema, name in called
            if fold(schema) != fold(self._schema)
            or ("function", name.lower()) in inventory.routines
            or _UNSAFE_FUNCTIONS.fullmatch(name)
        )

    async def written_by(self, session: Session, table: Table, trigger: Trigger) -> list[CodeWrite]:
        reach = self.reach[table.schema, trigger.name]
        if reach.unseen:
            raise UnknownWrites(f"uses {'.'.join(min(reach.unseen))}, which Remit cannot inspect")
        code = f"{trigger.code};{trigger.called_code}"
        writes = []
        for name in sorted(reach.tables):
            target = await self.table(session, name)
            actions = write_actions(code, target)
            writes.append(CodeWrite(name, actions, assigned_columns(code), replaces=replaces_rows_of(code, target)))
        return writes

    async def _load(self, session: Session, name: Name) -> Table:
        assert isinstance(session, MysqlSession)
        await self.inventory(session)
        schema, table = name
        inventory = await self._inventories.of(session, schema)
        keys = await self._foreign_keys(session, inventory, name)
        if table not in inventory.kinds and schema == self._schema and not keys:
            raise Rejected(ErrorCode.INVALID_SQL, f"The table {table} does not exist.")
        described, indexes, checks = await self._inventories.describe(session, schema, table)
        columns = {row[0]: self._column(session, name, row) for row in described}
        if not session.is_mariadb:
            columns |= await self._with_local_defaults(session, name, columns.values())
        uniques, expression_indexes = _unique_keys(indexes)
        required = (key for key in uniques.values() if all(columns[each].is_required for each in key))
        return Table(
            schema=schema,
            name=table,
            label=table if schema == self._schema else f"{schema}.{table}",
            kind=inventory.kinds.get(table, "table"),
            root=quoted(*name),
            columns=columns,
            key=next(required, ()),
            uniques=uniques,
            references=tuple(key for key in keys if key.child == name),
            referenced_by=tuple(key for key in keys if key.parent == name),
            triggers=tuple([await self._followed(session, schema, each) for each in inventory.triggers[table]]),
            rights=self._rights(name, columns),
            has_silent_cascades=not self.cascades.fires_triggers,
            checks=tuple(_check(row[0], row[1], is_mariadb=session.is_mariadb) for row in checks),
            expression_indexes=expression_indexes,
        )

    def _column(self, session: MysqlSession, table: Name, row: Row) -> Column:
        name, declared, base, _, nullable, extra, collation = row
        is_readable = table[0] == self._schema and self._reader.allows("select", *table, name)
        on_update = re.search(r"on update ([\w()]+)", extra, re.I)
        return Column(
            name=name,
            type=declared,
            base=base,
            default=_default(row, is_mariadb=session.is_mariadb),
            is_text=base.endswith(("char", "text")),
            is_hidden=not is_readable or session.settings.hides(*table, name),
            is_required=nullable == "NO",
            is_generated=" GENERATED" in extra,
            is_serial="auto_increment" in extra,
            denied=tuple(each for each in ("insert", "update") if not self._writer.allows(each, *table, name)),
            on_update=on_update[1] if on_update else "",
            collation=collation or "",
            is_invisible="INVISIBLE" in extra,
        )

    async def _with_local_defaults(self, session: Session, table: Name, columns: Iterable[Column]) -> dict[str, Column]:
        """MySQL's catalog has a TIMESTAMP's default in the zone of the session that made it. DEFAULT() needs a row."""
        found = {}
        for column in columns:
            is_fixed_time = column.base == "timestamp" and column.default.startswith(("'1", "'2"))
            if is_fixed_time and not column.is_hidden and self._writer.allows("select", *table, column.name):
                query = f"SELECT CONCAT(DEFAULT({quoted(column.name)})) FROM {quoted(*table)} LIMIT 1"  # noqa: S608 (quoted)
                for (value,) in (await session.run(query)).rows:
                    found[column.name] = replace(column, default=literal(value))
        return found

    def _rights(self, table: Name, columns: Collection[str]) -> frozenset[str]:
        rights = {each for each in ACTIONS if any(self._writer.allows(each, *table, name) for name in columns)}
        if columns and all(self._writer.allows("select", *table, name) for name in columns):
            return frozenset({"select", *rights})
        return frozenset(rights)

    async def _followed(self, session: Session, schema: str, trigger: Trigger) -> Trigger:
        reach = self.reach[schema, trigger.name] = TriggerReach(session, self._inventories)
        await reach.follow(schema, trigger.code)
        return replace(trigger, called_code=";".join(reach.routines.values()))

    async def _foreign_keys(self, session: Session, inventory: Inventory, table: Name) -> list[ForeignKey]:
        found = []
        for link, pairs in sorted(inventory.links.items()):
            child, constraint, parent = (link[0], link[1]), link[2], (link[3], link[4])
            if table not in (child, parent):
                continue
            rules = (await self._inventories.of(session, child[0])).rules.get((child[1], constraint))
            if rules is None:
                raise unreadable(f"The rules of the foreign key {constraint} of {'.'.join(child)} are hidden.")
            columns, parent_columns = zip(*pairs, strict=True)
            on_delete, on_update = (_RULES.get(rule, "restrict") for rule in rules)
            found.append(
                ForeignKey(
                    child=child,
                    columns=columns,
                    parent=parent,
                    parent_columns=parent_columns,
                    cleared=columns,
                    on_delete=on_delete,
                    on_update="restrict" if child == parent else on_update,  # InnoDB updates no table twice
                    is_deferred=False,
                    name=constraint,
                )
            )
        return found


def _privileges(grants: Rows) -> Privileges:
    return Privileges(line for (line,) in grants.rows)


def _default(column: Row, *, is_mariadb: bool) -> str:
    """Return the SQL of a column's default. The catalog has `?` for some characters, and cuts binary strings."""
    _, declared, base, default, nullable, extra, _ = column
    if default is None:
        return literal(members(declared)[0]) if base == "enum" and nullable == "NO" else ""
    if "?" in default or base.endswith(("binary", "blob")):
        return "" if default == "NULL" else _INEXACT_DEFAULT
    if is_mariadb:
        return "" if default == "NULL" else str(default)
    if "DEFAULT_GENERATED" in extra:
        return unescaped(default) if default.isascii() else _INEXACT_DEFAULT
    return str(default) if base == "bit" else literal(default)


def _unique_keys(indexes: Sequence[Row]) -> tuple[dict[str, tuple[str, ...]], tuple[ExpressionIndex, ...]]:
    """Return the unique keys, and those on prefixes or expressions. Columns with unique prefixes are unique too."""
    uniques = {}
    others = []
    for index, rows in groupby(indexes, lambda row: row[0]):
        parts = [row[1:] for row in rows]
        if not all(name for name, _ in parts):
            others.append(ExpressionIndex(index, ("NULL",), "true"))  # only the write tests a functional index
            continue
        uniques[index] = tuple(name for name, _ in parts)
        if any(length for _, length in parts):
            keys = [f"LEFT({quoted(name)}, {length})" if length else quoted(name) for name, length in parts]
            others.append(ExpressionIndex(index, keys, "true"))
    return uniques, tuple(others)


def _check(name: str, clause: str, *, is_mariadb: bool) -> Check:
    """MySQL escapes the condition once more, and garbles what is not ASCII."""
    condition = clause if is_mariadb else unescaped(clause)
    return Check(name, condition, is_testable=condition.isascii() and "?" not in condition)
