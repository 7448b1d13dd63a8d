"""The gateway's access to the store: revocations, refusal records, token uses and stored content."""

import logging
from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from _remit.error_codes import ErrorCode
from capabilities.revocation import RevocationKind, RevocationScope
from capabilities.token import SKEW_S, Claims
from execution.admin.operations import Operations
from execution.admission.history import load_object_history
from execution.admission.precedence import next_version
from execution.core.calls.attachments import full_params, is_erased
from execution.core.calls.requests import FOLLOWS, request_key
from execution.core.command import Command, parse_params
from execution.core.principals import PERSON, person_in_name
from execution.core.states import State
from execution.policy.people import Approvers
from execution.ports import Clock
from execution.store.access import authority, refresh_tokens, refusals, token_replays
from execution.store.access import people as _people
from execution.store.access.renewals import was_access_ended
from execution.store.batches.jobs import PrefetchingWork
from execution.store.commands import artifacts, registry, requests
from execution.store.commands.attachments import readable_params
from execution.store.commands.registry import PageCursor, RootFilter
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.incarnation import clock_high_ms, last_restore_ms
from execution.store.objects import history as object_history
from execution.store.writer import Store
from server.gateway.advice.bots import bot_name
from server.gateway.gateway import ObjectVersions, RefusalRow
from server.gateway.request import BY_HASH, Payload

BY_NAME = "artifact://"

log = logging.getLogger("remit.gateway")


def token_refusal(conn: Connection, scopes: Iterable[RevocationScope], *, issued_s: int, expires_s: int) -> str | None:
    """Return the reason why a correctly signed token is invalid, or None.

    revoked: a revocation covers it, or its connector has disconnected.
    issued_before_restore: it may have been used or revoked in history that the restore lost.
    clock_skew: the journal has seen a time after its expiry, so the clock must have been set back.
    decision_closed: its access was closed, or its bot or person was removed.
    """
    scopes = tuple(scopes)
    if authority.restricted_scopes(
        conn, tuple(sorted(map(authority.revocation_key, scopes)))
    ) or _is_connector_disconnected(conn, scopes):
        return ErrorCode.REVOKED
    if issued_s < last_restore_ms(conn) // 1000:
        return ErrorCode.ISSUED_BEFORE_RESTORE
    if expires_s + SKEW_S <= clock_high_ms(conn) // 1000:
        return ErrorCode.CLOCK_SKEW
    if any(was_access_ended(conn, scope.value) for scope in scopes if scope.kind is RevocationKind.DECISION):
        return ErrorCode.DECISION_CLOSED
    return None


def _is_connector_disconnected(conn: Connection, scopes: Iterable[RevocationScope]) -> bool:
    named = {scope.kind: scope.value for scope in scopes}
    is_connector = named.get(RevocationKind.CLIENT, "").startswith(refresh_tokens.CLIENT_PREFIX)
    return is_connector and refresh_tokens.is_disconnected(conn, named.get(RevocationKind.DECISION, ""))


def _person_has_no_role(people: Approvers, agent: str) -> bool:
    """Whether the agent is named after a person who has lost all roles, which single sign-on can give back."""
    name = person_in_name(agent.removeprefix("agent:"))
    person = people.get(PERSON + name) if name else None
    return person is not None and not person.may


