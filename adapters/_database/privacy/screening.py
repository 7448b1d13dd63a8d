"""Refuses a statement that uses a column which looks secret and which setup has not seen.

A migration can add or rename such a column at any time. The database's own compiler says which columns a statement
uses, so `*`, whole rows and views count too.
"""

from __future__ import annotations

import json
import re
import sqlite3
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from adapters._database.connection.session import Session
from adapters._database.privacy.column_types import POSTGRESQL_TYPES, SQLITE_TYPES, TableName, Types, types_by_table
from adapters._database.privacy.secret_names import is_unreviewed_secret
from adapters._database.settings import SQLITE_SCHEMA, Settings
from adapters._database.sqlite.session import SqliteSession
from adapters._database.statement.text import Fragment, tokenize
from remit import Rejected

RUN_SETUP: Final = "An operator must run `remit wrap` again, which leaves it out unless they add --include."
# Each row is a column of a scanned table, under the name of the partitioned table if it belongs to one.
_SCANNED_TYPES: Final = f"""
SELECT found.*, given ->> 0, given ->> 1 FROM json_array_elements($1::json) given
JOIN pg_namespace space ON space.nspname = (given ->> 0)::name
JOIN pg_class scanned ON scanned.relnamespace = space.oid AND scanned.relname = (given ->> 1)::name,
LATERAL ({POSTGRESQL_TYPES} AND c.oid = coalesce(pg_partition_root(scanned.oid)::oid, scanned.oid)) found
"""  # noqa: S608 - only a constant is inserted
READABLE_TYPES: Final = f"""{POSTGRESQL_TYPES} AND NOT c.relispartition AND c.relkind <> 'v'
  AND has_schema_privilege(n.oid, 'USAGE') AND has_column_privilege(c.oid, attnum, 'SELECT')
  AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
"""
# These return values of tables that the plan does not name.
_INDIRECT: Final = re.compile(r"_to_xml\w*\(|\bts_stat\(|\bts_rewrite\(|\bcrosstab\d?\(|\bconnectby\(|\bstavalues\d")
# A scan below one of these nodes may list all of its table's columns as output. The node lists those that it uses.
_PROJECTING: Final = ("Nested Loop", "Hash Join", "Merge Join", "Aggregate", "Group", "ProjectSet", "Result")
_CLAUSES: Final = frozenset(
    {"where", "on", "using", "join", "union", "except", "intersect", "having", "order", "group"}
)
_Node = Mapping[str, Any]


async def require_screened(session: Session, sql: str) -> None:
    """Raises Rejected, also if PostgreSQL cannot plan the statement. It runs nothing."""
    if isinstance(session, SqliteSession):
        used = await _sqlite_secrets(session, sql)
    else:
        used = await _postgresql_secrets(session, sql)
    if used:
        raise Rejected(
            "left_out",
            f"The statement may use {min(used)}, which looks like a secret and was not reviewed at setup. "
            f"Name the other columns instead of * or a whole row. {RUN_SETUP}",
        )


def unreviewed_secrets(settings: Settings, types: Types) -> list[tuple[str, str, str]]:
    """Return those of the columns that look secret and are neither left out nor included."""
    names = ((*table, column) for table in types for column in types[table])
    return [name for name in names if is_unreviewed_secret(settings, name, types[name[:2]])]


async def _postgresql_secrets(session: Session, sql: str) -> list[str]:
    ((document,),) = (await session.run(f"EXPLAIN (VERBOSE, COSTS OFF, FORMAT JSON) {sql}")).rows
    plans = [each["Plan"] for each in json.loads(document) if isinstance(each, dict)]
    nodes = [pair for plan in plans for pair in _walk(plan, {})]
    expressions = "\n".join(text for node, parent in nodes for text in _expressions(node, parent))
    if _INDIRECT.search(expressions):
        types = types_by_table((await session.run(READABLE_TYPES)).rows)
        return [".".join(name[1:]) for name in unreviewed_secrets(session.settings, types)]
    scans = [node for node, _ in nodes if "Relation Name" in node]
    scanned = list({(node["Schema"], node["Relation Name"]) for node in scans})
    rows = (await session.run(_SCANNED_TYPES, [json.dumps(scanned)])).rows
    roots: dict[TableName, TableName] = {row[4:]: row[:2] for row in rows}
    used = []
    for schema, table, column in unreviewed_secrets(session.settings, types_by_table(row[:4] for row in rows)):
        own = [node for node in scans if roots.get((node["Schema"], node["Relation Name"])) == (schema, table)]
        is_renamed = _renames_columns(tokenize(sql, is_sqlite=False), {table, *(node["Relation Name"] for node in own)})
        if is_renamed or any(_refers_to(expressions, node["Alias"], column) for node in own):
            used.append(f"{table}.{column}")
    return used


