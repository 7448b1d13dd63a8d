"""Checks that a surviving worker records every response it received, even after losing its lease."""

from execution.core.command import parse_receipt
from server.simulation.engine.environment import ScheduleEnvironment
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.network import SimulatedRequest


def check_late_results_recorded(at: ScheduleEnvironment) -> None:
    """Check that senders recorded their late sends and the receipts they received."""
    for request, attempt in at.witness.late:
        filed = at.witness.attempts[attempt.attempt_id].sent_late
        at.witness.expect(
            Invariant.LATE_IS_FILED,
            filed or not _sender_is_alive(request),
            f"{request.operation} was sent late, but not recorded as late",
        )
    for request, receipt in at.world.log.heard:
        sent = at.witness.sender(request.number)
        known = None if sent is None else at.witness.attempts.get(sent.attempt_id)
        if known is None or not _sender_is_alive(request):
            continue  # the sender died before recording it, or the journal was restored
        kept = known.receipt is not None and parse_receipt(known.receipt).resource_id == receipt.resource_id
        what = f"{request.operation} {request.key} returned a receipt, but its attempt is {known.settlement}"
        at.witness.expect(Invariant.RECEIPTS_KEPT, kept, what)


def _sender_is_alive(request: SimulatedRequest) -> bool:
    return request.process is not None and request.process.alive
