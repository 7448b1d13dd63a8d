"""Reads the values that a statement looks into, from the rows that it can reach, and finds their secrets."""

# ruff: noqa: S608 (names are quoted, and conditions are rebuilt from constants)

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Final

from sqlglot import exp

from adapters.database.connection.session import Row
from adapters.database.privacy.credentials import Masker
from adapters.database.privacy.known_secrets import KnownSecrets
from adapters.database.privacy.probes.conditions import row_condition
from adapters.database.privacy.probes.references import Reference, parsed, references
from adapters.database.privacy.probes.sql import ProbeSql
from adapters.database.privacy.probes.uses import Depth, Path, Use, uses_of
from adapters.database.privacy.query_rounds import QueryRounds
from adapters.database.privacy.relations import Reached, StoredTable
from adapters.database.settings import Settings, quoted
from adapters.database.verdicts import Verdicts

SETTING_ROWS_MAX: Final = 10_000
ROWS_MAX: Final = 2_000
_CHARS_MAX: Final = 1_000_000
_JUDGED_MAX: Final = 100_000
_READS_ROWS: Final = re.compile(r"\b(select|table|update|delete)\b", re.I)
_ID_TYPE: Final = re.compile(r"\w*int(eger|\d)?\b|uuid", re.I)
_TABLE_OPTIONS: Final = frozenset({"this", "db", "catalog", "alias", "joins"})
ColumnName = tuple[str, str, str]


@dataclass
class Inspected:
    """The statements of one call, in the order in which they run."""

    statements: Sequence[str]
    kind: str
    is_write: bool = False

    @cached_property
    def trees(self) -> list[Any] | None:
        """Their syntax, or None if the parser does not understand it."""
        if not any(map(_READS_ROWS.search, self.statements)):  # a plain INSERT can be very long
            return []
        return parsed(self.statements, self.kind)


@dataclass(frozen=True)
class SecretValue:
    """A value with a secret, and the `identity` of its row."""

    identity: str
    text: str = field(repr=False)
    masked: str

    def differs_at(self, path: Path) -> bool:
        """Whether a secret is in this member of the document, or around it."""
        try:
            return not path or _member(json.loads(self.text), path) != _member(json.loads(self.masked), path)
        except ValueError, RecursionError:
            return True


@dataclass
class Probe:
    """A column that a statement looks into, at one reference to its table, and what the reachable rows hold.

    Attributes:
        reference: None if the statement could not be parsed.
        name_column: The column that names its values, in a table of settings.
        identity: The expression by which its rows are told apart. It can be empty.
        condition: What the reachable rows meet. It can be empty.
        is_holder: Secrets have been seen in the column, in any row.
        is_complete: All reachable rows were read.
        is_ambiguous: `identity` does not tell a row with a secret from a different one.
        visible: The values of the rows that were read, with their masks.
    """

    table: StoredTable
    column: str
    uses: Collection[Use]
    reference: Reference | None
    can_shadow: bool
    name_column: str = ""
    identity: str = ""
    condition: str = ""
    rows: Sequence[Row] = field(default=(), repr=False)
    is_holder: bool = False
    is_complete: bool = True
    is_ambiguous: bool = False
    secrets: list[SecretValue] = field(default_factory=list)
    visible: list[str] = field(default_factory=list)

    @property
    def name(self) -> ColumnName:
        """The column with its schema and table."""
        return (*self.table.name, self.column)

    @property
    def label(self) -> str:
        """The column as messages name it."""
        return ".".join(self.name[1:])

    def is_exposed_by(self, depth: Depth) -> bool:
        """Whether a use of at least this depth reaches a secret."""
        paths = {use.path for use in self.uses if use.depth >= depth}
        return any(value.differs_at(path) for value in self.secrets for path in paths)


