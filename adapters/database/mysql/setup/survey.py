"""What setup reads about the server and the database, as the owner."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from adapters.database.mysql.inspection.privileges import Grant
from adapters.database.mysql.inspection.readable_columns import TYPE_NAME
from adapters.database.mysql.names import database_name, is_own_name, literal
from adapters.database.mysql.setup.connection import Query
from adapters.database.mysql.setup.grants import own_grants
from adapters.database.privacy.column_types import Types, types_by_table
from adapters.database.settings import Settings
from adapters.database.setup.copies import ColumnName, DataFlow, copying_trigger, tables_by_name
from adapters.database.setup.notes import name_list
from adapters.database.setup.survey import Relation

_SERVER: Final = """
SELECT DATABASE(), CURRENT_USER(), VERSION(), @@log_bin, @@binlog_format
"""
# Aurora's readers set only the second one.
_READ_ONLY: Final = "SELECT @@read_only, @@innodb_read_only"
_LOG_READERS: Final = "SELECT 1 FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'"
_COLUMNS: Final = f"""
SELECT table_schema, table_name, column_name, {TYPE_NAME}, collation_name, generation_expression
FROM information_schema.columns WHERE table_schema = DATABASE() ORDER BY table_name, ordinal_position
"""  # noqa: S608 - only a constant is inserted
_KEY_COLUMNS: Final = """
SELECT table_name, column_name FROM information_schema.statistics
WHERE table_schema = DATABASE() AND index_name = 'PRIMARY'
"""
_SEQUENCES: Final = """
SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE() AND table_type = 'SEQUENCE'
"""
_VIEW_NAMES: Final = "SELECT table_name FROM information_schema.views WHERE table_schema = {}"
_VIEWS: Final = "SELECT table_name, view_definition FROM information_schema.views WHERE table_schema = DATABASE()"
_ROUTINES: Final = """
SELECT routine_name, routine_type, routine_definition, definer FROM information_schema.routines
WHERE routine_schema = {} ORDER BY routine_name
"""
_TRIGGERS: Final = """
SELECT event_object_table, action_statement FROM information_schema.triggers WHERE event_object_schema = DATABASE()
"""
_FOREIGN_KEYS: Final = """
SELECT table_schema, table_name, column_name, referenced_table_schema, referenced_table_name, referenced_column_name
FROM information_schema.key_column_usage WHERE table_schema = DATABASE() AND referenced_table_name IS NOT NULL
"""
_OTHER_ENGINES: Final = """
SELECT table_name FROM information_schema.tables
WHERE table_schema = DATABASE() AND table_type = 'BASE TABLE' AND engine <> 'InnoDB' ORDER BY table_name
"""


class Routine(NamedTuple):
    """A FUNCTION or PROCEDURE. Its code is None if the owner may not see it."""

    name: str
    kind: str
    code: str | None
    definer: str


@dataclass(frozen=True, kw_only=True)
class Survey:
    """The server, the owner and the database.

    Attributes:
        account: The owner, as USER@HOST.
        logs_statements: The binary log has statements instead of rows.
        may_have_replicas: A replica is connected, or the owner cannot tell.
        relations: The application's tables, views and sequences.
        own_tables: The marker tables and masking views.
        remit_database: Where an earlier run put its objects, which are among `remit_views` and `remit_routines`.
        key_columns: The columns of primary keys, as table and column.
        collations: Those of the text columns, by table and column.
        indirect_tables: The tables that a foreign key or a trigger may change.
    """

    database: str
    account: str
    version: str
    is_read_only: bool
    has_binary_log: bool
    logs_statements: bool
    may_have_replicas: bool
    is_encrypted: bool
    grants: list[Grant]
    relations: list[Relation]
    own_tables: set[str]
    remit_database: str
    remit_views: list[str]
    remit_routines: list[Routine]
    key_columns: set[tuple[str, str]]
    collations: dict[tuple[str, str], str]
    routines: list[Routine]
    flow: DataFlow
    indirect_tables: set[str]
    other_engines: list[str]

    @property
    def is_mariadb(self) -> bool:
        """Whether the server is MariaDB."""
        return "mariadb" in self.version.lower()


def owner_queries(database: str) -> dict[str, str]:
    """Name the queries of `survey` that need the owner's rights to describe the application's schema."""
    return {
        "columns": _COLUMNS,
        "views": _VIEWS,
        "routines": _ROUTINES.format(literal(database)),
        "triggers": _TRIGGERS,
        "foreign keys": _FOREIGN_KEYS,
        "sequences": _SEQUENCES,
    }


async def survey(query: Query, marker_prefix: str, remit_database: str = "") -> Survey:
    """Read the catalog."""
    ((database, account, version, log_bin, log_format),) = await query(_SERVER)
    has_binary_log = log_bin == "1"
    (read_only,) = await query(_READ_ONLY)
    found = await query(_COLUMNS)
    views: dict[str, str] = dict(await query(_VIEWS))
    own_tables = {name for name in {*views, *(row[1] for row in found)} if is_own_name(marker_prefix, name)}
    columns = [row for row in found if row[1] not in own_tables]
    types = types_by_table(row[:4] for row in columns)
    routines = [Routine(*row) for row in await query(_ROUTINES.format(literal(database)))]
    remit_database = remit_database or database
    triggers = [((database, table), _with_called_code(code, routines)) for table, code in await query(_TRIGGERS)]
    foreign_keys = await query(_FOREIGN_KEYS)
    derived = [(row[:3], row[3:]) for row in foreign_keys]
    derived += [(row[:3], (*row[:2], name)) for row in columns for name in _names(row[5] or "")]
    by_name = tables_by_name(types)
    in_triggers = {name for _, code in triggers for name in _names(code)}
    grants = await own_grants(query)
    return Survey(
        database=database,
        account=account,
        version=version,
        is_read_only=any(value not in ("0", "OFF") for value in read_only),
        has_binary_log=has_binary_log,
        logs_statements=has_binary_log and log_format == "STATEMENT",
        is_encrypted=any(cipher for _, cipher in await query("SHOW SESSION STATUS LIKE 'Ssl_cipher'")),
        may_have_replicas=has_binary_log and await _may_have_replicas(query, grants),
        grants=grants,
        relations=_relations(types, views, routines, {name for (name,) in await query(_SEQUENCES)}),
        own_tables=own_tables,
        remit_database=remit_database,
        remit_views=[name for (name,) in await query(_VIEW_NAMES.format(literal(remit_database)))],
        remit_routines=[Routine(*row) for row in await query(_ROUTINES.format(literal(remit_database)))],
        key_columns=set(await query(_KEY_COLUMNS)),
        collations={row[1:3]: row[4] for row in columns if row[4]},
        routines=routines,
        flow=DataFlow(types, [copying_trigger(table, code, types, by_name) for table, code in triggers], derived),
        indirect_tables={row[1] for row in foreign_keys} | {name for _, name in types if name.lower() in in_triggers},
        other_engines=[name for (name,) in await query(_OTHER_ENGINES)],
    )


async def _may_have_replicas(query: Query, grants: Sequence[Grant]) -> bool:
    if status := await query("SHOW GLOBAL STATUS LIKE 'Slaves_connected'"):  # only MariaDB has it
        return int(status[0][1]) > 0
    sees_sessions = any(grant.privilege in ("PROCESS", "ALL PRIVILEGES") for grant in grants if not grant.schema)
    return not sees_sessions or bool(await query(_LOG_READERS))


def engine_warnings(settings: Settings, tables: Sequence[str]) -> list[str]:
    """Say that agents cannot change these tables of other engines."""
    if shown := name_list(name for name in tables if not settings.hides(database_name(settings), name)):
        return [
            f"Agents can read but not change {shown}, because Remit needs InnoDB to roll a change back. "
            "To convert a table, run: ALTER TABLE name ENGINE = InnoDB;"
        ]
    return []


def _relations(
    types: Types, views: Mapping[str, str], routines: Sequence[Routine], sequences: set[str]
) -> list[Relation]:
    relations = []
    for (schema, name), columns in types.items():
        sources = _sources(views[name], types, routines) if name in views else []
        others = tuple(source for source in sources if source[1] != name)
        relations.append(Relation(schema, name, is_sequence=name in sequences, columns=tuple(columns), sources=others))
    return relations


def _sources(definition: str, types: Types, routines: Sequence[Routine]) -> list[ColumnName]:
    """Return the columns that a view may read. That is all of them if the owner cannot see all of its code."""
    names = _names(_with_called_code(definition or "", routines))
    is_unknown = not definition or any(each.code is None and each.name.lower() in names for each in routines)
    return [
        (*table, column)
        for table, columns in types.items()
        if is_unknown or table[1].lower() in names
        for column in ("", *columns)
        if is_unknown or not column or column.lower() in names
    ]


def _with_called_code(code: str, routines: Sequence[Routine]) -> str:
    """Append the code of the routines that it names, at any depth."""
    names = _names(code)
    called = [each.code or "" for each in routines if each.name.lower() in names]
    others = [each for each in routines if each.name.lower() not in names]
    return _with_called_code(";\n".join([code, *called]), others) if called else code


def _names(code: str) -> set[str]:
    """Return every word and quoted name in lower case. Strings count, so that no quoting mode can hide a name."""
    names = set(re.findall(r"[\w$]+", code.lower()))
    for quote in '`"':
        inside = re.findall(f"{quote}(?=((?:[^{quote}]|{quote * 2})+){quote})", code.lower())
        names |= {name.replace(quote * 2, quote) for name in inside}
    return names
