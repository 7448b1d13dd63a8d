"""The time at which an approver wants a change to run.

It is part of the signed statement. It also precedes the signature's text, so that it goes wherever the signature is
copied, as to a plan's calls. Changing or removing it makes the signature invalid.
"""

import re
from typing import Final

from execution.core.command import Approval

_TIMED_SIGNATURE: Final = re.compile(r"at\.([1-9][0-9]{0,13})\.(.+)")


def timed_signature(run_at_ms: int, signature: str) -> str:
    """Join a time and the signature of a statement that includes it."""
    return f"at.{run_at_ms}.{signature}"


def split_run_time(signature: str) -> tuple[int | None, str]:
    """Return the time, if the approver chose one, and the signature itself."""
    match = _TIMED_SIGNATURE.fullmatch(signature)
    if match is None:
        return None, signature
    return int(match[1]), match[2]


def run_time_ms(approval: Approval) -> int | None:
    """Return the latest time that an approver chose, because none of them agreed to an earlier one than their own."""
    times_ms = (split_run_time(signature)[0] for _, signature in approval.given)
    return max(filter(None, times_ms), default=None)
