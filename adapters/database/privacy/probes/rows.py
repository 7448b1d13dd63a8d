"""Reads a probed column's values. Of a large table, it reads those that show a sign of a secret."""

# ruff: noqa: S608 (names are quoted, and conditions are rebuilt from constants)

import re
from collections.abc import Sequence
from typing import Final

from adapters.database.connection.session import Row
from adapters.database.privacy.probes.probe import ColumnName, Probe
from adapters.database.privacy.probes.sql import ProbeSql
from adapters.database.privacy.probes.uses import Depth
from adapters.database.privacy.query_rounds import QueryRounds
from adapters.database.settings import quoted

SETTING_ROWS_MAX: Final = 10_000
ROWS_MAX: Final = 2_000
SCANNED_ROWS_MAX: Final = 100_000
_CHARS_MAX: Final = 1_000_000
_SCANNED_CHARS_MAX: Final = 20_000_000
_KEY: Final = re.compile(r"([A-Za-z_][\w-]*)?")


class ProbeRows:
    """The queries for one probe. Each further one is needed only if the last had too many rows."""

    def __init__(self, sql: ProbeSql, rounds: QueryRounds, probe: Probe) -> None:
        self._sql = sql
        self._rounds = rounds
        self._probe = probe
        self._rows_max = SETTING_ROWS_MAX if probe.name_column else ROWS_MAX

    def read(self, scan_limits: dict[ColumnName, int]) -> None:
        """Give the probe the rows that have arrived.

        `scan_limits` remembers the large columns, so that their scan can travel with the first query.
        """
        probe = self._probe
        if probe.condition and self._rounds.has_failed(self._query(self._first_rows())):
            probe.condition = ""
        source = self._first_rows()
        is_waiting = self._rounds.rows(self._query(source)) is None
        probe.has_all_rows = self._add(source)
        probe.is_complete = probe.has_all_rows
        if not _is_worth_scanning(probe):
            return
        if not probe.has_all_rows:
            chars = sum(len(row[2] or "") for row in probe.rows) or 1
            scan_limits[probe.name] = min(SCANNED_ROWS_MAX, _SCANNED_CHARS_MAX * len(probe.rows) // chars)
            probe.is_complete = self._scan(scan_limits[probe.name])
        elif is_waiting and probe.name in scan_limits and not probe.condition:
            self._scan(scan_limits[probe.name])

    def _scan(self, limit: int) -> bool:
        """Return whether every reachable row was scanned, and all that may have a secret were read."""
        probe = self._probe
        sql = self._sql
        members = self._members()
        source = self._source(limit, self._text(quoted(probe.column)))
        counted = self._rounds.rows(f"SELECT count(*) FROM ({self._rows('1', limit + 1)}) AS head")
        hints = [sql.has_hint("c1")] if probe.name_column else []
        if members:  # only the documents that pass are converted to text
            tests = (sql.has_hint(f"m{index}") for index in range(len(members)))
            is_read = self._add(
                self._source(limit, quoted(probe.column), members), *tests, *hints, text=self._text("c2")
            )
        else:
            is_read = self._add(source, sql.has_hint("c2"), *hints)
        if not is_read and (probe.is_suspect or any(use.path for use in probe.uses) or _has_documents(probe.rows)):
            # The rows with common forms of secrets must not crowd out those with other forms, nor the reverse.
            settings = [sql.is_secret_setting("c1", "c2")] if probe.name_column else []
            has_common = self._add(source, sql.has_secret_parts("c2"), *settings)
            has_others = self._add(source, sql.has_hint(sql.without_secret_parts("c2")), *hints)
            is_read = has_common and has_others
        return is_read and counted is not None and int(counted[0][0]) <= limit

    def _add(self, source: str, *tests: str, text: str = "c2") -> bool:
        """Add the rows that pass one of the tests, if there are any tests. Return False if there are too many."""
        query = self._query(source, " OR ".join(tests), text)
        rows = self._rounds.rows(query) or []
        self._probe.has_failed |= self._rounds.has_failed(query)
        is_all = len(rows) <= self._rows_max and not (rows and float(rows[-1][-1]) > _CHARS_MAX)
        self._probe.rows = [*self._probe.rows, *(rows if is_all else rows[:-1])]  # the last value may be cut
        return is_all

    def _members(self) -> list[str]:
        """Return the members to which all uses are limited, if they are. Searching those is many times faster."""
        probe = self._probe
        uses = [use for use in probe.uses if use.depth > Depth.SHOWN or use.replacements or use.is_copy]
        if not all(use.is_ordinary_member and all(map(_KEY.fullmatch, use.path)) for use in uses):
            return []
        column = quoted(probe.column)
        type_name = probe.table.types[probe.column]
        return [self._sql.member(column, type_name, path) for path in sorted({use.path for use in uses})]

    def _first_rows(self) -> str:
        """Do not convert the files that `_query` will drop for their size."""
        column = quoted(self._probe.column)
        value = self._text(column)
        if size := self._sql.stored_size(column, self._probe.table.types[self._probe.column]):
            value = f"CASE WHEN sum({size}) OVER (ROWS UNBOUNDED PRECEDING) - {size} <= {_CHARS_MAX} THEN {value} END"
        return self._source(self._rows_max + 1, value)

    def _source(self, limit: int, value: str, members: Sequence[str] = ()) -> str:
        """Return the query for the first reachable rows, each with its identity, its setting's name and `value`.

        The texts of the `members` follow.
        """
        probe = self._probe
        types = probe.table.types
        name = self._sql.text(quoted(probe.name_column), types[probe.name_column]) if probe.name_column else "''"
        items = [f"{probe.identity or "''"} AS c0", f"{name} AS c1", f"{value} AS c2"]
        items += (f"{member} AS m{index}" for index, member in enumerate(members))
        return self._rows(", ".join(items), limit)

    def _text(self, value: str) -> str:
        return self._sql.start(value, self._probe.table.types[self._probe.column], _CHARS_MAX + 1)

    def _rows(self, items: str, limit: int) -> str:
        probe = self._probe
        where = f" WHERE {probe.condition}" if probe.condition else ""
        return f"SELECT {items} FROM {quoted(*probe.table.name)}{where} LIMIT {limit}"

    def _query(self, source: str, test: str = "", text: str = "c2") -> str:
        """Return the query for a bounded part of the rows. Each ends with the number of characters so far."""
        limit = self._rows_max + 1
        head = f"SELECT c0, c1, {text} AS c2 FROM ({source}) AS scanned WHERE {test} LIMIT {limit}" if test else source
        size = "coalesce(length(c2), 0)"
        sized = f"SELECT c0, c1, c2, sum({size}) OVER (ROWS UNBOUNDED PRECEDING) AS total FROM ({head}) AS head"
        return f"SELECT * FROM ({sized}) AS sized WHERE total - {size} <= {_CHARS_MAX} ORDER BY total LIMIT {limit}"


def _is_worth_scanning(probe: Probe) -> bool:
    """A value that stays whole is masked in the result. So only its order or a missing name can tell something."""
    is_stored = any(use.replacements or (use.is_copy and probe.is_suspect) for use in probe.uses)
    if is_stored or probe.is_survey or probe.uses_from(Depth.PROBED):
        return True
    wide = [use for use in probe.uses_from(Depth.WHOLE) if not use.is_ordinary_member]
    return any(probe.is_suspect or use.path or use.is_sorted for use in wide)


def _has_documents(rows: Sequence[Row]) -> bool:
    return any(decoded(row[2]).startswith(("{", "[", "a:")) for row in rows)


def decoded(value: str | bytes | None) -> str:
    """Return a value of a row as text."""
    return value.decode(errors="replace") if isinstance(value, bytes) else value or ""
