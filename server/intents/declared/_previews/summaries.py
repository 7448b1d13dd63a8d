"""Fills in a step's summary, which is its request by default, for the approver."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from server.intents.declared.expressions import BadValue, Expression, as_text, split_template

_VALUE_CHARS_MAX: Final = 200


def fill_in_summary(template: str, arguments: Mapping[str, Any]) -> str:
    """Insert the arguments. Other values are not known yet, so they are named, as in `<id from tree>`."""
    try:
        parts = split_template(template)
    except ValueError:  # the summary of a Python step is no template
        return template
    return "".join(part if isinstance(part, str) else _shown_value(part, arguments) for part in parts)


def _shown_value(expression: Expression, arguments: Mapping[str, Any]) -> str:
    try:
        references = expression.references()
    except ValueError:
        return f"<{expression.source}>"
    others = [reference for reference in references if reference[0] != "args"]
    if not others:
        with suppress(BadValue):
            value = expression.value({"args": arguments})
            if isinstance(value, str | int | float):
                return _on_one_line(as_text(value, expression.source))
    match others or references:
        case [("results", step, field, *_), *_]:
            return f"<{field} from {step}>"
        case [(*_, name), *_]:
            return f"<{name}>"
        case _:
            return f"<{expression.source}>"


def _on_one_line(text: str) -> str:
    line = " ".join(text.split())
    return line if len(line) <= _VALUE_CHARS_MAX else f"{line[:_VALUE_CHARS_MAX]}…"
