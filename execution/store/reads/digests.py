"""Keeps the digests that guard writes after a read's result was erased. `core.stale_reads.digests` makes them."""

from collections.abc import Collection, Mapping
from typing import Final

from sqlalchemy import ColumnElement, Connection, select, update

from execution.core.stale_reads.sessions import INHERITED_MS, SESSION_MS
from execution.store.reads.agent_reads import IS_SEEN
from execution.store.reads.reads import PURGE_BATCH
from execution.store.schema import READS

_R: Final = READS.c


def _has_expired(now_ms: int) -> ColumnElement[bool]:
    is_of_no_session = _R.session.is_(None)
    return (_R.created_at_ms < now_ms - INHERITED_MS) & (is_of_no_session | (_R.created_at_ms < now_ms - SESSION_MS))


def contents_to_digest(
    conn: Connection, command_ids: Collection[str], systems: Collection[str], now_ms: int
) -> list[tuple[str, str, str]]:
    """Return the ID, arguments and result of each of these reads that can still guard a write to these systems."""
    found = select(_R.command_id, _R.arguments, _R.result).where(
        _R.command_id.in_(command_ids),
        _R.intent.in_(systems),
        _R.arguments.is_not(None),
        _R.result.is_not(None),
        IS_SEEN,
        ~_has_expired(now_ms),
    )
    return [(command_id, arguments, result) for command_id, arguments, result in conn.execute(found)]


def expired_digest_ids(conn: Connection, now_ms: int) -> list[str]:
    """Return one batch of the reads whose digests guard nothing any more."""
    found = select(_R.command_id).where(_R.digests.is_not(None), _has_expired(now_ms))
    return list(conn.scalars(found.limit(PURGE_BATCH)))


def replace_digests(conn: Connection, new: Mapping[str, str], expired: Collection[str]) -> None:
    """Call it before the contents are deleted. A read that an operator has erased meanwhile gets no digests."""
    for command_id, digests in new.items():
        unerased = update(READS).where(_R.command_id == command_id, _R.arguments.is_not(None))
        conn.execute(unerased.values(digests=digests))
    if expired:
        conn.execute(update(READS).where(_R.command_id.in_(expired)).values(digests=None))
