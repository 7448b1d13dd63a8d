"""The results of a command's checks, for its review."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from execution.core.calls.attachments import full_receipt
from execution.core.command import Command, SagaState, parse_receipt
from execution.core.saga_outcome import StepOutcome, is_authors_saga, step_outcome
from execution.core.states import CommandKind


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckResult:
    """What one check found when it ran before the approval. `values` are those that an intent's own check has read."""

    name: str
    result: str
    checked_at_ms: int | None
    values: Mapping[str, Any]


def check_results(saga: SagaState) -> tuple[CheckResult, ...]:
    """Return the checks that have started, in order. `saga` is unsealed."""
    approval_gates = {approval.command_id for approval in saga.approvals}
    results = []
    for row in saga.members:
        if row.kind is not CommandKind.GATE or row.command_id in approval_gates or row.started_at_ms is None:
            continue
        results.append(
            CheckResult(
                name=row.command_type,
                result=_describe_result(saga, row),
                checked_at_ms=row.completed_at_ms or row.started_at_ms,
                values=_values_read(saga, row),
            )
        )
    return tuple(results)


def _describe_result(saga: SagaState, row: Command) -> str:
    outcome = step_outcome(saga, row)
    if outcome is StepOutcome.STANDING:
        # A gate keeps the code of a finding that an operator accepted.
        return "accepted by an operator" if row.error_code else "passed"
    return "failed" if outcome is StepOutcome.FAILED else "not finished"


def _values_read(saga: SagaState, row: Command) -> Mapping[str, Any]:
    """A preview is left out, because the page shows it with the request."""
    if not row.receipt or not is_authors_saga(saga):
        return {}
    data = full_receipt(saga, parse_receipt(row.receipt)).data
    is_preview = any(name.startswith("remit_") for name in data)
    return {} if is_preview else data
