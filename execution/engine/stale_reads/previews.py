"""Runs the comparison with an agent's reads for a command that a worker has leased."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from execution.core.command import StepContext
from execution.core.decisions.stale_approvals import OUTDATED, WAIVED
from execution.core.definition import CheckGate
from execution.core.outcomes import Receipt
from execution.core.root_kinds import Role
from execution.ports import Ports

if TYPE_CHECKING:
    from execution.core.stale_reads.replacements import Replacements
    from execution.engine.leased_saga import LeasedSaga
    from execution.engine.stale_reads.check import CheckResult, ReadCheck


def read_check_of(leased: LeasedSaga) -> ReadCheck | None:
    """Return the check for the command's next preview, or None if the home has no system that agents read."""
    if not leased.env.catalog.servers:
        return None
    from execution.engine.stale_reads.check import ReadCheck  # only workers of such homes load this

    approvals = leased.saga.approvals
    is_requested = bool(approvals) and approvals[-1].reason in (OUTDATED, WAIVED)
    return ReadCheck(leased.env, leased.saga.root, is_repeated=bool(approvals), is_requested=is_requested)


async def check_with_reads(
    leased: LeasedSaga, gate: CheckGate[Ports], context: StepContext, earlier: Receipt | None = None
) -> CheckResult:
    """Run a check, and compare what its write replaces with the agent's reads, or with its article's page.

    earlier: the result that this one replaces, with which the values are compared too.
    """
    if leased.saga.root.role is Role.ADDED_STEP:
        return await leased.env.hooks.follow_ups.check(leased, gate, context)
    check = read_check_of(leased)
    intent = leased.env.catalog.intents.get(leased.definition.intent)
    if check is None or intent is None:
        return await leased.env.performer.check(gate, context)
    if earlier is None:
        return await check.run(intent, gate, context)
    from execution.core.stale_reads.replacements import collecting_replacements
    from execution.engine.stale_reads.newer_values import with_newer_values

    with collecting_replacements() as reported:
        result: CheckResult = await leased.env.performer.check(gate, context)
    result = await check.apply(intent, context, result, reported)
    if isinstance(result, Receipt) and reported and not leased.saga.root.is_undo:
        return with_newer_values(earlier, result, reported[-1], context)
    return result


async def compare_with_reads(
    leased: LeasedSaga, context: StepContext, result: Receipt, reported: Sequence[Replacements]
) -> CheckResult:
    """Make that comparison for a check that has run already."""
    check = read_check_of(leased)
    if check is None:
        return result
    return await check.apply(leased.env.catalog.intents[leased.definition.intent], context, result, reported)
