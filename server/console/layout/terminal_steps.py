"""Shows a step in the terminal only to the people who can take it. The others are told whom to ask.

Filters mark such steps, and the finished page is resolved for its reader, so no macro needs to know who that is.
"""

import re
from typing import Final

from markupsafe import Markup, escape

from server.configuration.settings import Settings
from server.permissions.terminal import terminal_users, uses_terminal

_NAMED_MAX: Final = 3
# Only `mark_terminal_step` can have written these, because every value in a page is escaped.
_START: Final = "<terminal-step>"
_END: Final = "</terminal-step>"
_STEPS: Final = re.compile(rf"{_START}(?:(?P<purpose>To [\w ]+),)?.*?{_END}(?:\s*{_START}.*?{_END})*", re.DOTALL)


def mark_terminal_step(sentence: Markup) -> Markup:
    """Mark a sentence for `resolve_terminal_steps`."""
    return Markup(_START) + sentence + Markup(_END)  # noqa: S704 (constants)


def resolve_terminal_steps(page: str, settings: Settings, reader: str) -> str:
    """Keep the marked steps, or replace each run of them with whom to ask: `To resume, ask ann.`"""
    if _START not in page:
        return page
    if uses_terminal(settings, reader):
        return page.replace(_START, "").replace(_END, "")
    people = escape(whom_to_ask(settings))
    return _STEPS.sub(lambda steps: f"{steps['purpose'] or 'For the next step'}, ask {people}.", page)


def whom_to_ask(settings: Settings) -> str:
    """Return, for example, `ann or olivia`."""
    names = terminal_users(settings)
    return " or ".join(names) if 0 < len(names) <= _NAMED_MAX else "an administrator"
