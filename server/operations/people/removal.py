"""Ends a person's access, and removes the person.

Every step finds its work in the journal and skips what has already ended, so an interrupted removal can be run again.
Decisions are closed rather than revoked, so that a change that is past its pivot can finish. No step needs a signature,
because each only takes authority away.
"""

from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from _remit.error_codes import ErrorCode
from capabilities.revocation import RevocationKind, RevocationScope, token_scope
from capabilities.token import LIFETIME_S_MAX
from execution.admin.operations import OperationRefused
from execution.core.command import Command, SagaState
from execution.core.events import canonical
from execution.core.person import person_of, requester_of
from execution.core.principals import PERSON
from execution.core.states import Phase
from execution.policy.approval_rules import RuleState, parse_rules
from execution.policy.restrictions import ITSELF
from execution.store.access import authority, people, refresh_tokens
from execution.store.commands import acts, registry
from execution.store.connection import Connection
from server.configuration.loader import load_settings_as_written
from server.configuration.removed_people import public_keys
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.operations.access import tokens
from server.operations.access.operation_errors import explain_refusals
from server.operations.people.invitations import cancel_invitation, cancel_invitations_by
from server.operations.people.operator_config import remove_operator
from server.permissions.agent_owners import AgentOwners, agent_of
from server.runtime.installation import Installation


@dataclass(slots=True, kw_only=True)
class Ended:
    """What was ended.

    Attributes:
        account: Whether the person was deleted from the configuration, which ends their passkeys and sessions.
        invited: The people whose unconfirmed invitations from this person were cancelled.
        proposals: Their commands that were cancelled.
        running: Their commands that are past the point at which they could be cancelled.
        approvals: Other people's commands whose unused approval by this person was withdrawn.
        unsigned_agents: Other people's agents whose access this person signed, and which now get no more tokens.
    """

    account: bool = False
    invitation: bool = False
    invited: list[str] = field(default_factory=list)
    agents: list[str] = field(default_factory=list)
    rules: list[str] = field(default_factory=list)
    proposals: list[str] = field(default_factory=list)
    running: list[str] = field(default_factory=list)
    approvals: list[str] = field(default_factory=list)
    unsigned_agents: list[str] = field(default_factory=list)

    def lines(self, name: str) -> list[str]:
        """Describe the removal of this person."""
        lines = [f"Removed {name}, with their passkeys and console sessions."] if self.account else []
        if self.invitation:
            lines.append(f"Cancelled the invitation for {name}.")
        lists = {
            "Agents whose access and tokens ended": self.agents,
            "People whose invitations ended": self.invited,
            "Rules revoked": self.rules,
            "Proposals cancelled": self.proposals,
            "Already under way, and not cancelled": self.running,
            f"Approved by {name}, and now waiting for another approver": self.approvals,
            f"Other people's agents that need new access, because {name} had signed it": self.unsigned_agents,
        }
        lines += [f"{label}: {', '.join(items)}" for label, items in lists.items() if items]
        if self.account and not any(lists.values()):
            lines.append("They had no agents, rules or waiting proposals.")
        return lines or [f"{name} was already removed, and nothing was left to end."]


async def remove_person(at: Installation, name: str, administrator: str = "") -> Ended:
    """Remove a person with everything that acts for them, or finish an earlier removal. Raises CommandFailed."""
    ended = Ended(account=name in load_settings_as_written(at.config.home).operator)
    reason = f"{name} was removed"
    if ended.account:
        remove_operator(at.config.home, name, dry_run=True)
    ended.invitation = await cancel_invitation(at, name)
    if ended.account:
        await _end_everything(at, name, reason, ended)  # first, so that an interruption leaves the person listed
        await remove_account(at, name, administrator)
    elif await removed_at_ms(at, name) is None and not await _has_left_traces(at, name):
        if ended.invitation:
            return ended
        fix = f"Nothing was changed. Use one of: {', '.join(sorted(at.config.settings.operator))}."
        raise CommandFailed("unknown_operator", f'Unknown person "{name}".', fix, ExitCode.AUTH)
    await _end_everything(at, name, reason, ended)  # they could still sign until their section was deleted
    return ended


