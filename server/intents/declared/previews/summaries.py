"""Fills in a step's summary, which is its request by default, for the approver."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from server.intents.declared.expressions import BadValue, Expression, as_text, split_template

_VALUE_CHARS_MAX: Final = 200


def fill_in_summary(template: str, arguments: Mapping[str, Any], item: object = None) -> str:
    """Insert the arguments and a loop's item. Other values are not known yet, and are named: `<id from tree>`."""
    try:
        parts = split_template(template)
    except ValueError:  # the summary of a Python step is no template
        return template
    scope = {"args": arguments, "each": item}
    return "".join(part if isinstance(part, str) else _shown_value(part, scope) for part in parts)


def _shown_value(expression: Expression, scope: Mapping[str, Any]) -> str:
    try:
        references = expression.references()
    except ValueError:
        return f"<{expression.source}>"
    others = [reference for reference in references if reference[0] not in scope]
    if not others:
        with suppress(BadValue):
            value = expression.value(scope)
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
