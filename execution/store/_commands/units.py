"""Writes units of work: all changes to a saga in one transaction.

Several units are written with grouped statements. Each guarded update matches at most one row, by primary key and
expected version, so the total row count shows whether all succeeded. If not, `Stale` is raised, and the caller rolls
back and retries each unit with `apply_unit`.

Fences are checked in the same transaction, under a shared lock on the `authority` row. Freezes, revocations and policy
changes lock that row exclusively, so they cannot commit between the check and the write.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Final

from sqlalchemy import Connection, select
from sqlalchemy.exc import IntegrityError

from capabilities.scope import still_permits
from execution.core._person import PERSON_PARAMETER, person_of
from execution.core.command import Command
from execution.core.states import ApprovalState
from execution.core.unit_of_work import CommitUnit, Fence
from execution.store import schema
from execution.store._commands import acts, attachments, spacing
from execution.store._sql import deferred, rows, statements
from execution.store._sql.statements import CompiledStatements, fetch_each, fetch_in, fetch_in_queries
from execution.store.connection import Statement
from execution.store.errors import DuplicateRow, FenceRefusalReason, FenceRefused, LocksHeld, Stale, StoreError

WHOLE: Final = frozenset[str]()
"""The empty column set, meaning that any column may have changed."""
FREEZING: Final = ("freeze:",)
"""Scopes that an operator's single-step authorization cannot override."""
HOLDING: Final = (*FREEZING, "revoked:key:", "revoked:tenant:")
"""Scopes that stop every step. Other revocations let finish-only steps complete after the pivot."""
OF_NONE: Final = "[]"
"""The details of an operator's grant, which covers one command and has no token."""


def apply_unit(conn: Connection, unit: CommitUnit) -> None:
    """Write one unit inside the transaction of `conn`.

    Raises FenceRefused or LocksHeld (nothing was written; the transaction may go on), or Stale or Duplicate (the
    transaction or savepoint must be rolled back).
    """
    try:
        (refusal,) = apply_wave(conn, (unit,))
    except IntegrityError as error:
        raise DuplicateRow(str(error.orig)) from error
    if refusal is not None:
        raise refusal


def split_into_waves(units: Sequence[CommitUnit]) -> Iterator[Sequence[CommitUnit]]:
    """Split units into ordered waves with no dependencies within a wave.

    A unit must see earlier writes to its root, and may take a lock that an earlier unit freed.
    """
    start, roots, freed = 0, set[str](), False
    for index, unit in enumerate(units):
        if unit.root_id in roots or (freed and unit.locks_take):
            yield units[start:index]
            start, roots, freed = index, set(), False
        roots.add(unit.root_id)
        freed = freed or unit.locks_free
    yield units[start:]


def apply_wave(conn: Connection, wave: Sequence[CommitUnit]) -> list[StoreError | None]:
    """Write units of different roots; for each None, or why it was refused (then nothing of it was written).

    Raises Stale or IntegrityError when the wave as a whole failed; the caller rolls back.
    """
    sql = statements.for_connection(conn)
    refusals: list[StoreError | None] = [None] * len(wave)
    _check_fences(conn, sql, wave, refusals)
    locks = _take_locks(conn, wave, refusals)
    _write_units(conn, sql, [unit for unit, refusal in zip(wave, refusals, strict=True) if refusal is None], locks)
    return refusals


@dataclass(slots=True)
class _FenceFacts:
    """The data read for one wave's fences.

    `high_ms` is the clock's high-water mark: anything expired by then stays expired.
    """

    high_ms: int
    restrictions: frozenset[str]
    grants: dict[str, tuple[int, str, str]]
    approvals: dict[str, tuple[str, str, str, int]]


def _check_fences(
    conn: Connection, sql: CompiledStatements, wave: Sequence[CommitUnit], refusals: list[StoreError | None]
) -> None:
    fenced = [(index, unit.fence) for index, unit in enumerate(wave) if unit.fence is not None]
    if not fenced:
        return
    facts = _read_facts(conn, sql, [fence for _, fence in fenced])
    for index, fence in fenced:
        refusals[index] = (
            _reason_to_refuse_sending(fence, facts)
            or _consume_authorization(conn, fence)
            or _claim_publication_slot(conn, fence)
        )


def wave_queries(conn: Connection, wave: Sequence[CommitUnit]) -> Iterator[Statement]:
    """Yield the queries that `apply_wave` makes for the wave's fences."""
    if fences := [unit.fence for unit in wave if unit.fence is not None]:
        yield from chain.from_iterable(_pre_send_check_queries(statements.for_connection(conn), fences))


