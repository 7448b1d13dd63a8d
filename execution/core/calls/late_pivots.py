"""Marks a command whose pivot took effect after it was given up. `decisions.late_pivot` ends such a command."""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.command import Command

LANDED_LATE: Final = ErrorCode.PIVOT_LANDED_LATE


def has_pivot_landed_late(root: Command) -> bool:
    """Whether the pivot was adopted. A command that has turned out to be whole no longer has this mark."""
    return root.error_code == LANDED_LATE
