"""Keeps an agent's token file valid for `remit up`, as long as the agent's decision is open.

The decision's ID is stored next to the token. A decision that has ended is never replaced automatically, not even by a
restart or after its rows were deleted from the database. Only a renewal that an operator signed continues it.
"""

import json
import logging
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from capabilities.details import IntentName, grant_action_named
from capabilities.errors import CapabilityError, IssueCode, IssueError
from capabilities.issuer import DecisionRecord, TokenRequest
from execution.core.plans.groups import CALLS_MAX
from execution.ports.reads import DEFAULT_SCOPE
from execution.store.access import authority, token_replays
from execution.store.connection import Connection
from execution.store.errors import StoreError, StoreUnavailable
from server.cli.access.decisions import check_approvers, report_closed_access, report_wider_decision
from server.cli.access.token import check_agent, renewal_delay_s
from server.cli.errors import as_failure
from server.cli.options import with_home
from server.cli.output import Output
from server.configuration.loader import ConfigError
from server.configuration.up_limits import agent_limits, update_limits
from server.exits import CommandFailed
from server.operations.access import served_access, tokens
from server.operations.access.access import latest_renewal, serve_decision
from server.operations.access.narrowing import close_wider_access
from server.operations.access.read_grants import check_drafts
from server.operations.access.signing import ActingOperator
from server.operations.access.system_scope import permissions_without, without_systems

USES_PER_TOKEN: Final = 150
"""Three times the edits that one approval can cover."""
OPEN_COMMANDS_MAX: Final = 20
USES_PER_DAY: Final = 100
_WRAPPED_FACTOR: Final = 10
"""Multiplies the uses per day for a wrapped server, where one task takes many small calls."""
_PLAN_FACTOR: Final = 3 * CALLS_MAX // USES_PER_TOKEN
"""Multiplies the uses per token for an agent that has `propose_plan`."""
_SPENT_SHARE: Final = 2 / 3
"""A token is replaced early, so that the largest plan always fits."""
RETRY_MS: Final = 30_000
_ENDED: Final = {
    IssueCode.DECISION_CLOSED: "was closed",
    IssueCode.DECISION_EXPIRED: "has expired",
    IssueCode.BUDGET_EXHAUSTED: "has no tokens or proposals left",
    IssueCode.DECISION_NOT_FOUND: "is not in the journal",
    IssueCode.DECISION_NOT_SIGNED: "has no valid signature",
    IssueCode.REVOKED: "was revoked",
}

log = logging.getLogger("remit.up")