def _pre_send_check_queries(sql: CompiledStatements, fences: Sequence[Fence]) -> tuple[list[Statement], ...]:
    """The authority row is locked first, so the other queries see every restriction that committed before."""
    scopes = sorted({scope for fence in fences for scope in fence.scopes})
    approvals = [fence.approval_id for fence in fences if fence.approval_id is not None]
    return (
        [(sql.share_authority, ())],
        list(fetch_in_queries(sql.restrictions, scopes)),
        list(fetch_in_queries(sql.grants, [fence.root_id for fence in fences])),
        list(fetch_in_queries(sql.approvals, approvals)),
    )


def _read_facts(conn: Connection, sql: CompiledStatements, fences: Sequence[Fence]) -> _FenceFacts:
    groups = _pre_send_check_queries(sql, fences)
    results = fetch_each(conn, [query for group in groups for query in group])
    ((_, high_ms),), restrictions, grants, approvals = ([row for _ in each for row in next(results)] for each in groups)
    return _FenceFacts(
        high_ms=high_ms or 0,
        restrictions=frozenset(found[0] for found in restrictions),
        grants={found[0]: tuple(found[1:]) for found in grants},
        approvals={found[0]: tuple(found[1:]) for found in approvals},
    )


def _reason_to_refuse_sending(fence: Fence, facts: _FenceFacts) -> FenceRefused | None:
    authorized = _has_operator_authorization(fence, facts.high_ms)
    restrictions = facts.restrictions | fence.remembered
    if restrictions:
        hit = tuple(scope for scope in fence.scopes if scope in restrictions)
        holding = tuple(scope for scope in hit if scope.startswith(FREEZING if authorized else HOLDING))
        if holding:
            return FenceRefused(FenceRefusalReason.HELD, holding)
        if hit and not fence.finish_only and not authorized:
            return FenceRefused(FenceRefusalReason.REVOKED, hit)
    if fence.ruled:
        return None
    until_ms, judged_by, details = facts.grants.get(fence.root_id, (0, "", OF_NONE))
    if details != OF_NONE and not still_permits(details, fence.action, fence.resources):
        return FenceRefused(FenceRefusalReason.OUT_OF_SCOPE, fence.resources)
    if authorized:
        return _approval_refusal(fence, facts)
    if judged_by not in ("", fence.policy_hash):
        return FenceRefused(FenceRefusalReason.POLICY_CHANGED)
    if until_ms:  # an approval extends a grant, but cannot replace a missing one
        until_ms = max(until_ms, fence.approved_until_ms)
    if not fence.finish_only and until_ms <= max(fence.now_ms, facts.high_ms):
        return FenceRefused(FenceRefusalReason.GRANT_LAPSED)
    return _approval_refusal(fence, facts)


def _has_operator_authorization(fence: Fence, high_ms: int) -> bool:
    """Whether an operator's authorization replaces the grant. It must be unexpired and match the policy."""
    word = fence.authorization
    in_time = word is not None and max(fence.now_ms, high_ms) < word.until_ms
    return in_time and word is not None and word.policy_hash == fence.policy_hash


def _consume_authorization(conn: Connection, fence: Fence) -> FenceRefused | None:
    """Consume the authorization, which is valid for only one request."""
    word = fence.authorization
    spent = word is not None and not acts.use_authorization(conn, word.act_id, fence.request_digest)
    return FenceRefused(FenceRefusalReason.GRANT_LAPSED) if spent else None


def _claim_publication_slot(conn: Connection, fence: Fence) -> FenceRefused | None:
    """Claim the publication slot. This is checked last, so that a refused unit never uses one up."""
    until_ms = None if fence.spacing is None else spacing.claim_publication_slot(conn, fence.spacing, fence.now_ms)
    return None if until_ms is None else FenceRefused(FenceRefusalReason.NOT_ITS_TURN, until_ms=until_ms)


def _approval_refusal(fence: Fence, facts: _FenceFacts) -> FenceRefused | None:
    if fence.approval_id is None:
        return None
    found = facts.approvals.get(fence.approval_id)
    if found is None:
        return FenceRefused(FenceRefusalReason.APPROVAL_MISSING)
    root_id, state, digest, expires_at_ms = found
    expired = expires_at_ms <= max(fence.now_ms, facts.high_ms)
    if root_id != fence.root_id or state != ApprovalState.APPROVED or expired:
        return FenceRefused(FenceRefusalReason.APPROVAL_MISSING)
    return (
        None
        if digest == (fence.plan_hash or fence.request_digest)
        else FenceRefused(FenceRefusalReason.APPROVAL_DIFFERS)
    )


