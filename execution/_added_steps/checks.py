"""Runs the checks of an added step's intent before the article's approval is requested.

A failed check only warns, because the publication or an earlier step may make it pass. All run again at its turn.
"""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from _remit.timeouts import timeout
from execution.admission.new_saga import PlannedProposal
from execution.core._calls.check_fields import PreviewData
from execution.core._plans.projection import active_projection, projecting
from execution.core._root_context import root_context
from execution.core.command import Command
from execution.core.definition import CheckGate
from execution.core.outcomes import CannotTell, Receipt

if TYPE_CHECKING:
    from execution.engine.leased_saga import WorkerContext

CHECKS_S_MAX: Final = 5.0
"""How long a step's system can delay the article's approval request."""
_UNCHECKED: Final = "Its checks could not be completed now. They run again before it is sent."


@dataclass(frozen=True, slots=True)
class StepProblems:
    """Sentences for `ShownStep.losses` and `ShownStep.doubts`."""

    losses: list[str] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)


async def check_step(env: WorkerContext, article: Command, step: PlannedProposal) -> StepProblems:
    """Return what the step's checks find now. An outage is not waited out."""
    problems = StepProblems()
    # Steps run after their plan, so the previews of its later calls must not see what a step would write.
    with projecting("proposal") if active_projection() else nullcontext():
        try:
            async with timeout(CHECKS_S_MAX):
                await _run_checks(env, article, step, problems)
        except TimeoutError:
            problems.doubts.append(_UNCHECKED)
    return problems


async def _run_checks(env: WorkerContext, article: Command, step: PlannedProposal, problems: StepProblems) -> None:
    """Stop at the first check that does not pass, because later ones can use its result."""
    receipts: dict[str, Receipt] = {}
    for gate in step.intent.definition.parts:
        if not isinstance(gate, CheckGate) or not gate.when(step.plan.params):
            continue
        context = root_context(article, env.installation, step.plan.params, receipts)
        found = await env.performer.check(gate, replace(context, site=step.proposal.site, generation=""))
        if isinstance(found, Receipt):
            receipts[gate.name] = found
            if warning := PreviewData.of(found.data).warning:
                problems.losses.append(str(warning))
        elif isinstance(found, CannotTell):
            problems.doubts.append(_UNCHECKED)
            return
        elif found:
            failure = f"It is not sent as long as its check {found[0].code} fails, which it does now."
            problems.doubts.append(f"{failure} {found[0].detail}".strip())
            return
