"""Pairs an MCP tool with the read of its object, with a list that has it, or with the read of the object around it.

A wrong `update` or `delete` would mislead the approver, so any doubt gives `parent`, which only names an object.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import IntEnum
from typing import Final

from server.intents.pairs.nouns import SELECTIONS, WHOLE_OBJECT
from server.setup.wrapping.pairing.arguments import Argument
from server.setup.wrapping.pairing.by_list import find_keys, is_list, is_plural, match_list, member_key, widest_values
from server.setup.wrapping.pairing.matches import Match, identifies, match_read, object_nouns
from server.setup.wrapping.pairing.pair import Action, Pair
from server.setup.wrapping.pairing.parts import acts_on, changes_existing, changes_part, mentions, names_its_part
from server.setup.wrapping.pairing.signatures import Signature
from server.setup.wrapping.pairing.words import (
    ADDS,
    DELETES,
    GETS,
    INSERTS,
    KEYS,
    MOVES,
    NUMBERS,
    OPAQUE_KEYS,
    UPDATES,
    Words,
    noun_text,
    phrase_of,
    singulars,
    word_set,
)
from server.setup.wrapping.preconditions import expected_field, likely_expression

_DELETION_OPTIONS: Final = word_set("confirm confirmation etag force message reason revision sha version")
_SCOPES: Final = word_set("branch database environment namespace workspace")
_LOCATES_PART: Final = word_set("after before find old search")
"""An argument that starts with one of these says where in the object the new content goes."""


class _Effect(IntEnum):
    """What a write does to the object of a read. A higher one tells the approver more."""

    CONCERNS = 1
    CHANGES_PART = 2
    SETS_FIELDS = 3
    DELETES = 4


_ACTIONS: Final[dict[_Effect, Action]] = {
    _Effect.CONCERNS: "parent",
    _Effect.CHANGES_PART: "update",
    _Effect.SETS_FIELDS: "update",
    _Effect.DELETES: "delete",
}


@dataclass(frozen=True)
class _Candidate:
    """If the read is a list, `member` is the write's argument that names the object in it."""

    match: Match
    effect: _Effect
    member: Argument | None = None


def is_getter(read: Signature) -> bool:
    """Whether it is named like a read of one object."""
    phrase = read.phrase
    return phrase.verb in GETS or (not phrase.verb and phrase.nouns[-1:] in (("info",), ("details",)))


def pairs_by_name(write: Signature, reads: list[Signature], tools: list[Signature]) -> list[Pair]:
    """Return the pairs with the read that fits best. `tools` are all the tools of the server, in any mode."""
    if is_getter(write) or write.phrase.verb in ("list", "search"):
        return []
    reads = [read for read in reads if read.system == write.system]
    matches = [match for read in filter(is_getter, reads) if (match := match_read(write, read))]
    candidates = [_Candidate(match, effect) for match in matches if (effect := _effect(match, tools))]
    candidates += [found for read in filter(is_list, reads) if (found := _in_list(write, read, tools))]
    if not candidates:
        return []
    best = max(candidates, key=_rank)
    pair = _pair(best, tools)
    if best.effect is _Effect.DELETES and (content := _content_read(best.match, matches)):
        return [replace(pair, read=content.read.name, arguments=content.read_arguments())]
    if best.effect is _Effect.SETS_FIELDS:
        return list(_by_mode(pair, best.match))
    return [pair]


def _effect(match: Match, tools: list[Signature]) -> _Effect | None:
    if _lacks_key(match):
        return None
    verb = match.write.phrase.verb
    hides_content = _is_about_object(match) and any(each.words == ("content",) for each in match.unused)
    sets = _sets_values(match) and not hides_content
    if _is_same_object(match):
        if verb in DELETES and _deletes_all_of_it(match):
            return _Effect.DELETES
        if sets and match.unused:
            return _Effect.CHANGES_PART if _writes_within(match) else _Effect.SETS_FIELDS
    is_related = _names_related_object(match)
    if is_related and sets and _sets_one_field(match):
        return _Effect.SETS_FIELDS
    if not (hides_content or _may_be_elsewhere(match)) and changes_part(match, tools):
        return _Effect.CHANGES_PART
    # A name or a path already tells the approver which object it is.
    return _Effect.CONCERNS if is_related and match.has_opaque_key else None


