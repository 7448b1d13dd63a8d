"""Reads a verb and a noun from the name of a tool, and tells which arguments identify an object."""

import re
from dataclasses import dataclass
from typing import Final

from server.intents.deletions import DELETING_VERBS
from server.intents.pairs.nouns import singular
from server.intents.pairs.verbs import ADDING_VERBS, UPDATING_VERBS, USING_VERBS
from server.intents.tool_words import split_words


def word_set(text: str) -> frozenset[str]:
    return frozenset(text.split())


GETS: Final = word_set("describe fetch get inspect load lookup read retrieve show view")
UPDATES: Final = UPDATING_VERBS
MOVES: Final = word_set("assign move reassign reschedule")
"""These set a field if they take one value. Given a list, they may add to it."""
DELETES: Final = DELETING_VERBS
ADDS: Final = ADDING_VERBS
INSERTS: Final = word_set("append increment insert prepend")
"""These additions go into an object, and not beside it."""
LEAVES_OBJECT: Final = USING_VERBS
_VERBS: Final = GETS | UPDATES | MOVES | DELETES | ADDS | word_set("list manage mark search")
NUMBERS: Final = word_set("iid index num number")
OPAQUE_KEYS: Final = NUMBERS | word_set("gid guid id identifier key pk sid uid uuid")
KEYS: Final = OPAQUE_KEYS | word_set("name path slug")
_FILLERS: Final = word_set("a an existing one partial single specific the tool")
_SPELLINGS: Final = (
    (r"\bpull(?: request)?(s?)\b", r"pr\1"),
    (r"\bmerge request(s?)\b", r"mr\1"),
    (r"\brepository\b", "repo"),
    (r"\borgani[sz]ation\b", "org"),
    (r"\b(create|add) or update\b|\bupdate or create\b", "update"),
    (r"\bid or (key|name|slug)\b", "id"),
    (r"^([a-z])(get|set|del)$", r"\1 \2"),
)
_IN_FULL: Final = {"pr": "pull request", "mr": "merge request", "repo": "repository", "org": "organization"}
_NOUN_CHARS_MAX: Final = 40
Words = tuple[str, ...]


@dataclass(frozen=True)
class Phrase:
    """A name such as `jira_get_issue`. Its `nouns` are all the other words, and its `subject` follows the verb."""

    verb: str
    nouns: Words
    subject: Words


def phrase_of(name: str) -> Phrase:
    """The verb is empty if the name has no known one."""
    words = [word for word in words_of(name) if word not in _FILLERS]
    if "by" in words[1:]:
        words = words[: words.index("by", 1)]
    verbs = [word for word in words if word in _VERBS]
    if not verbs:
        return Phrase("", tuple(words), tuple(words))
    # In `view_update` and `change_get`, the first word is a noun.
    verb = verbs[-1] if verbs[0] in ("view", "change", "list") and words[-1] in verbs else verbs[0]
    position = words.index(verb)
    before = tuple(words[:position])
    after = tuple(words[position + 1 :])
    return Phrase(verb, before + after, after or before)


def words_of(name: str) -> Words:
    """Return the words of a name, with one spelling for common synonyms."""
    text = " ".join(split_words(name))
    for pattern, spelling in _SPELLINGS:
        text = re.sub(pattern, spelling, text)
    return tuple(text.split())


def singulars(words: Words) -> Words:
    return tuple(dict.fromkeys(map(singular, words)))


def noun_text(words: Words) -> str:
    """Return what a page calls the object."""
    text = " ".join(_IN_FULL.get(word, word) for word in words if word.isalpha() and len(word) > 1)
    return text if 0 < len(text) <= _NOUN_CHARS_MAX else "object"
