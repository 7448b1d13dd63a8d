"""Applies the limits on writes: after a preview, so that nobody is asked in vain, and again at the fence."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from capabilities.access_limits import NO_LIMITS
from execution.core.calls.attachments import opened_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.command import Command, parse_params
from execution.core.definition import CheckFinding
from execution.core.outcomes import Receipt
from execution.core.root_kinds import Kind, Role
from execution.policy.people import system_of, systems_of
from execution.policy.write_limits import OUTSIDE_ACCESS, TABLES_PARAMETER, limit_problem, token_tables
from execution.store.errors import FenceRefusalReason, FenceRefused

if TYPE_CHECKING:  # commands that only read a status import this module
    from execution.admission.groups import StoredCall
    from execution.engine.leased_saga import WorkerContext


class OutsideAccess(FenceRefused):
    """The limits do not allow the write. `problem` is for the agent."""

    def __init__(self, problem: str) -> None:
        super().__init__(FenceRefusalReason.OUT_OF_SCOPE)
        self.problem = problem


async def command_limit_problem(env: WorkerContext, root: Command, checks: Iterable[Receipt]) -> str | None:
    """Return why the command may not write, or None. A plan's rollback only reverses what was allowed."""
    if root.saga_kind is Kind.PLAN or root.role is Role.ROLLBACK:
        return None
    of_person, of_token = await env.limits_of(root), parse_params(root.params).get(TABLES_PARAMETER, {})
    if of_person == NO_LIMITS and not of_token:
        return None
    now_s, receipts = env.clock.now_ms() // 1000, list(checks)
    problems = (limit_problem(system, of_token, of_person, receipts, now_s) for system in sorted(systems_of(root)))
    return next(filter(None, problems), None)


async def preview_limit_finding(env: WorkerContext, root: Command, check: Receipt) -> CheckFinding | None:
    """Return the finding that ends the command if this check is a preview of something that it may not change."""
    check = opened_receipt(check)
    if PreviewData.of(check.data).facts_json is None:
        return None
    problem = await command_limit_problem(env, root, [check])
    return CheckFinding(code=OUTSIDE_ACCESS, where=root.object_id, message=problem, is_final=True) if problem else None


async def call_limit_problem(
    env: WorkerContext, group: Command, call: StoredCall, definition: str, checks: Iterable[Receipt]
) -> str | None:
    """Like `command_limit_problem`, for a call of a plan that is not a command yet."""
    system, of_token = system_of(definition, call.proposal.site), token_tables(call.proposer.details)
    receipts = map(opened_receipt, checks)
    return limit_problem(system, of_token, await env.limits_of(group), receipts, env.clock.now_ms() // 1000)
