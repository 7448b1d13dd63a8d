"""Decides which commands belong to one request, whose events must keep their order.

A request has all commands that an agent proposed under one request ID, with any tool. A command without an ID is a
request by itself. An undo without an ID joins the request of what it undoes.
"""

from collections.abc import Iterable, Iterator

from execution.core.calls.requests import request_id_of
from execution.core.calls.undo import undoes
from execution.core.command import Command, SagaState
from execution.core.plans.groups import listed_calls
from execution.core.plans.selection import is_work_undo
from execution.core.root_kinds import UNDOES, Kind
from execution.outcome_events.work_undos import work_undo_of
from execution.store.commands import outcome_queue, registry, requests
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection


class QueuedRequests:
    """Groups the commands in the queue by their request. It remembers the keys of undos, which take several queries."""

    def __init__(self) -> None:
        self._undo_keys: dict[str, dict[str, str]] = {}

    def of_commands(self, conn: Connection, principal: str, root_ids: Iterable[str]) -> Iterator[set[str]]:
        """Yield each request of these commands once, as the set of its commands that have a note."""
        undo_keys = self._load_undo_keys(conn, principal)
        seen: set[str] = set()
        for root_id in root_ids:
            if root_id in seen:
                continue
            key = undo_keys.get(root_id) or _request_key(conn, root_id)
            commands = {root_id, *outcome_queue.commands_with_key(conn, principal, key)}
            commands.update(undo_id for undo_id, undo_key in undo_keys.items() if undo_key == key)
            seen |= commands
            yield commands

    def _load_undo_keys(self, conn: Connection, principal: str) -> dict[str, str]:
        known = self._undo_keys.get(principal, {})
        undo_ids = outcome_queue.possible_undos(conn, principal)
        keys = {each: known.get(each) or _request_key(conn, each) for each in undo_ids}
        self._undo_keys[principal] = keys
        return keys


def reported_request_id(conn: Connection, saga: SagaState) -> str | None:
    """Return the ID of the command's request, or None if it has none, or the ID was erased or archived."""
    root_id = saga.root.command_id
    namer_id = _command_that_names_request(conn, root_id)
    if namer_id == root_id:
        return request_id_of(saga)
    return request_id_of(registry.load_saga(conn, namer_id))


def undone_command(conn: Connection, root: Command) -> str | None:
    """Return the command that this one reverses. A plan reverses another if all its calls undo calls of that plan."""
    if root.saga_kind is not Kind.PLAN:
        original_id = undoes(root)
        if original_id and work_undo_of(conn, root):
            return _plan_or_command(conn, original_id)
        return original_id
    if is_work_undo(root):
        return None
    calls = listed_calls(root)
    if any(call["tool"] != "propose_undo" for call in calls):
        return None
    documents = load_documents(conn, [call["sha256"] for call in calls])
    undone_calls = [document["params"].get(UNDOES) for document in documents.values()]
    originals = {_plan_or_command(conn, each) for each in undone_calls if each}
    if len(originals) != 1:
        return None
    return originals.pop()


def _request_key(conn: Connection, root_id: str) -> str:
    """Return the hash of the request ID, or else the ID of the request's first command."""
    namer_id = _command_that_names_request(conn, root_id)
    return _own_key(conn, namer_id) or namer_id


def _own_key(conn: Connection, root_id: str) -> str | None:
    """A call of a plan has the plan's key without a tool. It has no events, so it stays out of the plan's order."""
    row = requests.row_of_command(conn, root_id)
    if row is None or row.tool is None:
        return None
    return row.request_key


def _command_that_names_request(conn: Connection, root_id: str) -> str:
    """Return the command itself, unless it is an undo that joins another command's request."""
    if _own_key(conn, root_id):
        return root_id
    root = registry.find(conn, root_id)
    if root is None or (root.role.is_in_plan and not work_undo_of(conn, root)):
        return root_id
    undone_id = undone_command(conn, root)
    if undone_id is None:
        return root_id
    original = registry.find(conn, _plan_or_command(conn, undone_id))
    if original is None or original.principal != root.principal:  # a request ID is private to its agent
        return root_id
    return original.command_id


def _plan_or_command(conn: Connection, root_id: str) -> str:
    """Return the plan of a call, and any other command itself."""
    root = registry.find(conn, root_id)
    return root.job_id if root else root_id
