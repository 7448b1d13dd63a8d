"""Reads SQLite's catalog."""

import re
from collections.abc import Collection, Sequence
from dataclasses import replace
from itertools import groupby
from typing import Final, Self

from adapters.database.connection.client import Database
from adapters.database.connection.session import Row, Session
from adapters.database.rows.catalog import (
    Catalog,
    Check,
    Column,
    ColumnKey,
    Comparison,
    ExpressionIndex,
    ForeignKey,
    Name,
    Table,
    Trigger,
)
from adapters.database.settings import quoted
from adapters.database.sqlite.location import SQLITE_SCHEMA
from adapters.database.statement.clauses import ACTIONS
from adapters.database.statement.code_writes import CodeWrite, UnknownWrites, code_writes
from adapters.database.statement.routine_code import tokens_of
from adapters.database.statement.text import Fragment, fold, tokenize
from remit import ErrorCode, Rejected

_KINDS: Final = {"virtual": "virtual table", "shadow": "part of a virtual table"}
_AFFINITIES: Final = {"INT": "INTEGER", "CHAR|CLOB|TEXT": "TEXT", "BLOB|^$": "BLOB", "REAL|FLOA|DOUB": "REAL"}
_BASES: Final = {
    r"(unsigned\s+)?(num|dec|bool|bit\b|money|currency|year|(big|small)?serial)": "NUMERIC",
    "json": "json",
    "datetime|timestamp": "datetime",
    "date": "date",
    "time": "time",
    r"(var)?binary|bytea": "BLOB",
}
_OTHER_TEXT: Final = "other text"
"""Such as UUID, STRING or ENUM. Unlike TEXT, it stores a text that looks like a number as that number."""
_TABLES: Final = """
SELECT t.name, t.type, t.strict, coalesce(m.sql, '')
FROM pragma_table_list t LEFT JOIN sqlite_master m ON m.name = t.name AND m.type <> 'trigger' WHERE t.schema = 'main'
"""
_COLUMNS: Final = 'SELECT name, type, "notnull", dflt_value, pk, hidden FROM pragma_table_xinfo(?1) ORDER BY cid'
_UNIQUES: Final = """
SELECT i.name, i.origin, c.name, c.coll FROM pragma_index_list(?1) i, pragma_index_xinfo(i.name) c
WHERE i."unique" AND c.key AND NOT i.partial ORDER BY i.name, c.seqno
"""
_EXPRESSION_INDEXES: Final = """
SELECT i.name, m.sql, k.coll
FROM pragma_index_list(?1) i JOIN sqlite_master m ON m.name = i.name AND m.type = 'index', pragma_index_xinfo(i.name) k
WHERE i."unique" AND k.key AND (i.partial OR EXISTS (SELECT 1 FROM pragma_index_info(i.name) c WHERE c.name IS NULL))
ORDER BY 1, k.seqno
"""
_FOREIGN_KEYS: Final = """
SELECT m.name, f.id, f."table", f.on_delete, f.on_update, f."from", p.name
FROM sqlite_master m, pragma_foreign_key_list(m.name) f
JOIN pragma_table_xinfo(f."table") p ON p.name = f."to" COLLATE NOCASE OR (f."to" IS NULL AND p.pk = f.seq + 1)
WHERE m.type = 'table' AND ?1 COLLATE NOCASE IN (m.name, f."table") ORDER BY m.name, f.id, f.seq
"""
_SINGLE_COLUMN_KEYS: Final = """
SELECT m.name, f."from", f."table", p.name
FROM sqlite_master m, pragma_foreign_key_list(m.name) f
JOIN pragma_table_xinfo(f."table") p ON p.name = f."to" COLLATE NOCASE OR (f."to" IS NULL AND p.pk = f.seq + 1)
WHERE m.type = 'table' GROUP BY m.name, f.id HAVING count(*) = 1
"""
_TRIGGERS: Final = (
    "SELECT name, sql FROM sqlite_master WHERE type = 'trigger' AND tbl_name = ?1 COLLATE NOCASE ORDER BY name"
)


