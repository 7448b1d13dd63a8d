"""Finds the commands that have sent writes to an object of a footprint.

The fence of each such write adds it to the index of names, under the digests of its objects. So the index has a write
before the system can have it.
"""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from execution.core.calls.attachments import sealed_digest
from execution.core.calls.footprint import previewed_write
from execution.core.command import Command, SagaState
from execution.core.decisions.own_changes import OtherWrite
from execution.core.states import AttemptSettlement, Blocker, State
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects import name_index

WRITES_MAX: Final = 2_000
"""How many writes of one object are followed back."""


class LastWrites(NamedTuple):
    """The latest write of each of some objects."""

    writes: tuple[name_index.DatedWrite, ...] = ()

    @property
    def positions(self) -> set[str]:
        """Identifies the writes, whatever has become of their commands."""
        return {each.write.position for each in self.writes}

    def has_other_since(self, root: Command, since_ms: int) -> bool:
        """Whether another command may have changed one of the objects after that time."""
        return any(each.write.command_id != root.command_id and not each.ended_before(since_ms) for each in self.writes)


def last_writes(conn: Connection, tenant: str, objects: Collection[str]) -> LastWrites:
    """Return the latest write of each object that has one."""
    newest = name_index.newest_writes(conn, tenant, _names(objects), limit=1)
    return LastWrites(tuple(dict.fromkeys(write for writes in newest for write in writes)))


def record_write(conn: Connection, root: Command, objects: Collection[str], last: LastWrites, now_ms: int) -> None:
    """Add a write in its fence. It sorts after the last ones, also if this worker's clock is behind."""
    at_ms = max([now_ms, *(each.write.at_ms + 1 for each in last.writes)])
    write = name_index.Write(at_ms, root.command_id)
    name_index.add_unfinished(conn, root.tenant, write, _names(objects), sealed_digest(root.params))


def holders(conn: Connection, root: Command, last: LastWrites, *, is_resend: bool) -> list[str]:
    """Return the other commands whose writes of these objects are still running."""
    unfinished = {each.write.command_id for each in last.writes if each.completed_at_ms is None}
    sagas = (registry.load_saga(conn, each) for each in sorted(unfinished - {root.command_id}))
    return [saga.root.command_id for saga in sagas if _holds_turn(saga, against_resend=is_resend)]


def _holds_turn(saga: SagaState, *, against_resend: bool) -> bool:
    """A write with an unknown outcome keeps its turn while Remit can settle it, so that a resend finds its objects."""
    unsettled = [row for row in saga.members if saga.open_attempts(row.command_id)]
    if any(row.state is State.RUNNING for row in unsettled):
        return True
    if against_resend or not unsettled:  # two resends must not wait for each other
        return False
    root = saga.root
    needs_person = root.human_review_required or bool(root.blocked_by - {Blocker.AWAITING_TURN})
    return not needs_person and root.ending is None


def writes_since(conn: Connection, tenant: str, objects: Collection[str], since_ms: int) -> dict[str, list[OtherWrite]]:
    """Return, by object and newest first, the writes that may have taken effect after that time."""
    sagas: dict[str, SagaState] = {}
    found: dict[str, list[OtherWrite]] = {}
    for name in objects:
        found[name] = []
        for command_id in _writers_since(conn, tenant, name, since_ms):
            if command_id not in sagas:
                sagas[command_id] = registry.load_saga(conn, command_id)
            write = _write_of(sagas[command_id], name)
            if write is not None:
                found[name].append(write)
    return found


def _writers_since(conn: Connection, tenant: str, name: str, since_ms: int) -> list[str]:
    """Writes of one object take turns, so all that precede one which had ended by then had ended too."""
    limit = 32
    while True:
        (writes,) = name_index.newest_writes(conn, tenant, _names([name]), limit=limit)
        later = [each.write.command_id for each in writes if not each.ended_before(since_ms)]
        if len(later) < limit or limit == WRITES_MAX:
            return list(dict.fromkeys(later))
        limit = WRITES_MAX


def _write_of(saga: SagaState, name: str) -> OtherWrite | None:
    """Return None if the write had no effect, or if its footprint was erased."""
    previewed = previewed_write(saga)
    if previewed is None or name not in previewed.footprint.objects:
        return None
    settlements = {attempt.settlement for attempt in saga.attempts}
    has_landed = saga.root.state is State.SUCCESS or AttemptSettlement.LANDED in settlements
    if not has_landed and AttemptSettlement.OPEN not in settlements:
        return None
    fields = previewed.footprint.objects[name]
    return OtherWrite(command_id=saga.root.command_id, fields=fields, has_landed=has_landed)


def _names(objects: Iterable[str]) -> list[str]:
    """The prefix keeps them apart from the names by which people search the history."""
    return [f"footprint\n{each}" for each in objects]
