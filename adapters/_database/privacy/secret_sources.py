"""Reads the secrets that a statement could return without their names, before the statement runs.

It reads as the reader, so a mask tells an agent nothing that its own WHERE could not test.
"""

# ruff: noqa: S608 (names are quoted, and the limits are constants)

from __future__ import annotations

import asyncio
import re
from abc import abstractmethod
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, ClassVar, Final
from weakref import WeakKeyDictionary

from adapters._database.connection.client import Database
from adapters._database.connection.session import Row, Session
from adapters._database.parts import Part
from adapters._database.privacy.column_types import TableName, Types, types_by_table
from adapters._database.privacy.credentials import Masker
from adapters._database.privacy.known_secrets import KnownSecrets
from adapters._database.privacy.secret_names import can_hold_text, is_unreviewed_secret
from adapters._database.privacy.settings_tables import name_columns
from adapters._database.privacy.statement_reach import Reach, plain_query
from adapters._database.settings import Settings, quoted
from remit import Rejected, Unavailable

SETTING_ROWS_MAX: Final = 10_000
DOCUMENT_ROWS_MAX: Final = 2_000
_TABLE_CHARS_MAX: Final = 1_000_000
_VALUE_CHARS_MAX: Final = 50_000
_TABLES_MAX: Final = 50
_VIEW_DEPTH_MAX: Final = 8
_SMALL_ROWS_MAX: Final = 500
_SMALL_CHARS_MAX: Final = 100_000
_REFRESH_S: Final = 60.0
_JUDGED_MAX: Final = 100_000
_OPAQUE_TYPE: Final = re.compile(r"uuid|bytea|inet|tsvector|vector|geometry|geography|year|bit\b", re.I)


@dataclass
class Relations:
    """The readable columns of tables, and the code of views and functions. Code that cannot be read is None."""

    types: Types = field(default_factory=dict)
    code: list[str | None] = field(default_factory=list)

    @classmethod
    def of(cls, rows: Collection[Row]) -> Relations:
        """Take rows of schema, table, column and type. A row without a column has code in place of the type."""
        return cls(types_by_table(row for row in rows if row[2]), [row[3] for row in rows if not row[2]])


class SecretSources(Part):
    """What the search for secrets needs from a database.

    Attributes:
        as_text: The expression for a value of any type as text.
        checksum: The aggregate that changes with any of a column's texts, if the database has a fast one.
    """

    module = "secret_sources"
    as_text: ClassVar[str] = "CAST({} AS text)"
    checksum: ClassVar[str | None] = None

    def __init__(self, session: Session) -> None:
        self.session = session

    @abstractmethod
    async def relations(self, names: Collection[str] | None) -> Relations:
        """Describe whatever has one of these names, or else all tables."""

    async def reset(self) -> None:
        """Release the locks of a query, and make the transaction usable if it has failed."""