def _take_locks(conn: Connection, wave: Sequence[CommitUnit], refusals: list[StoreError | None]) -> list[rows.Values]:
    """Decide who gets which locks, and return the lock rows to insert."""
    takers = [i for i, unit in enumerate(wave) if unit.locks_take and refusals[i] is None]
    if not takers:
        return []
    wanted: dict[str, list[str]] = {}
    for i in takers:
        wanted.setdefault(_tenant_of_unit(conn, wave[i]), []).extend(wave[i].locks_take)
    owners = {key: owner for tenant in wanted for key, owner in lock_owners(conn, tenant, wanted[tenant]).items()}
    stored = set(owners)
    for i in takers:
        unit = wave[i]
        tenant = _tenant_of_unit(conn, unit)
        held = next((r for r in unit.locks_take if owners.get((tenant, r), unit.root_id) != unit.root_id), None)
        if held is not None:
            refusals[i] = LocksHeld(owners[tenant, held], held)
            continue
        owners.update({(tenant, resource): unit.root_id for resource in unit.locks_take})
    return sorted((*key, owner) for key, owner in owners.items() if key not in stored)


def lock_owners(conn: Connection, tenant: str, resources: Sequence[str]) -> dict[tuple[str, str], str]:
    """Return the roots that hold these resources' locks, by tenant and resource."""
    found = fetch_in(conn, statements.for_connection(conn).lock_owners, resources, tenant)
    return {(tenant, resource): owner for _, resource, owner in found}


def _tenant_of_unit(conn: Connection, unit: CommitUnit) -> str:
    for row in chain((row for row, _ in unit.cas), unit.new_commands):
        if row.command_id == unit.root_id:
            return row.tenant
    table = schema.COMMANDS.c
    found: str = conn.execute(select(table.tenant).where(table.command_id == unit.root_id)).scalar_one()
    return found


def _write_units(
    conn: Connection, sql: CompiledStatements, units: Sequence[CommitUnit], locks: Sequence[rows.Values]
) -> None:
    """Write the units. Each update matches at most one row, so the row counts verify every guard."""
    command, attempt, approval, review = rows.COMMAND, rows.ATTEMPT, rows.APPROVAL, rows.REVIEW
    freed = [(unit.root_id,) for unit in units if unit.locks_free]
    writes = [
        *_guarded_updates(conn, sql, units),
        (sql.insert_command, [command.values(row) for unit in units for row in unit.new_commands]),
        (sql.insert_command_person, list(_people_of_new_roots(units))),
        (sql.insert_event, [rows.event_values(event) for unit in units for event in unit.events]),
        (sql.insert_attempt, [attempt.values(new) for unit in units for new in unit.new_attempts]),
        (sql.update_attempt, [(*attempt.changes(a), a.attempt_id) for unit in units for a in unit.attempts]),
        (sql.update_approval, [(*approval.changes(a), a.approval_id) for unit in units for a in unit.approvals]),
        (sql.insert_approval, [approval.values(new) for unit in units for new in unit.new_approvals]),
        (sql.insert_review, [review.values(new) for unit in units for new in unit.new_reviews]),
        (sql.update_review, [(*review.changes(r), r.review_id) for unit in units for r in unit.reviews]),
        (sql.insert_outbox, [(topic, unit.root_id) for unit in units for topic in unit.outbox]),
        (sql.insert_lock, [lock for lock in locks if (lock[2],) not in freed]),
        (sql.delete_locks, freed),
    ]
    if not deferred.write_rows(conn, writes):
        raise Stale("a row was changed by another process")
    for unit in units:
        for attachment in unit.attachments:
            attachments.put_attachment(conn, unit.root_id, attachment, unit.now_ms)


def _people_of_new_roots(units: Sequence[CommitUnit]) -> Iterator[rows.Values]:
    for unit in units:
        for row in unit.new_commands:
            may_have_person = row.parent_id is None and f'"{PERSON_PARAMETER}"' in (row.params or "")
            if may_have_person and (person := person_of(row)):
                yield row.command_id, person


def _guarded_updates(
    conn: Connection, sql: CompiledStatements, units: Sequence[CommitUnit]
) -> Iterator[tuple[str, Sequence[rows.Values]]]:
    """Yield one statement per set of changed columns. PostgreSQL rewrites the whole row anyway, so it gets one."""
    by_columns = conn.dialect.name == "sqlite"
    groups: dict[frozenset[str], list[tuple[Command, int]]] = {}
    for unit in units:
        for place, guarded in enumerate(unit.cas):
            groups.setdefault(unit.changed[place] if unit.changed and by_columns else WHOLE, []).append(guarded)
    for changed, members in groups.items():
        update = sql.guarded_update(changed)
        yield update.text, [(*update.values(row), row.command_id, expected) for row, expected in members]
