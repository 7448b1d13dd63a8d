"""The reasons for which a check refuses a write although the object has not changed since its preview.

Most concern the placeholders that a read puts for a secret or for the rest of a text. Those are defined here too.
After the others, the agent must read again.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.tools import wrapped_tool_name
from execution.core.command import Command, parse_params

MASK: Final = "[redacted]"
CREDENTIAL_MASK: Final = "[redacted:credential]"
WITHHELD: Final = "[withheld: the text contains a secret]"
ATTACHMENT_MASK: Final = "[withheld: the attachment contains a secret]"
MASKS: Final = (MASK, CREDENTIAL_MASK, WITHHELD, ATTACHMENT_MASK)

NOT_UTF8: Final = "text_not_utf8"
MASK_WRITTEN_BACK: Final = "mask_replaces_secret"
CUT_TEXT: Final = "cut_text"
TWO_SPELLINGS: Final = "two_names_for_one_object"
TEXT_NOT_FOUND: Final = "text_to_replace_not_found"
NUMBER_ROUNDED: Final = "number_rounded"
CONTEXT_SWITCHED: Final = ErrorCode.CONTEXT_SWITCHED

REFUSALS: Final = {
    CONTEXT_SWITCHED: (
        "The server was switched to another connection, context or project after this was proposed, by a tool or a "
        "restart. Check which one it uses now before you propose it again."
    ),
    NOT_UTF8: (
        "The current content is not valid UTF-8, so it was read with replacement characters (U+FFFD). This call would "
        "write them back and destroy the original characters. A person must convert it to UTF-8 or edit it by hand."
    ),
    MASK_WRITTEN_BACK: (
        "The current content has a secret that Remit masked when it was read, and this call would overwrite the "
        "secret with that mask. Change only the other lines, for example with an edit."
    ),
    CUT_TEXT: (
        "The new text is only the part that a read showed of a longer text, so this call would lose the rest. Change "
        "only the passage that differs, for example with an edit, or read every part or page and send the whole text."
    ),
    NUMBER_ROUNDED: (
        "A stored number has more digits than a 64-bit float holds, and this call would write it back rounded. Leave "
        "that field out, or send the exact number as a string."
    ),
    TEXT_NOT_FOUND: (
        "The text that this edit replaces will not be there at its turn, after the plan's earlier calls. Read the "
        "content again, and quote it as those calls leave it."
    ),
    TWO_SPELLINGS: (
        "An earlier call of the plan reaches the same object, or moves its folder, under another name. Spell the path "
        "in the same way in every call, for example as an absolute path without links."
    ),
}
"""The message for each code."""

BASED_ON: Final = "based_on"
"""The option of a proposal, and its key in a root's parameters: the IDs of the reads that the write was made from."""
CHANGED_SINCE_READ: Final = ErrorCode.CHANGED_SINCE_READ
BASED_ON_UNUSABLE: Final = ErrorCode.BASED_ON_UNUSABLE
READ_AGAIN: Final[dict[str, str]] = {
    CHANGED_SINCE_READ: "A value that it would replace has changed since the agent read it.",
    BASED_ON_UNUSABLE: "The reads in `based_on` have expired, are not the agent's, or do not show what it replaces.",
}
"""The message for each code."""
READ_AGAIN_ADVICE: Final = (
    "Read the named values again, redo your change on what you find so that the other edit is kept, and propose it "
    "again. Keep any request_id."
)


def has_cut_text(arguments: Any) -> bool:
    """Whether an argument has the form of a text that a read has shortened."""
    from execution.text.diffs.cut_text import is_cut_copy  # a list of commands does not need these
    from execution.text.diffs.text_pairs import texts_in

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
    if wrapped_tool_name(command_type) or any(PreviewData.of(data).diff is not None for data in results):
        return ""
    return describe_placeholder(arguments)


def based_on(root: Command) -> tuple[str, ...]:
    """Return the reads that the proposal named."""
    return tuple(parse_params(root.params).get(BASED_ON, ()))


def needs_new_read(root: Command) -> bool:
    """Whether the command has ended with a code of `READ_AGAIN`."""
    return root.is_terminal and root.ending == "failed" and root.error_code in READ_AGAIN
