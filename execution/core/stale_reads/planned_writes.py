"""Decides which values of a plan's calls are compared with the agent's reads.

What a later call finds is the work of an earlier one, so only the first call that changes a value knows its present
state. If that call edits the value, the comparison waits until a later call replaces or deletes it.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from execution.core.stale_reads.comparison import is_unchanged
from execution.core.stale_reads.replacements import ReplacedValue, Replacements


@dataclass(frozen=True, slots=True)
class Comparison:
    """Values to compare, and the report that can find them in a read."""

    replacements: Replacements
    values: list[ReplacedValue]


class PlannedWrites:
    """The values that the calls so far change on one system. A single call is a plan of one."""

    def __init__(self) -> None:
        self._changed: set[tuple[str, str]] = set()
        self._with_unlisted_parts: set[tuple[str, str]] = set()
        self._edited: dict[str, dict[str, tuple[ReplacedValue, Replacements]]] = {}

    def add(self, replacements: Replacements) -> list[Comparison]:
        """Record the next call, and return what it needs to have compared."""
        comparisons = self._take_replaced_edits(replacements)
        changed_before = {each for each in replacements.values if (each.object, each.field) in self._changed}
        tested = [each for each in replacements.tested if each not in changed_before]
        known = [each for each in replacements.values if each.before is not ReplacedValue.UNKNOWN]
        first = [each for each in known if (each.object, each.field) not in self._changed]
        first = [each for each in first if (each.object, each.part_of) not in self._with_unlisted_parts]
        self._with_unlisted_parts |= _with_unlisted_parts(replacements.values)
        self._changed.update((each.object, each.field) for each in first)
        own = []
        for value in first:
            if value.how != "edits":
                own.append(value)
            elif not value.is_new:
                self._edited.setdefault(value.object, {})[value.field] = (value, replacements)
        if own:
            comparisons.append(Comparison(replacements, own))
        if tested:
            comparisons.append(Comparison(replacements, tested))
        return comparisons

    def _take_replaced_edits(self, replacements: Replacements) -> list[Comparison]:
        by_report: dict[int, Comparison] = {}
        tested = set(replacements.tested)
        for later in replacements.values:
            if later.how == "edits" and later not in tested:
                continue
            edited = self._edited.get(later.object, {})
            for field in [later.field] if later.field else list(edited):
                if field not in edited:
                    continue
                value, report = edited.pop(field)
                _extend(value, later)
                if id(report) not in by_report:
                    by_report[id(report)] = Comparison(replace(report, claims_read=False), [])
                by_report[id(report)].values.append(value)
        return list(by_report.values())


def _with_unlisted_parts(values: Sequence[ReplacedValue]) -> set[tuple[str, str]]:
    """Return the values that a call changes without saying where. A later call finds their parts as it leaves them."""
    listed = {(each.object, each.part_of) for each in values if each.after is not ReplacedValue.UNKNOWN}
    return {(each.object, each.field) for each in values if each.field and each.before != each.after} - listed


def _extend(edit: ReplacedValue, later: ReplacedValue) -> None:
    """Make the edit stand for both calls. It is changed in place, because its report knows it by identity."""
    keeps_edit = later.after is not ReplacedValue.UNKNOWN and is_unchanged(later)
    edit.after = edit.before if keeps_edit else later.after
    edit.how = later.how
    edit.holds = None
