"""Writes units of work: all changes to a saga in one transaction.

Every change to a saga updates its root on the condition that the root still has the version that was loaded. Of two
processes that start from the same state, only one can therefore commit. Leases rely on this.

Several units are written together as a wave, with grouped statements. Each guarded update matches at most one row, so
the total row count shows whether all succeeded. If not, `Stale` is raised, and the caller rolls back and retries each
unit with `apply_unit`.

A unit that journals an attempt carries a fence: the conditions under which its request may be sent. They are checked in
the same transaction, under a shared lock on the `authority` row. Freezes, revocations and policy changes lock that row
exclusively. (SQLite has one writer at a time, to the same effect.) A revocation thus commits either before the check,
which then sees it, or after the attempt has been journaled. It cannot commit in between.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Any, Final

from sqlalchemy import Connection, select
from sqlalchemy.exc import IntegrityError

from capabilities.scope import still_permits
from execution.core.command import Command
from execution.core.person import PERSON_PARAMETER, person_of
from execution.core.states import ApprovalState
from execution.core.unit_of_work import CommitUnit, Fence
from execution.store import schema
from execution.store.commands import acts, attachments, spacing
from execution.store.connection import Statement
from execution.store.errors import (
    DuplicateRow,
    FenceRefusalReason,
    FenceRefused,
    LocksHeld,
    Stale,
    StoreError,
    StoreUnavailable,
)
from execution.store.sql import deferred, rows, statements
from execution.store.sql.statements import CompiledStatements, fetch_each, fetch_in, fetch_in_queries

WHOLE: Final = frozenset[str]()
"""The empty column set, meaning that any column may have changed."""
_LEASE_RENEWAL: Final = frozenset({"version", "lease_owner", "lease_until_ms", "next_check_at_ms"})
_STEP_PROGRESS: Final = frozenset(
    {"version", "state", "chain_seq", "chain_head", "next_check_at_ms", "next_retry_at_ms"}
    | {"lease_epoch", "claim_count", "started_at_ms"}  # when it is claimed
    | {"attempt_count", "last_attempt_at_ms"}  # at its fence
    | {"receipt", "external_resource_id", "external_version", "result_reference"}  # after its response
    | {"completed_at_ms", "verified_at_ms", "error_class", "error_code"}  # when it ends
)
_COMMON_CHANGES: Final = (_LEASE_RENEWAL, _STEP_PROGRESS)
"""The column sets that PostgreSQL updates besides WHOLE. They are few, because each combination needs its own plan."""
FREEZING: Final = ("freeze:",)
"""Scopes that an operator's single-step authorization cannot override."""
HOLDING: Final = (*FREEZING, "revoked:key:", "revoked:tenant:")
"""Scopes that also stop finish-only writes, such as compensations. Other revocations let those through."""
OF_NONE: Final = "[]"
"""The details of an operator's grant, which covers one command and has no token."""


def apply_unit(conn: Connection, unit: CommitUnit) -> None:
    """Write one unit inside the transaction of `conn`.

    After FenceRefused or LocksHeld, nothing was written and the transaction may go on. After Stale or DuplicateRow, the
    transaction or savepoint must be rolled back.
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
    start = 0
    roots: set[str] = set()
    frees_locks = False
    for index, unit in enumerate(units):
        if unit.root_id in roots or (frees_locks and unit.locks_take):
            yield units[start:index]
            start = index
            roots = set()
            frees_locks = False
        roots.add(unit.root_id)
        frees_locks = frees_locks or unit.locks_free
    yield units[start:]


def apply_wave(conn: Connection, wave: Sequence[CommitUnit]) -> list[StoreError | None]:
    """Write units of different roots. Return for each unit why it was refused, or None if it was written.

    Raises Stale or IntegrityError if the wave as a whole failed. The caller must then roll back.
    """
    sql = statements.for_connection(conn)
    refusals: list[StoreError | None] = [None] * len(wave)
    # Refusals are decided before the units are written, so that one refusal does not roll back the others.
    _check_fences(conn, sql, wave, refusals)
    locks = _take_locks(conn, wave, refusals)
    accepted = [unit for unit, refusal in zip(wave, refusals, strict=True) if refusal is None]
    _write_units(conn, sql, accepted, locks)
    return refusals


@dataclass(slots=True)
class _FenceFacts:
    """The data read for one wave's fences."""

    high_ms: int
    """The clock's high-water mark. Whatever had expired by then stays expired, even if a clock is set back."""
    restrictions: frozenset[str]
    """The fences' scopes that are frozen or revoked."""
    grants: dict[str, tuple[int, str, str]]
    """By root ID: the expiry, the policy hash and the token's authorization details."""
    approvals: dict[str, tuple[str, str, str, int]]
    """By approval ID: the root ID, the state, the approved digest and the expiry."""


