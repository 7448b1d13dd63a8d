"""Finds whole words in a text, also in scripts that put no spaces between them."""

import unicodedata


def has_words(text: str, words: str) -> bool:
    """Whether the words occur without cutting a word or a number in two. `customer 4` is not in `customer 41`."""
    start = text.find(words)
    while start >= 0:
        if _is_boundary(text, start - 1, words[:1]) and _is_boundary(text, start + len(words), words[-1:]):
            return True
        start = text.find(words, start + 1)
    return False


def _is_boundary(text: str, index: int, edge: str) -> bool:
    """Whether a word can end between the character at this index and the adjacent `edge` of the match."""
    if not 0 <= index < len(text):
        return True
    neighbour = text[index]
    if not (neighbour.isalnum() or neighbour == "_"):
        return True
    # Scripts without case, such as Chinese, Japanese and Thai, often do not mark where a word ends.
    return any(unicodedata.category(char) in ("Lo", "Lm") for char in neighbour + edge)
