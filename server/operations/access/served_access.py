"""Decides the scope of the access under which `remit up` serves an agent.

Access that `remit up` gave covers everything that is configured, apart from the excluded systems. Access that an
operator opened and chose with --access covers only what it names. A renewal changes neither kind into a wider one.
"""

import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from functools import partial

import jwt

from _remit.error_codes import ErrorCode
from capabilities.access_limits import AccessLimits
from capabilities.details import grant_action_named
from capabilities.issuer import DecisionRecord, RiskClass
from execution.core.events import canonical
from execution.store.access import authority
from execution.store.access.authority import RENEWS, StoredDecision
from execution.store.access.renewals import access_end_ms
from execution.store.commands import acts
from execution.text.timestamps import format_timestamp
from execution.views.waits.access_end import UP_EVIDENCE, is_served_by_up
from server.configuration.loader import load_config
from server.configuration.roles import OperatorVerb
from server.configuration.system_limits import known_systems, require_known_systems
from server.configuration.up_limits import ChosenScope, agent_limits, update_limits
from server.exits import CommandFailed, ExitCode
from server.operations.access import tokens
from server.operations.access.access import latest_renewal, serve_decision, served_decisions
from server.operations.access.enough_approvers import check_enough_approvers
from server.operations.access.narrowing import close_wider_access
from server.operations.access.read_grants import DEFAULT_SCOPES, as_decision_resources, listed_reads, offered_reads
from server.operations.access.signing import ActingOperator
from server.operations.access.system_scope import (
    missing_systems,
    permissions_of,
    permissions_without,
    with_systems,
    without_systems,
)
from server.permissions.operators import known_operators
from server.runtime.installation import Installation


@dataclass(frozen=True, slots=True)
class Revision:
    """The result of a change of systems. `decision_id` is None if the agent has no open access."""

    decision_id: str | None = None
    earlier_id: str = ""
    closed_ids: Sequence[str] = ()


async def sign_and_open(who: ActingOperator, agent: str, decision: StoredDecision) -> None:
    """Sign and record a decision."""
    opening = replace(who, verb=OperatorVerb.DECISION_OPEN)
    await opening.sign_and_record(agent, act_id=decision.decision_id, **tokens.signed_decision_fields(decision))
    await who.at.store.transact(partial(authority.open_decision, decision=decision))


def full_access(who: ActingOperator, agent: str, read_scopes: tuple[str, ...], days: float) -> StoredDecision:
    """Build a decision for everything that is configured. It has no budget yet."""
    intents = tuple(map(grant_action_named, who.at.config.settings.grants()))
    wanted = tokens.DecisionScope(
        agent=agent, intents=intents, evidence=(UP_EVIDENCE,), unpublish=True, read_scopes=read_scopes
    )
    return tokens.build_decision(who.at, wanted, by=who.by, tokens=0, uses=0, days=days)


async def chosen_scope(at: Installation, agent: str) -> ChosenScope | None:
    """Return the scope to which an operator has limited the agent, if any. Raises CommandFailed if it is unknown."""
    decision, is_signed = await _served_decision(at, agent)
    if decision and is_signed:
        return _scope_if_chosen(decision)
    recorded = agent_limits(at.config.home, agent).chosen
    if recorded is None and decision and canonical(UP_EVIDENCE) not in decision.evidence:
        problem = f"Access {decision.decision_id} has no valid signature, so its limits cannot be renewed."
        fix = (
            f"Run `remit access open` as before and `remit up --agent {agent} --access ID`. "
            "To give the agent everything instead, use --full-access."
        )
        raise CommandFailed("decision_not_signed", problem, fix, ExitCode.AUTH)
    return recorded


async def record_chosen_scope(at: Installation, agent: str) -> None:
    """Save the scope of the agent's current decision among its limits."""
    decision, is_signed = await _served_decision(at, agent)
    if decision and is_signed:
        update_limits(at.config.home, agent, chosen=_scope_if_chosen(decision))


