"""Recognizes the result of a write that the server made only after Remit had stopped reading."""

from typing import Final, Protocol, runtime_checkable

from execution.core.calls.readings import CURRENT, Readings, is_same_state
from execution.core.calls.undo import STILL_PENDING
from execution.intents.watch import AnyContext, Watch

_NOT_EXACT: Final = (
    "The server only accepted the call, and Remit cannot confirm that the object now has exactly the approved values. "
    "The undo could overwrite someone's edit."
)


@runtime_checkable
class _ComparesFields(Protocol):
    def shows_only_write(self, ctx: AnyContext, before: Readings, now: Readings) -> bool: ...


def late_write_obstacle(watch: Watch, ctx: AnyContext, before: Readings, now: Readings) -> str:
    """Return why `now` cannot stand for the state that the write left, or an empty string."""
    if is_same_state(before, now):
        return STILL_PENDING
    if isinstance(watch, _ComparesFields):
        is_exact = watch.shows_only_write(ctx, before, now)
    else:
        is_exact = _has_proposed_value(watch, ctx, before, now)
    return "" if is_exact else _NOT_EXACT


def _has_proposed_value(watch: Watch, ctx: AnyContext, before: Readings, now: Readings) -> bool:
    """A lookup is not enough, because it may still hold after someone's edit."""
    if before.keys() != {CURRENT} or before[CURRENT].missing or now[CURRENT].missing:
        return False
    if now[CURRENT].is_absent:
        return watch.shows_write(ctx, before, now)
    _, proposed = watch.sides(ctx, before[CURRENT])
    return proposed is not None and bool(now[CURRENT].value == proposed)