@dataclass(slots=True, kw_only=True)
class TokenRenewal:
    """Renews one agent's token.

    `adds_reads` says that an option asked for `read_scopes`, and `lifts_limits` that one asked for full access. `home`
    is the user's --home, for advice. `problem` says why renewal has stopped.
    """

    who: ActingOperator
    agent: str
    ttl_s: int
    allow_rules: bool = False
    allow_short_rules: bool = False
    read_scopes: tuple[str, ...] = (DEFAULT_SCOPE,)
    adds_reads: bool = False
    lifts_limits: bool = False
    home: Path | None = None
    decision: DecisionRecord | None = None
    problem: str | None = None
    _reported: str | None = None
    _is_outage: bool = False
    _current: tuple[str, str, bytes] | None = None
    _issued: tuple[str, str] = ("", "")
    _fresh_ms: range = range(0)
    _backoff_ms: range = range(0)

    @property
    def file(self) -> Path:
        """The token file."""
        return self.who.at.config.home / "tokens" / self.agent

    @property
    def has_decision(self) -> bool:
        """Whether `remit up` has ever given this agent access."""
        return self._decision_file.exists()

    @property
    def _decision_file(self) -> Path:
        return self.file.with_name(f".{self.agent}.decision")

    def _decision_id(self) -> str:
        return self._decision_file.read_text(encoding="ascii", errors="replace").strip()

    async def _follow_renewals(self) -> str:
        """Switch to the latest renewal from the console, if there is one. Return the decision in use."""
        stored = self._decision_id()
        latest = await latest_renewal(self.who.at, self.agent, stored)
        if latest != stored and self._decision_id() == stored:  # another `remit up` may have just chosen one
            serve_decision(self.who.at.config.home, self.agent, latest)
        return self._decision_id()

    async def choose_decision(self, named: str | None, *, new: bool, days: float) -> None:
        """Use the named decision from now on, or open one if the user asks or this agent never had one."""
        at = self.who.at
        earlier_id = await self._follow_renewals() if self.has_decision else ""
        if named is not None:
            chosen_id = await self._accept_decision(named, earlier_id)
        elif new or not earlier_id:
            if new and not self.lifts_limits:
                await served_access.check_token_is_replaceable(at, self.agent)
            chosen_id = await self._open_decision(days)
        else:
            chosen_id = await self._with_new_servers(earlier_id)
        if earlier_id and chosen_id != earlier_id:
            await report_wider_decision(at, self.agent, chosen_id, earlier_id=earlier_id)
        if chosen_id != earlier_id:
            serve_decision(at.config.home, self.agent, chosen_id)
        await served_access.record_chosen_scope(at, self.agent)
        if self.lifts_limits:
            update_limits(at.config.home, self.agent, excluded=frozenset())
        if (named or self.lifts_limits) and await served_access.is_issued_by_hand(at, self.agent):
            self.file.unlink(missing_ok=True)

    async def _accept_decision(self, named: str, earlier_id: str) -> str:
        at = self.who.at
        decision = await tokens.load_verified_decision(at, named)
        check_agent(decision, self.agent)
        check_drafts(decision, self.read_scopes)
        served_access.check_not_excluded(at, self.agent, decision)
        intents = tuple(each.intent for each in decision.permissions)
        wanted = tokens.DecisionScope(agent=self.agent, intents=intents, risk=decision.risk_class)
        check_approvers(at, wanted, (decision.who, self.who.by))
        # This precedes the switch, so that running the command again after a crash still finds what it replaces.
        closed = await close_wider_access(self.who, self.agent, chosen_id=named, replaced_id=earlier_id)
        report_closed_access(closed, self.home)
        return named

    async def _open_decision(self, days: float) -> str:
        at = self.who.at
        excluded = frozenset() if self.lifts_limits else agent_limits(at.config.home, self.agent).excluded
        chosen = None if self.lifts_limits else await served_access.chosen_scope(at, self.agent)
        decision = served_access.full_access(self.who, self.agent, self.read_scopes, days)
        if chosen is not None:
            decision = served_access.within_chosen_scope(at, decision, chosen)
            decision = served_access.with_reads(at, decision, self.read_scopes, adds=self.adds_reads)
        decision = self._with_budget(without_systems(at.config.settings, decision, excluded), days)
        report_closed_access(await served_access.open_renewal(self.who, self.agent, decision), self.home)
        if kept := served_access.describe_kept_limits(at, self.agent, decision, excluded):
            Output(as_json=False).note(with_home(kept, self.home))
        return decision.decision_id

    def _with_budget(self, decision: authority.StoredDecision, days: float) -> authority.StoredDecision:
        """Chosen access keeps its number of proposals."""
        intents = tuple(map(grant_action_named, json.loads(decision.intents)))
        per_token = self._uses_per_token(intents)
        uses = decision.uses_max or max(int(max(days, 1) * USES_PER_DAY) * self._budget_factor(intents), per_token)
        early = int(uses / per_token / _SPENT_SHARE)  # spent before they are due
        budget = tokens.TOKENS_DEFAULT + int(days * 86_400 / renewal_delay_s(self.ttl_s)) + early
        return replace(decision, tokens_max=budget, uses_max=uses)

    async def _with_new_servers(self, decision_id: str) -> str:
        at = self.who.at
        with suppress(IssueError):  # a decision that has ended is not extended, and `check` reports it
            decision = await tokens.load_verified_decision(at, decision_id)
            check_drafts(decision, self.read_scopes)
            await tokens.check_issuable(at, decision, self._token_request(decision))
            return await served_access.add_new_servers(self.who, self.agent, self.read_scopes) or decision_id
        return decision_id

    async def check(self) -> None:
        """Renew the token if it is due, spent or from a replaced key, and report each change of `problem` once.

        Call this every few seconds. It compares the time of day, because timers stand still while a laptop sleeps.
        """
        at, decision_id = self.who.at, ""
        try:
            decision_id = await self._follow_renewals()
            await self._renew_token(decision_id)
        except (CapabilityError, CommandFailed, ConfigError, StoreError, OSError) as error:
            self.problem = with_home(self._describe_renewal_failure(error, decision_id), self.home)
            self._is_outage = isinstance(error, StoreUnavailable)
            if isinstance(error, StoreUnavailable):
                at.store.outage.failed("renewal", error, at.clock.awake_s())
        if self.problem is not None and self._is_outage:  # the agent's access has not changed
            return
        at.store.outage.succeeded("renewal")
        before, self._reported = self._reported, self.problem
        if self.problem is None and before is not None:
            log.info("Agent %s has access again, with the ID %s.", self.agent, decision_id)
        elif self.problem != before:
            log.warning("The token of agent %s is not being renewed. %s", self.agent, self.problem)

    async def _renew_token(self, decision_id: str) -> None:
        at = self.who.at
        content = self.file.read_bytes() if self.file.exists() else b""
        if self._current is None or content != self._current[2]:
            await served_access.check_token_is_replaceable(at, self.agent)
        self.decision = decision = await tokens.load_verified_decision(at, decision_id)
        request, now_ms = self._token_request(decision), at.clock.now_ms()
        await tokens.check_issuable(at, decision, request)  # a refused attempt would be journaled each time
        kid = tokens.issuer_of(at).key.kid  # after a rotation, the old key may be revoked or retired at any moment
        current = (decision_id, kid, content)
        if current == self._current and now_ms in self._fresh_ms and not await self._is_spent(request):
            self.problem = None
            return
        if now_ms in self._backoff_ms:
            return
        self._backoff_ms = range(now_ms, now_ms + RETRY_MS)  # every attempt spends some of the decision's budget
        token_id, resources = at.ids.new("tok"), [name for each in request.permissions for name in each.resources]
        limits = {name: getattr(request, name) for name in ("ttl_s", "uses", "open_commands_max", "allow_rules")}
        signed = {"decision": decision_id, "resources": sorted(resources), "watch": True, "when_spent": True, **limits}
        signed |= {"reads": list(request.reads)} if request.reads else {}
        signed |= {"repeatable": list(request.repeatable)} if request.repeatable else {}
        signed |= {"allow_short_rules": True} if request.allow_short_rules else {}
        async with self.who.attempt(self.agent, act_id=token_id, **signed) as by:
            raw, claims = await tokens.issue(at, decision, request, token_id=token_id, by=by)
        tokens.write_token(self.file, raw)
        self._current, self.problem = (decision_id, kid, f"{raw}\n".encode()), None
        self._issued, self._backoff_ms = (claims.iss, claims.jti), range(0)
        self._fresh_ms = range(now_ms, now_ms + int(renewal_delay_s(self.ttl_s) * 1000))

    async def _is_spent(self, request: TokenRequest) -> bool:
        """Whether the token is nearly used up, or had too few uses left for a plan."""

        def read_journal(conn: Connection) -> bool:
            used = authority.token_uses(conn, *self._issued)
            return used >= request.uses * _SPENT_SHARE or (used > 0 and token_replays.was_refused(conn, *self._issued))

        return await self.who.at.store.read(read_journal)

    def _token_request(self, decision: DecisionRecord) -> TokenRequest:
        settings, client = self.who.at.config.settings, f"mcp-host:{self.agent}"
        # A decision that had ended at the time of an exclusion still names the system, and can be reinstated.
        excluded = agent_limits(self.who.at.config.home, self.agent).excluded
        decision = replace(decision, permissions=permissions_without(settings, decision.permissions, excluded))
        uses = self._uses_per_token(each.intent for each in decision.permissions)
        request = tokens.renewal_request(
            settings, decision, client, ttl_s=self.ttl_s, uses=uses, open_commands_max=OPEN_COMMANDS_MAX
        )
        request = replace(request, allow_short_rules=self.allow_short_rules and bool(settings.intent))
        return replace(request, allow_rules=self.allow_rules, reads=request.reads if self.read_scopes else ())

    def _uses_per_token(self, intents: Iterable[IntentName]) -> int:
        has_plans = any(str(each) in self.who.at.config.settings.intent for each in intents)
        return USES_PER_TOKEN * (_PLAN_FACTOR if has_plans else 1)

    def _budget_factor(self, intents: Iterable[IntentName]) -> int:
        return _WRAPPED_FACTOR if any(str(each) in self.who.at.catalog.servers for each in intents) else 1

    def _describe_renewal_failure(self, error: Exception, decision_id: str) -> str:
        if isinstance(error, IssueError) and error.field in ("agent", "client"):
            name = self.agent if error.field == "agent" else f"mcp-host:{self.agent}"
            return f"The {error.field} is revoked. To restore its access, run `remit reinstate {error.field} {name}`."
        if isinstance(error, IssueError) and error.code in _ENDED and error.field in (None, "decision"):
            again = f"`remit up --agent {self.agent} --new-access`"
            if error.code not in (IssueCode.DECISION_NOT_FOUND, IssueCode.DECISION_NOT_SIGNED):
                again += " or open the console's Access page"
            return f"Access {decision_id} {_ENDED[IssueCode(error.code)]}. To grant access again, run {again}."
        failure = as_failure(error)
        return f"{failure.message.rstrip('.')}. {failure.fix}"
