"""Resolves what an operator types for an ID: a unique prefix, or the name of the object that a command is about."""

import re
from collections.abc import Sequence
from functools import partial
from typing import Final

from capabilities.details import grant_action_named
from execution.admission.history import load_object_history
from execution.core.calls.requests import request_key
from execution.core.command import Command
from execution.core.identity import workflow_id
from execution.intents.planning import object_ids
from execution.store.commands import registry, requests
from execution.store.connection import Connection
from execution.store.objects import history as object_history
from execution.store.objects import names
from server.exits import CommandFailed, ExitCode
from server.gateway.request import target_of
from server.runtime.installation import Installation

_PREFIX: Final = re.compile("[0-9a-z]{4,26}")
_TRACE: Final = re.compile("(?:[0-9a-f]{2}-)?([0-9a-f]{32})(?:-[0-9a-f]{16}-[0-9a-f]{2})?")
"""A trace ID, alone or in a `traceparent`."""


async def resolve_id(at: Installation, kind: str, typed: str, *, took_effect: bool = False) -> str:
    """Return the ID that `typed` stands for, or `typed` if nothing matches. Raises CommandFailed if several match.

    An object's name, optionally as PLACE/NAME, stands for its unfinished command, or else its newest. With
    `took_effect`, the last command that took effect comes first. Agents choose names, so a name never hides an ID.
    If nothing else matches, a request ID stands for its latest command, and a trace ID for those of its trace.
    """
    matches: dict[str, str] = {}
    if kind == "cmd":
        find = partial(
            _commands_of_workflows, tenant=at.tenant, workflows=workflows_named(at, typed), took_effect=took_effect
        )
        for root in await at.store.read(find):
            matches[root.command_id] = f"{root.command_id} ({root.site}/{root.object_id} v{root.object_version})"
    prefix = typed.removeprefix(f"{kind}_").lower()
    if _PREFIX.fullmatch(prefix):
        for each in await at.store.read(lambda conn: names.ids_starting_with(conn, kind, prefix)):
            matches.setdefault(each, each)
    if kind == "cmd" and not matches and not typed.startswith("cmd_"):
        key = request_key(at.tenant, typed)
        for root in await at.store.read(lambda conn: requests.current_commands(conn, key)):
            matches[root.command_id] = f"{root.command_id} ({root.command_type.lower()} by {root.principal})"
    if kind == "cmd" and not matches and (trace := _TRACE.fullmatch(typed.lower())):
        for each in await at.store.read(partial(names.commands_of_trace, tenant=at.tenant, trace=trace[1])):
            matches[each] = each
    if len(matches) > 1:
        fix = f"Use a full ID: {', '.join(list(matches.values())[: names.MATCHES_MAX])}."
        raise CommandFailed("ambiguous_name", f'"{typed}" has more than one match.', fix, ExitCode.USAGE)
    if kind == "cmd" and not matches and not typed.startswith("cmd_"):
        await _refuse_title(at, typed)
    return next(iter(matches), typed)


async def _refuse_title(at: Installation, typed: str) -> None:
    """Agents choose titles, and two commands can have the same one, so a title never stands for a command."""
    from server.operations.history.titles import commands_titled

    if await at.status.by_key(at.tenant, typed) is not None:
        return
    if titled := await at.store.read(partial(commands_titled, tenant=at.tenant, typed=typed)):
        fix = f"Use the ID of the command that you mean: {', '.join(titled[: names.MATCHES_MAX])}."
        raise CommandFailed("unknown_command", "A title does not identify a command, so nothing was done.", fix)


def workflows_named(at: Installation, typed: str) -> list[str]:
    """Return the workflow ID that an object of this name would have at each configured place."""
    return sorted(
        {
            workflow_id(at.tenant, target_of(grant_action_named(grant).action).kind, place, spelling)
            for grant, places in at.config.settings.grants().items()
            for place in places
            for name in (typed, typed.removeprefix(f"{place}/"))
            for spelling in object_ids(name)
        }
    )


def _commands_of_workflows(
    conn: Connection, tenant: str, workflows: Sequence[str], *, took_effect: bool
) -> list[Command]:
    found: list[Command] = []
    for workflow in workflows:
        landed = load_object_history(conn, tenant, workflow).previous.command_id if took_effect else None
        if landed and (root := registry.find(conn, landed)):
            found.append(root)
        else:
            unfinished = object_history.unfinished_roots(conn, tenant, workflow)
            found += unfinished or object_history.newest_roots(conn, tenant, workflow, 1)
    return found