def within_chosen_scope(at: Installation, decision: StoredDecision, chosen: ChosenScope) -> StoredDecision:
    """Give a new decision this scope, and no later end than its --until. Raises CommandFailed."""
    decision = replace(decision, **chosen.model_dump())
    until_s = AccessLimits.of_decision(json.loads(chosen.resources)).until_s
    if until_s is None:
        return decision
    if until_s * 1000 <= at.clock.now_ms():
        problem = f"This access was given with --until, and ended at {format_timestamp(until_s * 1000)}."
        fix = "Choose other access with --access, or give the agent everything with --full-access."
        raise CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)
    return replace(decision, valid_until_ms=min(decision.valid_until_ms, until_s * 1000))


def with_reads(at: Installation, decision: StoredDecision, scopes: Collection[str], *, adds: bool) -> StoredDecision:
    """Remove the decision's reads if there are no scopes, or with `adds`, add those of the scopes."""
    resources = json.loads(decision.resources)
    if not scopes:
        reads = as_decision_resources(listed_reads(resources))
        resources = [each for each in resources if each not in reads]
    elif adds:
        resources += as_decision_resources(offered_reads(at.catalog, permissions_of(decision), scopes))
    return replace(decision, resources=canonical(list(dict.fromkeys(resources))))


async def open_renewal(who: ActingOperator, agent: str, decision: StoredDecision) -> Sequence[str]:
    """Open the decision that follows the agent's current one. Return the IDs that this closed. Raises CommandFailed."""
    _check_approvers(who, agent, decision)
    earlier, is_signed = await _served_decision(who.at, agent)
    if is_served_by_up(decision) or not (earlier and is_signed):
        await sign_and_open(who, agent, _with_link(decision, None))
        return ()
    if (decision.intents, decision.resources) == (earlier.intents, earlier.resources):
        await sign_and_open(who, agent, _with_link(decision, earlier))
        return ()
    await sign_and_open(who, agent, _with_link(decision, None))
    return await _close_replaced(who, agent, decision, earlier)


def describe_kept_limits(at: Installation, agent: str, decision: StoredDecision, excluded: Collection[str]) -> str:
    """Say which limits new access has kept, and how to lift them. Return "" if there are none."""
    if is_served_by_up(decision) and not excluded:
        return ""
    sentences = [f"Kept the limits of {agent}, which --full-access lifts."]
    if missing := missing_systems(at.config.settings, permissions_of(decision)):
        advice = f"To add one, run `remit access include NAME --agent {agent}`."
        sentences.append(f"Not granted: {', '.join(missing)}. {advice}")
    return " ".join(sentences)


async def add_new_servers(who: ActingOperator, agent: str, read_scopes: tuple[str, ...]) -> str | None:
    """Open a copy of the current decision that also covers newly wrapped servers. Return its ID, if there are any."""
    current = await _open_served_decision(who.at, agent)
    if current is None or not is_served_by_up(current):
        return None
    names = [name for name in who.at.catalog.servers if name not in json.loads(current.intents)]
    offer = full_access(who, agent, read_scopes, days=0)
    offer = without_systems(who.at.config.settings, offer, agent_limits(who.at.config.home, agent).excluded)
    wider = with_systems(current, offer, names)
    if wider == current:
        return None
    _check_approvers(who, agent, wider, granted=current)
    copy = _copy(who, agent, wider)
    await sign_and_open(who, agent, _with_link(copy, None))
    return copy.decision_id


async def exclude_systems(who: ActingOperator, agent: str, systems: Collection[str]) -> Revision:
    """Take the systems from the agent, and keep them out of its later access. Raises CommandFailed."""
    at = who.at
    _require_known(at, systems)
    excluded = agent_limits(at.config.home, agent).excluded.union(systems)
    update_limits(at.config.home, agent, excluded=excluded)  # first, so that no later token has them after a crash
    current = await _open_served_decision(at, agent)
    if current is None:
        return Revision()
    return await _serve_revision(who, agent, without_systems(at.config.settings, current, excluded), current)


