"""Lets an undo empty a field again. Other requests leave out a null, which here would keep the written value."""

from __future__ import annotations

from typing import Any, Final, TypeVar

from server.intents.declared.expressions import Scope, render_templates, root_names
from server.intents.declared.schema import StepTable, UndoTable, WriteTable

_NULL: Final = "${`null`}"
Call = TypeVar("Call", bound=WriteTable)


def with_earlier_nulls(call: Call, step: StepTable, scope: Scope) -> Call:
    """Return an undo's call with a null in each field that the step sent, and whose value from `before` is null."""
    if not isinstance(call, UndoTable):
        return call
    key = "arguments" if call.tool else "json_body"
    templates = getattr(call, key)
    if not isinstance(templates, dict) or "before" not in root_names(templates):
        return call
    sent = render_templates(getattr(step, key), scope)
    return call.model_copy(update={key: _with_nulls(templates, sent, scope)})


def _with_nulls(template: Any, sent: Any, scope: Scope) -> Any:
    if isinstance(template, dict) and isinstance(sent, dict):
        return {name: _with_nulls(each, sent[name], scope) if name in sent else each for name, each in template.items()}
    was_null = (
        isinstance(template, str) and "before" in root_names(template) and render_templates(template, scope) is None
    )
    return _NULL if was_null else template
