"""Suggests which MCP tools decide where later calls go, and marks them with `switches_context`.

A tool is judged by its verb and its description, whatever kind of thing it selects. A switch fails every call that
waits for its server, so a verb with other common meanings, such as `select`, counts only if the description agrees.
"""

import re
import tomllib
from collections.abc import Iterator, Mapping
from typing import Any, Final

from server.intents.profiles.applying import MARKER
from server.intents.wrapped.switches import ONLY_ASKS, is_switch_by_default, plain_words, summary_of
from server.setup.wrapping.source import name_list

KEY: Final = "switches_context"
_NAMES_MAX: Final = 20
_DESCRIPTION_CHARS_MAX: Final = 1_000

_SWITCH_NAME: Final = re.compile(r"^(?:\w+ )?(?:use|unuse|switch)\b|\b(?:set|change) (?:active|current) \w+(?: id)?$")
_OTHER_ACTION: Final = re.compile(r"\b(?:add|create|delete|remove|update|send|redeem|execute|turn)s?\b|\bon or off\b")
_TURNS_ON: Final = re.compile(r"\bswitch (?:\w+ )?(?:on|off)$")
_CHOOSING: Final = re.compile(
    r"\b(?:(?:de)?activate|attach|cd|change|choose|(?:dis|re)?connect|enter|focus|load|open|pick|select|set|switch"
    r"|(?:un)?use)(?:e?s)?\b"
)
_CONNECTS: Final = re.compile(r"^(?:(?:re)?connects? to|disconnects? from)\b")
_AFFECTS_LATER_CALLS: Final = re.compile(
    r"\b(?:subsequent|future|later|further|(?:for|all)(?: the)? following) (?:\w+ ){0,2}"
    r"(?:action|call|command|edit|operation|querie|request|tool)s\b"
    r"|\bto (?:work|operate) (?:in|on|with)$"
)
_MAKES_CURRENT: Final = re.compile(
    r"\b(?:makes? (?:\w+ ){1,2}the|(?:sets?|selects?) (?:\w+ ){1,3}as the|and (?:makes?|sets?) it(?: as)?) "
    r"(?:active|current)\b"
    r"|\b(?:switch(?:es)?|sets?|changes?|selects?) (?:the )?(?:active|current|currently \w+|working) "
    r"\w+(?:$| to | for )"
    r"|^switch(?:es)? (?:to|between)\b"
)


def seems_to_switch(name: str, description: str) -> bool:
    """Whether an MCP tool seems to choose what the server's other tools act on."""
    words = plain_words(name)
    if ONLY_ASKS.search(words):
        return False
    summary = summary_of(description)
    if is_switch_by_default(name, description) or _MAKES_CURRENT.search(summary):
        return True
    if _SWITCH_NAME.search(words) and not (_TURNS_ON.search(words) or _OTHER_ACTION.search(f"{words} {summary}")):
        return True
    if "connect" in words and _CONNECTS.search(summary):
        return True
    sentences = map(plain_words, re.split(r"\.\s|\n\n", description[:_DESCRIPTION_CHARS_MAX]))
    chooses = _CHOOSING.search(words) or _CHOOSING.match(summary)
    return bool(chooses) and any(map(_AFFECTS_LATER_CALLS.search, sentences))


def _unmarked_switches(tables: Mapping[str, Any]) -> Iterator[str]:
    """A profile knows its server better than a guess, and the key is the operator's once it is there."""
    for name, table in tables.items():
        is_open = table["mode"] != "off" and "tool" in table and KEY not in table and MARKER not in table
        if is_open and seems_to_switch(str(table["tool"]), table["description"]):
            yield name


def switches_to_mark(text: str) -> tuple[list[str], list[str]]:
    """Return the tools of a server's file that setup should mark, and notes for the operator."""
    names = list(_unmarked_switches(tomllib.loads(text)["tools"]))
    if not names:
        return [], []
    note = (
        f"These tools seem to choose where later calls go: {name_list(names, _NAMES_MAX)}. When one runs, or the "
        f"server restarts after it, the calls that wait for this server fail. If a tool is no such switch, set "
        f"{KEY} = false in its table."
    )
    return names, [note]


def candidate_warnings(name: str, tables: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield a problem and its fix if tools seem to switch, but do not stop the calls that wait."""
    candidates = [
        tool
        for tool in _unmarked_switches(tables)
        if not is_switch_by_default(str(tables[tool]["tool"]), tables[tool]["description"])
    ]
    if candidates:
        yield (
            f"{name_list(candidates, _NAMES_MAX)} may choose where later calls go, so a waiting call of {name} could "
            "reach another object than its page showed",
            f"Run `remit wrap {name} --yes`, or set {KEY} to true or false in each of these tools' tables.",
        )