async def include_systems(who: ActingOperator, agent: str, systems: Collection[str]) -> Revision:
    """Give the agent the systems, within its other limits. Raises CommandFailed."""
    at = who.at
    limits = agent_limits(at.config.home, agent)
    _require_known(at, set(systems) - limits.excluded)
    excluded = limits.excluded.difference(systems)
    current = await _open_served_decision(at, agent)
    is_chosen = await chosen_scope(at, agent) is not None
    if current is None and is_chosen:
        fix = f"Renew it with `remit up --agent {agent} --new-access`, and run this again."
        raise CommandFailed(ErrorCode.USAGE, f"The access of {agent} has ended.", fix, ExitCode.USAGE)
    may_read = not limits.no_reads
    if current and is_chosen:
        may_read = bool(listed_reads(json.loads(current.resources)))
    everything = full_access(who, agent, DEFAULT_SCOPES if may_read else (), days=0)
    offer = without_systems(at.config.settings, everything, excluded)
    _check_offered(at, agent, systems, offer, excluded)
    if current is None:
        update_limits(at.config.home, agent, excluded=excluded)
        return Revision()
    if is_chosen:
        resources = [each for each in json.loads(offer.resources) if each != tokens.UNPUBLISH]
        offer = replace(offer, resources=canonical(resources))
    wider = with_systems(current, offer, systems)
    _check_approvers(who, agent, wider, granted=current)
    update_limits(at.config.home, agent, excluded=excluded)
    return await _serve_revision(who, agent, wider, current)


def check_not_excluded(at: Installation, agent: str, decision: DecisionRecord) -> None:
    """Raise CommandFailed if the decision covers a system that was taken from the agent."""
    for system in sorted(agent_limits(at.config.home, agent).excluded):
        if permissions_without(at.config.settings, decision.permissions, (system,)) != decision.permissions:
            problem = f"Access {decision.dec} covers {system}, which is excluded for {agent}."
            fix = f"Choose access without it, or first run `remit access include {system} --agent {agent}`."
            raise CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)


async def is_issued_by_hand(at: Installation, agent: str) -> bool:
    """Whether `remit token issue` wrote the token in the file that `remit up` would write for the agent."""
    try:
        raw = (at.config.home / "tokens" / agent).read_bytes().strip()
        token_id = str(jwt.decode(raw, options={"verify_signature": False}).get("jti"))
    except FileNotFoundError, jwt.InvalidTokenError:
        return False
    issued = await at.store.read(lambda conn: acts.find(conn, token_id))
    if issued is None or issued.verb != OperatorVerb.TOKEN_ISSUE:
        return False
    terms = json.loads(issued.what)
    if "when_spent" in terms:  # only `remit up` renews a token when it is spent
        return not terms["when_spent"]
    # The acts of the first releases do not say so, but name the access that `remit up` serves.
    served_id = served_decisions(at.config.home).get(agent)
    return not (terms.get("watch") and served_id is not None and terms.get("decision") == served_id)


async def check_token_is_replaceable(at: Installation, agent: str) -> None:
    """Raise CommandFailed if replacing the agent's token would lift the limits that it was issued with."""
    if await is_issued_by_hand(at, agent):
        problem = f"The token of {agent} comes from `remit token issue`, so `remit up` leaves it and its limits alone."
        fix = (
            "Renew or change it with `remit token issue`. To replace it, choose other access with --access, or run "
            f"`remit up --agent {agent} --full-access` to give the agent everything."
        )
        raise CommandFailed("token_issued_by_hand", problem, fix, ExitCode.USAGE)


async def _served_decision(at: Installation, agent: str) -> tuple[StoredDecision | None, bool]:
    """Return the agent's current decision, and whether its signature is valid."""
    served_id = served_decisions(at.config.home).get(agent)
    if served_id is None:
        return None, False
    decision_id = await latest_renewal(at, agent, served_id)
    decision, act = await at.store.read(
        lambda conn: (authority.find_decision(conn, decision_id), acts.find(conn, decision_id))
    )
    operators = known_operators(load_config(at.config.home).settings)
    try:
        return decision, decision is not None and tokens.is_signed(decision, act, operators)
    except ValueError:  # a malformed row must not prevent the new access that replaces it
        return decision, False