class StoreRecords:
    """`server.gateway.gateway.GatewayRecords` over the journal's store. `people` are the current operators."""

    def __init__(self, store: Store, clock: Clock, people: Approvers | None = None) -> None:
        self._people = people
        self._store = store
        self._clock = clock

    async def why_not(self, scopes: frozenset[RevocationScope], *, issued_s: int, expires_s: int) -> str | None:
        """Return the reason why a correctly signed token is invalid, or None."""
        agent = next((scope.value for scope in scopes if scope.kind is RevocationKind.AGENT), "")
        if self._people is not None and _person_has_no_role(self._people, agent):
            return ErrorCode.REVOKED
        check = partial(token_refusal, scopes=scopes, issued_s=issued_s, expires_s=expires_s)
        return await self._store.read(PrefetchingWork(check))

    async def revoke(self, scope: RevocationScope, reason: str) -> None:
        """Revoke a scope, effective from the next call and the next fence. Idempotent."""
        if await self._store.read(lambda conn: authority.restricted_scopes(conn, (authority.revocation_key(scope),))):
            return
        await Operations(self._store, self._clock).revoke(scope, operator="gateway", reason=reason)

    def _has_person_lost_access(self, conn: Connection, row: RefusalRow) -> bool:
        """Whether the token ended with its person's access. Their client cannot know, so its use suggests no theft."""
        if self._people is not None and _person_has_no_role(self._people, row.principal):
            return True
        return any(row.decision_id in removal.decisions for removal in _people.removals(conn))

    async def file_refusal(self, row: RefusalRow) -> None:
        """Record a refusal and any token replay. A store error is only logged: the call is refused anyway."""
        now_ms = self._clock.now_ms()
        refused = refusals.RefusedProposal(
            tenant=row.tenant,
            who=f"{row.principal} {row.token_id}".strip() or "unknown",
            intent=row.intent,
            target=row.target,
            code=row.code,
            at_ms=now_ms,
        )
        came_back = token_replays.ReplayedToken(
            iss=row.issuer,
            jti=row.token_id,
            tenant=row.tenant,
            sub=row.principal,
            client_id=row.client_id,
            code=row.code,
            at_ms=now_ms,
        )

        def store_refusal(conn: Connection) -> None:
            refusals.record(conn, refused)
            if row.code == ErrorCode.TOKEN_EXHAUSTED and bot_name(row.principal, row.client_id):
                return  # this is how a bot learns that it needs its next token, so it suggests no theft
            if row.token_id and row.code in token_replays.WORTHLESS and not self._has_person_lost_access(conn, row):
                token_replays.record_replay(conn, came_back)

        try:
            await self._store.transact(store_refusal, locks=("refusals",))
        except StoreError as error:
            if not self._store.outage.explains(error):
                log.warning("could not record a refusal (%s): %s", row.code, error.code)

    async def payload(self, ref: str) -> Payload | None:
        """Look up stored content by hash or name. Erased content is still found, so that old proposals deduplicate."""
        digest: str | None = ref.removeprefix(BY_HASH)
        if not ref.startswith(BY_HASH):
            name = ref.removeprefix(BY_NAME)
            digest = await self._store.read(lambda conn: artifacts.resolve_name(conn, name))
        if digest is None:
            return None
        wanted = digest
        found = await self._store.read(lambda conn: artifacts.get(conn, wanted))
        return None if found is None else Payload(sha256=found.sha256, size=found.size)

    async def text(self, sha256: str) -> str | None:
        """Return a proposal's content, or None if it was archived or erased."""
        found = await self._store.read(lambda conn: artifacts.get(conn, sha256))
        return None if found is None or found.content is None else found.content.decode(errors="replace")

    async def uses_left(self, claims: Claims, uses_max: int) -> int:
        """Return how many more proposals both the token and its decision allow."""

        def read_journal(conn: Connection) -> int:
            left = uses_max - authority.token_uses(conn, claims.iss, claims.jti)
            decision = authority.find_decision(conn, claims.dec)
            if decision is None:
                return left
            ended = decision.closed_at_ms is not None or decision.valid_until_ms <= self._clock.now_ms()
            return 0 if ended else min(left, decision.uses_max - decision.uses)

        return max(0, await self._store.read(read_journal))

    async def roots(
        self, wanted: RootFilter, limit: int, after: PageCursor | None
    ) -> tuple[Sequence[Command], PageCursor | None]:
        """Return a page of commands, newest first, and where the next page starts."""

        def read_journal(conn: Connection) -> tuple[Sequence[Command], PageCursor | None]:
            roots, cursor = registry.page_of_roots(conn, wanted, limit=limit, after=after)
            return [replace(root, params=readable_params(conn, root.command_id, root.params)) for root in roots], cursor

        return await self._store.read(read_journal)

    async def arguments(self, root_id: str) -> dict[str, Any] | None:
        """Return a command's arguments as they were proposed, or None if they were erased or archived."""
        saga = await self._store.read(lambda conn: registry.load_saga(conn, root_id))
        return None if is_erased(saga) else dict(full_params(saga)["arguments"])

    async def of_request(self, claims: Claims, request_id: str) -> Sequence[Command]:
        """Return the agent's latest command of each tool that it called with this request ID, newest first.

        An earlier one that did a part of the job is included.
        """
        key = request_key(claims.tenant, request_id)

        def find(conn: Connection) -> list[Command]:
            current = requests.current_commands(conn, key, claims.sub)
            if not any(FOLLOWS in parse_params(root.params) for root in current):
                return current
            roots = [root for root in requests.commands_of_agent(conn, key, claims.sub) if not root.role.is_in_plan]
            return [root for root in roots if root in current or root.state is State.SUCCESS]

        return await self._store.read(find)

    async def versions(
        self, tenant: str, workflow: str, *, newest_only: bool = False, including: str | None = None
    ) -> ObjectVersions:
        """Return the history of one object. With `newest_only`, `roots` has at most one command.

        With `including`, it has only that command, the first, the newest, the unfinished and the one in effect.
        """

        def read_journal(conn: Connection) -> ObjectVersions:
            history = load_object_history(conn, tenant, workflow)
            landed = history.previous.command_id
            if newest_only:
                roots = tuple(filter(None, [object_history.newest_root(conn, tenant, workflow)]))
            elif including is not None:
                some = (
                    *history.unfinished,
                    *(registry.find(conn, each) for each in (landed, including) if each),
                    object_history.first_root(conn, tenant, workflow),
                    object_history.newest_root(conn, tenant, workflow),
                )
                roots = tuple({root.command_id: root for root in some if root}.values())
            else:
                roots = registry.workflow_roots(conn, tenant, workflow)
            ordered = sorted(roots, key=lambda root: (root.created_at_ms, root.object_version, root.command_id))
            return ObjectVersions(ordered, next_version(conn, tenant, workflow), landed)

        return await self._store.read(read_journal)
