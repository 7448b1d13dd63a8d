"""Derive a slug, the last part of a post's URL, from its title. A published article keeps the slug it has.

The rules are stricter than those of WordPress, so that the site stores a slug unchanged and a silent rename shows up as
a difference. A slug is groups of lower-case ASCII letters and digits joined by single hyphens, at most 190 bytes, and

* not only digits (WordPress renames `2024` to `2024-2`, because it could be a year),
* not a name that WordPress reserves for feeds and embeds,
* not shaped like a draft's marker (`remit-…`), which would make a public post look like a staged one.

A trailing number (`top-10`) is allowed, because slugs are compared whole.
"""

import base64
import hashlib
import re
import unicodedata
from typing import Final

from anyascii import anyascii

SLUG_BYTES_MAX: Final = 190
"""WordPress cuts at 200; ten remain for the suffix of a duplicate and of the trash."""
TRANSLITERATED_BYTES_MAX: Final = 60
FALLBACK: Final = "article"
_SHAPE: Final = re.compile(r"[a-z0-9]+(?:-[a-z0-9]+)*")
_MARKER_SHAPE: Final = re.compile(r"remit-[a-z2-7]{16,52}(?:-\d+)?")
_HAN: Final = re.compile(r"[\u3400-\u9fff\U00020000-\U0003ffff]")
_KANA: Final = re.compile(r"[\u3041-\u30fa]")
_RESERVED: Final = frozenset({"atom", "embed", "feed", "rdf", "rss", "rss2"})
_SPELT: Final = str.maketrans(
    {
        "ä": "ae", "ö": "oe", "ü": "ue", "ß": "ss", "æ": "ae", "œ": "oe", "ø": "o", "ð": "d", "þ": "th", "đ": "d",
        "ħ": "h", "\u0131": "i", "ł": "l", "ŋ": "n", "ŧ": "t", "ĸ": "k", "&": " and ", "'": "", "’": "", "\u02bc": "",
    }
)  # fmt: skip


def is_slug(text: str) -> bool:
    """Whether WordPress stores this slug unchanged and gives it no special meaning."""
    return (
        len(text) <= SLUG_BYTES_MAX
        and _SHAPE.fullmatch(text) is not None
        and not text.replace("-", "").isdecimal()
        and text not in _RESERVED
        and _MARKER_SHAPE.fullmatch(text) is None
    )


def explain_refused_slug(text: str) -> str:
    """Say why a text of allowed characters fails `is_slug`. Return an empty string if it has other characters."""
    if _SHAPE.fullmatch(text) is None:
        return ""
    if len(text) > SLUG_BYTES_MAX:
        return f"`slug` has {len(text)} characters, and at most {SLUG_BYTES_MAX} are allowed. Shorten it."
    if _MARKER_SHAPE.fullmatch(text):
        return "Remit uses slugs of this form for its drafts. Choose another `slug`."
    return f'WordPress reserves "{text}" for a feed, an embed, a date or a page number. Add a word to `slug`.'


def slugify(title: str) -> str:
    """Return a valid slug for any title. Titles that are canonically equivalent in Unicode get the same slug.

    Umlauts are spelled as in German (`ä` → `ae`); other accents and emoji are dropped. Other scripts are transliterated
    and followed by a short hash of the title, because different words can have the same transliteration.
    """
    composed = unicodedata.normalize("NFC", title).lower()
    digest = base64.b32encode(hashlib.sha256(composed.encode(errors="surrogatepass")).digest()).decode().lower()
    folded = unicodedata.normalize("NFKD", composed.translate(_SPELT))
    letters = "".join(char for char in folded if not unicodedata.combining(char))
    if any(char.isalpha() and not unicodedata.name(char, "").startswith("LATIN") for char in letters):
        slug = f"{_join_words_with_hyphens(_transliterated(composed), TRANSLITERATED_BYTES_MAX)}-{digest[:6]}"
    else:
        slug = _join_words_with_hyphens(letters, SLUG_BYTES_MAX)
    if is_slug(slug):
        return slug
    if slug and composed.isascii():
        return _join_words_with_hyphens(f"{FALLBACK}-{slug}", SLUG_BYTES_MAX)
    return f"{FALLBACK}-{digest[:10]}"


def _transliterated(title: str) -> str:
    """Han characters get their Mandarin reading, which is wrong for Japanese, so a title with kana omits them."""
    spaced = _HAN.sub(" " if _KANA.search(title) else r" \g<0> ", title.translate(_SPELT))
    words = "".join(char if unicodedata.category(char)[0] in "LMN" else " " for char in spaced)
    return re.sub("['`]", "", anyascii(re.sub("[a-z0-9]+", r" \g<0> ", words))).lower()


def _join_words_with_hyphens(text: str, limit: int) -> str:
    """Join the words and cut at the limit, between words if one ends in the last quarter."""
    slug = "-".join(re.findall(r"[a-z0-9]+", text))
    if len(slug) <= limit:
        return slug
    head = slug[:limit]
    parent = head.rpartition("-")[0]
    return head if slug[limit] == "-" or len(parent) < limit * 3 // 4 else parent
