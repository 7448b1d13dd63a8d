"""Reads the secrets that a statement could return without their names, before the statement runs.

It reads as the reader, so a mask tells an agent nothing that its own WHERE could not test.
"""

# ruff: noqa: S608 (names are quoted, and the limits are constants)

import asyncio
from collections.abc import Collection, Iterable, Sequence
from typing import Any, Final
from weakref import WeakKeyDictionary

from adapters.database.connection.client import Database
from adapters.database.connection.session import Row, Session
from adapters.database.privacy.column_types import TableName
from adapters.database.privacy.column_values import SampledColumn
from adapters.database.privacy.credentials import Masker
from adapters.database.privacy.definers import refuse_definers
from adapters.database.privacy.first_values import FirstValues
from adapters.database.privacy.known_secrets import KnownSecrets
from adapters.database.privacy.nested_values import has_elements
from adapters.database.privacy.origins import Origins
from adapters.database.privacy.probes.derived import Derived, DerivedSearch, clear_generated, refuse_derived
from adapters.database.privacy.probes.indirect import refuse_indirect_probes
from adapters.database.privacy.probes.probe import Probe
from adapters.database.privacy.probes.rows import ROWS_MAX, SETTING_ROWS_MAX
from adapters.database.privacy.probes.search import ProbeSearch
from adapters.database.privacy.probes.statements import Inspected
from adapters.database.privacy.query_rounds import QueryRounds
from adapters.database.privacy.relations import Reached, Relations, SecretSources, StoredTable
from adapters.database.privacy.settings_tables import SettingsTable, name_columns
from adapters.database.privacy.statement_reach import PlainQuery, plain_query
from adapters.database.settings import Settings, quoted
from adapters.database.verdicts import Verdicts
from remit import Unavailable

DOCUMENT_ROWS_MAX: Final = ROWS_MAX
_INLINE_SQL_CHARS_MAX: Final = 10_000
_TABLE_CHARS_MAX: Final = 1_000_000
_VALUE_CHARS_MAX: Final = 50_000
_TABLES_MAX: Final = 50
_ROUNDS_MAX: Final = 200
_SMALL_ROWS_MAX: Final = 500
_SMALL_CHARS_MAX: Final = 100_000
_REFRESH_S: Final = 60.0
_JUDGED_MAX: Final = 100_000


