"""Admission of reads, and of proposals that start from one.

Revocations and freezes refuse reads, because an emergency stop must also keep data from leaving. Freeze windows only
schedule changes, so they do not.

Only the agent that asked gets a result. A revocation or a freeze also withholds earlier results.
"""

import json
from collections.abc import Collection
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.calls.tools import BASE_PREFIX
from execution.policy.fence import restriction_scopes
from execution.ports.reads import BASE_VERSION, ReadFailed, ReadOperation
from execution.proposal import IntakeRefused, Proposal, Proposer
from execution.store.access import authority
from execution.store.batches.read_ahead import prefetched, rehearsed_queries
from execution.store.commands import artifacts, registry
from execution.store.connection import Connection
from execution.store.fleet import pauses
from execution.store.incarnation import expiry_clock_ms
from execution.store.reads import reads
from execution.store.reads.reads import ReadRecord
from execution.store.writer import Store

QUOTA_PERIOD_MS: Final = 3_600_000
OPEN_READS_MAX: Final = 32


@dataclass(frozen=True, slots=True)
class ReadQuotas:
    """Limits for each agent, across its tokens."""

    reads_per_hour: int
    bytes_per_hour: int


def read_restriction_scopes(read: ReadRecord, operation: ReadOperation) -> tuple[str, ...]:
    """Return every restriction that would stop the read."""
    scopes = restriction_scopes(
        tenant=read.tenant,
        site=read.place,
        system=operation.system,
        authority={name: getattr(read, name) for name in ("issuer", "token_id", "client_id", "key_id")},
        principal=read.principal,
        decision_id=read.decision_id,
    )
    return (*scopes, *operation.site_freezes)


def check_authority(
    conn: Connection, read: ReadRecord, operation: ReadOperation, now_ms: int, remembered: Collection[str] = ()
) -> None:
    """Raise ReadFailed if the read may not run or be delivered. `remembered` adds a worker's own restrictions."""
    stopped = {*authority.restricted_scopes(conn, read_restriction_scopes(read, operation)), *remembered}
    if any(scope.startswith("revoked:") for scope in stopped):
        raise ReadFailed(ErrorCode.REVOKED)
    if stopped:
        raise ReadFailed(ErrorCode.FROZEN, "An operator's freeze also stops reads. Tell the user.", retryable=True)
    decision = authority.find_decision(conn, read.decision_id)
    if decision and (decision.closed_at_ms is not None or decision.valid_until_ms <= expiry_clock_ms(conn, now_ms)):
        raise ReadFailed(ErrorCode.DECISION_CLOSED)


def prefetch_authority(conn: Connection, read: ReadRecord, operation: ReadOperation) -> None:
    """Make the queries of `check_authority`, so that PostgreSQL answers them in one round trip."""
    authority.restricted_scopes(conn, read_restriction_scopes(read, operation))
    authority.find_decision(conn, read.decision_id)
    expiry_clock_ms(conn, 0)


def admit_read(conn: Connection, read: ReadRecord, operation: ReadOperation, quotas: ReadQuotas) -> None:
    """Queue the read, or raise ReadFailed."""

    def prefetch(conn: Connection) -> None:
        prefetch_authority(conn, read, operation)
        pauses.active_pauses(conn, read.created_at_ms)
        _usage_before(conn, read)

    with prefetched(conn, partial(rehearsed_queries, conn, [prefetch])):
        _check_admission(conn, read, operation, quotas)
    reads.add(conn, read)


def _usage_before(conn: Connection, read: ReadRecord) -> reads.ReadUsage:
    now_ms = read.created_at_ms
    return reads.read_usage(conn, read.tenant, read.principal, now_ms - QUOTA_PERIOD_MS, now_ms)


def _check_admission(conn: Connection, read: ReadRecord, operation: ReadOperation, quotas: ReadQuotas) -> None:
    now_ms = read.created_at_ms
    check_authority(conn, read, operation, now_ms)
    if pause := pauses.active_pauses(conn, now_ms).get(operation.throttle(read.place)):
        raise ReadFailed(ErrorCode.SYSTEM_PAUSED, retryable=True, retry_after_s=(pause.until_ms - now_ms) / 1000)
    used = _usage_before(conn, read)
    if used.reads >= quotas.reads_per_hour or used.size >= quotas.bytes_per_hour:
        wait_s = (used.oldest_ms + QUOTA_PERIOD_MS - now_ms) / 1000
        raise ReadFailed("quota_reads", retryable=True, retry_after_s=wait_s)
    if used.open >= OPEN_READS_MAX:
        raise ReadFailed(ErrorCode.BUSY, retryable=True, retry_after_s=1)


async def with_base_version(store: Store, proposal: Proposal, proposer: Proposer, now_ms: int) -> Proposal:
    """Add what the proposer may read, and the result of the read that `base_version` names. Raises IntakeRefused.

    The token must still allow that read, because a replacement that fails to match reveals something about the text.
    """
    named = proposal.arguments.get(BASE_VERSION)
    proposal = replace(proposal, reads=None if proposer.operator else proposer.reads)
    if proposal.base is not None or not isinstance(named, str) or not named.startswith(BASE_PREFIX):
        return proposal
    if proposer.operator and (
        kept := await store.hot(lambda conn: _stored_base_version(conn, proposal.repeat_of or ""))
    ):
        return replace(proposal, base=json.loads(kept))
    read = await store.hot(
        lambda conn: reads.find_base(conn, proposer.tenant, proposer.principal, proposal.site, named, now_ms)
    )
    if read is None or read.result is None:
        raise IntakeRefused("base_expired", field=BASE_VERSION)
    if not (proposer.operator or read.is_covered_by(proposer.reads)):
        raise IntakeRefused("read_not_granted", field=BASE_VERSION)
    return replace(proposal, base=json.loads(read.result))


def _stored_base_version(conn: Connection, command_id: str) -> bytes | None:
    """Return the copy of its read that an edit keeps, so that an operator can repeat it after the read has expired."""
    root = registry.find(conn, command_id)
    edit = None if root is None else json.loads(root.params)["plan"].get("edit")
    stored = artifacts.get(conn, edit["read_sha256"]) if edit else None
    return None if stored is None else stored.content
