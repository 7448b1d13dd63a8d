"""Returns the exact usage of an approval rule's budget at a cost that does not depend on how often it was used.

`rule_entries` holds what each approval counted when it was last examined, and `rule_totals` the sum of a rule's entries
that ended after `since_ms`. The usage now is that sum with two corrections, all read in one snapshot:

* the entries that have left the period since then, or entered it again because a clock went back;
* the approvals that `rule_changes` lists, which are examined again (`rule_triggers`).

Once there are enough corrections, they are stored. A rollback or a crash only leaves them to the next check.

A counter that is updated when a command ends would make every such commit wait for it.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from functools import cache
from typing import Any, Final

from sqlalchemy import (
    BigInteger,
    ColumnElement,
    Connection,
    Text,
    bindparam,
    cast,
    delete,
    insert,
    literal_column,
    null,
    select,
    union_all,
    update,
)

from execution.store.approvals import rule_usage
from execution.store.connection import Statement
from execution.store.schema import APPROVALS, COMMANDS, RULE_CHANGES, RULE_ENTRIES, RULE_TOTALS
from execution.store.sql.statements import CompiledQuery, fetch, insert_new

CORRECTIONS_MAX: Final = 16
"""Storing corrections takes four statements, so it is done only when there are this many."""
STORED_APPROVALS_MAX: Final = 500
"""Keeps the transaction short when there is a backlog, as after a migration."""
FAR_BEHIND: Final = 4 * CORRECTIONS_MAX
"""Only checks store corrections, so those of a rule that is no longer used add up as its approvals leave the period."""
_CHANGE: Final = RULE_CHANGES.c
_ENTRY: Final = RULE_ENTRIES.c
_TOTAL: Final = RULE_TOTALS.c
_SUM, _CROSSED, _CHANGED = range(3)
_UNSETTLED_ENTRIES: Final = CompiledQuery(
    select(_ENTRY.approval_id, _ENTRY.amount).where(
        _ENTRY.rule_id == bindparam("rule_"), _ENTRY.ended_ms == literal_column(str(rule_usage._UNSETTLED_MS))
    ),
    "rule_",
)


@dataclass(frozen=True, slots=True)
class _BudgetEntry:
    """An approval counts in every period that began before `ended_ms`, and in none if that is None."""

    amount: Decimal
    ended_ms: int | None


@dataclass(slots=True)
class _BudgetTotal:
    """The entries that count in the period that began at `since_ms`."""

    since_ms: int
    commands: int = 0
    amount: Decimal = Decimal()

    def add(self, entry: _BudgetEntry, sign: int = 1) -> None:
        self.commands += sign
        self.amount += sign * entry.amount

    def replace(self, old: _BudgetEntry, new: _BudgetEntry) -> None:
        for entry, sign in ((old, -1), (new, 1)):
            if entry.ended_ms is not None and entry.ended_ms > self.since_ms:
                self.add(entry, sign)


@dataclass(slots=True)
class _EntryChange:
    old: _BudgetEntry
    new: _BudgetEntry
    change_ids: list[int] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class ReadUsage:
    """A rule's usage. `reserved` is the part of the amount that is not settled."""

    commands: int
    amount: Decimal
    reserved: Decimal
    is_far_behind: bool


def budget_used(
    conn: Connection, rule_id: str, since_ms: int, amount_of: Callable[[str], Decimal] | None
) -> tuple[int, Decimal]:
    """Return the number and the amount of the approvals that count in the period that began at `since_ms`.

    `conn` must be able to write. `amount_of` reads an approval's subject, and must not vary between calls for a rule.
    """
    rows = fetch(conn, *budget_used_query(conn, rule_id, since_ms, with_amounts=amount_of is not None))
    total, revision, changes = _parse_rows(rows, since_ms, amount_of)
    pending = list(changes.items())
    for _, change in pending[:STORED_APPROVALS_MAX]:
        total.replace(change.old, change.new)
    if len(rows) > CORRECTIONS_MAX and _store_sum(conn, rule_id, total, revision):
        _store_entries(conn, rule_id, pending[:STORED_APPROVALS_MAX])
    for _, change in pending[STORED_APPROVALS_MAX:]:
        total.replace(change.old, change.new)
    return total.commands, total.amount


def read_usage(conn: Connection, rule_id: str, since_ms: int, amount_of: Callable[[str], Decimal] | None) -> ReadUsage:
    """Like `budget_used`, but it stores nothing."""
    rows = fetch(conn, *budget_used_query(conn, rule_id, since_ms, with_amounts=amount_of is not None))
    total, _, changes = _parse_rows(rows, since_ms, amount_of)
    unsettled = {approval_id: Decimal(amount) for approval_id, amount in _UNSETTLED_ENTRIES.rows(conn, rule_id)}
    for approval_id, change in changes.items():
        total.replace(change.old, change.new)
        unsettled[approval_id] = change.new.amount if change.new.ended_ms == rule_usage._UNSETTLED_MS else Decimal()
    reserved = sum(filter(None, unsettled.values()), Decimal())
    return ReadUsage(total.commands, total.amount or Decimal(), reserved, len(rows) > FAR_BEHIND)


