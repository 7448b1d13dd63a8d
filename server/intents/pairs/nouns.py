"""What the nouns in the names of tools and arguments say. Setup and the page must judge them alike."""

import re
from typing import Final

WHOLE_OBJECT: Final = frozenset(
    {
        "content",
        "contents",
        "data",
        "detail",
        "details",
        "info",
        "information",
        "metadata",
        "properties",
        "text",
        "value",
    }
)
"""`get_file_contents` reads a file."""
SELECTIONS: Final = frozenset({"filter", "ids", "where"})
"""An argument with such a name can choose several objects."""


def singular(word: str) -> str:
    if word.endswith(("ss", "us", "is", "alias")):
        return word
    if word in ("ids", "mrs", "prs"):
        return word[:-1]
    if word.endswith("ies"):
        return f"{word[:-3]}y"
    return re.sub(r"(?<=ch|sh|ss|us)es$|(?<=x)es$|(?<=...)s$", "", word)


def names_several(word: str) -> bool:
    return singular(word) != word and word not in WHOLE_OBJECT