class SecretFinder:
    """Finds the secrets in one database's settings rows and documents, and remembers the distinctive ones."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.known = KnownSecrets()
        self._settings_tables = {entry.rpartition("=")[0].rpartition(".")[0] for entry in settings.settings_tables}
        self._types: Types = {}
        self._columns: dict[str, set[str]] = {}
        self._described_at = -_REFRESH_S
        self._postponed: set[TableName] = set()
        self._judged: dict[int, tuple[str, ...]] = {}
        self._settings_digests: dict[TableName, int] = {}
        self._last_documents: dict[TableName, tuple[list[Row], list[str]]] = {}

    def masker(self, known: KnownSecrets) -> Masker | None:
        """Return the masker for one statement's secrets, or None if masking is turned off."""
        return Masker(self.settings.unmasked_names, known) if self.settings.mask_credentials else None

    async def learn(self, session: Session, sql: str, known: KnownSecrets) -> None:
        """Add the secrets of the tables that a statement reaches to `known`. Call it first in a transaction."""
        if not self.settings.mask_credentials:
            return
        sources = SecretSources.of(self.settings.kind)(session)
        await self._expire(sources)
        if not self._returns_whole_values(sql):
            reach = Reach(self.settings.kind, sql)
            reached = await self._reached(sources, reach)
            if self._returns_whole_values(sql):  # its tables were not described before
                reached.clear()
            for table, types in reached.items():
                columns = [name for name in self._text_columns(table, types) if reach.may_use(table[1], name)]
                known.add(await self._secrets_of(sources, table, types, columns))
        for table, types in list(self._types.items()):
            if table not in self._postponed:
                await self._refresh_settings(sources, table, types)

    async def _expire(self, sources: SecretSources) -> None:
        now = asyncio.get_running_loop().time()
        if now - self._described_at >= _REFRESH_S:
            self._types = (await sources.relations(self._settings_tables)).types if self._settings_tables else {}
            self._columns.clear()
            self._postponed.clear()
            self._last_documents.clear()
            self._described_at = now

    def _returns_whole_values(self, sql: str) -> bool:
        """Whether it only selects columns of tables. Their values keep the names by which they are judged."""
        query = plain_query(sql, self.settings.kind)
        if query is None or not all(table in self._columns for table in query.tables):
            return False
        return all(any(column in self._columns[table] for table in query.tables) for column in query.columns)

    async def _reached(self, sources: SecretSources, reach: Reach) -> Types:
        """Follow the statement through views and functions."""
        types: Types = {}
        asked: set[str] = set()
        for _ in range(_VIEW_DEPTH_MAX):
            if not (names := reach.names - asked):
                break
            asked |= names
            found = await sources.relations(names)
            types |= found.types
            for code in found.code:
                reach.include(code)
        if reach.is_direct:
            self._columns |= {table.lower(): _self_contained(columns) for (_, table), columns in types.items()}
        if reach.is_unknown:
            types = (await sources.relations(None)).types
        likely_first = sorted(types, key=lambda table: (not reach.mentions(table[1]), -_likelihood(types[table])))
        return {table: types[table] for table in likely_first[:_TABLES_MAX]}

    def _text_columns(self, table: TableName, types: Mapping[str, str]) -> list[str]:
        texts = (name for name, kind in types.items() if can_hold_text(kind) and not _OPAQUE_TYPE.match(kind))
        readable = (name for name in texts if not self.settings.hides(*table, name))
        return [name for name in readable if not is_unreviewed_secret(self.settings, (*table, name), types)]

    async def _secrets_of(
        self, sources: SecretSources, table: TableName, types: Mapping[str, str], columns: Collection[str]
    ) -> list[str]:
        pairs = name_columns(self._text_columns(table, types))
        found = []
        for value in pairs.keys() & columns:
            rows = await _first_rows(sources, table, [pairs[value], value])
            found += self._secrets_in((text, name or "") for name, text, _ in rows)
        included = set(map(str.lower, self.settings.include))
        others = [name for name in columns if name not in pairs and ".".join((*table, name)).lower() not in included]
        if others:
            found += await self._secrets_in_documents(sources, table, others)
        return found

    async def _secrets_in_documents(self, sources: SecretSources, table: TableName, columns: list[str]) -> list[str]:
        """The first rows of a table rarely change between two statements, so they are fetched only if they did."""
        checksum = await _checksum(sources, table, columns)
        last_checksum, secrets = self._last_documents.get(table, ([], []))
        if not checksum or checksum != last_checksum:
            rows = await _first_rows(sources, table, columns, only_documents=True, raises=bool(checksum))
            secrets = self._secrets_in((text, "") for row in rows for text in row[:-1])
            self._last_documents[table] = checksum, secrets
        return secrets

    async def _refresh_settings(self, sources: SecretSources, table: TableName, types: Mapping[str, str]) -> None:
        """Any table may hold a copy of a setting. A large or failing settings table is read only now and then."""
        self._postponed.add(table)
        rows: list[Row] = []
        for value, name in name_columns(self._text_columns(table, types)).items():
            try:
                rows += await _first_rows(sources, table, [name, value], raises=True)
            except (Rejected, Unavailable):
                return
        if len(rows) <= _SMALL_ROWS_MAX and (not rows or float(rows[-1][-1]) <= _SMALL_CHARS_MAX):
            self._postponed.discard(table)
        digest = hash(tuple(rows))
        if self._settings_digests.get(table) != digest:
            KnownSecrets(self.known).add(self._secrets_in((text, name or "") for name, text, _ in rows))
            self._settings_digests[table] = digest

    def _secrets_in(self, values: Iterable[tuple[Any, Any]]) -> list[str]:
        """Take values with the names of their settings. A value that has not changed is not judged again."""
        if len(self._judged) > _JUDGED_MAX:
            self._judged.clear()
        masker = Masker(self.settings.unmasked_names)
        found: list[str] = []
        for text, name in values:
            if text:
                digest = hash((text, name))
                if digest not in self._judged:
                    self._judged[digest] = tuple(masker.secrets(_decoded(text), [_decoded(name)] if name else ()))
                found += self._judged[digest]
        return found