async def remove_account(at: Installation, name: str, administrator: str = "") -> None:
    """Delete the person from remit.toml, after recording which agents were theirs. Raises CommandFailed."""
    remove_operator(at.config.home, name, dry_run=True)
    person = load_settings_as_written(at.config.home).operator[name]

    def record(conn: Connection) -> None:
        removal = people.Removal(
            name=name,
            at_ms=at.clock.now_ms(),
            aliases=person.aliases,
            decisions=tuple(each.decision_id for each in decisions_of(at, name, conn)),
            keys=public_keys(person),
        )
        people.record_removal(conn, at.ids.new("act"), removal, by=ITSELF, administrator=administrator)

    await at.store.transact(record)
    remove_operator(at.config.home, name, by=administrator and PERSON + administrator)


async def removed_at_ms(at: Installation, name: str) -> int | None:
    """Return when a person of this name was last removed, if ever."""
    removals = await at.store.read(people.removals)
    return max((each.at_ms for each in removals if each.name == name), default=None)


def decisions_of(at: Installation, name: str, conn: Connection) -> list[authority.StoredDecision]:
    """Return all decisions for the person's agents, whoever signed them."""
    owners = AgentOwners.load(at.config.settings, conn)
    every = people.all_decisions(conn, at.tenant)
    return [each for each in every if agent_of(each) and owners.of_decision(each) == name]


def agents_signed_for_others(at: Installation, name: str, conn: Connection) -> list[str]:
    """Return the names of other people's agents whose open access depends on this person's signature."""
    decisions = _signed_for_others(at, name, decisions_of(at, name, conn), conn)
    return sorted({agent_of(each) for each in decisions})


def _signed_for_others(
    at: Installation, name: str, own: list[authority.StoredDecision], conn: Connection
) -> list[authority.StoredDecision]:
    signed = (each for each in people.all_decisions(conn, at.tenant) if each.opened_by == PERSON + name)
    return [each for each in signed if agent_of(each) and each not in own and is_open(each, at.clock.now_ms())]


def is_open(decision: authority.StoredDecision, now_ms: int) -> bool:
    """Whether the decision is neither closed nor expired."""
    return decision.closed_at_ms is None and decision.valid_until_ms > now_ms


async def _has_left_traces(at: Installation, name: str) -> bool:
    """Recognize a person whose section was deleted by hand."""
    return await at.store.read(lambda conn: people.has_commands(conn, name) or bool(decisions_of(at, name, conn)))


async def end_access(at: Installation, name: str, *, reason: str) -> Ended:
    """End the person's agents, rules, waiting proposals and unused approvals. The configuration is not changed."""
    ended = Ended()
    await _end_everything(at, name, reason, ended)
    return ended


async def _end_everything(at: Installation, name: str, reason: str, ended: Ended) -> None:
    closed = await at.store.transact(partial(_end_authority, at, name, reason))
    ended.invited += await cancel_invitations_by(at, name, also_on_server=True)
    ended.agents += closed.agents
    ended.rules += closed.rules
    ended.unsigned_agents += closed.unsigned_agents
    ended.running.clear()
    owners = await at.store.read(partial(AgentOwners.load, at.config.settings))
    async with explain_refusals():
        for root_id in await at.store.read(partial(people.unfinished_root_ids, tenant=at.tenant)):
            saga = await at.store.read(partial(registry.load_saga, root_id=root_id))
            if saga.root.role.is_in_plan or saga.root.ending is not None:
                continue  # a call follows its plan
            if await at.store.read(partial(_requester, owners, saga.root)) == name:
                await _cancel(at, root_id, reason, ended)
            elif _has_unused_approval(saga, name):
                await _withdraw_approval(at, root_id, reason, ended)


def _end_authority(at: Installation, name: str, reason: str, conn: Connection) -> Ended:
    now_ms = at.clock.now_ms()
    own = decisions_of(at, name, conn)
    for_others = _signed_for_others(at, name, own, conn)
    for decision in (*own, *for_others):
        if is_open(decision, now_ms):
            authority.close_decision(conn, decision.decision_id, by=ITSELF, now_ms=now_ms)
            _record_act(at, conn, OperatorVerb.DECISION_CLOSE, decision.decision_id, reason=reason)
        refresh_tokens.disconnect(conn, decision.decision_id)
    for scope in _recent_tokens(at, {each.decision_id for each in own}):
        _revoke(at, conn, scope, reason)
    agents = {agent_of(each) for each in own if is_open(each, now_ms)}
    return Ended(
        agents=sorted(agents | _revoke_external_agents(at, conn, name, reason)),
        rules=_revoke_rules(at, conn, name, {tokens.agent_subject(agent_of(each)) for each in own}, reason),
        unsigned_agents=sorted({agent_of(each) for each in for_others}),
    )