def _check_fences(
    conn: Connection, sql: CompiledStatements, wave: Sequence[CommitUnit], refusals: list[StoreError | None]
) -> None:
    """Fill in `refusals` for the units whose fence does not hold."""
    fenced = [(index, unit.fence) for index, unit in enumerate(wave) if unit.fence is not None]
    if not fenced:
        return
    facts = _read_facts(conn, sql, [fence for _, fence in fenced])
    for index, fence in fenced:
        refusal = _reason_to_refuse_sending(fence, facts)
        # The other two checks use something up, so each runs only if nothing has refused the fence so far.
        if refusal is None:
            refusal = _consume_authorization(conn, fence)
        if refusal is None:
            refusal = _claim_publication_slot(conn, fence)
        refusals[index] = refusal


def wave_queries(conn: Connection, wave: Sequence[CommitUnit]) -> Iterator[Statement]:
    """Yield the queries that `apply_wave` makes for the wave's fences."""
    fences = [unit.fence for unit in wave if unit.fence is not None]
    if fences:
        query_groups = _pre_send_check_queries(statements.for_connection(conn), fences)
        yield from chain.from_iterable(query_groups)


def _pre_send_check_queries(sql: CompiledStatements, fences: Sequence[Fence]) -> tuple[list[Statement], ...]:
    """Return the queries for the authority row, the restrictions, the grants and the approvals, in that order."""
    scopes = sorted({scope for fence in fences for scope in fence.scopes})
    approval_ids = [fence.approval_id for fence in fences if fence.approval_id is not None]
    return (
        # The lock comes first, so that the other queries see every restriction that committed before it.
        [(sql.share_authority, ())],
        list(fetch_in_queries(sql.restrictions, scopes)),
        list(fetch_in_queries(sql.grants, [fence.root_id for fence in fences])),
        list(fetch_in_queries(sql.approvals, approval_ids)),
    )


def _read_facts(conn: Connection, sql: CompiledStatements, fences: Sequence[Fence]) -> _FenceFacts:
    query_groups = _pre_send_check_queries(sql, fences)
    results = fetch_each(conn, list(chain.from_iterable(query_groups)))
    rows_by_group: list[list[Any]] = []
    for queries in query_groups:
        group_rows: list[Any] = []
        for _ in queries:  # a long list of keys is split over several queries
            group_rows.extend(next(results))
        rows_by_group.append(group_rows)
    authority, restrictions, grants, approvals = rows_by_group
    if not authority:
        raise StoreUnavailable("the journal's authority table is empty; restore the journal from a backup")
    (authority_row,) = authority
    _, high_ms = authority_row
    return _FenceFacts(
        high_ms=high_ms or 0,
        restrictions=frozenset(row[0] for row in restrictions),
        grants={row[0]: tuple(row[1:]) for row in grants},
        approvals={row[0]: tuple(row[1:]) for row in approvals},
    )


def _reason_to_refuse_sending(fence: Fence, facts: _FenceFacts) -> FenceRefused | None:
    """Check the restrictions, the grant and the approval. Return the first refusal, or None."""
    is_authorized = _has_operator_authorization(fence, facts.high_ms)
    # Restrictions come first and apply to every fence, so an approval does not override a revocation.
    refusal = _restriction_refusal(fence, facts, is_authorized=is_authorized)
    if refusal is not None:
        return refusal
    if fence.ruled:  # an operator's signed ruling ordered this removal of a duplicate
        return None
    refusal = _grant_refusal(fence, facts, is_authorized=is_authorized)
    if refusal is not None:
        return refusal
    return _approval_refusal(fence, facts)


def _restriction_refusal(fence: Fence, facts: _FenceFacts, *, is_authorized: bool) -> FenceRefused | None:
    """Refuse the fence if one of its scopes is restricted. Revoking a token restricts its `revoked:token:` scope."""
    restrictions = facts.restrictions | fence.remembered
    if not restrictions:
        return None
    restricted = tuple(scope for scope in fence.scopes if scope in restrictions)
    holding_prefixes = FREEZING if is_authorized else HOLDING
    holding = tuple(scope for scope in restricted if scope.startswith(holding_prefixes))
    if holding:
        return FenceRefused(FenceRefusalReason.HELD, holding)
    # A finish-only write undoes or completes what was permitted. Refusing it would leave that work half done.
    if restricted and not fence.finish_only and not is_authorized:
        return FenceRefused(FenceRefusalReason.REVOKED, restricted)
    return None


