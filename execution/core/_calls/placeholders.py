"""What Remit puts in place of a secret, and the warning for a call that sends it to a value that Remit cannot read."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

from execution.core._calls.check_fields import DIFF_FIELD
from execution.core._calls.tools import wrapped_tool_name

MASK: Final = "[redacted]"
CREDENTIAL_MASK: Final = "[redacted:credential]"
WITHHELD: Final = "[withheld: the text contains a secret]"
ATTACHMENT_MASK: Final = "[withheld: the attachment contains a secret]"
MASKS: Final = (MASK, CREDENTIAL_MASK, WITHHELD, ATTACHMENT_MASK)


def has_cut_text(arguments: Any) -> bool:
    """Whether an argument has the form of a text that a read has shortened."""
    from execution.text._cut_text import is_cut_copy  # a list of commands does not need these
    from execution.text._text_pairs import texts_in

    return any(map(is_cut_copy, texts_in(arguments)))


def describe_placeholder(arguments: Any) -> str:
    """Return a warning if the arguments have a mask or a shortened text, and otherwise an empty string."""
    text = str(arguments)
    if mask := next((mask for mask in MASKS if mask in text), ""):
        return f"The arguments contain {mask}, which stands for a secret. One that it replaces is lost for good."
    if has_cut_text(arguments):
        return "The arguments contain a text that a read has cut. If it replaces the whole, the rest is lost for good."
    return ""


def unchecked_placeholder(command_type: str, arguments: Any, results: Iterable[Mapping[str, Any]]) -> str:
    """Like `describe_placeholder` for an intent whose checks did not compare the call with the stored value.

    The call of a wrapped tool was refused instead, unless an operator has allowed masks.
    """
    if wrapped_tool_name(command_type) or any(DIFF_FIELD in data for data in results):
        return ""
    return describe_placeholder(arguments)