def _parse_rows(
    rows: Sequence[Any], since_ms: int, amount_of: Callable[[str], Decimal] | None
) -> tuple[_BudgetTotal, int | None, dict[str, _EntryChange]]:
    """Return the stored sum moved to the new period, its revision, and the changes that it lacks, by approval."""
    total, revision, changes = _BudgetTotal(since_ms), None, dict[str, _EntryChange]()
    for kind, amount, at_ms, number, approval_id, ended_ms, subject in rows:
        entry = _BudgetEntry(Decimal(amount or 0), at_ms)
        if kind == _SUM:
            total.amount, total.commands, revision = total.amount + entry.amount, total.commands + number, at_ms
        elif kind == _CROSSED:
            total.add(entry, 1 if at_ms > since_ms else -1)
        else:
            if approval_id not in changes:
                counted = amount_of(subject) if amount_of is not None and ended_ms is not None else Decimal()
                changes[approval_id] = _EntryChange(entry, _BudgetEntry(counted, ended_ms))
            changes[approval_id].change_ids.append(number)
    return total, revision, changes


def budget_used_query(conn: Connection, rule_id: str, since_ms: int, *, with_amounts: bool) -> Statement:
    """Return the query that `budget_used` makes."""
    crossing = (rule_id, rule_id, since_ms)
    return _usage_query(with_subjects=with_amounts).bound(conn, rule_id, *crossing * 2, *rule_usage.id_range(rule_id))


def _store_sum(conn: Connection, rule_id: str, total: _BudgetTotal, revision: int | None) -> bool:
    """Store the sum, unless another transaction has stored one since it was read or is doing so now."""
    values = {"commands": total.commands, "amount": f"{total.amount:f}", "since_ms": total.since_ms}
    if revision is None:
        return insert_new(conn, RULE_TOTALS, {"rule_id": rule_id, "revision": 1, **values})
    unchanged = select(_TOTAL.rule_id).where(_TOTAL.rule_id == rule_id, _TOTAL.revision == revision)
    own = _TOTAL.rule_id == unchanged.with_for_update(skip_locked=True).correlate(None).scalar_subquery()
    return conn.execute(update(RULE_TOTALS).where(own).values(revision=revision + 1, **values)).rowcount == 1


def _store_entries(conn: Connection, rule_id: str, changes: Sequence[tuple[str, _EntryChange]]) -> None:
    """Only the notes that were read are deleted. One that committed meanwhile has a change that was not seen."""
    if seen := [change_id for _, change in changes for change_id in change.change_ids]:
        conn.execute(delete(RULE_CHANGES).where(_CHANGE.change_id.in_(seen)))
    if replaced := [approval_id for approval_id, change in changes if change.old.ended_ms is not None]:
        conn.execute(delete(RULE_ENTRIES).where(_ENTRY.approval_id.in_(replaced)))
    entries = [
        {"approval_id": key, "rule_id": rule_id, "amount": f"{change.new.amount:f}", "ended_ms": change.new.ended_ms}
        for key, change in changes
        if change.new.ended_ms is not None
    ]
    if entries:
        conn.execute(insert(RULE_ENTRIES), entries)


@cache
def _usage_query(*, with_subjects: bool) -> CompiledQuery:
    """Build the one statement that reads a rule's stored sum and its corrections."""
    rule, since = bindparam("rule_", type_=Text), bindparam("since_", type_=BigInteger)
    no_text, no_number = cast(null(), Text), cast(null(), BigInteger)
    rest = (no_text, no_number, no_text)
    total = select(_kind_literal(_SUM), _TOTAL.amount, _TOTAL.revision, _TOTAL.commands, *rest).where(
        _TOTAL.rule_id == rule
    )
    summed_since = select(_TOTAL.since_ms).where(_TOTAL.rule_id == rule).scalar_subquery()
    entries = select(_kind_literal(_CROSSED), _ENTRY.amount, _ENTRY.ended_ms, no_number, *rest).where(
        _ENTRY.rule_id == rule
    )
    left = entries.where(_ENTRY.ended_ms > summed_since, _ENTRY.ended_ms <= since)
    returned = entries.where(_ENTRY.ended_ms <= summed_since, _ENTRY.ended_ms > since)
    before = (_ENTRY.amount, _ENTRY.ended_ms, _CHANGE.change_id, _CHANGE.approval_id)
    changed = (
        select(_kind_literal(_CHANGED), *before, rule_usage.ENDED_MS, APPROVALS.c.subject if with_subjects else no_text)
        .select_from(RULE_CHANGES)
        .outerjoin(RULE_ENTRIES, _ENTRY.approval_id == _CHANGE.approval_id)
        .outerjoin(APPROVALS, APPROVALS.c.approval_id == _CHANGE.approval_id)
        .outerjoin(COMMANDS, COMMANDS.c.command_id == APPROVALS.c.root_id)
        .where(_CHANGE.approval_id.between(bindparam("first_"), bindparam("last_")))
    )
    crossing = ("rule_", "rule_", "since_")
    return CompiledQuery(union_all(total, left, returned, changed), "rule_", *crossing, *crossing, "first_", "last_")


def _kind_literal(number: int) -> ColumnElement[Any]:
    return literal_column(str(number))