def _lacks_key(match: Match) -> bool:
    """Whether it is like `read_cell(cell_index?, cell_id?, notebook?)`, and would get only the notebook."""
    keys = [each for each in match.read.arguments if identifies(each, match.nouns) and each.words[-1] in OPAQUE_KEYS]
    gets_other_key = any(wanted.is_required or identifies(wanted, match.nouns) for wanted, _ in match.sources)
    return bool(keys) and not gets_other_key


def _in_list(write: Signature, read: Signature, tools: list[Signature]) -> _Candidate | None:
    nouns = singulars(read.phrase.nouns)
    own = singulars(write.phrase.nouns)
    # `delete_project`, described as "Delete a cloud project", fits `list_cloud_projects`, but not a list of other ones.
    is_same_kind = bool(nouns) and nouns[-1] in own and set(nouns) <= {*own, *write.described, *_argument_words(write)}
    key = member_key(write, nouns)
    if not is_same_kind or key is None or (match := match_list(write, read, key)) is None:
        return None
    if any(each.is_required and " ".join(each.words) in _SCOPES for each in match.unused):
        return None
    # An ID of a parent that the list does not take means that it lists other objects.
    others = [each for each in match.unused if each is not key]
    if any(each.is_required and each.words[-1] in OPAQUE_KEYS for each in others):
        return None
    if acts_on(write, nouns) or _changes_part_of_member(match, nouns, key, tools):
        return _Candidate(match, _Effect.CHANGES_PART, key)
    if not set(own) <= {*nouns, *_argument_words(write)} or own[-1] != nouns[-1]:
        return None
    if write.phrase.verb in DELETES and _are_deletion_options(others):
        return _Candidate(match, _Effect.DELETES, key)
    if _sets_values(match) and others:
        return _Candidate(match, _Effect.CHANGES_PART if _writes_within(match) else _Effect.SETS_FIELDS, key)
    return None


def _changes_part_of_member(match: Match, nouns: Words, key: Argument, tools: list[Signature]) -> bool:
    """Whether it is like `remove_recipe_tag(recipe_id, tag)`. A bare `id` could be that of the part."""
    names_part = singulars(match.write.phrase.nouns)[-1] != nouns[-1]
    if not (names_part and changes_existing(match, tools)):
        return False
    if nouns[-1] in key.words:
        return True
    others = [each for each in match.unused if each is not key]
    return key.words == ("id",) and names_its_part(match, others, tools)


def _argument_words(write: Signature) -> set[str]:
    return {word for each in write.arguments if each.is_required for word in each.words}


def _sets_values(match: Match) -> bool:
    verb = match.write.phrase.verb
    return verb in UPDATES or (verb in MOVES and all(each.is_scalar for each in match.unused))


def _writes_within(match: Match) -> bool:
    """Whether the call says where its content goes, or the read returns more than it writes, as for a range."""
    if any(each.words[0] in _LOCATES_PART and (each.is_required or len(each.words) == 1) for each in match.unused):
        return True
    return _reads_more(match)


def _reads_more(match: Match) -> bool:
    """Whether the read is not given the optional argument that would narrow it to its noun."""
    passed = [wanted for wanted, _ in match.sources]
    return any(each.words == match.nouns[-1:] and each not in passed for each in match.read.arguments)


def _is_about_object(match: Match) -> bool:
    """Whether the read is like `get_file_info`, which may leave out the content."""
    return not {"info", "metadata"}.isdisjoint(match.read.phrase.nouns)


def _is_description(match: Match) -> bool:
    return _is_about_object(match) or match.read.phrase.verb == "describe"


