"""Tell a deleted object from one that a lagging replica does not have yet.

Both look missing. A step that deletes something therefore trusts only the response to its own write, and a step that
needs a missing object looks again before it opens a review.
"""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.command import StepContext
from execution.core.outcomes import Absent, Foreign, LookupResult, Present

_GONE: Final = frozenset({"gone", "deleted"})


def accept_missing_with_receipt(seen: LookupResult, context: StepContext, *steps: str) -> LookupResult:
    """Treat a missing post as done only if the step has a receipt, stored under one of the names in `steps`."""
    vanished = isinstance(seen, Present) and seen.receipt.data.get("status") in _GONE
    return Absent() if vanished and not context.receipts.keys() & set(steps) else seen


def found_no_trace(seen: LookupResult) -> bool:
    """Whether the lookup found no trace of the post, which is also how a stale read sees a new one."""
    return isinstance(seen, Absent) or (
        isinstance(seen, Foreign) and seen.code == ErrorCode.GONE and seen.receipt is None
    )
