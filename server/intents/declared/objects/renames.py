"""Recognizes an update that moves its object to another path. An undo at the old path would create a second object."""

import re
from typing import Final
from urllib.parse import unquote

from execution.core.calls.readings import CURRENT, Readings
from server.intents.declared.expressions import BadValue, Scope, evaluate, render_text
from server.intents.declared.schema import Declaration

MAY_RENAME: Final = "It seems to rename the object, and Remit cannot undo it if the object's path changes."
RENAMED: Final = "The object is no longer at the path of this call, so it may have been renamed, moved or deleted."


def has_left_path(declaration: Declaration, before: Readings, after: Readings) -> bool:
    """Whether the object that was updated has gone from the path at which the undo would update it again."""
    if not _restored_path(declaration) or CURRENT not in before or CURRENT not in after:
        return False
    return after[CURRENT].is_absent and not before[CURRENT].is_absent


def may_rename(declaration: Declaration, scope: Scope, before: Readings) -> bool:
    """Whether the call changes a text whose present value spells the end of that path."""
    template = _restored_path(declaration)
    if not template or declaration.current is None or CURRENT not in before:
        return False
    present = before[CURRENT].value
    try:
        path = _slug(unquote(render_text(template, scope)))
        proposed = evaluate(declaration.current.proposed or "`null`", {**scope, "before": present})
    except BadValue:
        return False
    if not (isinstance(present, dict) and isinstance(proposed, dict)):
        return False
    replaced = (value for name, value in present.items() if proposed.get(name, value) != value)
    return any(isinstance(value, str) and path.endswith(f"-{_slug(value)}") for value in replaced)


def _restored_path(declaration: Declaration) -> str:
    """Return the path of an update whose undo repeats the same request with the earlier values."""
    request = declaration.steps[0].request or ""
    method, _, path = request.partition(" ")
    is_read_there = declaration.current is not None and declaration.current.request == f"GET {path}"
    is_repeated = any(entry.request == request for entry in declaration.undo or ())
    return path if method != "DELETE" and is_read_there and is_repeated else ""


def _slug(text: str) -> str:
    return "-".join(re.findall(r"[^\W_]+", text.casefold()))
