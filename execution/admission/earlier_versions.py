"""Loads the recent proposals of one object in full."""

from typing import Final

from execution.core.command import Command, SagaState
from execution.store.batches.lockstep import read_each
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects import history as object_history

_EARLIER_VERSIONS_MAX: Final = 10


def load_earlier_versions(conn: Connection, root: Command) -> list[SagaState]:
    """Return the other recent proposals of a command's object, newest first."""
    roots = object_history.newest_roots(conn, root.tenant, root.workflow_id, _EARLIER_VERSIONS_MAX)
    ids = [each.command_id for each in roots if each.command_type == root.command_type]
    return list(read_each(conn, [each for each in ids if each != root.command_id], registry.load_saga))
