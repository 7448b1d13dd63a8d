"""Checks that a surviving worker records every response it received, even after losing its lease."""

from __future__ import annotations

from execution.core.command import receipt_of
from execution.simulation.environment import Environment
from execution.simulation.monitors.witness import Law
from execution.simulation.network import Request


def told_by_senders(at: Environment) -> None:
    """Check that senders recorded their late sends and the receipts they received."""
    for request, attempt in at.witness.late:
        filed = at.witness.attempts[attempt.attempt_id].sent_late
        at.witness.expect(
            Law.LATE_IS_FILED,
            filed or not _lives(request),
            f"{request.operation} was sent late, but not recorded as late",
        )
    for request, receipt in at.world.log.heard:
        sent = at.witness.sender(request.number)
        known = None if sent is None else at.witness.attempts.get(sent.attempt_id)
        if known is None or not _lives(request):
            continue  # the sender died before recording it, or the journal was restored
        kept = known.receipt is not None and receipt_of(known.receipt).resource_id == receipt.resource_id
        what = f"{request.operation} {request.key} returned a receipt, but its attempt is {known.settlement}"
        at.witness.expect(Law.RECEIPTS_KEPT, kept, what)


def _lives(request: Request) -> bool:
    return request.process is not None and request.process.alive
