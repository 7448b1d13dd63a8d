"""Names a plan of WordPress edits after what it changes, so that a person or an agent can find it again."""

from collections import Counter
from collections.abc import Sequence
from html import unescape
from typing import Final

from execution.text.html_tokens import tokenize_html
from execution.text.invisible_chars import escape_invisible
from execution.text.plurals import list_few, plural
from execution.text.whole_words import has_words
from server.gateway.arguments import TITLE_CHARS_MAX, ProposePublish

TEXT_CHARS_MAX: Final = 60
CANDIDATES_MAX: Final = 20
_TEXT_ARGUMENTS: Final = ("replacements", "prepend", "append", "content", "payload_ref")
_TEXT_FIELDS: Final = ("title", "excerpt", "meta_description")
_SHARED_FIELDS: Final = ("categories", "primary_category", "tags", "author", "status", "comment_status", "parent")
_FIELDS: Final = (*_TEXT_FIELDS, *_SHARED_FIELDS, "slug", "featured_image", "date", "custom_fields", "seo")
Swap = tuple[str, str]


def plan_title(edits: Sequence[ProposePublish]) -> str:
    """Return a title such as "Replace Alder Bakery with Birch & Rye in 4 posts"."""
    title = _replacement_title(edits) or _shared_value_title(edits) or _fields_title(edits)
    return escape_invisible(title)[:TITLE_CHARS_MAX]


def _replacement_title(edits: Sequence[ProposePublish]) -> str:
    """Use the most frequent replacement. Setting a field to a text with its new words is the same change."""
    swaps = [[(_words(each.old), _words(each.new)) for each in edit.replacements or ()] for edit in edits]
    counts = Counter(swap for own in swaps for swap in own if swap[0] and swap[0] != swap[1])
    if not counts:
        return ""

    def covered(swap: Swap) -> int:
        return sum(_is_only(swap, own, edit) for own, edit in zip(swaps, edits, strict=True))

    def rank(swap: Swap) -> tuple[int, int]:
        return covered(swap), counts[swap]

    old, new = max((swap for swap, _ in counts.most_common(CANDIDATES_MAX)), key=rank)
    posts = covered((old, new))
    if posts * 2 < len(edits):
        return ""
    action = f"Replace {_short(old)} with {_short(new)}" if new else f"Remove {_short(old)}"
    others = f", and make {_count(len(edits) - posts, 'other edit')}" if posts < len(edits) else ""
    return f"{action} in {_count(posts, 'post')}{others}"


def _is_only(swap: Swap, own: Sequence[Swap], edit: ProposePublish) -> bool:
    """Whether everything that the edit changes is this replacement, with or without words around it."""
    old, new = (text.casefold() for text in swap)
    if any(before.casefold().replace(old, new) != after.casefold() for before, after in own):
        return False
    given = _given(edit)
    renamed = [getattr(edit, name) for name in given if name in _TEXT_FIELDS]
    if len(renamed) + bool(own) != len(given):
        return False
    return bool(given) and all(new and has_words((text or "").casefold(), new) for text in renamed)


def _shared_value_title(edits: Sequence[ProposePublish]) -> str:
    given = _given(edits[0])
    if len(given) != 1 or given[0] not in _SHARED_FIELDS:
        return ""
    value = getattr(edits[0], given[0])
    if not value or any(_given(each) != given or getattr(each, given[0]) != value for each in edits):
        return ""
    text = value if isinstance(value, str) else ", ".join(value)
    return f"Set the {_label(given[0])} of {len(edits)} posts to {_short(text)}"


def _fields_title(edits: Sequence[ProposePublish]) -> str:
    """Admission replaces the IDs at the end with the posts' titles, which only it can look up."""
    labels = list(dict.fromkeys(_label(name) for edit in edits for name in _given(edit)))
    return f"Change the {list_few(labels or ['text'])} of {list_few([edit.article_id for edit in edits])}"


def _given(edit: ProposePublish) -> list[str]:
    """Name the arguments that change something. Models repeat the status of a published post."""
    names = [name for name in (*_TEXT_ARGUMENTS, *_FIELDS) if getattr(edit, name)]
    if edit.status == "publish" and len(names) > 1:
        names.remove("status")
    return [*names, *(edit.clear or ())]


def _label(name: str) -> str:
    if name.partition(".")[0] == "seo":
        return "search appearance"
    return "text" if name in _TEXT_ARGUMENTS else name.replace("_", " ")


def _words(html: str) -> str:
    text = "".join(piece for piece in tokenize_html(html) if isinstance(piece, str))
    return " ".join(unescape(text).split())


def _short(text: str) -> str:
    return text if len(text) <= TEXT_CHARS_MAX else f"{text[: TEXT_CHARS_MAX - 1]}…"


def _count(number: int, noun: str) -> str:
    return f"{number} {plural(noun, number)}"
