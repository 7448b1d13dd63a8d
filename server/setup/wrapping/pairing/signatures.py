"""What an MCP tool does, judged by its name. A tool with an argument such as `method` does one thing for each value."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Final

from server.setup.wrapping.pairing.arguments import Argument, Table, arguments_of
from server.setup.wrapping.pairing.words import OPAQUE_KEYS, Phrase, Words, phrase_of, singulars, word_set, words_of

_SELECTORS: Final = word_set("action command method op operation")
_DESCRIPTION_CHARS_MAX: Final = 400


@dataclass(frozen=True)
class Signature:
    """One thing that the tool `name` does. If it has a `selector`, that argument must be `selected`."""

    name: str
    phrase: Phrase
    arguments: list[Argument]
    system: str | None
    described: Words
    """The words of its description, in the singular."""
    selector: Argument | None = None
    selected: str = ""
    is_unclear: bool = False
    """An argument chooses the action, and the schema does not list its values."""


def signatures_of(tables: Mapping[str, Table]) -> Iterator[Signature]:
    tools = {name: table for name, table in tables.items() if isinstance(table.get("tool"), str)}
    first_words = {words_of(table["tool"])[:1] for table in tools.values()}
    for name, table in tools.items():
        if "arguments" not in table:
            yield from _tool_signatures(name, table, has_prefix=len(first_words) == 1 < len(tools))


def _tool_signatures(name: str, table: Table, *, has_prefix: bool) -> Iterator[Signature]:
    phrase = phrase_of(table["tool"])
    described = singulars(words_of(str(table.get("description", ""))[:_DESCRIPTION_CHARS_MAX]))
    if described[:1] == ("append",):
        phrase = replace(phrase, verb="append")
    arguments = arguments_of(table)
    if len(arguments) == 1:  # some frameworks put all arguments into one object
        arguments = arguments_of(table, arguments[0].path[0]) or arguments
    if phrase.nouns[:1] == ("commit",) and {("path",), ("content",)} <= {each.words for each in arguments}:
        phrase = phrase_of("write_file")
    if has_prefix and len(words_of(table["tool"])) == 2:
        phrase = _with_noun_of_key(phrase, arguments)
    whole = Signature(name, phrase, arguments, table.get("system"), described)
    selector = next(filter(_is_selector, arguments), None)
    if selector is None:
        yield whole
        return
    others = [each for each in arguments if each is not selector]
    if not selector.choices:
        yield replace(whole, phrase=Phrase("", phrase.nouns, phrase.subject), is_unclear=True)
    for value in selector.choices:
        own = phrase_of(value)
        nouns = tuple(dict.fromkeys(singulars(phrase.nouns) + own.nouns))
        combined = Phrase(own.verb, nouns, own.subject or singulars(phrase.subject))
        yield replace(whole, phrase=combined, arguments=others, selector=selector, selected=value)


def _with_noun_of_key(phrase: Phrase, arguments: list[Argument]) -> Phrase:
    """If all tools start with the product's name, `acme_get(task_id)` says only in its argument what it gets."""
    keys = [each.words for each in arguments if each.is_required and each.words[-1] in OPAQUE_KEYS]
    if len(keys) != 1 or len(keys[0]) == 1:
        return phrase
    nouns = (*keys[0][:-1], *phrase.nouns[1:])
    return Phrase(phrase.verb, nouns, nouns)


def _is_selector(argument: Argument) -> bool:
    if " ".join(argument.words) not in _SELECTORS or "POST" in argument.choices:  # an HTTP method is a plain field
        return False
    return argument.is_required or any(phrase_of(value).verb for value in argument.choices)