def _content_read(described: Match, matches: list[Match]) -> Match | None:
    """`describe_sheet` does not show what a deletion loses, but `read_range` with the same arguments does."""
    if not _is_description(described):
        return None
    for match in matches:
        has_same_address = match.used == described.used and match.read.phrase.verb == "read"
        if has_same_address and (is_plural(match.read) or _reads_more(match) or "data" in match.read.phrase.nouns):
            return match
    return None


def _is_same_object(match: Match) -> bool:
    if set(object_nouns(match.write.phrase.nouns)) != set(match.nouns):
        return False
    if is_plural(match.write) != is_plural(match.read) and not match.key:
        return False
    if _may_be_elsewhere(match):
        return False
    return bool(match.used) or not any(each.is_required and each.words[-1] in KEYS for each in match.unused)


def _may_be_elsewhere(match: Match) -> bool:
    """Whether an argument that the read does not take can choose another object."""
    for each in match.unused:
        is_other_key = identifies(each, match.nouns) and each.words[-1] in OPAQUE_KEYS and not match.key
        selects = each.words[-1] in SELECTIONS and not match.key
        selects = selects or (each.words[-1] == "query" and not match.key and is_plural(match.read))
        if is_other_key or selects or (each.is_required and " ".join(each.words) in _SCOPES):
            return True
    return False


def _deletes_all_of_it(match: Match) -> bool:
    """Another argument may select a part. With a selector, the optional ones belong to the tool's other actions."""
    parts = WHOLE_OBJECT.intersection(match.write.phrase.nouns).difference(match.read.phrase.nouns)
    others = [each for each in match.unused if each.is_required or not match.write.selector]
    is_addressed = bool(match.key) or any(each.is_required for each in match.used)
    return is_addressed and _are_deletion_options(others) and not parts


def _are_deletion_options(arguments: list[Argument]) -> bool:
    """The page warns about an option that a call sets."""
    required = [each for each in arguments if each.is_required and not _is_formality(each)]
    return all(each.kind == "boolean" or each.words[-1] in _DELETION_OPTIONS for each in required)


def _is_formality(argument: Argument) -> bool:
    """Whether an argument of a deletion has no influence on what it deletes."""
    return argument.words[0] in ("confirm", "confirmation", "reason")


def _names_related_object(match: Match) -> bool:
    key = match.key
    phrase = match.write.phrase
    own = singulars(phrase.nouns)
    if key is None or not match.nouns or not set(match.nouns) <= {*own, *key.words}:
        return False
    if phrase.verb in ADDS and set(own) == set(match.nouns):  # it does not exist yet
        return phrase.verb in ("append", "prepend", "increment")
    if not key.is_required and match.nouns[-1] not in own:
        return False
    # The `id` of `edit_issue_comment` is probably the comment's.
    is_ambiguous = len(key.words) == 1 and key.words[0] in KEYS - NUMBERS and own[-1:] != match.nouns[-1:]
    return not (is_ambiguous and phrase.verb in UPDATES | DELETES) or _sets_one_field(match)


def _sets_one_field(match: Match) -> bool:
    """Whether it is like `set_issue_status(issue_id, status)`."""
    field = set(singulars(match.write.phrase.nouns)) - set(match.nouns)
    return [set(singulars(each.words)) - {"new"} for each in match.unused] == [field]


def _rank(candidate: _Candidate) -> tuple[int, ...]:
    match = candidate.match
    own = singulars(match.write.phrase.nouns)
    is_part = candidate.effect is _Effect.CHANGES_PART
    return (
        min(candidate.effect, _Effect.SETS_FIELDS),
        candidate.member is None,
        sum(each.is_required for each in match.used),
        mentions(match) if is_part else 0,
        len(set(match.nouns).intersection(own)),
        match.has_opaque_key,
        -len(set(match.read.phrase.nouns) ^ set(match.write.phrase.nouns)),
        not _is_description(match),
        len(match.read_arguments()),  # such as the one that asks for JSON
    )


