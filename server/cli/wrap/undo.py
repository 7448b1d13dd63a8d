"""Asks the operator which of the ways to undo a call, as `remit wrap` guessed them, Remit may rely on.

A guess from an API's description waits in the tool's `undo_guess`, so that it can be confirmed without the description.
"""

import tomllib
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from pydantic import TypeAdapter, ValidationError

from execution.text.invisible_chars import escape_invisible
from server.cli.questions import confirm
from server.cli.wrap.rules import RuledTools
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.choices import ToolChoice, matching_choices
from server.setup.wrapping.openapi.former_watches import looks_former, watched_value
from server.setup.wrapping.pairing.changes import TableChange, confirmed_pair, with_changes
from server.setup.wrapping.source import GuessedInverse, ToolSource, name_list

_GUESS: Final = "undo_guess"
Tables = Mapping[str, Mapping[str, Any]]


def confirm_inverses(
    text: str, source: ToolSource, found: Sequence[ToolChoice], patterns: Sequence[str], *, ask: bool
) -> tuple[str, list[str]]:
    """Return the text with the inverses that `patterns` name or the operator confirms, and a note about the others."""
    tables = tomllib.loads(text)["tools"]
    guesses = _usable_guesses(source, found, tables)
    named = {choice.name for _, choice in matching_choices(found, "undo", patterns)}
    pairs = {name: pair for name in tables if name in named and (pair := confirmed_pair(tables[name]))}
    if patterns and not pairs and not any(name in guesses or "undo" in tables[name] for name in named):
        fix = "For an API, give --openapi again if you left it out. Otherwise write the key `undo` in the tool's table."
        raise usage_error("Remit has no guess at how to undo those tools.", fix)
    asked = {choice.name for choice in found if ask and choice.tool}
    accepted = [name for name in guesses if name in named or (name in asked and _is_accepted(name, guesses[name]))]
    changes = dict(_stored_guesses(source, found, tables, guesses))
    changes |= {name: TableChange({"pair": pair}, [_GUESS]) for name, pair in pairs.items()}
    for name in accepted:
        guess = guesses[name]
        lookup = {"lookup": {"match": guess.lookup}} if guess.lookup and "lookup" not in tables[name] else {}
        changes[name] = TableChange({**guess.keys, **lookup}, [_GUESS])
    notes = [f"To undo {name}, Remit will {guesses[name].summary}." for name in guesses if name in named]
    if pairs:
        notes.append(f"Confirmed the undo of {name_list(list(pairs))}, so a failed plan can use it.")
    if unconfirmed := [name for name in guesses if name not in accepted]:
        notes.append(
            f"Remit could undo {name_list(unconfirmed)}. To confirm its guess, run this again with --undo TOOL."
        )
    return with_changes(text, changes), notes


def replace_former_watches(
    text: str, source: ToolSource, found: Sequence[ToolChoice], rules: RuledTools, named: Collection[str]
) -> tuple[str, list[str]]:
    """Replace the expression that an earlier release wrote for a created item, unless the operator has edited it.

    A tool that has an approval rule must be `named`, because the change ends the rule.
    """
    tables = tomllib.loads(text)["tools"]
    inverses = {tool.name: tool.inverse for tool in source.tools}
    values = {}
    for choice in found:
        guess = inverses.get(choice.upstream_name)
        if guess is not None and watched_value(tables[choice.name]) in guess.former_watches:
            values[choice.name] = watched_value(guess.keys)
    ruled = rules.among([name for name in values if name not in named])
    changes = {}
    for name in (name for name in values if name not in ruled):
        watch = tables[name]["watch"]
        changes[name] = TableChange({"watch": watch | {"created": watch["created"] | {"value": values[name]}}})

    notes = []
    if changes:
        notes.append(f"The undo of {name_list(list(changes))} now compares every field that a request can set.")
    if ruled:
        kept = f"Remit did not correct the undo of {name_list(ruled)}, because {rules.reason}."
        notes.append(f"{kept} To correct it anyway, run this again with --undo TOOL.")
    others = [each for each in found if each.mode == "ask" and each.name not in values]
    notes += _about_doubtful([each for each in others if looks_former(tables[each.name])], inverses.keys())
    return with_changes(text, changes), notes


def _about_doubtful(doubtful: Sequence[ToolChoice], described: Collection[str]) -> Iterator[str]:
    problem = "may delete an item after someone has edited it"
    if names := [each.name for each in doubtful if each.upstream_name not in described]:
        yield f"The undo of {name_list(names)} {problem}. To correct that, run this again with --openapi."
    if names := [each.name for each in doubtful if each.upstream_name in described]:
        yield (
            f"The undo of {name_list(names)} {problem}. Its `watch` stays, because you or the API have changed its "
            "fields. To get a new one, remove `result`, `watch` and `undo`, and run this again with --undo TOOL."
        )


def _is_accepted(name: str, guess: GuessedInverse) -> bool:
    question = f"To undo {name}, Remit would {guess.summary}. Is that right for this API?"
    return confirm(escape_invisible(question), default=False)


def _stored_guesses(
    source: ToolSource, found: Sequence[ToolChoice], tables: Tables, guesses: Mapping[str, GuessedInverse]
) -> Iterator[tuple[str, TableChange]]:
    """Only a run that has read the description replaces or removes a stored guess."""
    described = {tool.name for tool in source.tools}
    for name in (choice.name for choice in found if choice.upstream_name in described):
        if name in guesses and "undo" not in tables[name]:
            stored = {key: value for key, value in vars(guesses[name]).items() if value and key != "former_watches"}
            if stored != tables[name].get(_GUESS):
                yield name, TableChange({_GUESS: stored})
        elif _GUESS in tables[name]:
            yield name, TableChange({}, [_GUESS])


def _stored_guess(table: Mapping[str, Any]) -> GuessedInverse | None:
    """One that an earlier release has stored may ignore fields that a request can set, so it must be made again."""
    try:
        guess = TypeAdapter(GuessedInverse).validate_python(table.get(_GUESS))
    except ValidationError:
        return None
    return None if looks_former(guess.keys) else guess


def _usable_guesses(source: ToolSource, found: Sequence[ToolChoice], tables: Tables) -> dict[str, GuessedInverse]:
    """Leave out a guess that would replace the operator's keys, or make a request that is turned off."""
    tools = {tool.name: tool for tool in source.tools}
    off = {tools[each.upstream_name].line for each in found if each.mode == "off" and each.upstream_name in tools}
    off |= {str(table.get("summary")).partition(". ")[0] for table in tables.values() if table["mode"] == "off"}
    usable: dict[str, GuessedInverse] = {}
    for choice in (choice for choice in found if choice.mode == "ask"):
        table = tables[choice.name]
        guess = tools[choice.upstream_name].inverse if choice.upstream_name in tools else _stored_guess(table)
        if guess is None or not table.keys().isdisjoint(("steps", "compensation")) or confirmed_pair(table):
            continue
        if not table.keys().isdisjoint(guess.keys):
            continue
        is_deletion = bool(guess.calls)  # any other guess restores what `current` has read
        if (guess.calls not in off and "current" not in table) if is_deletion else "current" in table:
            usable[choice.name] = guess
    return usable
