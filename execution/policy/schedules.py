"""The authority that an approval gives to a schedule beyond the grant (see `execution.core.decisions.schedules`).

It replaces only the grant's expiry. Revocations, freezes, the token's scope and policy changes apply as before.
"""

import json
from typing import Final

from execution.core.command import Command, SagaState
from execution.core.decisions.schedules import long_schedule_of
from execution.core.states import ApprovalState
from execution.policy.approvers import approval_problem
from execution.policy.people import Approvers
from execution.text.timestamps import format_timestamp

FIELD: Final = "authorized_until"
_GIVEN: Final = (ApprovalState.APPROVED, ApprovalState.CONSUMED)


def signed_terms(root: Command) -> dict[str, str]:
    """Return the fields that a long schedule adds to the approval's subject."""
    schedule = long_schedule_of(root)
    return {} if schedule is None else {FIELD: format_timestamp(schedule.until_ms)}


def approved_until_ms(saga: SagaState, approvers: Approvers) -> int:
    """Return until when a validly signed approval lets the steps run without the grant, or 0."""
    schedule = long_schedule_of(saga.root)
    if schedule is None:
        return 0
    valid = (
        each for each in saga.approvals if each.state in _GIVEN and approval_problem(each, saga, approvers) is None
    )
    signed = any(json.loads(each.subject).get(FIELD) == format_timestamp(schedule.until_ms) for each in valid)
    return schedule.until_ms if signed else 0