class ProbeSearch:
    """Searches one database. `holders` has the columns in which secrets have been seen."""

    def __init__(self, settings: Settings, verdicts: Verdicts) -> None:
        self.holders: set[ColumnName] = set()
        self._settings = settings
        self._verdicts = verdicts
        self._sql = ProbeSql.of(settings.kind)()
        self._plain: set[int] = set()

    def request(
        self, rounds: QueryRounds, reached: Reached, inspected: Inspected, earlier_holders: Collection[ColumnName]
    ) -> list[Probe]:
        """Return the probes with the rows that have arrived.

        A shadow needs only `earlier_holders`, so its query does not change after the first round.
        """
        probes = []
        for probe in self._probes(reached, inspected):
            holders = earlier_holders if probe.can_shadow else self.holders
            probe.name_column = self._name_column(probe.table, probe.column)
            is_suspect = probe.name in holders or bool(probe.name_column)
            if probe.table.is_view:
                is_suspect = any(
                    name[:2] == each.name for each in (*reached.named, *reached.others) for name in holders
                )
            if _is_worth_reading(probe, is_suspect=is_suspect):
                probe.identity = self._identity(probe) if probe.can_shadow else ""
                probe.condition = self._condition(probe, inspected, holders, is_wide=is_suspect)
                self._read(rounds, probe, is_suspect=is_suspect)
                probes.append(probe)
        return probes

    def judge(self, probes: Sequence[Probe], known: KnownSecrets) -> bool:
        """Find the secrets in the rows of the last `request`. Return True if another could prevent a refusal."""
        origins = known.origins
        earlier = frozenset(self.holders)
        for probe in probes:
            name = probe.column.lower()
            may_be_copy = probe.table.is_view and (name in origins.sources or name not in origins.stored)
            masker = Masker(self._settings.unmasked_names, known, may_be_copy=may_be_copy)
            shown: dict[str, set[str]] = {}
            for identity, setting, stored, _ in probe.rows:
                text = _decoded(stored)
                masked = self._masked(masker, text, _decoded(setting))
                shown.setdefault(identity, set()).add(masked)
                probe.visible.append(masked)
                if masked != text:
                    probe.secrets.append(SecretValue(identity, text, masked))
            probe.is_ambiguous = any(len(shown[value.identity]) > 1 for value in probe.secrets)
            if probe.secrets:
                probe.is_ambiguous |= not (probe.identity or probe.is_complete)
                self.holders.add(probe.name)
            probe.is_holder = probe.name in self.holders
        return any(probe.secrets and not probe.can_shadow and probe.name not in earlier for probe in probes)

    def _masked(self, masker: Masker, text: str, setting: str) -> str:
        """A value without a secret is not judged again, unless it has one that became known since."""
        digest = hash((text, setting))
        if not text or (digest in self._plain and not masker.known.may_be_in(text)):
            return text
        masked = masker.value(text, [setting] if setting else ())
        if len(self._plain) > _JUDGED_MAX:
            self._plain.clear()
        if masked == text:
            self._plain.add(digest)
        return masked

    def _probes(self, reached: Reached, inspected: Inspected) -> Iterator[Probe]:
        tables = [*reached.named, *reached.views]
        if not tables:
            return
        if inspected.trees is None:
            for table in tables:
                used = (name for name in self._searched(table) if reached.reach.may_use(table.name[1], name))
                yield from (Probe(table, name, [Use(Depth.PROBED)], None, can_shadow=False) for name in used)
            return

        def columns_of(node: Any) -> Collection[str]:
            table = _table_of(node, tables)
            return table.lower_names | self._sql.system_columns if table else ()

        for reference in references(inspected.trees, columns_of, self._settings.kind):
            own = _table_of(reference.node, tables)
            assert own is not None
            can_shadow = not (inspected.is_write or own.is_view) and _is_replaceable(reference, inspected)
            for column in self._searched(own):
                if uses := uses_of(inspected.trees, reference, column.lower()):
                    yield Probe(own, column, uses, reference, can_shadow)

    def _readable(self, table: StoredTable) -> list[str]:
        """Remit's own query must not test a column that a statement may not."""
        return [column for column in table.readable if (*table.name, column) not in self._verdicts.secret]

    def _searched(self, table: StoredTable) -> list[str]:
        """Return the columns whose values may have masked secrets."""
        pairs = table.name_columns(self._verdicts)
        included = set(map(str.lower, self._settings.include))
        others = {name for name in table.texts if ".".join((*table.name, name)).lower() not in included}
        wanted = pairs.keys() & set(table.texts) | others - {*pairs.values(), *table.keys}
        return [name for name in self._readable(table) if name in wanted]

    def _name_column(self, table: StoredTable, column: str) -> str:
        name = table.name_columns(self._verdicts).get(column, "")
        return name if name and name in self._readable(table) else ""

    def _identity(self, probe: Probe) -> str:
        table = probe.table
        readable = self._readable(table)
        columns = [name for name in readable if table.keys.get(name) == "primary"]
        if not columns:
            columns = [name for name in readable if name in table.keys or _ID_TYPE.match(table.types[name])]
        columns = [name for name in (*columns, probe.name_column) if name and name != probe.column]
        return self._sql.identity([quoted(name) for name in dict.fromkeys(columns)]) if columns else ""

    def _condition(self, probe: Probe, inspected: Inspected, holders: Collection[ColumnName], *, is_wide: bool) -> str:
        """A test of a column without an index can take long, so an ordinary column's rows are chosen only by keys."""
        table = probe.table
        if probe.reference is None or inspected.trees is None:
            return ""
        closed = {probe.column, *table.name_columns(self._verdicts)}
        usable = {
            name.lower(): name
            for name in self._readable(table)
            if name not in closed and (*table.name, name) not in holders and (is_wide or name in table.keys)
        }
        return row_condition(inspected.trees, probe.reference, usable, self._settings.kind)

    def _read(self, rounds: QueryRounds, probe: Probe, *, is_suspect: bool) -> None:
        if probe.condition and rounds.has_failed(self._query(probe)):
            probe.condition = ""
        rows = rounds.rows(self._query(probe)) or []
        probe.is_complete = len(rows) <= _rows_max(probe) and not (rows and float(rows[-1][-1]) > _CHARS_MAX)
        probe.rows = rows
        if probe.is_complete:
            return
        probe.rows = rows[:-1]  # the last value may be cut
        if is_suspect and not probe.can_shadow:
            likely = " AND ".join(filter(None, [probe.condition, may_have_secret(self._sql, probe)]))
            probe.rows = [*rows, *(rounds.rows(self._query(replace(probe, condition=likely))) or ())]

    def _query(self, probe: Probe) -> str:
        """Return the query for a bounded part of the rows. Each ends with the number of characters so far."""
        types = probe.table.types
        text = self._sql.text(quoted(probe.column), types[probe.column])
        name = self._sql.text(quoted(probe.name_column), types[probe.name_column]) if probe.name_column else "''"
        identity = probe.identity or "''"
        limit = _rows_max(probe) + 1
        where = f" WHERE {probe.condition}" if probe.condition else ""
        items = f"{identity} AS c0, {name} AS c1, substr({text}, 1, {_CHARS_MAX + 1}) AS c2"
        head = f"SELECT {items} FROM {quoted(*probe.table.name)}{where} LIMIT {limit}"
        size = "coalesce(length(c2), 0)"
        sized = f"SELECT c0, c1, c2, sum({size}) OVER (ROWS UNBOUNDED PRECEDING) AS total FROM ({head}) AS head"
        return f"SELECT * FROM ({sized}) AS sized WHERE total - {size} <= {_CHARS_MAX} ORDER BY total LIMIT {limit}"


