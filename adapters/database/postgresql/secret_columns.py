"""Finds the secrets that a statement uses in its plan, so `*`, whole rows and views count too."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from adapters.database.connection.rounds import ask_all
from adapters.database.connection.session import Rows, Session
from adapters.database.postgresql.column_types import POSTGRESQL_TYPES
from adapters.database.privacy.column_types import TableName, types_by_table
from adapters.database.privacy.screening import Drift, SecretColumns, unreviewed_secrets
from adapters.database.statement.text import Fragment, tokenize

# Planning locks each table that the plan scans, so this query can be sent before the plan is known.
# Each row is a column of such a table, under the name of the partitioned table if it belongs to one.
_LOCKED_TYPES: Final = f"""
SELECT found.*, space.nspname, scanned.relname
FROM unnest(ARRAY(SELECT DISTINCT relation FROM pg_locks WHERE pid = pg_backend_pid())) AS locked (oid)
JOIN pg_class scanned ON scanned.oid = locked.oid JOIN pg_namespace space ON space.oid = scanned.relnamespace,
LATERAL ({POSTGRESQL_TYPES} AND c.oid = coalesce(pg_partition_root(scanned.oid)::oid, scanned.oid) OFFSET 0) found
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


class PostgresqlSecretColumns(SecretColumns):
    """Asks the planner."""

    async def used_by(self, session: Session, sql: str) -> list[str]:
        """Return the unreviewed secrets that the statement uses. Raises Rejected if it cannot be planned."""
        return await secrets_in_plan(session, sql, await ask_all(session, planning(sql)))

    async def drift(self, session: Session) -> Drift:
        """Compare the schema with the settings. Grants follow a renamed column, but its mask does not."""
        settings = session.settings
        types = types_by_table((await session.run(POSTGRESQL_TYPES)).rows)
        readable = {row[:3] for row in (await session.run(READABLE_TYPES)).rows}
        new = [name for name in unreviewed_secrets(session, types) if name in readable]
        existing = {".".join((*table, column)) for table in types for column in types[table]}
        return Drift(types, new, [entry for entry in settings.mask if entry not in existing])


def planning(sql: str) -> list[str]:
    """Return the statements whose results `secrets_in_plan` takes. They do not run `sql`."""
    return [f"EXPLAIN (VERBOSE, COSTS OFF, FORMAT JSON) {sql}", _LOCKED_TYPES]


async def secrets_in_plan(session: Session, sql: str, planned: Sequence[Rows]) -> list[str]:
    """Return the unreviewed secrets that a statement uses."""
    explained, locked = planned
    ((document,),) = explained.rows
    plans = [each["Plan"] for each in json.loads(document) if isinstance(each, dict)]
    nodes = [pair for plan in plans for pair in _walk(plan, {})]
    expressions = "\n".join(text for node, parent in nodes for text in _expressions(node, parent))
    if _INDIRECT.search(expressions):
        types = types_by_table((await session.run(READABLE_TYPES)).rows)
        return [".".join(name[1:]) for name in unreviewed_secrets(session, types)]
    scans = [node for node, _ in nodes if "Relation Name" in node]
    scanned = {(node["Schema"], node["Relation Name"]) for node in scans}
    rows = [row for row in locked.rows if row[4:] in scanned]
    roots: dict[TableName, TableName] = {row[4:]: row[:2] for row in rows}
    used = []
    for schema, table, column in unreviewed_secrets(session, types_by_table(row[:4] for row in rows)):
        own = [node for node in scans if roots.get((node["Schema"], node["Relation Name"])) == (schema, table)]
        is_renamed = _renames_columns(tokenize(sql, "postgresql"), {table, *(node["Relation Name"] for node in own)})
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