class SqliteCatalog(Catalog):
    """Names are compared without regard to case."""

    def __init__(self) -> None:
        super().__init__()
        self._known: dict[str, Row] = {}
        self._column_keys: list[ColumnKey] | None = None

    @classmethod
    async def open(cls, database: Database) -> Self:
        return cls()

    async def resolve(self, session: Session, names: Collection[Name]) -> dict[Name, Name]:
        known = await self._relations(session)
        return {
            (schema, name): (SQLITE_SCHEMA, known[name][0])
            for schema, name in names
            if schema in ("", SQLITE_SCHEMA) and name in known
        }

    async def single_column_keys(self, session: Session, schema: str) -> list[ColumnKey]:
        if self._column_keys is None:
            known = await self._relations(session)
            self._column_keys = [
                ColumnKey((schema, child), column, (schema, known[fold(parent)][0]), parent_column)
                for child, column, parent, parent_column in (await session.run(_SINGLE_COLUMN_KEYS)).rows
                if fold(parent) in known
            ]
        return self._column_keys

    async def unsafe_functions(
        self, session: Session, calls: Collection[str], fields: Collection[Name], views: Collection[Table]
    ) -> list[str]:
        return []  # the connection has only SQLite's own functions, and the reader's authorizer limits those

    async def written_by(self, session: Session, table: Table, trigger: Trigger) -> list[CodeWrite]:
        writes = list(code_writes(tokenize(trigger.code, "sqlite")))
        exact = await self.resolve(session, [write.table for write in writes])
        if missing := [write.table[1] for write in writes if write.table not in exact]:
            raise UnknownWrites(f"writes to {missing[0]}, which Remit cannot find")
        return [replace(write, table=exact[write.table]) for write in writes]

    async def _relations(self, session: Session) -> dict[str, Row]:
        if not self._known:
            self._known = {fold(row[0]): row for row in (await session.run(_TABLES)).rows}
        return self._known

    async def _load(self, session: Session, name: Name) -> Table:
        known = await self._relations(session)
        if fold(name[1]) not in known:
            raise Rejected(ErrorCode.INVALID_SQL, f"The table {name[1]} does not exist.")
        table, kind, is_strict, definition = known[fold(name[1])]
        described = (await session.run(_COLUMNS, [table])).rows
        indexes = (await session.run(_UNIQUES, [table])).rows
        primary = tuple(row[0] for row in sorted(described, key=lambda row: row[4]) if row[4])
        is_rowid = len(primary) == 1 and not any(row[1] == "pk" for row in indexes)
        collations = _collations(definition)
        columns = {
            column: Column(
                name=column,
                type=(affinity := "BLOB" if is_strict and declared.upper() == "ANY" else _affinity(declared)),
                base=(base := _base(declared) if affinity == "NUMERIC" else affinity),
                default=default or "",
                is_text=base in ("TEXT", _OTHER_TEXT),
                is_hidden=session.settings.hides(SQLITE_SCHEMA, table, column),
                is_required=bool(is_required),
                is_generated=bool(is_generated),
                is_serial=is_rowid and column in primary,
                key_collation=quoted(collations.get(fold(column), "BINARY")),
            )
            for column, declared, is_required, default, _, is_generated in described
        }
        listed = {index: tuple(row[2] for row in rows) for index, rows in groupby(indexes, lambda row: row[0])}
        uniques = {index: names for index, names in listed.items() if None not in names}
        keys = (names for names in uniques.values() if all(columns[each].is_required for each in names))
        foreign_keys = await self._foreign_keys(session, table)
        expression_indexes = (await session.run(_EXPRESSION_INDEXES, [table])).rows
        return Table(
            schema=SQLITE_SCHEMA,
            name=table,
            label=table,
            kind="system table" if fold(table).startswith("sqlite_") else _KINDS.get(kind, str(kind)),
            root=quoted(SQLITE_SCHEMA, table),
            columns=columns,
            key=primary or next(keys, ()),
            uniques=uniques | ({"rowid": primary} if is_rowid else {}),
            comparisons={
                index: Comparison(tuple(quoted(row[3]) for row in rows))
                for index, rows in groupby(indexes, lambda row: row[0])
            },
            references=tuple(each for each in foreign_keys if each.child[1] == table),
            referenced_by=tuple(each for each in foreign_keys if each.parent[1] == table),
            triggers=tuple(_trigger(row[0], row[1], columns) for row in (await session.run(_TRIGGERS, [table])).rows),
            rights=frozenset({"select", *ACTIONS}),
            replaces_rows=re.search(r"\bconflict\s+replace\b", definition, re.I) is not None,
            checks=_checks(definition),
            expression_indexes=tuple(
                _expression_index(index, sql, [row[2] for row in rows])
                for (index, sql), rows in groupby(expression_indexes, lambda row: row[:2])
            ),
        )

    async def _foreign_keys(self, session: Session, table: str) -> list[ForeignKey]:
        found = []
        rows = (await session.run(_FOREIGN_KEYS, [table])).rows
        for (child, number, parent, on_delete, on_update), group in groupby(rows, lambda row: row[:5]):
            pairs = [row[5:] for row in group]
            columns = tuple(pair[0] for pair in pairs)
            found.append(
                ForeignKey(
                    child=(SQLITE_SCHEMA, child),
                    columns=columns,
                    parent=(SQLITE_SCHEMA, self._known[fold(parent)][0]),
                    parent_columns=tuple(pair[1] for pair in pairs),
                    cleared=columns,
                    on_delete=on_delete.lower(),
                    on_update=on_update.lower(),
                    is_deferred=number in _deferred_keys(self._known[fold(child)][3]),
                )
            )
        return found


