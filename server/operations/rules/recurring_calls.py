"""Derives a rule from an approved call, for a job that makes exactly that call again under new request IDs."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from capabilities.resources import AGENT_PREFIX
from execution.admin.operations import OperationRefused
from execution.catalog import ServerTool
from execution.core.calls.attachments import full_subject
from execution.core.calls.call_risks import why_no_rule_approves
from execution.core.calls.tools import intent_name
from execution.core.command import Command
from execution.core.states import ApprovalState
from execution.engine.approval.rule_approval import is_beyond_rules
from execution.policy.approval_rules import value_digest
from execution.policy.approvers import approvers_needed
from execution.policy.rule_facts import FactLimit, preview_facts
from execution.proposal import IntakeRefused
from server.operations.access.operation_errors import explain_refusals
from server.operations.rules.facts import limits_from_example
from server.operations.rules.fields import _usage_error
from server.operations.rules.scope import server_tool
from server.permissions.person_limits import bot_agent
from server.runtime.installation import Installation

DAILY_COUNT: Final = 2
"""The default budget. Yesterday's run still counts when today's begins, because the period is rolling."""
_APPROVED: Final = (ApprovalState.APPROVED, ApprovalState.CONSUMED)
_NO_CEILING: Final = (
    "The call has no ceiling, such as `rows_max`, so it runs only while it changes exactly as much as it says."
)


@dataclass(frozen=True, kw_only=True)
class RecurringCall:
    """An approved call. `ceilings` has the highest values that its arguments allow for some of its `facts`."""

    root: Command
    tool: ServerTool
    arguments: Mapping[str, Any]
    facts: Mapping[str, Any]
    ceilings: Mapping[str, int]

    @property
    def intent(self) -> str:
        """The rule's subject."""
        return intent_name(self.root)

    @property
    def tool_input(self) -> dict[str, Any]:
        """What the job must send."""
        place = {"place": self.root.site} if len(self.tool.places) > 1 else {}
        return {**place, "arguments": self.arguments}

    @property
    def warnings(self) -> tuple[str, ...]:
        """What the signer may not expect."""
        return (_NO_CEILING,) if self.tool.ceilings and not self.ceilings else ()

    def terms(self, name: str, chosen_limits: Sequence[FactLimit], reason: str) -> dict[str, Any]:
        """Return the `RuleTerms` that the call decides. Each of `chosen_limits` replaces that fact's own limit."""
        limits = {limit.name: limit for limit in limits_from_example(self.tool, self.facts)}
        for fact, ceiling in self.ceilings.items():
            if fact in limits:
                # The call's own fact can be above its ceiling, as when it includes cascades.
                limits[fact] = FactLimit(name=fact, ranges=[[0, max(ceiling, self.facts.get(fact, 0))]])
        limits |= {limit.name: limit for limit in chosen_limits}
        pinned = [each for each in self.arguments if each not in self.tool.labels]
        return {
            "same": {each: value_digest(name, self.arguments[each]) for each in pinned},
            "free": sorted(self.tool.labels),
            "preview": [limit.signed() for limit in limits.values()],
            "request_ids": True,
            "reason": f"The same call as {self.root.command_id}. {reason}".strip(),
        }


def bot_for_cron(at: Installation, agents: Sequence[str]) -> str | None:
    """Return the name of a bot among the agents that accepts rules, and has a key with which `remit call` signs in."""
    for name, client in at.config.settings.client.items():
        is_covered = client.owner and AGENT_PREFIX + bot_agent(client.owner, name) in agents
        if is_covered and client.allow_rules and not client.secret_sha256:
            return name
    return None


async def load_recurring_call(at: Installation, command_id: str) -> RecurringCall:
    """Raises CommandFailed unless the command was approved, and a rule could approve it again."""
    async with explain_refusals():
        saga = await at.status.saga(command_id)
        if saga is None:
            raise OperationRefused("unknown_command")
    root = saga.root
    tool = server_tool(at, intent_name(root))
    if tool is None or is_beyond_rules(root):
        fix = "Name a single call of a database, a cluster or a wrapped server, which is no plan or undo."
        raise _usage_error(f"A rule cannot come from {command_id}.", fix)
    if not saga.approvals or saga.approvals[-1].state not in _APPROVED:
        fix = f"Run `remit status {command_id}`. If it waits, approve it first."
        raise _usage_error(f"{command_id} is not approved.", fix)
    subject = full_subject(saga, saga.approvals[-1])
    if subject is None:
        raise _usage_error(f"The arguments of {command_id} were erased or archived.", "Name a later run of the job.")
    obstacle = why_no_rule_approves(root.command_type, subject)
    if approvers_needed(saga) > 1:
        obstacle = "it needs several approvers"
    if obstacle:
        problem = f"No rule can approve a call like {command_id}, because {obstacle}."
        raise _usage_error(problem, "A person must approve each run.")
    arguments = subject["arguments"]["arguments"]
    try:
        ceilings = tool.ceilings(arguments) if tool.ceilings else {}
    except IntakeRefused:
        raise _usage_error(
            f"{tool.name} no longer accepts the arguments of {command_id}.", "Propose it again."
        ) from None
    facts = preview_facts(subject) or {}
    return RecurringCall(root=root, tool=tool, arguments=arguments, facts=facts, ceilings=ceilings)
