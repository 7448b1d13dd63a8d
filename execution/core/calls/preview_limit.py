"""The result of a preview that runs out of time on a system that is up. Unlike an outage, waiting does not end that."""

from typing import Final

from _remit.error_codes import ErrorCode

CEILING_S: Final = 1_800.0
"""The default for how long one preview, check or lookup may take while it makes progress."""
TOO_LARGE: Final = ErrorCode.TOO_LARGE_TO_PREVIEW
TOO_LARGE_MESSAGE: Final = (
    "It is too large or too slow to preview within the time limit. Split it into smaller changes."
)
