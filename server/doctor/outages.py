"""Reports the conditions of the systems, as the inbox and the agents see them."""

from collections.abc import Sequence
from functools import partial

from _remit.error_codes import ErrorCode
from execution.ports import Severity, Symptom
from execution.views.waits.conditions import WEBHOOK_FAILING, Condition
from server.doctor.report import FAILING, WAITING
from server.runtime.conditions.current import current_conditions
from server.runtime.installation import Installation


async def recorded_conditions(at: Installation) -> list[Condition]:
    """Return the conditions according to the journal."""
    return await at.store.read(partial(current_conditions, at.catalog, at.clock.now_ms()))


def condition_symptoms(conditions: Sequence[Condition]) -> list[Symptom]:
    """These are warnings, because the cause may have been corrected since a worker last tried."""
    symptoms = []
    for condition in conditions:
        code = ErrorCode.SYSTEM_CHANGED if condition.is_usable else FAILING
        if condition.code == WEBHOOK_FAILING:
            code = WEBHOOK_FAILING
        detail = f"{condition.summary}. {condition.details}".strip()
        fix = condition.fix
        if condition.steps:
            code = WAITING
            detail += f" Steps waiting: {condition.steps}."
            fix += f" For details, run `remit status {condition.example}`."
        symptoms.append(Symptom(code=code, severity=Severity.WARNING, detail=detail, fix=fix))
    return symptoms
