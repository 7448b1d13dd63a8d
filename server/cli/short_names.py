"""Lets every command that takes a command, review or decision ID also take a prefix or an object's name.

Names are resolved before the command runs, so what it signs, records and prints is always the full ID.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from server.cli.options import with_installation

_KINDS: Final = {"command": "cmd", "review_id": "rev", "decision_id": "dec", "decision": "dec"}
"""The kind of ID that a parameter of each name holds."""
_FULL_ID: Final = re.compile("[a-z]{3}_[0-9a-z]{26}")


def accepting_short_names(name: str, run: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap the function of the command `name`."""

    def call_with_full_ids(**arguments: Any) -> Any:
        for parameter, kind in _KINDS.items():
            typed = arguments.get(parameter)
            if isinstance(typed, str) and typed and not _FULL_ID.fullmatch(typed):
                from server._history.names import resolve_id

                work = partial(resolve_id, kind=kind, typed=typed, took_effect=name.endswith("withdraw"))
                arguments[parameter] = with_installation(arguments["home"], work, urgent=True)
        return run(**arguments)

    return call_with_full_ids
