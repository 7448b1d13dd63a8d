"""Tenant quotas, which apply across all agents, tokens and decisions."""

from typing import Final

from execution.admission.new_saga import PlannedProposal
from execution.proposal import IntakeRefused
from execution.settings import TenantQuotas
from execution.store.access import usage
from execution.store.access.usage import DAY_MS, QuotaUsage
from execution.store.connection import Connection

OPEN_AGAIN_S: Final = 300.0
"""The retry delay for the open-command quota. It is long because open commands mostly wait for people."""


def check_quotas(conn: Connection, incoming: PlannedProposal, quotas: TenantQuotas, now_ms: int) -> QuotaUsage:
    """Return the tenant's usage before this proposal, or raise IntakeRefused if a quota is reached.

    An operator's proposal is counted but never refused, so that articles can be withdrawn during a flood.
    """
    taken = usage.read_quota_usage(conn, incoming.proposer.tenant, open_max=quotas.open_commands, now_ms=now_ms)
    if incoming.proposer.operator:
        return taken
    tomorrow_s = (DAY_MS - now_ms % DAY_MS) / 1000
    if taken.open_now >= quotas.open_commands:
        raise _quota_error("quota_open_commands", quotas.open_commands, OPEN_AGAIN_S)
    if taken.proposals >= quotas.proposals_per_day:
        raise _quota_error("quota_proposals", quotas.proposals_per_day, tomorrow_s)
    if taken.content_bytes + incoming.content_bytes > quotas.content_bytes_per_day:
        raise _quota_error("quota_content", quotas.content_bytes_per_day, tomorrow_s)
    return taken


def _quota_error(code: str, limit: int, retry_after_s: float) -> IntakeRefused:
    return IntakeRefused(code, limit=limit, retryable=True, retry_after_s=retry_after_s)
