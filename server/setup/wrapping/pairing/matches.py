"""Finds, for each argument of an MCP read, the argument of a write or the constant that it can be given."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

from server.intents.pairs.nouns import WHOLE_OBJECT
from server.setup.wrapping.pairing.arguments import Argument
from server.setup.wrapping.pairing.signatures import Signature
from server.setup.wrapping.pairing.words import KEYS, NUMBERS, OPAQUE_KEYS, Words, singulars, word_set, words_of

CONTENT: Final = word_set("body content description email name slug state status summary text title url value")
"""A read may find its object by one of these, while a write that also takes an ID sets it."""
_SHAPES_RESPONSE: Final = word_set("cursor expand fields format limit offset page properties revision sha version")
_FOLDERS: Final = word_set("dir directory folder")
_AS_STORED: Final = ("json", "raw", "formulas")
"""A read that offers a choice should return what is stored, and not what is computed from it."""


@dataclass(frozen=True)
class Match:
    """A read that can be made with a write's arguments. `sources` has the write's argument for each of the read's.

    folder: an argument of the write that, with a slash, precedes the source of the read's one required argument.
    """

    write: Signature
    read: Signature
    sources: list[tuple[Argument, Argument]]
    folder: Argument | None = None

    @property
    def used(self) -> list[Argument]:
        return [source for _, source in self.sources]

    @property
    def unused(self) -> list[Argument]:
        taken = [*self.used, self.folder]
        return [each for each in self.write.arguments if each not in taken and not each.is_option]

    @property
    def nouns(self) -> Words:
        return object_nouns(self.read.phrase.nouns)

    @property
    def key(self) -> Argument | None:
        """The write's argument that identifies the object of the read."""
        keys = [each for each in self.used if identifies(each, self.nouns)]
        return max(keys, key=lambda each: (each.is_required, each.words[-1] in OPAQUE_KEYS), default=None)

    @property
    def has_opaque_key(self) -> bool:
        return self.key is not None and self.key.words[-1] in OPAQUE_KEYS

    @property
    def is_addressed(self) -> bool:
        """Whether the call chooses what the read returns."""
        return self.key is not None or any(wanted.is_required or given.is_required for wanted, given in self.sources)

    def read_arguments(self, constants: list[tuple[Argument, Any]] | None = None) -> dict[str, Any]:
        read = self.read
        values: list[tuple[Argument, Any]] = [(read.selector, read.selected)] if read.selector else []
        values += [(wanted, self._template(wanted, source)) for wanted, source in self.sources]
        values += [(wanted, value) for wanted in read.arguments if (value := constant_for(wanted))]
        arguments: dict[str, Any] = {}
        for wanted, value in [*values, *(constants or ())]:
            owner = arguments.setdefault(wanted.path[0], {}) if len(wanted.path) > 1 else arguments
            owner[wanted.path[-1]] = value
        return arguments

    def _template(self, wanted: Argument, source: Argument) -> str:
        if self.folder and wanted.is_required:
            return f"${{{self.folder.expression}}}/${{{source.expression}}}"
        return source.template_for(wanted)

    def required_conditions(self) -> Iterator[str]:
        """A call without the object's ID creates one, or names it in another way."""
        write = self.write
        if write.selector:
            yield write.selector.is_one_of([write.selected])
        for wanted, source in self.sources:
            is_key = source is self.key and self.has_opaque_key
            if not source.is_required and (wanted.is_required or is_key):
                yield f"{source.expression} != `null`"


def match_read(write: Signature, read: Signature) -> Match | None:
    """Return None if the read needs an argument that the write does not have."""
    nouns = object_nouns(read.phrase.nouns)
    sources = []
    missing = []
    for wanted in read.arguments:
        if constant_for(wanted) or (not wanted.is_required and shapes_response(wanted)):
            continue
        if source := source_of(wanted, write, nouns):
            sources.append((wanted, source))
        elif wanted.is_required:
            missing.append(wanted)
    for wanted in missing:
        match = Match(write, read, sources)
        if source := _named_otherwise(wanted, match):
            sources.append((wanted, source))
        else:
            return _with_folder_and_name(wanted, match)
    keys = [source for _, source in sources if identifies(source, nouns) and source.words[-1] in OPAQUE_KEYS]
    if read.selector and any(key.words[-1] in ("guid", "uid", "uuid") for key in keys):
        # Such an ID needs no scope, so the other arguments filter the tool's lists.
        sources = [(wanted, source) for wanted, source in sources if wanted.is_required or source in keys]
    elif keys:
        sources = [(wanted, source) for wanted, source in sources if not is_second_key(wanted, nouns)]
    return Match(write, read, sources)


