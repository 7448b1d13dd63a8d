"""Puts into words which calls of a write get its preview."""

import re
from collections.abc import Iterator, Mapping
from typing import Final

from server.intents.declared.expressions import template_references
from server.intents.profiles.arguments import pairs_of
from server.setup.wrapping.pairing.arguments import Argument, Table, arguments_of
from server.setup.wrapping.pairing.words import words_of

_NAME: Final = r"args\.([\w.]+)"
_CHOICE: Final = re.compile(rf"{_NAME} == '([\w.-]+)'")
_GIVEN: Final = re.compile(rf"{_NAME}(?: != `null`)?")
_OMITTED: Final = re.compile(rf"!{_NAME}")
_TURNED_OFF: Final = re.compile(rf"{_NAME} == `false`")


def preview_condition(table: Table, tables: Mapping[str, Table]) -> str:
    """Return, for example, "the call gives notebook_name". It is empty if every call gets a preview."""
    pairs = [pair for pair in pairs_of(table) if pair.get("action") in ("update", "delete")]
    alternatives = [list(dict.fromkeys(_terms(pair, table, tables))) for pair in pairs]
    alternatives = _without_complete_choices(alternatives, table)
    weakest = [terms for terms in alternatives if not any(set(other) < set(terms) for other in alternatives)]
    texts = dict.fromkeys(" and ".join(map(_in_words, terms)) for terms in weakest)
    return f"the call {', or '.join(texts)}" if any(texts) else ""


def _terms(pair: Table, table: Table, tables: Mapping[str, Table]) -> Iterator[str]:
    """Yield the parts of the pair's condition, and one for each optional argument that its read requires."""
    when = str(pair.get("when") or "")
    is_plain = "||" not in re.sub(r"\([^()]*\)", "", when) and not re.search(r"\([^)]*&&", when)
    for term in filter(None, when.split(" && ") if is_plain else [when]):
        if not _excludes_dry_run(term):
            yield term

    optional = [each for each in _arguments(table) if not each.is_required]
    needed = [each for each in arguments_of(tables.get(pair["read"], {})) if each.is_required]
    templates = [pair.get("arguments", {}).get(each.path[0]) for each in needed if "default" not in each.schema]
    used = {path[1:] for path in template_references([*templates, pair.get("find", {})])}
    yield from (f"{each.expression} != `null`" for each in optional if each.path in used)


def _arguments(table: Table) -> list[Argument]:
    own = arguments_of(table)
    return [*own, *(member for each in own for member in arguments_of(table, each.path[0]))]


def _excludes_dry_run(term: str) -> bool:
    """A dry run replaces nothing, so it needs no preview."""
    found = _OMITTED.fullmatch(term) or _TURNED_OFF.fullmatch(term)
    return found is not None and words_of(found[1].rpartition(".")[2])[:1] == ("dry",)


def _without_complete_choices(alternatives: list[list[str]], table: Table) -> list[list[str]]:
    """If each value of an argument has a pair, that argument is no condition."""
    for argument in _arguments(table):
        tests = {argument.is_one_of([value]) for value in argument.choices}
        remaining = [[term for term in terms if term not in tests] for terms in alternatives]
        is_complete = tests and tests <= {term for terms in alternatives for term in terms}
        if is_complete and all(each == remaining[0] for each in remaining):
            return remaining[:1]
    return alternatives


def _in_words(term: str) -> str:
    if found := _GIVEN.fullmatch(term):
        return f"gives {found[1]}"
    if found := _OMITTED.fullmatch(term):
        return f"omits {found[1]}"
    if found := _TURNED_OFF.fullmatch(term):
        return f"has {found[1]} = false"
    if found := _CHOICE.fullmatch(term):
        return f'has {found[1]} = "{found[2]}"'
    return f"meets `{term}`"
