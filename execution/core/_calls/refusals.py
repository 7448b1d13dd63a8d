"""The reasons for which a check refuses a write although the object has not changed."""

from __future__ import annotations

from typing import Final

NOT_UTF8: Final = "text_not_utf8"
MASK_WRITTEN_BACK: Final = "mask_replaces_secret"
CUT_TEXT: Final = "cut_text"
TWO_SPELLINGS: Final = "two_names_for_one_object"
CONTEXT_SWITCHED: Final = "context_switched"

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
    TWO_SPELLINGS: (
        "An earlier call of the plan reaches the same object, or moves its folder, under another name. Spell the path "
        "in the same way in every call, for example as an absolute path without links."
    ),
}
"""The message for each code."""
