"""Asks the operator which of the inverses that `remit wrap` guessed for an API it may write into the file."""

from __future__ import annotations

import tomllib
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from execution.text.invisible_chars import escape_invisible
from server.cli._questions import confirm

if TYPE_CHECKING:
    from server.wrapping._choices import ToolChoice
    from server.wrapping._source import GuessedInverse, ToolSource


def confirm_inverses(
    text: str, source: ToolSource, found: Sequence[ToolChoice], patterns: Sequence[str], *, ask: bool
) -> tuple[str, list[str]]:
    """Return the text with the inverses that `patterns` name or the operator confirms, and a note about the others."""
    import tomlkit

    from server.authoring.workspace import usage_error
    from server.intents._profiles import add_keys
    from server.wrapping._choices import matching_choices
    from server.wrapping._source import name_list

    if not patterns and not any(tool.inverse for tool in source.tools):
        return text, []
    tables = tomllib.loads(text)["tools"]
    guesses = _usable_guesses(source, found, tables)
    named = {choice.name for _, choice in matching_choices(found, "undo", patterns)}
    if patterns and not any(name in guesses or "undo" in tables[name] for name in named):
        fix = "Give --openapi again if you left it out. Otherwise write the key `undo` in the tool's table."
        raise usage_error("Remit has no guess at how to undo those tools.", fix)
    document: Any = tomlkit.parse(text)
    is_new = {choice.name for choice in found if choice.tool}
    unconfirmed: list[str] = []
    outdated: list[str] = []
    for name, guess in guesses.items():
        question = escape_invisible(f"To undo {name}, Remit would {guess.summary}. Is that right for this API?")
        if name in named or (ask and name in is_new and confirm(question, default=False)):
            add_keys(document["tools"][name], guess.keys)
            if guess.lookup and "lookup" not in tables[name]:
                add_keys(document["tools"][name], {"lookup": {"match": guess.lookup}})
        else:
            (outdated if "undo" in tables[name] else unconfirmed).append(name)
    note = f"Remit could undo {name_list(unconfirmed)}. To confirm its guess, run this again with --undo TOOL."
    added = [f"To undo {name}, Remit will {guesses[name].summary}." for name in guesses if name in named]
    if outdated:
        added.append(f"Remit has a better undo for {name_list(outdated)}. To use it, run this again with --undo TOOL.")
    return tomlkit.dumps(document), [*added, *([note] if unconfirmed else [])]


def _usable_guesses(
    source: ToolSource, found: Sequence[ToolChoice], tables: dict[str, Any]
) -> dict[str, GuessedInverse]:
    """Leave out a guess that would replace the operator's keys, or make a request that is turned off."""
    tools = {tool.name: tool for tool in source.tools}
    off = {tools[each.upstream_name].line for each in found if each.mode == "off" and each.upstream_name in tools}
    usable: dict[str, GuessedInverse] = {}
    for choice in (choice for choice in found if choice.mode == "ask" and choice.upstream_name in tools):
        guess, table = tools[choice.upstream_name].inverse, tables[choice.name]
        if guess is None or not table.keys().isdisjoint(("steps", "compensation")):
            continue
        own = {key: table[key] for key in guess.keys if key in table}
        if own and (own == guess.keys or own != guess.former_keys):
            continue
        is_deletion = bool(guess.calls)  # any other guess restores what `current` has read
        if (guess.calls not in off and "current" not in table) if is_deletion else "current" in table:
            usable[choice.name] = guess
    return usable