class SecretFinder:
    """Finds the secrets in one database's columns, settings rows and documents, and remembers the distinctive ones."""

    def __init__(self, settings: Settings, verdicts: Verdicts) -> None:
        self.settings = settings
        self.known = KnownSecrets()
        self._verdicts = verdicts
        self._sources = SecretSources.of(settings.kind)()
        self._relations = Relations(settings, self._sources)
        self._first_values = FirstValues(settings, verdicts)
        self._probes = ProbeSearch(settings, verdicts)
        self._derived = DerivedSearch(settings, verdicts, self._probes.holders)
        self._settings_names = {entry.rpartition("=")[0].rpartition(".")[0] for entry in settings.settings_tables}
        self._settings_tables: list[StoredTable] = []
        self._described_at = -_REFRESH_S
        self._postponed: set[TableName] = set()
        self._judged: dict[int, tuple[str, ...]] = {}
        self._settings_digests: dict[str, int] = {}
        self._last_documents: dict[str, tuple[list[Row], dict[str, list[str]]]] = {}

    def masker(self, known: KnownSecrets) -> Masker | None:
        """Return the masker for one statement's secrets, or None if masking is turned off."""
        return Masker(self.settings.unmasked_names, known) if self.settings.mask_credentials else None

    async def learn(
        self, session: Session, sql: str, known: KnownSecrets, inspected: Inspected | None = None
    ) -> list[Probe]:
        """Judge the columns that a statement reaches, and add their secrets to `known`. Call it first in a transaction.

        It takes one request, unless the tables are new to this process or what it watches in them has changed.
        Returns the probes of `inspected`, or raises Rejected if it may call a function that could reveal something.
        """
        # Only a setup that judged values saves an outline. An earlier one judged names alone.
        if not (self.settings.mask_credentials or self.settings.schema_outline or self.settings.limit_functions):
            return []
        now = asyncio.get_running_loop().time()
        rounds = QueryRounds(session, self._sources.reset)
        described = self._relations.remembered()
        plain = plain_query(sql, self.settings.kind)
        holders = frozenset(self._probes.holders)
        definers_query = self._sources.definers(self.settings) if inspected and self.settings.limit_functions else ""
        if not self.settings.mask_credentials:
            inspected = None
        if inspected and len(sql) > _INLINE_SQL_CHARS_MAX:
            await asyncio.to_thread(lambda: inspected.names)  # parsing it here would hold up other agents
        hidden_views: dict[TableName, str] | None = None
        for _ in range(_ROUNDS_MAX):
            reached = self._relations.reached(rounds, sql, described, inspected.names if inspected else ())
            origins = self._origins(reached, self._judge_columns(rounds, reached, now))
            secrets = []
            if self.settings.mask_credentials:
                if not self._returns_whole_values(plain, reached):
                    secrets = self._search(rounds, reached, origins)
                self._refresh_settings(rounds, now)
            probes = self._probes.request(rounds, reached, inspected, holders) if inspected else []
            derived = self._derived.trace(rounds, reached, inspected, hidden_views)
            definers = rounds.rows(definers_query, is_required=True) if definers_query else None
            if await rounds.fetch():
                continue
            if inspected and hidden_views is None and not all(reached.view_code.values()):
                hidden_views = await self._sources.hidden_views(session)
                continue
            refuse_definers(self.settings, reached, definers or ())
            known.add(secrets)
            known.origins = origins
            if inspected and self._probes.judge(probes, known, inspected):
                continue
            if self._derived.judge_sources(derived, known, inspected):
                continue
            self._conclude(inspected, reached, probes, derived, origins)
            return probes
        raise Unavailable(message="Too many tables could not be searched for secrets.")

    def _conclude(
        self,
        inspected: Inspected | None,
        reached: Reached,
        probes: Sequence[Probe],
        derived: Sequence[Derived],
        origins: Origins,
    ) -> None:
        """Refuse what no shadow can mask, and note which generated columns the rows of a write may show."""
        refuse_derived(derived)
        if inspected:
            refuse_indirect_probes(inspected, reached, self._probes.holders)
        if inspected is None or inspected.is_write:
            origins.clear_generated = clear_generated(reached, derived, probes)

    def _judge_columns(self, rounds: QueryRounds, reached: Reached, now: float) -> list[SampledColumn]:
        """Return the columns that may have secrets which the statement can return."""
        named = [column for table in reached.named for column in table.undecided]
        suspects = [column for table in reached.others for column in table.undecided if column.is_suspect]
        unseen = self._first_values.judge(rounds, named, now)
        unseen += self._first_values.judge(rounds, suspects, now, is_unrelated=True)
        # Screening refuses a secret column, but does not see into every function.
        secret = [column for column in named + suspects if column.name in self._verdicts.secret]
        return [column for column in dict.fromkeys(secret + unseen) if reached.reach.may_use(*column.name[1:])]

    def _origins(self, reached: Reached, unjudged: list[SampledColumn]) -> Origins:
        reach = reached.reach
        tables = (*reached.named, *reached.others)
        types = [(column.lower(), type_name) for table in tables for column, type_name in table.types.items()]
        return Origins(
            reach,
            stored={name for name, _ in types},
            strings={name for name, type_name in types if not has_elements(self.settings.kind, type_name)},
            unjudged=unjudged,
            is_opaque=reach.has_unreadable_code or bool(self.settings.only and not reach.is_direct),
            settings_tables=[
                SettingsTable(table.name[1].lower(), value.lower(), name.lower())
                for table in reached.named
                for value, name in table.name_columns(self._verdicts).items()
            ],
        )

    def _name_columns(self, table: StoredTable) -> dict[str, str]:
        pairs = table.name_columns(self._verdicts)
        return {value: name for value, name in pairs.items() if value in table.texts and name in table.texts}

    def _returns_whole_values(self, query: PlainQuery | None, reached: Reached) -> bool:
        """Whether it only selects columns of tables. Their values keep the names by which they are judged."""
        if query is None or not reached.reach.is_direct:
            return False
        tables = [table for table in reached.named if table.name[1].lower() in query.tables]
        columns = {name.lower() for table in tables for name in table.types}
        values = {name.lower() for table in tables for name in self._name_columns(table)}
        return query.columns <= columns - values

    def _search(self, rounds: QueryRounds, reached: Reached, origins: Origins) -> list[str]:
        """Return the secrets that the statement can reach, and note their columns in `origins`."""
        secret_tables = {name[:2] for name in self._verdicts.secret}
        others = sorted(
            reached.others,
            key=lambda table: (
                not reached.reach.mentions(table.name[1]),
                table.name not in secret_tables,
                -_likelihood(table),
            ),
        )
        found = []
        for table in [*reached.named, *others][:_TABLES_MAX]:
            for column, secrets in self._secrets_of(rounds, table, reached).items():
                if secrets:
                    origins.sources.add(column.lower())
                    self._probes.holders.add((*table.name, column))
                    found += secrets
        return found

    def _secrets_of(self, rounds: QueryRounds, table: StoredTable, reached: Reached) -> dict[str, list[str]]:
        pairs = self._name_columns(table)
        included = set(map(str.lower, self.settings.include))
        found = {}
        documents = []
        for column in table.texts:
            if not reached.reach.may_use(table.name[1], column):
                continue
            if (*table.name, column) in self._verdicts.secret:
                if not reached.reach.is_direct:
                    rows = rounds.rows(_first_rows(self._sources, table.name, [column]))
                    found[column] = [_decoded(text) for text, _ in rows or ()]
            elif column in pairs:
                rows = rounds.rows(_first_rows(self._sources, table.name, [pairs[column], column]))
                found[column] = self._secrets_in((text, name or "") for name, text, _ in rows or ())
            elif ".".join((*table.name, column)).lower() not in included:
                documents.append(column)
        if documents:
            found |= self._secrets_in_documents(rounds, table, documents)
        return found

    def _secrets_in_documents(
        self, rounds: QueryRounds, table: StoredTable, columns: list[str]
    ) -> dict[str, list[str]]:
        """The first rows of a table rarely change between two statements, so they are fetched only if they did."""
        query = _first_rows(self._sources, table.name, columns, only_documents=True)
        checksum = None
        if self._sources.checksum:
            checksum = rounds.rows(_checksum(self._sources, table.name, columns))
            if query in self._last_documents:
                last_checksum, secrets = self._last_documents[query]
                if checksum in (None, last_checksum):
                    return secrets
        rows = rounds.rows(query, is_required=bool(checksum))
        if rows is None:
            return {}
        secrets = {
            name: self._secrets_in(((row[index], "") for row in rows), table.masker(name))
            for index, name in enumerate(columns)
        }
        if checksum:
            self._last_documents[query] = checksum, secrets
        return secrets

    def _refresh_settings(self, rounds: QueryRounds, now: float) -> None:
        """Any table may hold a copy of a setting. A large or failing settings table is read only now and then."""
        if now - self._described_at >= _REFRESH_S:
            self._postponed.clear()
            tables = self._relations.tables(rounds, self._settings_names) if self._settings_names else []
            if tables is not None:
                self._settings_tables = tables
                self._last_documents.clear()
                self._described_at = now
        for table in self._settings_tables:
            if table.name not in self._postponed:
                for value, name in self._name_columns(table).items():
                    self._refresh_values(rounds, table.name, [name, value])

    def _refresh_values(self, rounds: QueryRounds, table: TableName, columns: Sequence[str]) -> None:
        query = _first_rows(self._sources, table, columns)
        rows = rounds.rows(query, is_unrelated=True)
        is_large = rows and (len(rows) > _SMALL_ROWS_MAX or float(rows[-1][-1]) > _SMALL_CHARS_MAX)
        if is_large or rounds.has_failed(query):
            self._postponed.add(table)
        if rows and self._settings_digests.get(query) != (digest := hash(tuple(rows))):
            KnownSecrets(self.known).add(self._secrets_in((text, name or "") for name, text, _ in rows))
            self._settings_digests[query] = digest

    def _secrets_in(self, values: Iterable[tuple[Any, Any]], masker: Masker | None = None) -> list[str]:
        """Take values with the names of their settings. A value that has not changed is not judged again."""
        if len(self._judged) > _JUDGED_MAX:
            self._judged.clear()
        masker = masker or Masker(self.settings.unmasked_names)
        found: list[str] = []
        for text, name in values:
            if text:
                digest = hash((text, name, masker.has_elements))
                if digest not in self._judged:
                    self._judged[digest] = tuple(masker.secrets(_decoded(text), [_decoded(name)] if name else ()))
                found += self._judged[digest]
        return found