_FINDERS: Final = WeakKeyDictionary[Database, SecretFinder]()


def finder_of(database: Database) -> SecretFinder:
    """Return the finder that lives as long as this client."""
    if database not in _FINDERS:
        _FINDERS[database] = SecretFinder(database.settings)
    return _FINDERS[database]


def _self_contained(columns: Collection[str]) -> set[str]:
    """Return the columns in lower case, without those whose values are named by another column."""
    values = name_columns(columns)
    return {name.lower() for name in columns if name not in values}


def _likelihood(types: Mapping[str, str]) -> int:
    """Rank a table by how likely it is to hold settings or documents. MariaDB's JSON is LONGTEXT."""
    has_documents = any(kind.lower().startswith(("json", "hstore", "longtext")) for kind in types.values())
    return 2 * bool(name_columns(types)) + has_documents


def _decoded(value: str | bytes) -> str:
    return value.decode(errors="replace") if isinstance(value, bytes) else value


async def _checksum(sources: SecretSources, table: TableName, columns: Collection[str]) -> list[Row]:
    """Return a checksum of the rows in which documents are searched, or nothing if there is none."""
    if sources.checksum is None:
        return []
    sums = ", ".join(sources.checksum.format(_bounded_text(sources, column)) for column in columns)
    head = f"SELECT {', '.join(map(quoted, columns))} FROM {quoted(*table)} LIMIT {DOCUMENT_ROWS_MAX}"
    return await _read(sources, f"SELECT {sums} FROM ({head}) AS head")


def _bounded_text(sources: SecretSources, column: str) -> str:
    return f"substr({sources.as_text.format(quoted(column))}, 1, {_VALUE_CHARS_MAX})"


async def _first_rows(
    sources: SecretSources,
    table: TableName,
    columns: Collection[str],
    *,
    only_documents: bool = False,
    raises: bool = False,
) -> list[Row]:
    """Return a bounded part of a table as text. Each row ends with the number of characters so far.

    A secret inside a larger value follows a colon or an equals sign, so `only_documents` omits other values.
    """
    names = [f"c{index}" for index in range(len(columns))]
    texts = [_bounded_text(sources, column) for column in columns]
    items = ", ".join(f"{text} AS {name}" for text, name in zip(texts, names, strict=True))
    limit = DOCUMENT_ROWS_MAX if only_documents else SETTING_ROWS_MAX
    head = f"SELECT {items} FROM {quoted(*table)} LIMIT {limit}"
    if only_documents:  # each LIMIT keeps the planner from computing a column again wherever it is used
        kept = (f"CASE WHEN {name} LIKE '%:%' OR {name} LIKE '%=%' THEN {name} END AS {name}" for name in names)
        head = f"SELECT {', '.join(kept)} FROM ({head}) AS texts LIMIT {limit}"
    size = " + ".join(f"coalesce(length({name}), 0)" for name in names)
    sized = (
        f"SELECT {', '.join(names)}, sum({size}) OVER (ROWS UNBOUNDED PRECEDING) AS total "
        f"FROM ({head}) AS head WHERE {size} > 0"
    )
    query = f"SELECT * FROM ({sized}) AS sized WHERE total <= {_TABLE_CHARS_MAX} LIMIT {limit}"
    return await _read(sources, query, raises=raises)


async def _read(sources: SecretSources, query: str, *, raises: bool = False) -> list[Row]:
    """If the reader cannot read a table, its statement cannot either, and will get the database's error."""
    try:
        rows = (await sources.session.run(query)).rows
    except (Rejected, Unavailable) as error:
        await sources.reset()
        if raises or isinstance(error, Unavailable) or error.code == "timeout":
            raise
        return []
    await sources.reset()
    return rows
