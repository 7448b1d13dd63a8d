"""Names an instant of the hour that occurs twice when the clocks go back.

The server converts each TIMESTAMP that a statement gives it from the session's time zone, in which such an instant has
no name of its own. A statement with one runs at the zone's current offset instead, so NOW() stays what it is.
"""

# ruff: noqa: S608 (the values are integers)

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from adapters.database.mysql.names import literal
from adapters.database.mysql.session import MysqlSession
from adapters.database.mysql.values.types import is_zero_date
from adapters.database.rows.catalog import Column

_WINDOW_S: Final = 6 * 3600
_CHECKED_MAX: Final = 20_000
_CLOCK_ADVANCE: Final = f"TIMESTAMPDIFF(SECOND, FROM_UNIXTIME(s - {_WINDOW_S}), FROM_UNIXTIME(s + {_WINDOW_S}))"
_SETBACK: Final = f"({2 * _WINDOW_S} - {_CLOCK_ADVANCE})"
_IS_REPEATED: Final = (
    f"{_SETBACK} > 0 AND FROM_UNIXTIME(s) IN (FROM_UNIXTIME(s - {_SETBACK}), FROM_UNIXTIME(s + {_SETBACK}))"
)
_OFFSET: Final = "TIMESTAMPDIFF(MINUTE, UTC_TIMESTAMP(), NOW())"


@dataclass
class RepeatedInstants:
    """Those of some TIMESTAMP values that are in a repeated hour."""

    is_mariadb: bool
    values: set[str] = field(default_factory=set)
    offset_minutes: int = 0

    @classmethod
    async def among(cls, session: MysqlSession, values: Iterable[object]) -> RepeatedInstants:
        """Ask the server about the values, unless there are none."""
        times = {each: _unix_time(each) for each in set(values) if isinstance(each, str) and not is_zero_date(each)}
        seconds = list(set(times.values()))
        queries = []
        for start in range(0, len(seconds), _CHECKED_MAX):
            listed = f"JSON_TABLE('{seconds[start : start + _CHECKED_MAX]}', '$[*]' COLUMNS (s BIGINT PATH '$')) AS j"
            queries.append(f"SELECT s, {_OFFSET} FROM {listed} WHERE {_IS_REPEATED}")
        rows = [row for result in await session.run_all(queries) for row in result.rows]
        if not rows:
            return cls(session.is_mariadb)
        repeated = {int(second) for second, _ in rows}
        return cls(session.is_mariadb, {each for each in times if times[each] in repeated}, int(rows[0][1]))

    def exact(self, sql: str, values: Iterable[object]) -> str:
        """Return a statement of Remit's own in a form in which each of its TIMESTAMP values means one instant."""
        if self.values.isdisjoint(values):
            return sql
        return _at_offset(sql, self.offset_minutes, is_mariadb=self.is_mariadb)


async def with_exact_instants(
    session: MysqlSession, sql: str, columns: Sequence[Column], rows: Iterable[Sequence[object]]
) -> str:
    """Like `RepeatedInstants.exact`, for the TIMESTAMP values of these rows."""
    positions = [index for index, column in enumerate(columns) if column.base == "timestamp"]
    values = {row[index] for row in rows for index in positions}
    return (await RepeatedInstants.among(session, values)).exact(sql, values)


def _unix_time(value: str) -> int:
    return int(datetime.fromisoformat(f"{value}Z").timestamp())


def _at_offset(sql: str, offset_minutes: int, *, is_mariadb: bool) -> str:
    hours, minutes = divmod(abs(offset_minutes), 60)
    zone = literal(f"{'-' if offset_minutes < 0 else '+'}{hours:02}:{minutes:02}")
    if is_mariadb:
        return f"SET STATEMENT time_zone = {zone} FOR {sql}"
    verb, _, rest = sql.partition(" ")
    return f"{verb} /*+ SET_VAR(time_zone = {zone}) */ {rest}"
