"""Find characters that are invisible or that make text read differently from what is stored.

Reported: control characters, direction controls, invisible letters and fillers, tag characters, stray joiners and
selectors, private-use and unassigned code points, and surrogates. Not reported, because ordinary text needs them: line
breaks, tabs, joiners inside emoji and in scripts that use them, the selector after an emoji, and the flags of England,
Scotland and Wales.
"""

import re
import unicodedata
from dataclasses import dataclass
from typing import Final

_BIDI: Final = frozenset("\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069")
_INVISIBLE: Final = frozenset(
    "\u00ad\u034f\u115f\u1160\u17b4\u17b5\u180b\u180c\u180d\u180e\u180f\u200b\u2060\u2061\u2062\u2063\u2064\u206a\u206b"
    "\u206c\u206d\u206e\u206f\u2800\u3164\ufeff\uffa0\ufff9\ufffa\ufffb"
)
_JOINERS: Final = frozenset("\u200c\u200d")
_TAGS: Final = range(0xE0000, 0xE0080)
_SELECTORS: Final = (range(0xFE00, 0xFE10), range(0xE0100, 0xE01F0))
_FLAGS: Final = re.compile(
    "\U0001f3f4(?:"
    + "|".join("".join(chr(0xE0000 + ord(c)) for c in name) for name in ("gbeng", "gbsct", "gbwls"))
    + ")\U000e007f"
)
_JOINING_SCRIPTS: Final = (range(0x0600, 0x1000), range(0x1780, 0x1800), range(0x1800, 0x1900))
"""Arabic to Myanmar with the Indic scripts between them, Khmer, Mongolian: their words contain joiners."""
_KINDS: Final = {"Cc": "control", "Cs": "surrogate", "Co": "private", "Cn": "unassigned", "Zl": "separator"} | {
    "Zp": "separator",
    "Cf": "invisible",
}
_UNUSUAL: Final = re.compile(r"[^\n\r\t -~]")
_MISLEADING: Final = re.compile(rf"[\x00-\x1f\x7f-\x9f\u2028\u2029\U000e0000-\U000e007f{''.join(sorted(_BIDI))}]")
_BREAKS: Final = frozenset("\n\r\t")
"""Normal in an article, but not in a single-line field."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SuspiciousCharacter:
    """One invisible character. kind: bidi, control, invisible, joiner, private, selector, separator, surrogate, tag or
    unassigned. position: index of the character in the text, from 0."""

    position: int
    char: str
    kind: str

    @property
    def name(self) -> str:
        """The display name, such as `U+202E RIGHT-TO-LEFT OVERRIDE`."""
        return f"U+{ord(self.char):04X} {unicodedata.name(self.char, self.kind.upper())}"


def suspicious_characters(text: str) -> tuple[SuspiciousCharacter, ...]:
    """Return the invisible and misleading characters in order."""
    if text.isascii() and text.isprintable():
        return ()
    flags = {i for match in _FLAGS.finditer(text) for i in range(*match.span())}
    unusual = (match.start() for match in _UNUSUAL.finditer(text))
    kinds = ((i, text[i], _character_kind(text, i)) for i in unusual if i not in flags)
    return tuple(SuspiciousCharacter(position=i, char=char, kind=kind) for i, char, kind in kinds if kind is not None)


def escape_invisible(text: str, *, keep: str = "") -> str:
    """`text` with hidden characters spelt out (`<U+202E>`); those in `keep` (a newline, say) stay."""
    if text.isascii() and text.isprintable():
        return text
    hidden = {found.position for found in suspicious_characters(text)}
    hidden |= {at for at, char in enumerate(text) if char in _BREAKS}
    return "".join(
        f"<U+{ord(char):04X}>" if at in hidden and char not in keep else char for at, char in enumerate(text)
    )


def has_misleading_chars(text: str) -> bool:
    """Whether one line of text has a control, a line separator, a direction control or a tag character."""
    return _MISLEADING.search(text) is not None


def _character_kind(text: str, index: int) -> str | None:
    char = text[index]
    if char in _BIDI:
        return "bidi"
    if char in _JOINERS:
        return None if _is_valid_joiner(text, index) else "joiner"
    if any(ord(char) in selectors for selectors in _SELECTORS):
        return None if _is_valid_selector(text, index) else "selector"
    if ord(char) in _TAGS:
        return "tag"
    return "invisible" if char in _INVISIBLE else _KINDS.get(unicodedata.category(char))


def _is_valid_joiner(text: str, index: int) -> bool:
    """A joiner between two emoji, or after a letter or mark of a script that uses it."""
    before, after = text[index - 1 : index], text[index + 1 : index + 2]
    if before and after and _is_emoji_or_symbol(before) and unicodedata.category(after) == "So":
        return True
    return bool(before) and any(ord(before) in script for script in _JOINING_SCRIPTS)


def _is_emoji_or_symbol(char: str) -> bool:
    return unicodedata.category(char) in ("So", "Sk") or char == "\ufe0f"


def _is_valid_selector(text: str, index: int) -> bool:
    """Whether a variation selector follows a symbol, digit or sign with both text and emoji forms.

    It is never valid after another selector.
    """
    before = text[index - 1 : index]
    return text[index] in "\ufe0e\ufe0f" and bool(before) and unicodedata.category(before)[0] in "SPN"
