"""Tells the operator what each write gets from its reads, and how to get more."""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final

from server.intents.declared.expressions import template_references
from server.intents.profiles.applying import MARKER
from server.intents.profiles.arguments import pairs_of
from server.setup.wrapping.pairing.arguments import Argument, Table, arguments_of
from server.setup.wrapping.pairing.changes import reads_in_other_modes, sets_fields
from server.setup.wrapping.pairing.words import OPAQUE_KEYS, words_of
from server.setup.wrapping.preconditions import names_version
from server.setup.wrapping.source import name_list
from server.setup.wrapping.suggestions import input_risk

DIFF: Final = "diff"
OBJECT: Final = "object"
RECOVERY: Final = "recovery"
UNDO: Final = "undo"
_BY_ACTION: Final = {
    "update": ("name", DIFF),
    "delete": ("name", DIFF, "copy"),
    "parent": ("name",),
    "count": ("count",),
}
_NAMES_MAX: Final = 20
_CONDITION: Final = " (if the read has the written fields; otherwise only the object)"
ONLY_WITH_FIELDS: Final = "only if the read returns the written fields as data, and not in a text for people"


def abilities(table: Table) -> list[str]:
    """Return a word for each thing that a write can get. Each call gets only what its read supports."""
    if table["mode"] != "ask":
        return []
    has_own_reads = not table.keys().isdisjoint(("current", "lookup", "steps", "changes"))
    entries = [] if has_own_reads else pairs_of(table)
    words = [word for entry in entries for word in _pair_abilities(table, entry)]
    words += [word for key, word in (("current", DIFF), ("lookup", RECOVERY)) if key in table]
    if _has_undo_call(table):
        words.append(UNDO)
    return list(dict.fromkeys(words))


def uncertain_abilities(table: Table) -> list[str]:
    """Return those of its abilities that setup cannot promise, because only a call shows what an MCP tool returns.

    A profile, or a pair that says where the values are, was written by someone who has seen the response.
    """
    if "tool" not in table or MARKER in table or not table.keys().isdisjoint(("lookup", "undo")):
        return []
    known = [pair for pair in pairs_of(table) if pair.get("item") or pair.get("fields")]
    certain = {word for pair in known for word in _pair_abilities(table, pair)}
    if any(map(_has_undo_call, pairs_of(table))):
        certain.add(UNDO)
    return [word for word in abilities(table) if word in (RECOVERY, UNDO) and word not in certain]


def promised_abilities(table: Table) -> list[str]:
    """Return the others, which setup lists and counts."""
    uncertain = uncertain_abilities(table)
    return [word for word in abilities(table) if word not in uncertain]


def promised_in_result(tool: Table) -> list[str]:
    """Return the same for a tool of setup's JSON result, whose `gets` includes what is `uncertain`."""
    return [word for word in tool.get("gets", ()) if word not in tool.get("uncertain", ())]


def _pair_abilities(table: Table, pair: Table) -> Iterator[str]:
    action = pair.get("action", "")
    if action == "update" and not sets_fields(pair):
        yield from ("name", OBJECT)
    else:
        yield from _BY_ACTION.get(action, ())
    is_exact = sets_fields(pair) and _may_be_shown_as_sent(table, pair)
    if is_exact:
        yield RECOVERY
    if _always_refuses_undo(pair):
        return
    if _has_undo_call(pair) or (is_exact and _can_be_repeated(table, pair)):
        yield UNDO


def _undo_entries(owner: Table) -> list[Table]:
    undo = owner.get("undo", [])
    return undo if isinstance(undo, list) else [undo]


def _always_refuses_undo(owner: Table) -> bool:
    return any("refuse" in entry and "when" not in entry for entry in _undo_entries(owner))


def _has_undo_call(owner: Table) -> bool:
    has_call = any("tool" in entry or "request" in entry for entry in _undo_entries(owner))
    return has_call and not _always_refuses_undo(owner)