def is_secret_setting(sql: ProbeSql, probe: Probe) -> str:
    """Return the coarse test of a setting's name and value, or an empty string for another column."""
    if not probe.name_column:
        return ""
    types = probe.table.types
    name = sql.text(quoted(probe.name_column), types[probe.name_column])
    test = sql.is_secret_setting(name, sql.text(quoted(probe.column), types[probe.column]))
    readable = ", ".join(map(sql.literal, probe.table.settings.unmasked_names))
    return f"({test} AND {name} NOT IN ({readable}))" if readable else test


def may_have_secret(sql: ProbeSql, probe: Probe) -> str:
    """Return the coarse test of a row."""
    has_parts = sql.has_secret_parts(sql.text(quoted(probe.column), probe.table.types[probe.column]))
    return f"({' OR '.join(filter(None, [is_secret_setting(sql, probe), has_parts]))})"


def _is_worth_reading(probe: Probe, *, is_suspect: bool) -> bool:
    """Joins and lookups compare most text columns, which is no reason to search an ordinary one."""
    if probe.table.is_view and not is_suspect:
        return False
    if any(use.depth is Depth.PROBED or use.replaced for use in probe.uses):
        return True
    return probe.can_shadow and any(use.depth is Depth.WHOLE and (is_suspect or use.path) for use in probe.uses)


def _rows_max(probe: Probe) -> int:
    return SETTING_ROWS_MAX if probe.name_column else ROWS_MAX


def _table_of(node: Any, tables: Sequence[StoredTable]) -> StoredTable | None:
    """Prefer the spelling that the database takes, where names differ only in case."""
    if not isinstance(node.this, exp.Identifier):
        return None
    found = [
        table
        for table in tables
        if table.name[1].lower() == node.name.lower()
        and (table.name[0].lower() == node.db.lower() if node.db else table.is_visible)
    ]
    is_folded = not node.this.quoted and any(table.settings.kind == "postgresql" for table in found)
    spelling = node.name.lower() if is_folded else node.name
    return min(found, key=lambda table: table.name[1] != spelling, default=None)


def _is_replaceable(reference: Reference, inspected: Inspected) -> bool:
    """A subquery cannot follow ONLY or TABLE, or have an index hint."""
    node = reference.node
    if any(value for key, value in node.args.items() if key not in _TABLE_OPTIONS):
        return False
    if not all("start" in part.meta for part in node.parts):
        return False
    return not re.search(r"(?i)\btable\s*$", inspected.statements[0][: node.parts[0].meta["start"]])


def _decoded(value: str | bytes | None) -> str:
    return value.decode(errors="replace") if isinstance(value, bytes) else value or ""


def _member(document: Any, path: Path) -> Any:
    """Return a member, or the mask that hides it."""
    for step in path:
        if isinstance(document, str):  # a mask, or a document in a string
            break
        try:
            document = document[step]
        except LookupError, TypeError:
            return None
    return document