_FINDERS: Final = WeakKeyDictionary[Database, SecretFinder]()


def finder_of(database: Database) -> SecretFinder:
    """Return the client's finder. After a migration it starts again, but keeps the secrets that it knows."""
    earlier = _FINDERS.get(database)
    if earlier is None or earlier.settings is not database.settings:
        _FINDERS[database] = SecretFinder(database.settings, database.verdicts)
        if earlier is not None:
            _FINDERS[database].known = earlier.known
    return _FINDERS[database]


def _likelihood(table: StoredTable) -> int:
    """Rank a table by how likely it is to hold settings or documents. MariaDB's JSON is LONGTEXT."""
    has_documents = any(kind.lower().startswith(("json", "hstore", "longtext")) for kind in table.types.values())
    return 2 * bool(name_columns(table.types)) + has_documents


def _decoded(value: str | bytes) -> str:
    return value.decode(errors="replace") if isinstance(value, bytes) else value


def _checksum(sources: SecretSources, table: TableName, columns: Collection[str]) -> str:
    """Return the query for a checksum of the rows in which documents are searched."""
    assert sources.checksum is not None
    sums = ", ".join(sources.checksum.format(_bounded_text(sources, column)) for column in columns)
    head = f"SELECT {', '.join(map(quoted, columns))} FROM {quoted(*table)} LIMIT {DOCUMENT_ROWS_MAX}"
    return f"SELECT {sums} FROM ({head}) AS head"


def _bounded_text(sources: SecretSources, column: str) -> str:
    return f"substr({sources.as_text.format(quoted(column))}, 1, {_VALUE_CHARS_MAX})"


def _first_rows(
    sources: SecretSources,
    table: TableName,
    columns: Collection[str],
    *,
    only_documents: bool = False,
) -> str:
    """Return the query for a bounded part of a table as text. Each row ends with the number of characters so far.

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
    return f"SELECT * FROM ({sized}) AS sized WHERE total <= {_TABLE_CHARS_MAX} LIMIT {limit}"
