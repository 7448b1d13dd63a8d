"""Marks a finished write whose system has lost its own record of it, as after a restore from a backup."""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.command import Command, SagaState
from execution.core.states import State

LOST: Final = ErrorCode.EFFECT_VANISHED
DIVERGED: Final = ErrorCode.DIVERGED
"""Marks a finished step about which an audit has reported any other finding, until a review takes that over."""
GONE: Final = ErrorCode.EARLIER_STEP_GONE
"""Marks a step before the pivot that someone has reversed while its command waited. The other steps still stand."""


def is_lost_step(row: Command) -> bool:
    """A step that was verified again since is no longer lost."""
    return row.state is State.SUCCESS and row.error_code == LOST and row.verified_at_ms is None


def is_gone_step(row: Command) -> bool:
    """Whether the latest lookup during a review found the finished step's effect missing."""
    return row.state is State.SUCCESS and row.error_code == GONE


def is_lost(saga: SagaState) -> bool:
    """Whether the latest audit, or the lookup for a retry, found the command's write missing."""
    return any(map(is_lost_step, saga.members))