def _affinity(declared: str) -> str:
    return next((name for pattern, name in _AFFINITIES.items() if re.search(pattern, declared, re.I)), "NUMERIC")


def _base(declared: str) -> str:
    """Every type that SQLite does not know has the affinity NUMERIC, but most such columns hold no numbers."""
    return next((name for pattern, name in _BASES.items() if re.match(pattern, declared, re.I)), _OTHER_TEXT)


def _bracketed(text: Fragment) -> Fragment:
    """Return the content of the parentheses with which the text starts."""
    return text[1 : text.find(")")]


def _collations(definition: str) -> dict[str, str]:
    """Return the collation of each column that declares one, which no pragma tells."""
    text = tokens_of(definition, "sqlite")
    found = {}
    for part in _bracketed(text[text.find("(") :]).split():
        if name := part[part.find("collate") + 1 :]:
            found[fold(part.tokens[0].text)] = name.tokens[0].text
    return found


def _checks(definition: str) -> tuple[Check, ...]:
    """Rows that are not stored lack their columns' collations, so a constraint on such a column is not testable."""
    text = tokens_of(definition, "sqlite")
    collated = set(_collations(definition))
    checks = []
    for index in range(len(text)):
        if text.at(index) == "check" and text.at(index + 1) == "(":
            name = text.tokens[index - 1].text if text.at(index - 2) == "constraint" else ""
            condition = _bracketed(text[index + 1 :])
            checks.append(Check(name, str(condition), collated.isdisjoint(condition.names), is_for_whole_row=False))
    return tuple(checks)


def _deferred_keys(definition: str) -> set[int]:
    """Return the IDs of a table's deferred foreign keys, which no pragma tells. The last declared key has ID 0."""
    text = tokens_of(definition, "sqlite")
    are_deferred: list[bool] = []
    for index in range(len(text)):
        if text.at(index) == "references":
            are_deferred.append(False)
        elif text.at(index) == "deferrable" and are_deferred:
            mode = (text.at(index + 1), text.at(index + 2))
            are_deferred[-1] = text.at(index - 1) != "not" and mode == ("initially", "deferred")
    return {number for number, is_deferred in enumerate(reversed(are_deferred)) if is_deferred}


def _expression_index(name: str, definition: str, collations: Sequence[str]) -> ExpressionIndex:
    text = tokenize(definition, "sqlite")
    keys = [key[: key.find("asc", "desc")] for key in _bracketed(text[text.find("(") :]).split()]
    condition = str(text[text.find("where") + 1 :]) or "true"
    return ExpressionIndex(name, tuple(map(str, keys)), condition, tuple(map(quoted, collations)))


def _trigger(name: str, definition: str, columns: Collection[str]) -> Trigger:
    text = tokenize(definition, "sqlite")
    event = text.find(*ACTIONS)
    table = text.find("on", start=event)
    watched = text[event + 2 : table].names
    return Trigger(
        name=name,
        kind="trigger",
        actions=frozenset({text.at(event)}),
        columns=frozenset(column for column in columns if fold(column) in watched),
        code=definition[text.tokens[table].end :],
    )