def _grant_refusal(fence: Fence, facts: _FenceFacts, *, is_authorized: bool) -> FenceRefused | None:
    """Check the grant: what the token permitted and until when, as stored when the command was accepted."""
    missing_grant = (0, "", OF_NONE)  # it counts as expired
    until_ms, policy_hash, details = facts.grants.get(fence.root_id, missing_grant)
    # The scope comes first, because not even an operator's authorization widens it.
    if details != OF_NONE and not still_permits(details, fence.action, fence.resources):
        return FenceRefused(FenceRefusalReason.OUT_OF_SCOPE, fence.resources)
    if is_authorized:
        return None
    if policy_hash not in ("", fence.policy_hash):
        return FenceRefused(FenceRefusalReason.POLICY_CHANGED)
    if until_ms:  # an approval extends a grant, but cannot replace a missing one
        until_ms = max(until_ms, fence.approved_until_ms)
    if not fence.finish_only and until_ms <= max(fence.now_ms, facts.high_ms):
        return FenceRefused(FenceRefusalReason.GRANT_LAPSED)
    return None


def _has_operator_authorization(fence: Fence, high_ms: int) -> bool:
    """Whether an operator's authorization replaces the grant. It must be unexpired and match the policy."""
    authorization = fence.authorization
    if authorization is None:
        return False
    is_unexpired = max(fence.now_ms, high_ms) < authorization.until_ms
    return is_unexpired and authorization.policy_hash == fence.policy_hash


def _consume_authorization(conn: Connection, fence: Fence) -> FenceRefused | None:
    """Bind the authorization to this request. Its retries may use it again, and no other request may."""
    if fence.authorization is None:
        return None
    if acts.use_authorization(conn, fence.authorization.act_id, fence.request_digest):
        return None
    return FenceRefused(FenceRefusalReason.GRANT_LAPSED)


def _claim_publication_slot(conn: Connection, fence: Fence) -> FenceRefused | None:
    """Claim the site's publication slot if the fence needs one, or refuse the fence until the slot is free."""
    if fence.spacing is None:
        return None
    taken_until_ms = spacing.claim_publication_slot(conn, fence.spacing, fence.now_ms)
    if taken_until_ms is None:
        return None
    return FenceRefused(FenceRefusalReason.NOT_ITS_TURN, until_ms=taken_until_ms)


def _approval_refusal(fence: Fence, facts: _FenceFacts) -> FenceRefused | None:
    """Check that the approval which the fence needs is in force, and is for this request or its frozen parameters."""
    if fence.approval_id is None:
        return None
    approval = facts.approvals.get(fence.approval_id)
    if approval is None:
        return FenceRefused(FenceRefusalReason.APPROVAL_MISSING)
    root_id, state, approved_digest, expires_at_ms = approval
    has_expired = expires_at_ms <= max(fence.now_ms, facts.high_ms)
    if root_id != fence.root_id or state != ApprovalState.APPROVED or has_expired:
        return FenceRefused(FenceRefusalReason.APPROVAL_MISSING)
    expected_digest = fence.plan_hash or fence.request_digest
    if approved_digest != expected_digest:
        return FenceRefused(FenceRefusalReason.APPROVAL_DIFFERS)
    return None


def _take_locks(conn: Connection, wave: Sequence[CommitUnit], refusals: list[StoreError | None]) -> list[rows.Values]:
    """Decide who gets which locks, and return the lock rows to insert."""
    takers = [(index, unit) for index, unit in enumerate(wave) if unit.locks_take and refusals[index] is None]
    if not takers:
        return []

    resources_by_tenant: dict[str, list[str]] = {}
    for _, unit in takers:
        tenant = _tenant_of_unit(conn, unit)
        resources_by_tenant.setdefault(tenant, []).extend(unit.locks_take)
    owners: dict[tuple[str, str], str] = {}
    for tenant, resources in resources_by_tenant.items():
        owners.update(lock_owners(conn, tenant, resources))
    already_stored = set(owners)

    for index, unit in takers:
        tenant = _tenant_of_unit(conn, unit)
        # A saga gets all of its locks or none, so two sagas cannot each hold one that the other waits for.
        refusals[index] = _lock_refusal(unit, tenant, owners)
        if refusals[index] is None:
            owners.update({(tenant, resource): unit.root_id for resource in unit.locks_take})
    return sorted((*key, owner) for key, owner in owners.items() if key not in already_stored)


