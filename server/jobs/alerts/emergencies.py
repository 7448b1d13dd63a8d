"""Alerts everyone about each emergency approval, without waiting for the next digest."""

from typing import Final

from execution.ports.alerts import Alert
from execution.store.approvals import emergencies
from execution.store.approvals.emergencies import EmergencyApproval
from server.jobs.alert_readers import about_command
from server.runtime.installation import Installation

KIND: Final = "approval.emergency"


async def emergency_alerts(at: Installation) -> list[Alert]:
    """Return an alert for each emergency approval that no worker has reported yet, and record them as sent."""
    if not await at.store.read(emergencies.unalerted):
        return []
    claimed = await at.store.transact(emergencies.claim_unalerted, locks=emergencies.LOCKS)
    with_reason = at.config.settings.alerts.titles
    return [about_command(_alert(each, with_reason=with_reason), at.store, each.root_id) for each in claimed]


def _alert(emergency: EmergencyApproval, *, with_reason: bool) -> Alert:
    return Alert(
        kind=KIND,
        summary=f"{emergency.person} approved their own change with emergency access",
        lines=("It stays in the inbox until a colleague has reviewed it.",),
        pages=(("Review the change", "commands", emergency.root_id),),
        changes=(f"Reason: {emergency.reason}",) if with_reason else (),
    )