def _recent_tokens(at: Installation, decision_ids: set[str]) -> list[RevocationScope]:
    """Return the tokens that could still query a command's status. A signed-in client's end with its refresh token."""
    since_s = at.clock.now_ms() // 1000 - LIFETIME_S_MAX
    issued = (each for each in tokens.read_issued_log(tokens.issued_log_file(at)) if each.get("dec") in decision_ids)
    return [
        token_scope(tenant=at.tenant, iss=at.config.settings.gateway.issuer, jti=each["jti"])
        for each in issued
        if each["exp"] > since_s and not each["client_id"].startswith(refresh_tokens.CLIENT_PREFIX)
    ]


def _revoke_external_agents(at: Installation, conn: Connection, name: str, reason: str) -> set[str]:
    """Revoke the person's agents whose decisions Remit cannot close, and return their names."""
    owners = AgentOwners.load(at.config.settings, conn)
    revoked = set()
    for agent in people.externally_issued_agents(conn, at.tenant):
        scope = RevocationScope(tenant=at.tenant, kind=RevocationKind.AGENT, value=agent)
        if owners.of_external_agent(agent) == name and _revoke(at, conn, scope, reason):
            revoked.add(agent.removeprefix("agent:"))
    return revoked


def _revoke(at: Installation, conn: Connection, scope: RevocationScope, reason: str) -> bool:
    key = authority.revocation_key(scope)
    is_new = authority.restrict(conn, key, reason=reason, by=ITSELF, now_ms=at.clock.now_ms())
    if is_new:
        _record_act(at, conn, OperatorVerb.REVOKE, key, reason=reason)
    return is_new


def _revoke_rules(at: Installation, conn: Connection, name: str, agents: set[str], reason: str) -> list[str]:
    """Revoke the rules that the person signed or that cover only their agents, and return their names."""
    now_ms = at.clock.now_ms()
    in_use = [each for each in people.all_decisions(conn, at.tenant) if is_open(each, now_ms)]
    unused = agents - {tokens.agent_subject(agent_of(each)) for each in in_use}
    revoked = []
    for rule in parse_rules(*acts._recent_rule_acts(conn)):
        is_for_them = bool(rule.terms.agents) and unused.issuperset(rule.terms.agents)
        if (rule.act.by == PERSON + name or is_for_them) and rule.state(conn, now_ms) is RuleState.ACTIVE:
            _record_act(at, conn, OperatorVerb.RULE_REVOKE, rule.act.act_id, name=rule.terms.name, reason=reason)
            revoked.append(rule.terms.name)
    return revoked


def _record_act(at: Installation, conn: Connection, verb: OperatorVerb, subject: str, **what: str) -> None:
    act = acts.OperatorAct(
        act_id=at.ids.new("act"), verb=verb, subject=subject, by=ITSELF, at_ms=at.clock.now_ms(), what=canonical(what)
    )
    acts.record(conn, act)


def _requester(owners: AgentOwners, root: Command, conn: Connection) -> str:
    """Return who wants the command to run. A colleague's undo of the person's change is that colleague's."""
    return requester_of(root) or person_of(root) or owners.of_agent(conn, root.principal, root.decision_id)


async def _cancel(at: Installation, root_id: str, reason: str, ended: Ended) -> None:
    try:
        await at.operations().cancel(root_id, operator=ITSELF, reason=reason, if_restored=True)
    except OperationRefused as error:
        if error.code == ErrorCode.TOO_LATE:
            ended.running.append(root_id)
        elif error.code != ErrorCode.ALREADY_ENDED:
            raise
    else:
        ended.proposals.append(root_id)


def _has_unused_approval(saga: SagaState, name: str) -> bool:
    approval = saga.approval_pending_or_given()
    return saga.root.phase is Phase.PRE_PIVOT and approval is not None and PERSON + name in dict(approval.given)


async def _withdraw_approval(at: Installation, root_id: str, reason: str, ended: Ended) -> None:
    with suppress(OperationRefused):  # a worker has just voided the approval, or will at the fence
        await at.operations().unapprove(root_id, operator=ITSELF, reason=reason)
        ended.approvals.append(root_id)
