"""Resolves what an operator types for an ID: a unique prefix, or the name of the object that a command is about."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from capabilities.details import grant_named
from execution.api.planning import object_id
from execution.core.command import Command
from execution.core.identity import workflow_id
from execution.core.states import State
from execution.store import names
from server.agent_api.request import target_of
from server.exits import CommandFailed, Exit
from server.installation import Installation

_PREFIX: Final = re.compile("[0-9a-z]{4,26}")


async def resolve(at: Installation, kind: str, typed: str, *, took_effect: bool = False) -> str:
    """Return the ID that `typed` stands for, or `typed` if nothing matches. Raises CommandFailed if several match.

    An object's name, optionally as PLACE/NAME, stands for its unfinished command, or else its newest. With
    `took_effect`, the newest successful command comes first.
    """
    matches: dict[str, str] = {}
    if kind == "cmd":
        workflows = _workflows(at, typed)
        for history in await at.store.read(lambda conn: names.histories(conn, at.tenant, workflows)):
            for root in _meant(history, took_effect=took_effect):
                matches[root.command_id] = f"{root.command_id} ({root.site}/{root.object_id} v{root.object_version})"
    prefix = typed.removeprefix(f"{kind}_").lower()
    if not matches and _PREFIX.fullmatch(prefix):
        matches = {each: each for each in await at.store.read(lambda conn: names.starting_with(conn, kind, prefix))}
    if len(matches) > 1:
        fix = f"Use the full ID, such as {', '.join(list(matches.values())[: names.MATCHES_MAX])}."
        raise CommandFailed("ambiguous_name", f'"{typed}" has more than one match.', fix, Exit.USAGE)
    return next(iter(matches), typed)


def _workflows(at: Installation, typed: str) -> list[str]:
    """Return the workflow ID that an object of this name would have at each configured place."""
    return sorted(
        {
            workflow_id(at.tenant, target_of(grant_named(grant).action).kind, place, spelling)
            for grant, places in at.config.settings.grants().items()
            for place in places
            for name in (typed, typed.removeprefix(f"{place}/"))
            for spelling in (name, object_id(name))
        }
    )


def _meant(history: Sequence[Command], *, took_effect: bool) -> Sequence[Command]:
    succeeded = [root for root in history if took_effect and root.state is State.SUCCESS]
    return succeeded[:1] or [root for root in history if not root.is_terminal] or history[:1]
