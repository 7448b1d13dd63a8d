"""The engine's settings and their defaults. Durations are in seconds."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from execution.core.calls.preview_limit import CEILING_S
from execution.core.decisions.outage import RETRY_WINDOW_S
from execution.core.retry import RetryPolicy
from execution.core.windows import NONE, FreezeWindows


@dataclass(frozen=True, slots=True, kw_only=True)
class TenantQuotas:
    """Limits for all agents of a tenant together, regardless of their tokens. Days are UTC days."""

    open_commands: int
    proposals_per_day: int
    content_bytes_per_day: int


@dataclass(frozen=True, slots=True, kw_only=True)
class EngineSettings:
    """Engine timings and limits.

    absent_fresh_s: the maximum age of the lookup before a fence. looks: the limit and backoff for lookups of an unknown
    outcome. retry_window_s: how long a step waits out an outage. held_poll_s: how often a held command is checked;
    operator actions wake it at once. spread_s: jitter for commands that wait for the same system. slots: sagas running
    at once, not counting those that wait for a system. claims_max: claims without progress before quarantine.
    spacing_s: by site, the minimum interval between scheduled publications. windows: freeze windows. quotas: None for
    no limits. relay_s: how often the outbox is checked for lost bus messages. observe_deadline_s: how long a preview,
    check or lookup may go without progress. preview_ceiling_s: how long it may take in all. traced_systems: the
    intents and systems that get a proposal's trace context.
    """

    lease_s: float = 30.0
    renew_s: float = 10.0
    sweep_s: float = 1.0
    relay_s: float = 5.0
    slots: int = 64
    sweep_batch: int = 10_000
    absent_fresh_s: float = 5.0
    looks: RetryPolicy = RetryPolicy(attempts_max=12, base_s=0.5, cap_s=60.0)
    held_poll_s: float = 300.0
    lock_poll_s: float = 1.0
    spread_s: float = 2.0
    claims_max: int = 12
    refences_max: int = 5
    observe_deadline_s: float = 15.0
    preview_ceiling_s: float = CEILING_S
    review_owner: str = "operators"
    spacing_s: Mapping[str, float] = field(default_factory=dict)
    windows: FreezeWindows = NONE
    quotas: TenantQuotas | None = None
    retry_window_s: float = RETRY_WINDOW_S
    traced_systems: frozenset[str] = frozenset()

    def __post_init__(self) -> None:
        if not 0 < self.renew_s < self.lease_s:
            raise ValueError("renew_s must be positive and less than lease_s")
