"""Runs the checks of an added step's intent before the article's approval is requested.

A failed check only warns, because the publication or an earlier step may make it pass. All run again at its turn.
"""

from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import asdict, dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final

from _remit.timeouts import timeout
from execution.admission.new_saga import PlannedProposal
from execution.articles.added_steps.earlier_writes import EarlierWrites
from execution.core.calls.attachments import opened_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.risk_kinds import Risk
from execution.core.command import Command, StepContext
from execution.core.definition import CheckFinding, CheckGate
from execution.core.outcomes import CannotTell, Receipt
from execution.core.plans.projection import active_projection, projecting
from execution.core.plans.step_baselines import Baseline, StepFinding
from execution.core.root_context import root_context
from execution.core.stale_reads.replacements import collecting_replacements
from execution.ports import Ports

if TYPE_CHECKING:
    from execution.engine.leased_saga import WorkerContext

CHECKS_S_MAX: Final = 5.0
"""How long a step's system can delay the article's approval request."""
_UNCHECKED: Final = "Its checks could not be completed now. They run again before it is sent."


@dataclass(frozen=True, slots=True)
class StepProblems:
    """The values for the fields of `ShownStep` with the same names."""

    losses: list[str] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)
    risks: list[list[str]] = field(default_factory=list)
    baselines: dict[str, dict[str, Any]] = field(default_factory=dict)


async def check_step(
    env: WorkerContext, article: Command, step: PlannedProposal, *, has_samples: bool = False
) -> StepProblems:
    """Return what the step's checks find now. An outage is not waited out.

    has_samples: some arguments only stand for the results of earlier steps, so a failed read means nothing.
    """
    problems = StepProblems()
    # Steps run after their plan, so the previews of its later calls must not see what a step would write.
    with projecting("proposal") if active_projection() else nullcontext():
        try:
            async with timeout(CHECKS_S_MAX):
                await _run_checks(env, article, step, problems, has_samples=has_samples)
        except TimeoutError:
            problems.doubts.append(_UNCHECKED)
    return replace(problems, doubts=[]) if has_samples else problems


async def run_check(
    env: WorkerContext, command_type: str, gate: CheckGate[Ports], context: StepContext
) -> tuple[tuple[CheckFinding, ...] | Receipt | CannotTell, StepFinding | None]:
    """Return the result of a step's check, and its finding if that is a receipt."""
    with collecting_replacements(is_for_step=True) as reported:
        result = await env.performer.check(gate, context)
    if not isinstance(result, Receipt):
        return result, None
    finding = StepFinding(
        intent=command_type,
        arguments=context.params.get("arguments"),
        data=opened_receipt(result).data,
        replacements=reported[-1] if reported else None,
    )
    return result, finding


async def _run_checks(
    env: WorkerContext, article: Command, step: PlannedProposal, problems: StepProblems, *, has_samples: bool
) -> None:
    """Stop at the first check that does not pass, because later ones can use its result."""
    definition = step.intent.definition
    site = step.proposal.site
    writes = EarlierWrites(store=env.store, article=article, system=step.intent.object_kind, place=site)
    receipts: dict[str, Receipt] = {}
    for gate in definition.parts:
        if not isinstance(gate, CheckGate) or not gate.when(step.plan.params):
            continue
        context = replace(root_context(article, env.installation, step.plan.params, receipts), site=site, generation="")
        found, finding = await run_check(env, definition.name, gate, context)
        if isinstance(found, Receipt):
            assert finding is not None
            receipts[gate.name] = found
            if not has_samples or PreviewData.of(finding.data).state_digest:
                warnings = await writes.without_own_losses(finding, finding.risks())
                labels = finding.labels_of_loss(warnings, has_undo=step.intent.undo is not None)
                _record(problems, gate.name, finding, [*warnings, *labels])
        elif isinstance(found, CannotTell):
            problems.doubts.append(_UNCHECKED)
            return
        elif found:
            failure = f"It is not sent as long as its check {found[0].code} fails, which it does now."
            problems.doubts.append(f"{failure} {found[0].detail}".strip())
            return


def _record(problems: StepProblems, gate: str, finding: StepFinding, risks: Sequence[Risk]) -> None:
    if warning := PreviewData.of(finding.data).warning:
        problems.losses.append(str(warning))  # an article's status has only these
    problems.risks.extend([risk.kind.value, risk.text] for risk in risks)
    problems.baselines[gate] = asdict(Baseline.of(finding, risks))
