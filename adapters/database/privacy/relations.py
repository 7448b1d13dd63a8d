"""Finds the tables behind a statement's names, through views and functions."""

from abc import abstractmethod
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import ClassVar, Final

from adapters.database.connection.session import Row, Session
from adapters.database.parts import Part
from adapters.database.privacy.column_types import TableName
from adapters.database.privacy.column_values import SampledColumn
from adapters.database.privacy.credentials import Masker
from adapters.database.privacy.nested_values import has_elements
from adapters.database.privacy.query_rounds import QueryRounds
from adapters.database.privacy.samples import undecided_columns
from adapters.database.privacy.secret_names import can_hold_documents, is_unreviewed_secret
from adapters.database.privacy.settings_tables import name_columns
from adapters.database.privacy.statement_reach import Reach
from adapters.database.settings import Settings
from adapters.database.verdicts import Verdicts

_VIEW_DEPTH_MAX: Final = 8
OTHER_SOURCE: Final = "\n;SELECT "
"""In the code of a generated column, this starts each query for the columns of another table that fill it."""


class SecretSources(Part):
    """What the search for secrets needs from a database.

    Attributes:
        as_text: The expression for a value of any type as text.
        checksum: The aggregate that changes with any of a column's texts, if the database has a fast one.
        reset: The statements that release the locks of a query, and make the transaction usable if it has failed.
    """

    as_text: ClassVar[str] = "CAST({} AS text)"
    checksum: ClassVar[str | None] = None
    reset: ClassVar[tuple[str, ...]] = ()

    def definers(self, settings: Settings) -> str:
        """Return the query for the schemas and names of the application's SECURITY DEFINER functions.

        It is empty where a login can call only the functions that were granted to it.
        """
        return ""

    @abstractmethod
    def relations(self, settings: Settings, names: Collection[str] | None, types: Collection[str] = ()) -> str:
        """Return the query that describes whatever has one of these names, or else all tables.

        Its rows are like those of `SampleSql.columns`, followed by the column's position, and by `t` if the table needs
        no schema before its name. A view's column can have `view` as its key, and a full-text table's has `indexed`.
        A row without a column has the code of a view or a function in place of the type, or NULL if that cannot be
        read. The last value is the code of a generated column, `query` in the row with a view's code, and otherwise
        empty. A table that is a part of an index has a row without a column too, with `index` as its key.
        `types` are those that the columns had last time. A column of another type may lack its code.
        """

    async def hidden_views(self, session: Session) -> dict[TableName, str]:
        """Return the code of the views for which `relations` has none, as far as there is another way to read it."""
        return {}

    def view_query(self, code: str) -> str:
        """Return the query in a view's code."""
        return code

    def generation(self, code: str, column: str) -> str:
        """Return the expression in a generated column's code."""
        return code


@dataclass
class StoredTable:
    """The catalog's rows for the readable columns of one table or view."""

    settings: Settings
    name: TableName
    rows: list[Row]
    is_view: bool = False

    @property
    def is_visible(self) -> bool:
        """Whether its name means it without a schema."""
        return bool(self.rows[0][6] == "t")

    @property
    def is_full_text(self) -> bool:
        """Whether it is one of SQLite's full-text tables."""
        return bool(self.rows[0][4] == "indexed")

    @cached_property
    def columns(self) -> list[str]:
        """Its columns in order. The left-out ones that the reader's catalog lacks come last."""
        prefix = ".".join((*self.name, ""))
        left_out = [entry.removeprefix(prefix) for entry in self.settings.leave_out if entry.startswith(prefix)]
        return list(dict.fromkeys([*(row[2] for row in sorted(self.rows, key=lambda row: int(row[5]))), *left_out]))

    @cached_property
    def lower_names(self) -> frozenset[str]:
        """The names of its columns in lower case."""
        return frozenset(map(str.lower, self.columns))

    @cached_property
    def keys(self) -> dict[str, str]:
        """The columns of its keys, each with `primary` or `foreign`."""
        return {row[2]: row[4] for row in self.rows if row[4] in ("primary", "foreign")}

    @cached_property
    def types(self) -> dict[str, str]:
        """The type of each column."""
        return {row[2]: row[3] for row in self.rows}

    @cached_property
    def generated(self) -> dict[str, str]:
        """The code of each generated column."""
        return {row[2]: row[7] for row in self.rows if row[7]}

    @cached_property
    def readable(self) -> list[str]:
        """The columns that neither the settings nor their names keep from agents."""
        names = ((*self.name, column) for column in self.types)
        shown = (name for name in names if not self.settings.hides(*name))
        return [name[2] for name in shown if not is_unreviewed_secret(self.settings, name, self.types)]

    @cached_property
    def texts(self) -> list[str]:
        """The columns in which settings and documents are searched."""
        names = ((*self.name, column) for column, type_name in self.types.items() if can_hold_documents(type_name))
        readable = (name for name in names if not self.settings.hides(*name))
        sampled = {column.name for column in self.undecided}
        return [
            name[2] for name in readable if name in sampled or not is_unreviewed_secret(self.settings, name, self.types)
        ]

    @cached_property
    def undecided(self) -> list[SampledColumn]:
        """The columns whose values decide whether they are secret. An inherited one is judged in its parent."""
        own = [row[:5] for row in self.rows if row[4] not in ("inherited", "indexed")]
        return undecided_columns(self.settings, own, is_complete=False)

    def masker(self, column: str) -> Masker:
        """Return the masker for a column's values that knows no secrets yet."""
        return Masker(self.settings.unmasked_names, has_elements=has_elements(self.settings.kind, self.types[column]))

    def name_columns(self, verdicts: Verdicts) -> dict[str, str]:
        """Return its columns that hold the values of settings, each with the one for the names."""
        return self._name_columns | verdicts.name_columns.get(self.name, {})

    @cached_property
    def _name_columns(self) -> dict[str, str]:
        return name_columns(self.texts)


