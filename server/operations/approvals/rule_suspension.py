"""Tells people that rejecting one proposal suspends approval rules for the agent's other calls of that tool."""

from collections.abc import Mapping
from functools import partial
from typing import Final

from capabilities.details import RULE_OR_HUMAN
from execution.core.command import Command, parse_params
from execution.core.plans.groups import listed_calls
from execution.core.root_kinds import Kind
from execution.engine.approval.rule_approval import REJECTION_MS, _rules_covering, rule_permission
from execution.policy.approval_rules import ApprovalRule, RuleState
from execution.policy.draft_rules import rule_subject
from execution.store.access import authority
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects import tool_calls
from execution.text.phrases import OffPage, join_phrases
from execution.text.timestamps import format_timestamp
from server.runtime.installation import Installation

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
    warning = (
        f"Rejecting this or requesting changes suspends approval rules for all calls of {', '.join(suspended)} by "
        f"{agent}, until a person approves one or {REJECTION_MS // _DAY_MS} days pass. "
        "To stop only this proposal, cancel it instead, on its timeline page"
    )
    return join_phrases((warning, OffPage(" or with `remit cancel`"), "."), "")


def read_suspensions(at: Installation, conn: Connection) -> dict[tuple[str, str], int]:
    """Return when each suspension ends by itself, by agent and tool."""
    now_ms = at.clock.now_ms()
    rejections = tool_calls.recent_rejections(conn, since_ms=now_ms - REJECTION_MS)
    ends: dict[tuple[str, str], int] = {}
    for root_id, rejected_ms in rejections:
        root = registry.find(conn, root_id)
        if root is None or root.tenant != at.tenant:
            continue
        # The engine counts from a plan's rejection, and from the proposal of a single call.
        ends_ms = (rejected_ms if root.saga_kind is Kind.PLAN else root.created_at_ms) + REJECTION_MS
        for tool in _tools_without_key(at, root):
            is_longer = ends_ms > ends.get((root.principal, tool), now_ms)
            if is_longer and not tool_calls.was_approved_after(conn, root, tool.upper(), rejected_ms):
                ends[root.principal, tool] = ends_ms
    return ends


def suspension_notices(rule: ApprovalRule, suspensions: Mapping[tuple[str, str], int]) -> list[str]:
    """Return a warning for each of those suspensions that concerns the rule."""
    tools = rule.terms.by_intent(rule.act.subject)
    notices = []
    for (agent, tool), ends_ms in sorted(suspensions.items()):
        if tool in tools and (not rule.terms.agents or agent in rule.terms.agents):
            notices.append(
                f"It is suspended for calls of {tool} by {agent.removeprefix('agent:')}, because a person rejected "
                f"one. It applies again once a person approves such a call, or at {format_timestamp(ends_ms)}."
            )
    return notices


def _tools_without_key(at: Installation, root: Command) -> list[str]:
    """Where a tool declares a key, a rejection concerns only that object."""
    if root.saga_kind is not Kind.PLAN:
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
