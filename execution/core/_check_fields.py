"""The fields of a check's result that the engine and the approval screens read."""

from typing import Final

DIFF_FIELD: Final = "remit_diff"
"""The diff for the approver."""
