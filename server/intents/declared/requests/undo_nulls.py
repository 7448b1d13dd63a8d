"""Lets an undo or a compensation empty a field again.

Other requests leave out a null, which here would keep the written value. A result leaves it out too, so that a missing
field is an error. It keeps only the nulls that such a call puts back.
"""

import re
from collections.abc import Iterator
from typing import Any, Final

from server.intents.declared.expressions import (
    Expression,
    Reference,
    Scope,
    evaluate,
    render_templates,
    root_names,
    split_template,
)
from server.intents.declared.schema import Declaration, StepTable, WriteTable

KEPT_NULLS: Final = "$kept_nulls"
"""A scope lists under this key the result fields that keep a null."""
_NULL: Final = "${`null`}"
_BODIES: Final = ("arguments", "json_body", "form")
_MEMBER: Final = re.compile(r"(.+)\.(\w+)")


def with_earlier_nulls[Call: WriteTable](call: Call, step: StepTable, scope: Scope) -> Call:
    """Return a call that reverses the step, with a null in each field that the step sent and that was null before."""
    if call is step:
        return call
    bodies = {}
    for key in _BODIES:
        templates = getattr(call, key)
        if isinstance(templates, dict) and "before" in root_names(templates):
            bodies[key] = _with_nulls(templates, render_templates(getattr(step, key), scope), scope)
        elif isinstance(templates, dict):  # the step's own values may not be known any more
            bodies[key] = _with_nulls(templates, _sent_names(getattr(step, key), scope), scope)
    return call.model_copy(update=bodies)


def restored_fields(declaration: Declaration, source: str) -> set[str]:
    """Return the result fields of this step or check that a compensation or an undo sends as values."""
    calls = [*(step.compensation for step in declaration.steps if step.compensation), *(declaration.undo or ())]
    bodies = [getattr(call, key) for call in calls for key in _BODIES]
    fields = {path[2] for path in _result_paths(bodies) if path[1] == source and len(path) == 3}
    return fields - {"id", "url", "version"}


def is_null_member(source: str, scope: Scope) -> bool:
    """Whether an expression such as `item.owner` ends at a null, as opposed to a member that does not exist."""
    found = _MEMBER.fullmatch(source.strip())
    if found is None or "|" in source:
        return False
    try:
        parent = evaluate(found[1], scope)
    except ValueError:  # the dot was inside a longer expression
        return False
    return isinstance(parent, dict) and parent.get(found[2], ...) is None


def _sent_names(template: Any, scope: Scope) -> Any:
    if isinstance(template, dict):
        return {name: _sent_names(each, scope) for name, each in template.items()}
    return render_templates(template, scope) if root_names(template) == {"args"} else template


def _with_nulls(template: Any, sent: Any, scope: Scope) -> Any:
    if isinstance(template, dict) and isinstance(sent, dict):
        return {name: _with_nulls(each, sent[name], scope) if name in sent else each for name, each in template.items()}
    return _NULL if isinstance(template, str) and _was_null(template, scope) else template


def _was_null(template: str, scope: Scope) -> bool:
    if "before" in root_names(template):
        return render_templates(template, scope) is None
    value: Any = ...
    for path in _result_paths(template):
        value = scope
        for name in path:
            value = value.get(name, ...) if isinstance(value, dict) else ...
    return value is None


def _result_paths(templates: Any) -> Iterator[Reference]:
    """Yield the path of each template that is only a value of a result, such as `${results.read.owner}`."""
    if isinstance(templates, dict):
        templates = list(templates.values())
    if isinstance(templates, list):
        for member in templates:
            yield from _result_paths(member)
    elif isinstance(templates, str):
        match split_template(templates):
            case (Expression() as expression,) if expression.path[:1] == ("results",) and expression.path[2:]:
                yield expression.path