def object_nouns(nouns: Words) -> Words:
    return singulars(nouns[:-1] if len(nouns) > 1 and nouns[-1] in WHOLE_OBJECT else nouns)


def identifies(argument: Argument, nouns: Words) -> bool:
    """Whether it is named like `id`, `issue_number` or `issue` for an issue."""
    words = argument.words
    qualifier = words[:-1] if words[-1] in KEYS else words
    return argument.is_scalar and (not qualifier or nouns[-len(qualifier) :] == qualifier)


def shapes_response(argument: Argument) -> bool:
    return is_about_response(argument) or argument.kind == "boolean" or not argument.is_scalar


def is_about_response(argument: Argument) -> bool:
    """Whether its name says that it chooses a page, a version or a format."""
    return argument.words[-1] in _SHAPES_RESPONSE


def constant_for(wanted: Argument) -> str:
    """Return the value that a read gets whatever the write is."""
    if wanted.words[-1] in ("format", "mode"):
        offered = {each.lower(): each for each in wanted.choices}
        return next((offered[form] for form in _AS_STORED if form in offered), "")
    return wanted.choices[0] if wanted.is_required and len(wanted.choices) == 1 else ""


def source_of(wanted: Argument, write: Signature, nouns: Words) -> Argument | None:
    """In `edit_comment(issue_id, id)`, the `id` of an issue is `issue_id`, so that spelling comes first."""
    offered = {"".join(each.words): each for each in write.arguments if each.is_scalar == wanted.is_scalar}
    spellings = [wanted.words, *([("branch",)] if wanted.words == ("ref",) else [])]
    last = wanted.words[-1]
    if last in KEYS and identifies(wanted, nouns):
        endings = [last, *sorted(NUMBERS)] if last in NUMBERS else [last]
        qualified = [(*nouns[start:], ending) for start in range(len(nouns)) for ending in endings]
        spellings = [("old", last), *qualified, *spellings, *((ending,) for ending in endings)]
    return next((offered[name] for name in map("".join, spellings) if name in offered), None)


def is_second_key(wanted: Argument, nouns: Words) -> bool:
    return not wanted.is_required and wanted.words[-1] in CONTENT and set(wanted.words[:-1]) <= set(nouns)


def _named_otherwise(wanted: Argument, match: Match) -> Argument | None:
    """Return the write's only required argument that can be the same thing, such as `sheet_name` for `sheet`."""
    free = [each for each in match.unused if each.is_required and each.is_scalar and each.kind != "boolean"]
    candidates = [each for each in free if _is_same_key(wanted, each, match)]
    return candidates[0] if len(candidates) == 1 else None


def _is_same_key(wanted: Argument, given: Argument, match: Match) -> bool:
    shorter, longer = sorted((wanted.words, given.words), key=len)
    if longer[:-1] == shorter and longer[-1] in KEYS:
        return True
    if not _has_same_nouns(match) or _folder_of(match):  # a name may be unique only within its folder
        return False
    if {wanted.words[-1], given.words[-1]} <= OPAQUE_KEYS - NUMBERS:  # a number counts within its project
        return identifies(wanted, match.nouns) and identifies(given, match.nouns)
    is_key = identifies(wanted, match.nouns) or wanted.words[-1] in ("ref", "reference")
    if not is_key or not (identifies(given, match.nouns) or given.words == ("title",)):
        return False
    # "The title or permalink of the note" says which keys the read takes.
    return given.words[-1] in words_of(wanted.description) or "identifier" in (wanted.words[-1], given.words[-1])


def _has_same_nouns(match: Match) -> bool:
    """A write whose verb is unknown has one more word."""
    own = set(object_nouns(match.write.phrase.nouns))
    return own >= set(match.nouns) and len(own) - len(match.nouns) == (0 if match.write.phrase.verb else 1)


def _with_folder_and_name(wanted: Argument, match: Match) -> Match | None:
    """`write_note(directory, title)` is read with `directory/title`, if the read takes a path."""
    is_only = [each for each in match.read.arguments if each.is_required] == [wanted]
    takes_path = re.search(r"(?i)path|permalink", f"{wanted.path[-1]} {wanted.description}")
    folder = _folder_of(match)
    names = [each for each in match.unused if each.is_required and each.words[-1] in ("filename", "name", "title")]
    if not (is_only and takes_path and folder and len(names) == 1 and _has_same_nouns(match)):
        return None
    return Match(match.write, match.read, [*match.sources, (wanted, names[0])], folder)


def _folder_of(match: Match) -> Argument | None:
    return next((each for each in match.unused if each.is_required and each.words[0] in _FOLDERS), None)
