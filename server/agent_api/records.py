"""The gateway's access to the store: revocations, refusal records, token uses and stored content."""

from __future__ import annotations

import logging
from collections.abc import Iterable

from capabilities.revocation import RevocationScope
from capabilities.token import SKEW_S, Claims
from execution.admin.operations import Operations
from execution.ports import Clock
from execution.store import artifacts, authority, refusals, token_replays
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.incarnation import clock_high_ms, ended_before_ms
from execution.store.writer import Store
from server.agent_api.gateway import RefusalRow
from server.agent_api.request import BY_HASH, Payload

BY_NAME = "artifact://"

log = logging.getLogger("remit.gateway")


def why_not(conn: Connection, scopes: Iterable[RevocationScope], *, issued_s: int, expires_s: int) -> str | None:
    """Return the reason why a correctly signed token is invalid, or None.

    revoked: a revocation covers it.
    issued_before_restore: it may have been used or revoked in history that the restore lost.
    clock_skew: the journal has seen a time after its expiry, so the clock must have been set back.
    """
    if authority.in_force(conn, tuple(sorted(map(authority.revocation, scopes)))):
        return "revoked"
    if issued_s < ended_before_ms(conn) // 1000:
        return "issued_before_restore"
    return "clock_skew" if expires_s + SKEW_S <= clock_high_ms(conn) // 1000 else None


class StoreRecords:
    """`server.agent_api.gateway.Records` over the journal's store."""

    def __init__(self, store: Store, clock: Clock) -> None:
        self._store = store
        self._clock = clock

    async def why_not(self, scopes: frozenset[RevocationScope], *, issued_s: int, expires_s: int) -> str | None:
        """Return the reason why a correctly signed token is invalid, or None."""
        return await self._store.read(lambda conn: why_not(conn, scopes, issued_s=issued_s, expires_s=expires_s))

    async def revoke(self, scope: RevocationScope, reason: str) -> None:
        """Revoke a scope, effective from the next call and the next fence. Idempotent."""
        if await self._store.read(lambda conn: authority.in_force(conn, (authority.revocation(scope),))):
            return
        await Operations(self._store, self._clock).revoke(scope, operator="gateway", reason=reason)

    async def file_refusal(self, row: RefusalRow) -> None:
        """Record a refusal and any token replay. A store error is only logged: the call is refused anyway."""
        now_ms = self._clock.now_ms()
        refused = refusals.Refused(
            tenant=row.tenant,
            who=f"{row.principal} {row.token_id}".strip() or "unknown",
            intent=row.intent,
            target=row.target,
            code=row.code,
            at_ms=now_ms,
        )
        came_back = token_replays.Returned(
            iss=row.issuer,
            jti=row.token_id,
            tenant=row.tenant,
            sub=row.principal,
            client_id=row.client_id,
            code=row.code,
            at_ms=now_ms,
        )

        def write(conn: Connection) -> None:
            refusals.record(conn, refused)
            if row.token_id and row.code in token_replays.WORTHLESS:
                token_replays.note(conn, came_back)

        try:
            await self._store.transact(write)
        except StoreError as error:
            log.warning("could not record a refusal (%s): %s", row.code, error.code)

    async def payload(self, ref: str) -> Payload | None:
        """Look up stored content by hash or name. Erased content is still found, so that old proposals deduplicate."""
        digest: str | None = ref.removeprefix(BY_HASH)
        if not ref.startswith(BY_HASH):
            name = ref.removeprefix(BY_NAME)
            digest = await self._store.read(lambda conn: artifacts.resolve(conn, name))
        if digest is None:
            return None
        wanted = digest
        found = await self._store.read(lambda conn: artifacts.get(conn, wanted))
        return None if found is None else Payload(sha256=found.sha256, size=found.size)

    async def has_uses_left(self, claims: Claims, uses_max: int) -> bool:
        """Whether both the token and its decision allow another proposal."""

        def read(conn: Connection) -> bool:
            decision = authority.find_decision(conn, claims.dec)
            if decision is not None and decision.uses >= decision.uses_max:
                return False
            return authority.token_uses(conn, claims.iss, claims.jti) < uses_max

        return await self._store.read(read)