async def _open_served_decision(at: Installation, agent: str) -> StoredDecision | None:
    """Only this may be copied, because a copy of ended access would be open again."""
    decision, is_signed = await _served_decision(at, agent)
    if decision is None or not is_signed:
        return None
    closings = await at.store.read(
        lambda conn: acts.acts_on_subject(conn, decision.decision_id, OperatorVerb.DECISION_CLOSE)
    )
    end_ms = await at.store.read(lambda conn: access_end_ms(conn, decision.decision_id))
    return decision if end_ms and end_ms > at.clock.now_ms() and not closings else None


def _scope_if_chosen(decision: StoredDecision) -> ChosenScope | None:
    return None if is_served_by_up(decision) else ChosenScope.model_validate(decision)


def _copy(who: ActingOperator, agent: str, decision: StoredDecision) -> StoredDecision:
    """The copy ends at the same time, and has used as much of the same budget."""
    new = tokens.build_decision(
        who.at, tokens.DecisionScope(agent=agent, intents=()), by=who.by, tokens=0, uses=0, days=0
    )
    return replace(
        decision,
        decision_id=new.decision_id,
        opened_by=new.opened_by,
        opened_at_ms=new.opened_at_ms,
        policy_hash=new.policy_hash,
    )


def _with_link(decision: StoredDecision, renewed: StoredDecision | None) -> StoredDecision:
    """Name the decision that this one renews. `remit up` follows such links, so they never lead to another scope."""
    evidence = [each for each in json.loads(decision.evidence) if not each.startswith(RENEWS)]
    if renewed is not None:
        evidence.append(RENEWS + renewed.decision_id)
    return replace(decision, evidence=canonical(evidence))


async def _serve_revision(
    who: ActingOperator, agent: str, revised: StoredDecision, current: StoredDecision
) -> Revision:
    if revised == current:  # earlier access can still be wider
        closed = await close_wider_access(who, agent, chosen_id=current.decision_id, replaced_id=current.decision_id)
        return Revision(current.decision_id, current.decision_id, closed)
    copy = _copy(who, agent, revised)
    await sign_and_open(who, agent, _with_link(copy, None))
    serve_decision(who.at.config.home, agent, copy.decision_id)
    await record_chosen_scope(who.at, agent)
    return Revision(copy.decision_id, current.decision_id, await _close_replaced(who, agent, copy, current))


async def _close_replaced(
    who: ActingOperator, agent: str, decision: StoredDecision, earlier: StoredDecision
) -> Sequence[str]:
    """Nothing marks chosen access as served, so a later exclusion could not find it if it stayed open."""
    return await close_wider_access(
        who,
        agent,
        chosen_id=decision.decision_id,
        replaced_id=earlier.decision_id,
        closes_replaced=not is_served_by_up(earlier),
    )


def _check_approvers(
    who: ActingOperator, agent: str, decision: StoredDecision, granted: StoredDecision | None = None
) -> None:
    """Check the places that are configured, and that `granted` does not cover already."""
    known = json.loads(granted.resources) if granted else []
    intents = []
    places = set()
    for permission in permissions_of(decision):
        added = {each.split("/")[1] for each in permission.resources if each not in known}
        if added and permission.intent in who.at.config.settings.grants():
            intents.append(permission.intent)
            places |= added
    wanted = tokens.DecisionScope(
        agent=agent, intents=tuple(intents), site=tuple(sorted(places)), risk=RiskClass(decision.risk_class)
    )
    check_enough_approvers(who.at, wanted, (who.by,))


def _require_known(at: Installation, systems: Collection[str]) -> None:
    require_known_systems(systems, {*known_systems(at.config.settings), *at.config.settings.grants()})


def _check_offered(
    at: Installation, agent: str, systems: Collection[str], offer: StoredDecision, excluded: Collection[str]
) -> None:
    """Raise CommandFailed if a system is part of another that stays excluded, as a site is of `publish`."""
    missing = missing_systems(at.config.settings, permissions_of(offer))
    if blocked := [each for each in systems if each in missing]:
        problem = f"{blocked[0]} belongs to a system that is excluded for {agent}."
        fix = f"Include that too. It is among: {', '.join(sorted(excluded))}."
        raise CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)
