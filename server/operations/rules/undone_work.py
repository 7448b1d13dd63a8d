"""Names the approval rules that let an agent make the changes that are being undone."""

from dataclasses import replace
from functools import partial

from execution.policy.approval_rules import RuleState
from execution.store.approvals.rule_usage import rule_id_of
from execution.store.objects.agent_writes import approval_ids
from execution.views.plans.work_undo import (
    WorkUndo,
)
from server.operations.rules.rules import list_rules
from server.runtime.installation import Installation


async def with_active_rules(at: Installation, work: WorkUndo) -> WorkUndo:
    """Add the rules that would approve the same changes again."""
    command_ids = [each.command_id for each in work.changes] + [each.command_id for each in work.stays]
    approvals = await at.store.read(partial(approval_ids, command_ids=command_ids))
    used = set(map(rule_id_of, approvals))
    active = [view.rule for view in await list_rules(at) if view.state is RuleState.ACTIVE]
    return replace(work, active_rules=tuple(rule.terms.name for rule in active if rule.act.act_id in used))
