"""Lets a plan change one table in several large calls, each within its own range of keys.

A preview keeps no rows of a large statement, so later statements on its table are normally unknown. One that reads and
writes only other keys finds the same rows now as at its turn, where they are compared with the approval as usual.
"""

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from adapters.database.preview.forecast import Forecast
from adapters.database.preview.prediction import Effect, Mode
from adapters.database.preview.sequence import Requested
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Overlay
from adapters.database.rows.dialect import Dialect
from adapters.database.statement.clauses import Statement
from adapters.database.statement.conditions import conjuncts
from adapters.database.statement.text import Fragment
from remit import Rejected

_INTEGER_TYPE: Final = re.compile(r"(tiny|small|medium|big)?int(eger|[248])?\b", re.I)
_NUMBER: Final = r"((?:- )?[0-9]{1,20})"
_COMPARISON: Final = re.compile(rf"(<|<=|=|>=|>) {_NUMBER}")
_BETWEEN: Final = re.compile(rf"between {_NUMBER} and {_NUMBER}")


class KeyRange(NamedTuple):
    """The lowest and the highest key that a condition can match."""

    low: float = -math.inf
    high: float = math.inf

    def overlaps(self, other: KeyRange) -> bool:
        """Whether a key can be in both."""
        return max(self.low, other.low) <= min(self.high, other.high)


@dataclass
class UnlistedRanges:
    """Where the earlier calls of a plan change rows that the overlay lacks."""

    _ranges: dict[str, list[KeyRange]] = field(default_factory=dict)
    _examples: dict[str, tuple[Table, Statement, Dialect]] = field(default_factory=dict)

    def record(self, found: Forecast) -> None:
        """Add the changes of a call."""
        for effect in found.effects:
            for link in (*effect.links, *effect.cascade.blind):
                self._ranges[link.child.root] = [KeyRange()]
            if effect.mode is not Mode.LISTED:
                self._ranges.setdefault(effect.table.root, []).append(_written_range(effect, found.dialect))
                self._examples[effect.table.root] = (effect.table, effect.screened.statement, found.dialect)

    def narrowed(self, earlier: Overlay, statements: Sequence[Requested]) -> Overlay:
        """Return the overlay without the unknown changes that these statements cannot reach."""
        avoided = {root for root in self._examples if all(self._avoids(root, each.sql) for each in statements)}
        return replace(earlier.copy(), opaque=earlier.opaque - avoided) if avoided else earlier

    def _avoids(self, root: str, sql: str) -> bool:
        table, example, dialect = self._examples[root]
        try:
            statement = dialect.parse(sql)
        except Rejected:  # the forecast explains it
            return False
        has_subquery = not statement.text.words.isdisjoint({"select", "table"})
        if (statement.schema, statement.table) != (example.schema, example.table) or has_subquery:
            return False
        return not any(map(_matched_range(statement, table, dialect).overlaps, self._ranges[root]))


def _written_range(effect: Effect, dialect: Dialect) -> KeyRange:
    if set(effect.written) & set(effect.table.key):
        return KeyRange()
    return _matched_range(effect.screened.statement, effect.table, dialect)


def _matched_range(statement: Statement, table: Table, dialect: Dialect) -> KeyRange:
    if statement.action == "insert" or statement.joined or not table.visible_key:
        return KeyRange()
    key = table.columns[table.visible_key[0]]
    if key.is_generated or not _INTEGER_TYPE.match(key.base):
        return KeyRange()
    return range_of(statement.where, dialect.name(key.name))


def range_of(condition: Fragment, key: str) -> KeyRange:
    """Return the range to which a condition on one table confines an integer column."""
    ranges = [KeyRange(), *(_tested_range(test, key) for test in conjuncts(condition))]
    return KeyRange(max(each.low for each in ranges), min(each.high for each in ranges))


def _tested_range(test: Fragment, key: str) -> KeyRange:
    if test.at(1) == ".":
        test = test[2:]
    if not (test and test.tokens[0].is_name and test.tokens[0].text == key):
        return KeyRange()
    rest = " ".join(map(test.at, range(1, len(test))))
    if between := _BETWEEN.fullmatch(rest):
        return KeyRange(*(int(number.replace(" ", "")) for number in between.groups()))
    if comparison := _COMPARISON.fullmatch(rest):
        value = int(comparison[2].replace(" ", ""))
        return {
            "<": KeyRange(high=value - 1),
            "<=": KeyRange(high=value),
            "=": KeyRange(value, value),
            ">=": KeyRange(low=value),
            ">": KeyRange(low=value + 1),
        }[comparison[1]]
    return KeyRange()
