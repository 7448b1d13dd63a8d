"""Tells an approver that rejecting one proposal would suspend approval rules for the agent's other calls."""

from __future__ import annotations

from functools import partial
from typing import Final

from capabilities.details import RULE_OR_HUMAN
from execution.core._plans.groups import is_group, listed_calls
from execution.core.command import Command, parse_params
from execution.engine.rule_approval import REJECTION_MS, _rules_covering, rule_permission
from execution.policy._draft_rules import rule_subject
from execution.policy.approval_rules import ApprovalRule, RuleState
from execution.store._access import authority
from execution.store.connection import Connection
from server.installation import Installation

_DAY_MS: Final = 86_400_000


async def suspension_warning(at: Installation, root: Command) -> str:
    """Return the sentences to show before a rejection, or an empty string if it would suspend no rule."""
    tools = _tools_without_key(at, root)
    if not tools:
        return ""
    suspended = await at.store.read(partial(_tools_under_rules, root, tools, at.clock.now_ms()))
    if not suspended:
        return ""
    agent = root.principal.removeprefix("agent:")
    return (
        f"Rejecting this or requesting changes suspends approval rules for all calls of {', '.join(suspended)} by "
        f"{agent}, until a person approves one or {REJECTION_MS // _DAY_MS} days pass. "
        "To stop only this proposal, cancel it instead, on its timeline page or with `remit cancel`."
    )


def _tools_without_key(at: Installation, root: Command) -> list[str]:
    """Where a tool declares a key, a rejection concerns only that object."""
    if not is_group(root):
        return [rule_subject(root)] if parse_params(root.params)["plan"].get("by_arguments") else []
    tools = set()
    for call in listed_calls(root):
        intent = at.catalog.intents.get(call["intent"])
        if intent is not None and at.catalog.server_tool(intent) is not None and not intent.revised_by:
            tools.add(call["definition"].lower())
    return sorted(tools)


def _tools_under_rules(root: Command, tools: list[str], now_ms: int, conn: Connection) -> list[str]:
    details, _ = authority.details_and_risk(conn, root.command_id, root.decision_id)
    found = []
    for tool in tools:
        permission = rule_permission(details, f"propose_{tool}")
        rules = [rule for rule in _rules_covering(conn, tool) if _can_approve(rule, root.principal, permission)]
        if any(rule.state(conn, now_ms) is RuleState.ACTIVE for rule in rules):
            found.append(tool)
    return found


def _can_approve(rule: ApprovalRule, agent: str, permission: str | None) -> bool:
    if permission is None or (rule.terms.agents and agent not in rule.terms.agents):
        return False
    return permission == RULE_OR_HUMAN or rule.is_short_for(agent)
