"""Lets every command that takes a command, review or decision ID also take a prefix or an object's name.

Names are resolved before the command runs, so what it signs, records and prints is always the full ID.
"""

import re
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from server.cli.options import keeping_home_open, with_installation

if TYPE_CHECKING:
    from server.runtime.installation import Installation

_KINDS: Final = {"command": "cmd", "review_id": "rev", "decision_id": "dec", "decision": "dec"}
"""The kind of ID that a parameter of each name holds."""
_FULL_ID: Final = re.compile("[a-z]{3}_[0-9a-z]{26}")


def accepting_short_names(name: str, run: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap the function of the command `name`."""

    def call_with_full_ids(**arguments: Any) -> Any:
        short = {parameter: arguments[parameter] for parameter in _KINDS if _is_short(arguments.get(parameter))}
        if not short:
            return run(**arguments)
        resolve = partial(_full_ids, short=short, took_effect=name.endswith("withdraw"))
        if "decision" in short:  # `remit up` takes this option, and must not fork with an open journal
            return run(**arguments | with_installation(arguments["home"], resolve, urgent=True))
        with keeping_home_open(arguments["home"], resolve) as full_ids:
            return run(**arguments | full_ids)

    return call_with_full_ids


def _is_short(typed: object) -> bool:
    return isinstance(typed, str) and typed != "" and not _FULL_ID.fullmatch(typed)


async def _full_ids(at: Installation, short: dict[str, str], *, took_effect: bool) -> dict[str, str]:
    from server.operations.history.names import resolve_id

    return {
        parameter: await resolve_id(at, _KINDS[parameter], typed, took_effect=took_effect)
        for parameter, typed in short.items()
    }
