"""Records the state in which a plan leaves the objects of its calls, so that its undo can check them all in advance.

A later call may change what an earlier one wrote, as an issue changes its milestone. Where the objects have no names,
only a later reading tells that apart from someone's edit. A plan takes one snapshot just before its point of no return
and one when it ends. They are stored as the plan's own saved values, with one digest for each call.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Protocol, runtime_checkable

from execution.catalog import Catalog
from execution.core.calls.attachments import AttachmentKind
from execution.core.calls.readings import Reading, Readings, from_document, to_document
from execution.core.command import Command, SagaState
from execution.core.outcomes import CannotTell
from execution.core.plans.groups import Reversibility, calls_gate, link_of
from execution.core.unit_of_work import UnitOfWork
from execution.ports import Ports
from execution.store.commands import registry
from execution.store.commands.saved_values import load_saved_values
from execution.store.connection import Connection

if TYPE_CHECKING:  # commands that only read a status import this module
    from execution.engine.leased_saga import LeasedSaga, WorkerContext

AS_LEFT: Final = Reading.of(None).digest
"""The digest of a call whose objects are as it left them."""


@runtime_checkable
class SnapshotSupport(Protocol):
    """An `UndoSupport` that can read the objects of a finished call again."""

    def needs_snapshot(self, conn: Connection, call: Command) -> bool:
        """Whether the call has an undo, and objects that cannot be followed by their names."""

    async def read_state(self, ports: Ports, call: SagaState, installation: str) -> str | CannotTell:
        """Return a digest of the present state of the call's objects, or `AS_LEFT`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CallSnapshots:
    """The digests of one call's objects. Each is empty if the plan did not record it."""

    at_pivot: str = ""
    at_end: str = ""


def pivot_of(steps: Sequence[Mapping[str, Any]]) -> int | None:
    """Return the position of the point of no return among the signed steps of a plan."""
    return next((position for position, step in enumerate(steps, 1) if step["undo"] == Reversibility.FINAL), None)


async def take_snapshot(drive: LeasedSaga, call_ids: Sequence[str]) -> Readings:
    """Return the state of those calls that need it. A failed read ends the snapshot, and never holds up the plan."""
    calls = await drive.env.store.hot(partial(_calls_to_read, drive.env.catalog, call_ids)) if call_ids else []
    return await drive.with_heartbeat(_read_calls(drive.env, calls)) if calls else {}


def save_snapshot(draft: UnitOfWork, kind: AttachmentKind, snapshot: Readings) -> None:
    """Attach the snapshot to the plan: as BEFORE at the point of no return, and as AFTER at the end."""
    if snapshot:
        draft.attach(calls_gate(draft.saga).command_id, kind, {"readings": to_document(snapshot)})


def load_snapshots(conn: Connection, call: Command) -> CallSnapshots:
    """Return what the call's plan has recorded about it."""
    if (link := link_of(call)) is None:
        return CallSnapshots()
    saved = load_saved_values(conn, link.group_id)
    at_pivot = (from_document(saved.before) or {}).get(call.command_id, Reading())
    at_end = (from_document(saved.after) or {}).get(call.command_id, Reading())
    return CallSnapshots(at_pivot=at_pivot.digest, at_end=at_end.digest)


def _calls_to_read(
    catalog: Catalog, call_ids: Sequence[str], conn: Connection
) -> list[tuple[SnapshotSupport, SagaState]]:
    found: list[tuple[SnapshotSupport, SagaState]] = []
    for root in filter(None, (registry.find(conn, call_id) for call_id in call_ids)):
        definition = catalog.find(root.command_type, root.definition_version)
        support: object = catalog.intents[definition.intent].undo if definition else None
        if isinstance(support, SnapshotSupport) and support.needs_snapshot(conn, root):
            found.append((support, registry.load_saga(conn, root.command_id)))
    return found


async def _read_calls(env: WorkerContext, calls: Sequence[tuple[SnapshotSupport, SagaState]]) -> Readings:
    snapshot = {}
    for support, call in calls:
        state = await env.performer.read(support.read_state(env.performer.ports, call, env.installation))
        if isinstance(state, CannotTell):
            break
        snapshot[call.root.command_id] = Reading(digest=state)
    return snapshot