@dataclass(frozen=True)
class Reached:
    """A statement with the code that it uses, the tables and views that those name, and the others that it may reach.

    `code` has that of the views and functions, by their names in lower case. It is blank if it cannot be read.
    `view_code` has the same for each view, also a materialized one, and `other_views` the views that it may reach.
    `index_parts` are the named tables in which SQLite keeps an index.
    """

    reach: Reach
    named: list[StoredTable]
    others: list[StoredTable]
    views: list[StoredTable]
    code: dict[str, str]
    view_code: dict[TableName, str]
    other_views: list[StoredTable]
    index_parts: Sequence[str] = ()


class Relations:
    """Remembers the catalog, so that the queries on tables can travel with the one that confirms their columns."""

    def __init__(self, settings: Settings, sources: SecretSources) -> None:
        self._settings = settings
        self._sources = sources
        self._described: dict[str, list[Row]] = {}
        self._all_tables: list[Row] = []
        self._tables: dict[TableName, StoredTable] = {}

    def remembered(self) -> dict[str, list[Row]]:
        """Return a copy of what is known by each lower-case name, which other statements cannot change."""
        return dict(self._described)

    def reached(
        self, rounds: QueryRounds, sql: str, described: dict[str, list[Row]], names: Collection[str] = ()
    ) -> Reached:
        """Return the best estimate so far, and update `described`. It is certain once no query is waiting.

        `names` are those among the statement's tokens, if the caller has them.
        """
        reach = self._follow(sql, described, names)
        for _ in range(_VIEW_DEPTH_MAX):
            types = {row[3] for name in reach.names for row in described.get(name.lower(), ()) if row[2]}
            rows = rounds.rows(self._sources.relations(self._settings, sorted(reach.names), types), is_required=True)
            if rows is None or not self._update(described, reach.names, rows):
                break
            reach = self._follow(sql, described, names)
        found = [row for name in set(map(str.lower, reach.names)) for row in described.get(name, ())]
        stored = self._stored(found)
        named = [table for table in stored if not table.is_view]
        views = [table for table in stored if table.is_view]
        code: defaultdict[str, str] = defaultdict(str)
        for row in found:
            if not row[2]:
                code[row[1].lower()] += f"{row[3] or ''}\n"
        if not reach.is_unknown:
            index_parts = sorted(row[1] for row in found if row[4] == "index")
            return Reached(reach, named, [], views, code, _view_code(found), [], index_parts)
        if (rows := rounds.rows(self._sources.relations(self._settings, None), is_required=True)) is not None:
            self._all_tables = rows
        known = {table.name for table in named}
        others = self._stored(row for row in self._all_tables if row[:2] not in known)
        other_tables = [table for table in others if not table.is_view]
        other_views = [table for table in others if table.is_view]
        return Reached(reach, named, other_tables, views, code, _view_code([*self._all_tables, *found]), other_views)

    def tables(self, rounds: QueryRounds, names: Collection[str]) -> list[StoredTable] | None:
        """Return the tables with these names, or None until the next round."""
        rows = rounds.rows(self._sources.relations(self._settings, sorted(names)), is_required=True)
        return None if rows is None else [table for table in self._stored(rows) if not table.is_view]

    def _follow(self, sql: str, described: Mapping[str, list[Row]], tokens: Collection[str]) -> Reach:
        reach = Reach(self._settings.kind, sql)
        reach.names.update(name for name in tokens if "\0" not in name)
        followed: set[str] = set()
        for _ in range(_VIEW_DEPTH_MAX):
            names = set(map(str.lower, reach.names)) - followed
            followed |= names
            rows = [row for name in names for row in described.get(name, ())]
            for code in {row[3] for row in rows if not row[2]}:
                reach.include(code)
            for sources in {row[7].partition(OTHER_SOURCE)[2] for row in rows if row[2]} - {""}:
                reach.names |= Reach(reach.kind, sources).names
        return reach

    def _update(self, described: dict[str, list[Row]], names: Collection[str], rows: Iterable[Row]) -> bool:
        """Return whether anything differs from what was remembered."""
        current: dict[str, list[Row]] = {name.lower(): [] for name in names}
        for row in sorted(rows, key=str):
            current.setdefault(row[1].lower(), []).append(row)
        changed = {name: each for name, each in current.items() if described.get(name, []) != each}
        described.update(changed)
        self._described.update(changed)
        return bool(changed)

    def _stored(self, rows: Iterable[Row]) -> list[StoredTable]:
        grouped = defaultdict(list)
        listed = list(rows)
        views = {row[:2] for row in listed if row[3] is None or row[4] == "view"}
        for row in sorted(row for row in listed if row[2]):
            grouped[row[0], row[1]].append(row)
        for name, columns in grouped.items():
            if name not in self._tables or self._tables[name].rows != columns:
                self._tables[name] = StoredTable(self._settings, name, columns, name in views)
        return [self._tables[name] for name in grouped]


def _view_code(rows: Iterable[Row]) -> dict[TableName, str]:
    return {(row[0], row[1]): row[3] or "" for row in rows if not row[2] and row[7]}
