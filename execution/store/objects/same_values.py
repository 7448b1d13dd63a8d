"""Relates the commands that make the same call for different requests."""

from sqlalchemy import Connection

from execution.core.calls.requests import NORMAL_KEYS, VALUES_KEYS
from execution.core.command import Command, SagaState, parse_params
from execution.core.states import State
from execution.store.commands import normal_forms, registry, requests
from execution.store.objects import history as object_history


def recent_with_values(conn: Connection, tenant: str, values_key: str, normal_key: str = "") -> list[Command]:
    """Return the latest commands with these values, with and without a request ID, newest first.

    With `normal_key`, that includes their other spellings, and the unfinished plans that have such a call.
    """
    roots = requests.commands_with_values(conn, values_key)
    roots += object_history.roots_since_success(conn, tenant, values_key)
    if normal_key:
        roots += normal_forms.commands_with_key(conn, tenant, normal_key)
    distinct = {root.command_id: root for root in roots}
    return sorted(distinct.values(), key=lambda root: (root.created_at_ms, root.command_id), reverse=True)


def unknown_with_same_values(conn: Connection, root: Command, now_ms: int) -> str | None:
    """For a call or plan with a request ID, return a command that made the same call and has an unknown outcome."""
    params = parse_params(root.params)
    if not params.get(VALUES_KEYS):
        return None
    others = requests.roots_with_open_attempts(conn, params[VALUES_KEYS], params.get(NORMAL_KEYS, ()))
    if root.command_id in others:
        return None  # two such commands must not wait for each other
    return next((other for other in others if _is_unresolved(registry.load_saga(conn, other), now_ms)), None)


def _is_unresolved(saga: SagaState, now_ms: int) -> bool:
    """A write that a live worker is sending just now does not count."""
    states = {row.state for row in saga.members if saga.open_attempts(row.command_id)} - {State.SUCCESS}
    if states == {State.RUNNING}:
        return (saga.root.lease_until_ms or 0) < now_ms
    return bool(states)
