"""Decides whether a tool points its server at another connection, context or project.

Setup writes `switches_context`. The patterns here are the default for a table without that key. They must stay as they
are, so that such a file keeps its behaviour.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

_SYSTEM: Final = "connection|context|project|database|db|cluster|namespace|workspace|deployment|instance|server|host"
_SCOPE: Final = (
    f"{_SYSTEM}|account|profile|org|organization|tenant|team|subscription|region|environment|env|schema|catalog"
    "|warehouse|repo|repository|site|directory|dir"
)
_CURRENT: Final = "active|current|default|working"
_NAME: Final = re.compile(
    rf"(?:^|^(?!network )\w+ )(?:re|dis)?connect(?: to \w+| (?:\w+ )?(?:{_SYSTEM}))?$"
    rf"|\b(?:switch|use|select) (?:\w+ )?(?:{_SCOPE})$"
    rf"|\b(?:{_SCOPE}) (?:switch|use)$"
    rf"|\b(?:set|change) (?:(?:{_CURRENT}) (?:{_SCOPE})|connection|context)(?: id)?$"
    r"|^(?:set|change|activate) (?:project|database|db|cluster|namespace|workspace|directory)(?: id)?$"
)
_DESCRIPTION: Final = re.compile(
    rf"\b(?:switch(?:es)?|sets?|changes?) (?:the (?:{_CURRENT})|to (?:another|a different)) (?:\w+ )?(?:{_SCOPE})$"
    rf"|^switch(?:es)? (?:\w+ ){{0,4}}(?:{_SCOPE})\b"
)
ONLY_ASKS: Final = re.compile(r"\b(?:get|list|show|describe|search|test|check|can|is|how)\b")


def is_switch_by_default(name: str, description: str) -> bool:
    """Judge by the name and the description's first sentence."""
    words = plain_words(name)
    if ONLY_ASKS.search(words):
        return False
    return bool(_NAME.search(words) or _DESCRIPTION.search(summary_of(description)))


def switches_context(table: Mapping[str, Any]) -> bool:
    """Judge a tool's table in a server's file. Its key overrides the default."""
    if "switches_context" in table:
        return bool(table["switches_context"])
    return "tool" in table and is_switch_by_default(str(table["tool"]), table["description"])


def plain_words(name: str) -> str:
    """Return the words of a name in any style, in lower case and with single spaces."""
    return _words(re.sub(r"(?<=[a-z0-9])(?=[A-Z])", " ", name))


def summary_of(description: str) -> str:
    """Return the words of the first sentence."""
    return _words(description.strip().partition("\n")[0].partition(". ")[0])


def _words(text: str) -> str:
    return " ".join(re.findall(r"[a-z0-9]+", text.lower()))
