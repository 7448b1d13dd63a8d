"""Finds letters of other alphabets that pass for Latin ones, in values such as paths and addresses."""

import re
import unicodedata
from collections.abc import Mapping
from typing import Any, Final

from server.operations.approvals.argument_layout import argument_blocks

_WARNINGS_MAX: Final = 10
_LOOKALIKES: Final = frozenset(
    "\u0430\u0435\u043e\u0440\u0441\u0443\u0445\u0455\u0456\u0458\u04bb\u04cf\u0501\u051b\u051d"  # Cyrillic
    "\u0405\u0406\u0408\u0410\u0412\u0415\u041a\u041c\u041d\u041e\u0420\u0421\u0422\u0425"
    "\u03bf\u03bd\u03c1\u03f2"  # Greek
    "\u0391\u0392\u0395\u0396\u0397\u0399\u039a\u039c\u039d\u039f\u03a1\u03a4\u03a5\u03a7"
    "\u0585\u057d\u0578\u0261"  # Armenian, and the IPA's g
)
_WORD: Final = re.compile(r"[^\W\d_]+")


def lookalike_warnings(arguments: Mapping[str, Any]) -> list[str]:
    """Check a call's short values. Long texts are content, which names nothing."""
    cells = (cell for block in argument_blocks(arguments) for row in block.rows for cell in row)
    return [f"In {cell}, {each}." for cell in cells for each in lookalike_letters(cell)][:_WARNINGS_MAX]


def lookalike_letters(text: str) -> list[str]:
    """Describe the letters that make a word look Latin although it is not. Words in other languages do not count."""
    if text.isascii() or not re.search("[A-Za-z]", text):
        return []
    foreign = {char for char in text if char.isalpha() and not char.isascii()}
    words = _WORD.findall(text)
    only_lookalikes = foreign <= _LOOKALIKES and " " not in text
    suspect = (word for word in words if only_lookalikes or re.search("[A-Za-z]", word))
    found = dict.fromkeys(char for word in suspect for char in word if char in _LOOKALIKES)
    return [f"{char} is U+{ord(char):04X} {unicodedata.name(char)}" for char in found]
