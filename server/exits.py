"""Exit codes, and the error type that the command line and the console report to operators."""

from enum import IntEnum
from typing import Final

WHICH_COMMAND: Final = (
    "Run `remit ls` to list command IDs (cmd_…). To use another home, pass --home DIR or set REMIT_HOME."
)
"""Advice for an unknown command ID."""
NEW_TOKEN: Final = "Issue a new one with `remit token issue --agent NAME --out FILE`."  # noqa: S105 (advice)
"""Advice for an invalid or expired token."""


class ExitCode(IntEnum):
    """Exit codes. REVIEW, APPROVAL and UNKNOWN are answers of `status` and `why`."""

    OK = 0
    FAILED = 1
    USAGE = 2
    AUTH = 4
    REVIEW = 5
    APPROVAL = 6
    UNKNOWN = 7


class CommandFailed(Exception):
    """A failed command: a stable error code, a one-line message and a suggested fix."""

    def __init__(self, code: str, message: str, fix: str = "", exit_code: ExitCode = ExitCode.FAILED) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.fix = fix
        self.exit_code = exit_code
