"""What a tenant's agents may take together, however many tokens and decisions they have between them."""

from __future__ import annotations

from typing import Final

from execution.admission.new_saga import Incoming
from execution.proposal import IntakeRefused
from execution.settings import Quotas
from execution.store import usage
from execution.store.connection import Connection
from execution.store.usage import DAY_MS, Taken

OPEN_AGAIN_S: Final = 300.0
"""When to ask again whether an earlier command has ended: that is mostly a matter of people."""


def taken_by(conn: Connection, incoming: Incoming, quotas: Quotas, now_ms: int) -> Taken:
    """What the tenant has taken before this proposal; reads only. An operator's own is counted and never refused: who
    takes down what a flood brought must not wait for its end.

    Raises IntakeRefused: quota_open_commands, quota_proposals, quota_content.
    """
    taken = usage.taken(conn, incoming.proposer.tenant, open_max=quotas.open_commands, now_ms=now_ms)
    if incoming.proposer.operator:
        return taken
    tomorrow_s = (DAY_MS - now_ms % DAY_MS) / 1000
    if taken.open_now >= quotas.open_commands:
        raise _refused("quota_open_commands", quotas.open_commands, OPEN_AGAIN_S)
    if taken.proposals >= quotas.proposals_per_day:
        raise _refused("quota_proposals", quotas.proposals_per_day, tomorrow_s)
    if taken.content_bytes + incoming.content_bytes > quotas.content_bytes_per_day:
        raise _refused("quota_content", quotas.content_bytes_per_day, tomorrow_s)
    return taken


def _refused(code: str, limit: int, retry_after_s: float) -> IntakeRefused:
    return IntakeRefused(code, limit=limit, retryable=True, retry_after_s=retry_after_s)