def _lock_refusal(unit: CommitUnit, tenant: str, owners: dict[tuple[str, str], str]) -> LocksHeld | None:
    """Refuse the unit if another saga holds one of the locks that it needs."""
    for resource in unit.locks_take:
        owner = owners.get((tenant, resource))
        if owner is not None and owner != unit.root_id:
            return LocksHeld(owner, resource)
    return None


def lock_owners(conn: Connection, tenant: str, resources: Sequence[str]) -> dict[tuple[str, str], str]:
    """Return the roots that hold these resources' locks, by tenant and resource."""
    locks = fetch_in(conn, statements.for_connection(conn).lock_owners, resources, tenant)
    return {(tenant, resource): owner for _, resource, owner in locks}


def _tenant_of_unit(conn: Connection, unit: CommitUnit) -> str:
    """Return the tenant of the unit's root, without a query if the unit carries that row."""
    updated_rows = (row for row, _ in unit.cas)
    for row in chain(updated_rows, unit.new_commands):
        if row.command_id == unit.root_id:
            return row.tenant
    columns = schema.COMMANDS.c
    tenant: str = conn.execute(select(columns.tenant).where(columns.command_id == unit.root_id)).scalar_one()
    return tenant


def _write_units(
    conn: Connection, sql: CompiledStatements, units: Sequence[CommitUnit], locks: Sequence[rows.Values]
) -> None:
    """Write the units. Each update matches at most one row, so the row counts verify every guard."""
    command = rows.COMMAND
    attempt = rows.ATTEMPT
    approval = rows.APPROVAL
    review = rows.REVIEW
    freeing_roots = [(unit.root_id,) for unit in units if unit.locks_free]
    writes = [
        *_guarded_updates(conn, sql, units),
        (sql.insert_command, [command.values(row) for unit in units for row in unit.new_commands]),
        (sql.insert_command_person, list(_people_of_new_roots(units))),
        (sql.insert_event, [rows.event_values(event) for unit in units for event in unit.events]),
        (sql.insert_attempt, [attempt.values(row) for unit in units for row in unit.new_attempts]),
        (sql.update_attempt, [(*attempt.changes(row), row.attempt_id) for unit in units for row in unit.attempts]),
        (sql.update_approval, [(*approval.changes(row), row.approval_id) for unit in units for row in unit.approvals]),
        (sql.insert_approval, [approval.values(row) for unit in units for row in unit.new_approvals]),
        (sql.insert_review, [review.values(row) for unit in units for row in unit.new_reviews]),
        (sql.update_review, [(*review.changes(row), row.review_id) for unit in units for row in unit.reviews]),
        (sql.insert_outbox, [(topic, unit.root_id) for unit in units for topic in unit.outbox]),
        (sql.insert_lock, [lock for lock in locks if (lock[2],) not in freeing_roots]),
        (sql.delete_locks, freeing_roots),
    ]
    if not deferred.write_rows(conn, writes):
        raise Stale("a row was changed by another process")
    for unit in units:
        for attachment in unit.attachments:
            attachments.put_attachment(conn, unit.root_id, attachment, unit.now_ms)


def _people_of_new_roots(units: Sequence[CommitUnit]) -> Iterator[rows.Values]:
    """Yield the ID and the person of each new root that was proposed on a person's behalf."""
    for unit in units:
        for row in unit.new_commands:
            # Searching the text avoids parsing the parameters of every command.
            may_have_person = row.parent_id is None and f'"{PERSON_PARAMETER}"' in (row.params or "")
            if not may_have_person:
                continue
            person = person_of(row)
            if person:
                yield row.command_id, person


def _guarded_updates(
    conn: Connection, sql: CompiledStatements, units: Sequence[CommitUnit]
) -> Iterator[tuple[str, Sequence[rows.Values]]]:
    """Yield one statement per set of columns to write."""
    is_postgresql = conn.dialect.name == "postgresql"
    # The sets have a fixed order, so that the same sets always make the same statement.
    groups: dict[frozenset[str], list[tuple[Command, int]]] = {columns: [] for columns in _COMMON_CHANGES}
    for unit in units:
        for index, row_and_version in enumerate(unit.cas):
            changed = unit.changed[index] if unit.changed else WHOLE
            columns = _widen(changed) if is_postgresql else changed
            groups.setdefault(columns, []).append(row_and_version)
    for columns, members in groups.items():
        if not members:
            continue
        update = sql.guarded_update(columns)
        parameters = [(*update.values(row), row.command_id, expected_version) for row, expected_version in members]
        yield update.text, parameters


def _widen(changed: frozenset[str]) -> frozenset[str]:
    """Return the first common set that has all the changed columns, or else WHOLE."""
    for columns in _COMMON_CHANGES:
        if changed and changed <= columns:
            return columns
    return WHOLE
