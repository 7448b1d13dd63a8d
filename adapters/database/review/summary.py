"""Puts patterns and cascades into sentences. They come from the rows, and never from the agent's title or SQL."""

import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from adapters.database.review.labels import Labels
from adapters.database.review.patterns import Group, Patterns
from adapters.database.review.rules import UNCHANGED, Rule, quoted_value
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Masked, Row, RowChange
from adapters.database.rows.display import joined, shown, shown_safely
from adapters.database.tools import Action
from remit import plural

SUMMED_ROWS_MIN: Final = 4
_NAMED_MAX: Final = 3
_ODD_COLUMNS_MAX: Final = 2
_VALUE_CHARS_MAX: Final = 60
_PAST: Final = {"insert": "new", "update": "changed", "delete": "deleted"}


@dataclass(frozen=True)
class Finding:
    """A sentence. `exceptions` are examples of the rows that it singles out, if it does."""

    text: str
    exceptions: Sequence[RowChange] = ()


def rows(count: int) -> str:
    """Return `1 row` or `5,000 rows`."""
    return f"{count:,} {plural('row', count)}"


def findings(patterns: Patterns, labels: Labels) -> list[Finding]:
    """Return what there is to say about these rows. A few rows speak for themselves."""
    if patterns.all.count < SUMMED_ROWS_MIN:
        return []
    return [*_assignments(patterns, labels), *_odd_values(patterns, labels)]


def _assignments(patterns: Patterns, labels: Labels) -> Iterator[Finding]:
    table = patterns.all.examples[0].table
    for name, column in patterns.assigned.items():
        groups = column.groups()
        has_usual_rule = any(rule and not patterns.is_rare(group) for rule, group in groups.items())
        if not has_usual_rule:
            kept = groups.get(UNCHANGED, Group()).count
            if kept:
                yield Finding(f"{name} {UNCHANGED} in {rows(kept)} of {table.label}.")
            yield Finding(f"{name} gets various values in {rows(patterns.all.count - kept)} of {table.label}.")
            continue
        for rule, group in sorted(groups.items(), key=lambda item: item[1].count):
            start = f"{name} {describe_rule(rule, name, group, labels)} in {rows(group.count)} of {table.label}"
            if patterns.is_rare(group) and (rule is None or rule.kind != "same"):
                yield Finding(f"Exception: {start}: {_names([group], labels)}.", group.examples)
            else:
                yield Finding(f"{start}.")


def describe_rule(rule: Rule | None, name: str, group: Group, labels: Labels) -> str:
    """Return words such as `rises by 5%`, which quote no secret."""
    if rule is None or _may_quote_secret(rule, name, group, labels):
        return "gets other values"
    if group.is_rounded:
        return f"{rule} before rounding"
    change = group.examples[0]
    return f"becomes {_value(change.table, name, change.row, labels)}" if rule.kind == "value" else str(rule)


def _may_quote_secret(rule: Rule, name: str, group: Group, labels: Labels) -> bool:
    """Rules come from the real values. One that also holds for the masked values tells nothing about a secret."""
    for change in group.examples if rule.kind not in ("same", "value") else ():
        values = [_stored(change)[name], change.row[name]]
        old, new = (shown(labels.dialect, change.table, name, each, sys.maxsize) for each in values)
        if any(isinstance(each, Masked) for each in values) and not rule.holds(old, new):
            return True
    return False


def _odd_values(patterns: Patterns, labels: Labels) -> Iterator[Finding]:
    for name, (usual, *others) in list(patterns.odd_values().items())[:_ODD_COLUMNS_MAX]:
        first = usual.examples[0]
        table = first.table
        value, *odd = (_value(table, name, _stored(each.examples[0]), labels) for each in (usual, *others))
        count = sum(group.count for group in others)
        yield Finding(
            f"{name} is {odd[0] if len(odd) == 1 else 'different'} in {count:,} of the {_PAST[first.action]} rows of "
            f"{table.label}: {_names(others, labels)}. In the other {usual.count:,} it is {value}.",
            [change for group in others for change in group.examples][:_NAMED_MAX],
        )


def _stored(change: RowChange) -> Row:
    return change.before or change.row


def _value(table: Table, name: str, row: Row, labels: Labels) -> str:
    text = quoted_value(shown_safely(labels.dialect, table, name, row[name], _VALUE_CHARS_MAX))
    label = labels.of_value(table, name, row)
    return f"{text} ({label})" if label else text


def _names(groups: Sequence[Group], labels: Labels) -> str:
    examples = [change for group in groups for change in group.examples][:_NAMED_MAX]
    names = [labels.name(change.table, _stored(change)) for change in examples]
    rest = sum(group.count for group in groups) - len(names)
    if rest:
        names.append(f"{rest:,} more")
    if any(" and " in name for name in names):
        return "; ".join(names)
    return joined(names)


def cascade_counts(changes: Iterable[RowChange]) -> Counter[tuple[Table, Action]]:
    """Count the rows that foreign keys change, by table and action."""
    return Counter((change.table, change.action) for change in changes if change.cause)


def cascade_sentence(counts: Mapping[tuple[Table, Action], int], *, is_unlinked: bool) -> str:
    """Return a caution such as `foreign keys also delete 5 rows of orders and 15 rows of item`, largest first."""
    clauses = []
    for action, verb in (("delete", "delete"), ("update", "unlink" if is_unlinked else "change")):
        found = sorted(((count, key[0].label) for key, count in counts.items() if key[1] == action), reverse=True)
        if found:
            clauses.append(f"{verb} {joined([f'{rows(count)} of {label}' for count, label in found])}")
    return f"foreign keys also {', and '.join(clauses)}" if clauses else ""