def _pair(candidate: _Candidate, tools: list[Signature]) -> Pair:
    match = candidate.match
    member = candidate.member
    conditions = list(match.required_conditions())
    if member and not member.is_required:
        conditions.append(f"{member.expression} != `null`")
    if candidate.effect is not _Effect.CONCERNS:
        conditions += _object_conditions(match, tools)
    options = [each for each in match.write.arguments if each.is_option]
    if candidate.effect is _Effect.DELETES:  # the page warns about any other argument
        options += [each for each in match.unused if _is_formality(each)]
    elif match.write.selector:
        options.insert(0, match.write.selector)
    return Pair(
        read=match.read.name,
        action=_ACTIONS[candidate.effect],
        part=candidate.effect is _Effect.CHANGES_PART,
        noun=noun_text(_noun(candidate)),
        arguments=match.read_arguments(widest_values(match.read.arguments) if member else None),
        find=find_keys(member) if member else {},
        conditions=conditions,
        ignore=[".".join(each.path) for each in options],
        condition=_preconditions(match) if candidate.effect is not _Effect.CONCERNS else {},
    )


def _noun(candidate: _Candidate) -> Words:
    match = candidate.match
    subject = match.read.phrase.subject
    if candidate.member:
        return object_nouns(subject)
    if _reads_more(match) and match.used:  # `read_range(path, sheet)` without a range reads a sheet
        words = match.used[-1].words
        return tuple(word for word in words if word not in KEYS) or object_nouns(subject)
    return subject if is_plural(match.read) and not match.key else object_nouns(subject)


def _object_conditions(match: Match, tools: list[Signature]) -> Iterator[str]:
    """Leave out the calls that go to a scope which the read cannot be given, and those that only create."""
    # A deletion stores nothing, so what it takes is a scope and not a field.
    of_deletions = {each.words for tool in tools if tool.phrase.verb in DELETES for each in tool.arguments}
    is_global = match.key is not None and match.key.words[-1] in ("guid", "uid", "uuid")
    for each in match.unused:
        if " ".join(each.words) in _SCOPES and each.words in of_deletions and not is_global:
            yield f"!{each.expression}"
        elif each.words == ("overwrite",) and match.folder and not each.schema.get("default"):
            yield each.expression


def _preconditions(match: Match) -> dict[str, str]:
    conditions = {}
    for each in match.unused:
        if not each.is_required and (subject := expected_field(each.path[-1], each.description)):
            conditions[".".join(each.path)] = likely_expression(subject, each.description)
    return conditions


def _by_mode(pair: Pair, match: Match) -> Iterator[Pair]:
    """An argument can make a call add to a value instead of replacing it. The second pair is for those calls."""
    modes = list(filter(_replacing_condition, match.unused))
    switches = [each for each in match.unused if each.words == ("overwrite",) and match.folder]
    names = [".".join(each.path) for each in (*modes, *switches)]
    yield replace(pair, conditions=[*pair.conditions, *map(_replacing_condition, modes)], ignore=[*pair.ignore, *names])
    dry_runs = [each for each in modes if each.words[0] == "dry"]
    if len(modes) > len(dry_runs):
        yield replace(pair, conditions=[*pair.conditions, *map(_replacing_condition, dry_runs)], part=True)


def _replacing_condition(argument: Argument) -> str:
    """If the argument can make a call add to a value, or only pretend to write, return what excludes such calls."""
    if argument.kind == "boolean" and argument.words[0] in ("append", "prepend", "dry"):
        return f"{argument.expression} == `false`" if argument.schema.get("default") else f"!{argument.expression}"
    verbs = {value: phrase_of(value).verb for value in argument.choices}
    if (INSERTS | {"add"}).isdisjoint(verbs.values()):
        return ""
    return argument.is_one_of([value for value, verb in verbs.items() if verb in UPDATES])
