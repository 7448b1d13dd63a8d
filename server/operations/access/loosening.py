"""Records a notice when a rule is added, or an agent's token starts to accept rules."""

from dataclasses import replace
from typing import Final

from execution.core.principals import PERSON
from execution.policy.approval_rules import ApprovalRule, RuleState, parse_rules
from execution.store.approvals import loosening_log
from execution.store.approvals.loosening_log import Loosening
from execution.store.commands import acts
from execution.store.connection import Connection
from execution.text.timestamps import format_timestamp
from server.runtime.installation import Installation

SAME_AGENT_MS: Final = 86_400_000
"""A script may open a decision for each job, so one agent's tokens get at most one notice in this time."""
_RULE: Final = "rule"
_ENDINGS: Final = {
    RuleState.REVOKED: "it was revoked",
    RuleState.EXPIRED: "it expired",
    RuleState.RESTORED: "the journal was restored",
}


def record_rule(conn: Connection, rule: ApprovalRule) -> None:
    """Call this in the transaction that stores the rule."""
    act = rule.act
    text = _describe_rule(rule, RuleState.ACTIVE)
    advice = f"To end it, run `remit rule revoke {rule.terms.name}`."
    loosening_log.add(conn, Loosening(kind=_RULE, subject=act.act_id, at_ms=act.at_ms, text=text, advice=advice))


def ended_rule_notice(conn: Connection, notice: Loosening, now_ms: int) -> Loosening | None:
    """Return what to show instead of a notice whose rule has ended, or None for any other notice.

    The notice is not dropped, because whoever added a rule could then hide it by revoking it.
    """
    act = acts.find(conn, notice.subject) if notice.kind == _RULE else None
    rule = next(iter(parse_rules(act)), None) if act else None
    if rule is None:
        return None
    state = rule.state(conn, now_ms)
    return replace(notice, text=_describe_rule(rule, state), advice="") if state in _ENDINGS else None


def _describe_rule(rule: ApprovalRule, state: RuleState) -> str:
    act = rule.act
    terms = rule.terms
    signed_with = "a passkey" if act.signature.startswith("passkey.") else "the key file"
    agents = ", ".join(agent.removeprefix("agent:") for agent in terms.agents) or "any agent"
    covered = "new drafts" if terms.drafts else act.subject
    added = f'The rule "{terms.name}" was added with {signed_with} of {act.by.removeprefix(PERSON)}.'
    if state in _ENDINGS:
        return f"{added} It covered {covered} for {agents} until {_ENDINGS[state]}."
    return f"{added} It approves {covered} for {agents} until {format_timestamp(terms.until_ms)}."


async def record_token(at: Installation, agent: str, decision_id: str, by: str) -> None:
    """Record a token that accepts all rules. Renewals under the same decision get no further notice."""
    now_ms = at.clock.now_ms()
    notice = Loosening(
        kind="token",
        subject=agent,
        decision_id=decision_id,
        at_ms=now_ms,
        text=(
            f"The agent {agent.removeprefix('agent:')} got a token from {by.removeprefix(PERSON)} under which "
            "rules can approve its proposals (--allow-rules)."
        ),
        advice=f"To end that, run `remit access close {decision_id}`.",
    )

    def is_reported(conn: Connection) -> bool:
        earlier = (each for each in loosening_log.load(conn) if (each.kind, each.subject) == ("token", agent))
        return any(each.decision_id == decision_id or 0 <= now_ms - each.at_ms < SAME_AGENT_MS for each in earlier)

    def record(conn: Connection) -> None:
        if not is_reported(conn):
            loosening_log.add(conn, notice)

    if not await at.store.read(is_reported):
        await at.store.transact(record, locks=loosening_log.LOCKS)
