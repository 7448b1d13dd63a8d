"""Records spent or revoked tokens that were presented again, one row per token.

A replay means that an agent wants more than it was granted, or that someone else used its token first.
"""

from dataclasses import asdict, dataclass
from typing import Final

from sqlalchemy import Connection, func, select

from _remit.error_codes import ErrorCode
from execution.store import schema
from execution.store.sql.statements import insert_new

WORTHLESS: Final = frozenset({ErrorCode.TOKEN_EXHAUSTED, ErrorCode.REVOKED})
"""The gateway's error codes for a replayed token."""
USED_FOR_MAX: Final = 5
T: Final = schema.RETURNED_TOKENS.c
C: Final = schema.COMMANDS.c


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplayedToken:
    """A replayed token. `code` is the error returned on its first replay."""

    iss: str
    jti: str
    tenant: str
    sub: str
    client_id: str
    code: str
    at_ms: int


def record_replay(conn: Connection, returned: ReplayedToken) -> bool:
    """Record a replay. Return True if it is the token's first."""
    return insert_new(conn, schema.RETURNED_TOKENS, asdict(returned))


def was_refused(conn: Connection, iss: str, jti: str) -> bool:
    """Whether a call with the token was refused because it was spent or revoked."""
    return conn.execute(select(T.jti).where(T.iss == iss, T.jti == jti)).first() is not None


def replays_between(
    conn: Connection, tenant: str, after_ms: int, until_ms: int, limit: int
) -> tuple[int, tuple[ReplayedToken, ...]]:
    """Return the count of first replays in the period, and the earliest of them in order.

    The list has up to `limit` rows, plus any in the same millisecond as the last.
    """
    own = (T.tenant == tenant, T.at_ms > after_ms, T.at_ms <= until_ms)
    count = conn.execute(select(func.count()).where(*own)).scalar_one()
    last_ms = conn.execute(select(T.at_ms).where(*own).order_by(T.at_ms).limit(1).offset(limit - 1)).scalar()
    wanted = select(schema.RETURNED_TOKENS).where(*own, T.at_ms <= (until_ms if last_ms is None else last_ms))
    return count, tuple(ReplayedToken(**row._mapping) for row in conn.execute(wanted.order_by(T.at_ms, T.jti)))


def commands_of_token(conn: Connection, returned: ReplayedToken) -> tuple[str, ...]:
    """Return the commands accepted with the token, newest first."""
    own = (C.tenant == returned.tenant, C.principal == returned.sub, C.capability_id == returned.jti)
    wanted = select(C.command_id).where(*own, C.parent_id.is_(None)).order_by(C.created_at_ms.desc())
    return tuple(conn.execute(wanted.limit(USED_FOR_MAX)).scalars())
