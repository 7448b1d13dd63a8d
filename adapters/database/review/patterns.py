"""Finds the patterns in all rows of one statement and table, and the rows that break them, in bounded memory."""

import sys
from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from adapters.database.review.rules import UNCHANGED, Rule, candidates, common_percentage
from adapters.database.rows.changes import RowChange
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import shown

EXAMPLES_MAX: Final = 5
_PENDING_MAX: Final = 1_000
_SAMPLED_MAX: Final = 100
_TRIED_MAX: Final = 8
_RULES_MAX: Final = 5
_VALUES_MAX: Final = 50
_RARE_SHARE: Final = 0.1
_USUAL_SHARE: Final = 0.9


@dataclass
class Group:
    """Rows that have something in common, with the first few of them."""

    count: int = 0
    examples: list[RowChange] = field(default_factory=list)
    is_rounded: bool = False

    def add(self, change: RowChange) -> None:
        """Count a row."""
        self.count += 1
        if len(self.examples) < EXAMPLES_MAX:
            self.examples.append(change)


class _Assignment(NamedTuple):
    old: object
    new: object
    change: RowChange


class ColumnPatterns:
    """Sorts the assignments to one column by the rule that they follow. The key None stands for no rule."""

    def __init__(self) -> None:
        self._groups: dict[Rule | None, Group] = {}
        self._unchanged = Group()
        self._pending: list[_Assignment] = []

    def add(self, old: object, new: object, change: RowChange) -> None:
        """Add one row's assignment."""
        if old == new:
            self._unchanged.add(change)
            return
        for rule, group in self._groups.items():
            if rule is not None and rule.holds(old, new):
                group.add(change)
                group.is_rounded = group.is_rounded or rule.is_rounded(old, new)
                return
        self._pending.append(_Assignment(old, new, change))
        if len(self._pending) >= _PENDING_MAX:
            self._settle(rows_min=_PENDING_MAX // 10, kept_max=_PENDING_MAX // 2)

    def groups(self) -> dict[Rule | None, Group]:
        """Return the groups, once all rows are added."""
        self._settle(rows_min=2, kept_max=0)
        return {**self._groups, UNCHANGED: self._unchanged} if self._unchanged.count else self._groups

    def _settle(self, *, rows_min: int, kept_max: int) -> None:
        """Make a group for each rule with enough pending rows. Rows that follow none are kept for later, or counted."""
        while self._pending and len(self._groups) < _RULES_MAX:
            rule, matches = self._best_rule()
            if len(matches) < min(rows_min, len(self._pending)):
                break
            group = self._groups[rule] = Group()
            for index in matches:
                old, new, change = self._pending[index]
                group.add(change)
                group.is_rounded = group.is_rounded or rule.is_rounded(old, new)
            matched = set(matches)
            self._pending = [each for index, each in enumerate(self._pending) if index not in matched]
        for each in self._pending[kept_max:]:
            self._groups.setdefault(None, Group()).add(each.change)
        del self._pending[kept_max:]

    def _best_rule(self) -> tuple[Rule, list[int]]:
        sample = self._pending[:: max(len(self._pending) // _SAMPLED_MAX, 1)]
        votes = Counter(rule for each in sample for rule in dict.fromkeys(candidates(each.old, each.new)))
        rules = [rule for rule, _ in votes.most_common(_TRIED_MAX)]
        rules += common_percentage((each.old, each.new) for each in self._pending)
        tried = [
            (rule, [index for index, each in enumerate(self._pending) if rule.holds(each.old, each.new)])
            for rule in rules
        ]
        return max(tried, key=lambda each: (len(each[1]), each[0].kind != "percent"))


class Patterns:
    """The patterns of rows of one table that have the same action.

    Attributes:
        assigned: For an update, the rules of each assigned column.
        values: For each column with few values, the rows that have or had each.
    """

    def __init__(self, dialect: Dialect) -> None:
        self._dialect = dialect
        self.all = Group()
        self.assigned: dict[str, ColumnPatterns] = {}
        self.values: dict[str, dict[Hashable, Group]] = {}

    def add(self, change: RowChange) -> None:
        """Add a row."""
        if not self.all.count:
            self._start(change)
        self.all.add(change)
        table = change.table
        row = change.before or change.row
        for name, column in self.assigned.items():
            old = shown(self._dialect, table, name, row[name], sys.maxsize)
            new = shown(self._dialect, table, name, change.row[name], sys.maxsize)
            column.add(old, new, change)
        for name, groups in list(self.values.items()):
            if row[name] not in groups:
                groups[row[name]] = Group()
            groups[row[name]].add(change)
            if len(groups) > _VALUES_MAX:
                del self.values[name]

    def _start(self, change: RowChange) -> None:
        table = change.table
        names = [name for name in table.visible if name in change.row and not table.columns[name].is_unreviewed]
        if change.action == "update":
            self.assigned = {name: ColumnPatterns() for name in names if name in change.written}
            referring = {name for key in table.references for name in key.columns}
            names = [name for name in names if name in change.written or name in referring]
        self.values = {name: {} for name in names}

    def examples(self) -> list[RowChange]:
        """Return the rows that it has kept, once all are added."""
        groups = [group for column in self.assigned.values() for group in column.groups().values()]
        groups += [group for each in self.odd_values().values() for group in each]
        return list({id(change): change for group in groups for change in group.examples}.values())

    def replace_examples(self, shown_as: Callable[[RowChange], RowChange]) -> None:
        """Replace the rows that it has kept, once all are added."""
        groups = [self.all, *(group for column in self.assigned.values() for group in column.groups().values())]
        for group in (*groups, *(group for each in self.values.values() for group in each.values())):
            group.examples = list(map(shown_as, group.examples))

    def is_rare(self, group: Group) -> bool:
        """Whether a group is an exception among the rows."""
        return group.count <= max(self.all.count * _RARE_SHARE, 1)

    def odd_values(self) -> dict[str, Sequence[Group]]:
        """Return the columns in which nearly all rows have one value, each with its groups from the largest down."""
        found: dict[str, Sequence[Group]] = {}
        for name, groups in self.values.items():
            ordered = sorted(groups.values(), key=lambda group: -group.count)
            if len(ordered) > 1 and ordered[0].count >= self.all.count * _USUAL_SHARE:
                found[name] = ordered
        return dict(sorted(found.items(), key=lambda item: -item[1][0].count))
