"""Decides whether an MCP tool changes a part of a read's object: a section, some cells, a tag or its state."""

from server.intents.pairs.nouns import singular
from server.setup.wrapping.pairing.arguments import Argument
from server.setup.wrapping.pairing.by_list import is_list
from server.setup.wrapping.pairing.matches import Match, object_nouns
from server.setup.wrapping.pairing.signatures import Signature
from server.setup.wrapping.pairing.words import (
    ADDS,
    DELETES,
    GETS,
    INSERTS,
    KEYS,
    LEAVES_OBJECT,
    OPAQUE_KEYS,
    UPDATES,
    Words,
    singulars,
    words_of,
)


def part_nouns(match: Match) -> Words:
    """Return the words of the write's name that the read's object does not explain, such as `section`."""
    words = tuple(word for word in object_nouns(match.write.phrase.nouns) if word not in match.nouns)
    return words if match.write.phrase.verb else words[1:]


def mentions(match: Match) -> int:
    """Count the words for what the write changes that the read's name or description has."""
    changed = {*part_nouns(match)} or {*singulars(match.write.phrase.subject)}
    return len(changed.intersection([*match.nouns, *match.read.described]) - {"and", "or", "to"})


def acts_on(write: Signature, nouns: Words) -> bool:
    """Whether it is like `complete_task`: a verb that Remit does not know, and nothing else but the object."""
    if write.phrase.verb:
        return write.phrase.verb == "mark" and not write.selector and set(nouns) <= set(singulars(write.phrase.nouns))
    others = [word for word in write.phrase.nouns if singular(word) not in nouns]
    return len(others) == 1 and _changes_in_place(write, others[0])


def changes_part(match: Match, tools: list[Signature]) -> bool:
    """`tools` are all the tools of the server, in any mode."""
    write = match.write
    if write.is_unclear or not match.is_addressed or _has_ambiguous_key(match, tools):
        return False
    own = singulars(write.phrase.nouns)
    is_named = set(match.nouns) <= set(own)
    if is_named and acts_on(write, match.nouns):
        return True
    part = part_nouns(match)
    if not changes_existing(match, tools) or _has_own_id(match, part):
        return False
    if is_named and not part:
        return True
    argument_words = {word for each in match.used for word in each.words}
    is_related = set(match.nouns) <= {*own, *argument_words}
    if (is_related and match.nouns[-1:] == own[-1:]) or (part and mentions(match)):
        return True
    if write.selector and not set(part) <= set(singulars(words_of(write.selected))):
        return False
    if any(_reads_noun(each, part) for each in tools):  # it is an object of its own, which this read may not show
        return False
    return is_related and bool(write.phrase.verb) and match.key is not None and (is_named or match.has_opaque_key)


def _changes_in_place(write: Signature, verb: str) -> bool:
    """The description can explain a verb, as "Add a note" does for `annotate`."""
    verbs = {verb, *write.described[:1]}
    return singular(verb) == verb and verbs.isdisjoint(LEAVES_OBJECT | GETS | (ADDS - INSERTS))


def changes_existing(match: Match, tools: list[Signature]) -> bool:
    write = match.write
    verb = write.phrase.verb
    if not verb:
        others = [word for word in write.phrase.nouns if singular(word) not in match.nouns]
        return not write.selector and all(_changes_in_place(write, word) for word in others[:1])
    if verb == "add":
        return not write.selector and any(removes_by_value(each, write) for each in tools)
    return verb in UPDATES | DELETES | INSERTS


def removes_by_value(other: Signature, addition: Signature) -> bool:
    """A tag is removed with the arguments that added it. A comment gets an ID, and so is an object of its own."""
    if other.phrase.verb not in DELETES or singulars(other.phrase.nouns) != singulars(addition.phrase.nouns):
        return False
    added, removed = ({each.words for each in tool.arguments if each.is_required} for tool in (addition, other))
    return added == removed


def _has_ambiguous_key(match: Match, tools: list[Signature]) -> bool:
    """The `id` of `edit_issue_comment` is probably the comment's."""
    has_bare_key = any(len(each.words) == 1 and each.words[0] in KEYS - {"path"} for each in match.used)
    if not has_bare_key or acts_on(match.write, match.nouns):
        return False
    own = object_nouns(match.write.phrase.nouns)
    if own[-1:] == match.nouns[-1:] or (match.write.selector and own[:1] == match.nouns[:1]):
        return False
    return not names_its_part(match, match.unused, tools)


def names_its_part(match: Match, others: list[Argument], tools: list[Signature]) -> bool:
    """Whether the other arguments say which part is meant, so that a bare ID can only be the object's."""
    own = object_nouns(match.write.phrase.nouns)
    required = [each for each in others if each.is_required]
    has_argument_for_part = any(singulars(each.words) == own[-1:] for each in required)
    if has_argument_for_part and match.write.phrase.verb not in UPDATES:  # as in `remove_tag(id, tag)`
        return True
    # In `update_note_section(id, heading, text)`, one argument says where and one says what.
    return set(match.nouns) <= set(own) and len(required) >= 2 and not _may_have_id(own[-1:], match.write, tools)


def _may_have_id(part: Words, write: Signature, tools: list[Signature]) -> bool:
    """If such a part had an ID, another tool would create, list or take it."""
    for tool in tools:
        words = [*tool.phrase.nouns, *(word for each in tool.arguments for word in each.words)]
        if tool.name != write.name and set(part) <= set(singulars(tuple(words))):
            return True
    return False


def _has_own_id(match: Match, part: Words) -> bool:
    keys = [each for each in match.unused if each.words[-1] in OPAQUE_KEYS]
    nouns = {*part, *match.nouns[-1:]}
    return any(len(each.words) == 1 or not nouns.isdisjoint(each.words) for each in keys)


def _reads_noun(tool: Signature, part: Words) -> bool:
    is_read = tool.phrase.verb in GETS or is_list(tool)
    return is_read and any(word in part for word in singulars(tool.phrase.subject)[-1:])