def _stored_arguments(table: Table, pair: Table) -> list[Argument]:
    """Return the arguments that neither say which object is meant nor how to write it."""
    templates = [pair.get("arguments", {}), pair.get("find", {}), table.get("request", "")]
    address = {path[1:] for path in template_references(templates)}
    options = [*pair.get("ignore", ()), *pair.get("condition", ())]
    arguments = [each for whole in arguments_of(table) for each in _members(table, whole)]
    return [each for each in arguments if each.path not in address and not _is_among(each, options)]


def _members(table: Table, argument: Argument) -> list[Argument]:
    return arguments_of(table, argument.path[0]) or [argument]


def _is_among(argument: Argument, names: Sequence[str]) -> bool:
    return argument.path[-1] in names or ".".join(argument.path) in names


def _may_be_shown_as_sent(table: Table, pair: Table) -> bool:
    stored = _stored_arguments(table, pair)
    return not stored or not all(_is_among(each, pair.get("converted", ())) for each in stored)


def _can_be_repeated(table: Table, pair: Table) -> bool:
    """Whether any call of the tool can be made again with the earlier values."""
    stored = _stored_arguments(table, pair)
    inexact = [*pair.get("converted", ()), *pair.get("loses", ())]
    for each in stored:
        needs_version = names_version(each.words, is_number=each.kind == "number")
        if each.is_required and (needs_version or _is_among(each, inexact)):
            return False
    usable = [each for each in stored if not (_is_among(each, inexact) or _gives_new_address(each, pair))]
    return not stored or any(each.kind != "boolean" for each in usable) or usable == stored


def _gives_new_address(argument: Argument, pair: Table) -> bool:
    """After a rename or a move, the name or path by which the read found the object leads nowhere."""
    address = [words_of(path[-1]) for path in template_references([pair.get("arguments", {}), pair.get("find", {})])]
    nouns = words_of(pair.get("noun", ""))
    own = [words for words in address if words and set(words[:-1]) <= set(nouns)]
    is_opaque = any(words[-1] in OPAQUE_KEYS - {"identifier"} for words in own)
    is_new = argument.words in (("new", "name"), ("new", "path")) or argument.words[0] == "destination"
    return is_new and not is_opaque


def ability_lines(tables: Mapping[str, Table]) -> Iterator[str]:
    """Yield a line for each group of paired tools that get the same."""
    groups = defaultdict[tuple[str, str], list[str]](list)
    for name, table in tables.items():
        if pairs_of(table) and (words := promised_abilities(table)):
            groups[", ".join(words), " and ".join(uncertain_abilities(table))].append(name)
    for label, uncertain in sorted(groups, key=lambda group: len("".join(group)), reverse=True):
        names = groups[label, uncertain]
        condition = _CONDITION if any(sets_fields(pair) for name in names for pair in pairs_of(tables[name])) else ""
        if uncertain:
            condition = f" ({uncertain} {ONLY_WITH_FIELDS})"
        yield f"with {label}: {name_list(names, _NAMES_MAX)}{condition}"


def mode_advice(server: str, tables: Mapping[str, Table]) -> Iterator[tuple[str, str]]:
    """Yield a problem and its fix if the modes of some reads keep writes from their pairs."""
    if needed := reads_in_other_modes(tables):
        reads = sorted({read for each in needed.values() for read in each})
        condition = "it changes" if len(reads) == 1 else "they change"
        yield (
            f"To show the object of {name_list(list(needed))}, Remit needs {name_list(reads)} in the mode read",
            f"{_risks(reads, tables)}If {condition} nothing, run `remit wrap {server} --read {','.join(reads)}`.",
        )


def _risks(reads: Sequence[str], tables: Mapping[str, Table]) -> str:
    """Agents could then call these reads without approval, so say why they ask although they only read."""
    by_risk = defaultdict[str, list[str]](list)
    for name in reads:
        with suppress(KeyError, TypeError, ValueError):  # the table of a tool that is off is not validated
            table = tables[name]
            by_risk[input_risk(name, table["description"], json.loads(table["input_schema"]))].append(name)
    by_risk.pop("", None)
    return "".join(f"A read such as {name_list(names)} {why}. " for why, names in by_risk.items())