def _walk(node: _Node, parent: _Node) -> Iterator[tuple[_Node, _Node]]:
    yield node, parent
    for child in node.get("Plans", ()):
        yield from _walk(child, node)


def _expressions(node: _Node, parent: _Node) -> Iterator[str]:
    is_input = node.get("Parent Relationship") in ("Outer", "Inner") and parent["Node Type"] in _PROJECTING
    for key, value in node.items():
        if key == "Output" and is_input and "Relation Name" in node:
            yield from (item for item in value if not re.fullmatch(r'[\w."]+', item))
        elif key not in ("Plans", "Relation Name", "Alias", "Schema", "Index Name", "Node Type"):
            yield from map(str, value if isinstance(value, list) else [value])


def _refers_to(expressions: str, alias: str, column: str) -> bool:
    """The plan numbers the aliases of partitions, and names a column alone if there is only one table."""
    text = re.sub(r"""'[^']*'|("[^"]*")""", lambda match: match[1] or "", expressions).replace('"', "")
    table = re.escape(re.sub(r"_\d+$", "", alias.replace('"', ""))) + r"(?:_\d+)?"
    name = re.escape(column.replace('"', ""))
    return re.search(rf"(?<![\w.])(?:(?:{table}\.)?{name}(?![\w.])|{table}\.\*)", text) is not None


def _renames_columns(text: Fragment, tables: set[str]) -> bool:
    """After `FROM t AS x (a, b)`, the plan uses the new names."""
    for index, token in enumerate(text.tokens):
        if token.is_name and token.text in tables and text.at(index - 1) != "into":
            rest = [each for each in text.tokens[index + 1 : index + 5] if each.text not in ("*", ")", "as")]
            has_list = len(rest) > 1 and rest[0].is_name and rest[1].text == "("
            if has_list and (rest[0].kind == "name" or rest[0].text not in _CLAUSES | {"set"}):
                return True
    return False


async def _sqlite_secrets(session: SqliteSession, sql: str) -> list[str]:
    relations = (await session.run("SELECT name FROM sqlite_master")).rows
    types = types_by_table((await session.run(SQLITE_TYPES)).rows)
    used = await _sqlite_columns(session, sql, types)
    for entry in missing_names(session.settings, types, {name.lower() for (name,) in relations}):
        _, table, *column = entry.lower().split(".", 2)
        if any(not column or table == name.lower() or column == [each.lower()] for name, each in used):
            raise Rejected(
                "left_out",
                f"{entry.partition('.')[2]} is left out but no longer exists, so it may have another name now. "
                "An operator must run `remit wrap` again, with --leave-out or --mask for the new name.",
            )
    touched = {(SQLITE_SCHEMA, table): types[SQLITE_SCHEMA, table] for table, _ in used}
    return [".".join(name[1:]) for name in unreviewed_secrets(session.settings, touched) if name[1:] in used]


def missing_names(settings: Settings, types: Types, relations: set[str]) -> list[str]:
    """Return the left-out names that SQLite no longer has. It has no grants that would follow a new name."""
    columns = {f"{table}.{column}".lower() for (_, table), each in types.items() for column in each}
    views = relations - {table.lower() for _, table in types}
    missing = []
    for entry in settings.leave_out:
        schema, _, name = entry.lower().partition(".")
        if schema == SQLITE_SCHEMA and name not in columns and name not in relations:
            missing += [] if name.rpartition(".")[0] in views else [entry]
    return missing


async def _sqlite_columns(session: SqliteSession, sql: str, types: Types) -> set[tuple[str, str]]:
    """Compile the statement, and return the tables' columns that it reads."""
    used = set()

    def record(action: int, first: str | None, second: str | None, *_: str | None) -> int:
        if action != sqlite3.SQLITE_READ:
            return session.authorize_reader(action, first, second)
        if (SQLITE_SCHEMA, first) in types and second:
            used.add((str(first), second))
        return sqlite3.SQLITE_OK

    await session.driver.set_authorizer(record)
    with suppress(Rejected):  # the statement itself will get the same error
        await session.run(f"EXPLAIN QUERY PLAN {sql}")
    await session.driver.set_authorizer(session.authorize_reader)
    # SQLite does not report the columns that USING and NATURAL compare.
    if re.search(r"(?i)\b(using|natural)\b", sql):
        text = tokenize(sql, is_sqlite=True)
        named = {token.text.lower() for token in text.tokens}
        for (_, table), columns in types.items():
            if table.lower() in named:
                used |= {(table, each) for each in columns if "natural" in text.words or each.lower() in named}
    return used
