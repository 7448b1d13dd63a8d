"""What the journal knows about a business object across its versions: its current state and its unfinished sagas.

The current state is whatever the newest successful pivot left: a publication, or a withdrawal, whose receipt says so.
Nothing else is stored about an object.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import chain
from typing import Any

from execution.catalog import PreviousVersion
from execution.core.command import Command, SagaState, parse_receipt
from execution.core.editor_changes import corrected_title
from execution.core.kinds import kind_of
from execution.core.outcomes import VERSION_SET_BY
from execution.core.states import EffectClass, State
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects import history as object_history


@dataclass(frozen=True, slots=True, kw_only=True)
class ObjectHistory:
    """An object's current publication and its unfinished sagas, highest version last."""

    previous: PreviousVersion
    unfinished: tuple[Command, ...]
    version_pending: bool = False
    """The newest publication is about to write to its post again, which changes `previous.external_version`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ObjectState:
    """The result, author and time of the latest pivot. `live` is False after a withdrawal."""

    root_id: str
    version: int
    live: bool
    since_ms: int
    saved_as: str = ""
    """The status of an article that was written but is not public."""


def load_object_history(
    conn: Connection, tenant: str, workflow: str, *, whole: bool = False, lock: bool = False
) -> ObjectHistory:
    """Read an object's history in one pass. `whole` includes the names of the successful steps.

    With `lock`, workers cannot change its unfinished sagas until the transaction ends, for example by passing a pivot.
    """
    unfinished = object_history.unfinished_roots(conn, tenant, workflow, lock=lock)
    previous = load_previous_version(conn, tenant, workflow, whole=whole)
    return ObjectHistory(
        previous=previous,
        unfinished=tuple(sorted(unfinished, key=_version_sort_key)),
        version_pending=any(
            _may_write_again(conn, root) for root in unfinished if root.command_id == previous.command_id
        ),
    )


def load_previous_version(conn: Connection, tenant: str, workflow: str, *, whole: bool = False) -> PreviousVersion:
    """Read only the `previous` of an object's history."""
    previous = _previous_version(conn, object_history.landed_pivots(conn, tenant, workflow))
    return _with_finished_steps(conn, previous) if whole and previous.command_id else previous


def load_version_left_by(conn: Connection, saga: SagaState) -> PreviousVersion:
    """Return the object as this successful command left it, whatever has followed."""
    pivots = (row for row in saga.members if row.effect_class is EffectClass.PIVOT)
    return _with_finished_steps(conn, _previous_version(conn, pivots))


def _may_write_again(conn: Connection, root: Command) -> bool:
    """A saga in review does not count, because it may never continue."""
    saga = registry.load_saga(conn, root.command_id)
    announced = {parse_receipt(row.receipt).data.get(VERSION_SET_BY) for row in saga.members if row.receipt}
    pending = any(row.command_type in announced and not row.is_terminal for row in saga.members)
    return pending and all(row.state is not State.NEEDS_REVIEW for row in saga.members)


def load_object_state(conn: Connection, tenant: str, workflow: str) -> ObjectState | None:
    """Return the object's current state, or None if no pivot has succeeded."""
    return _state_left_by(next(object_history.landed_pivots(conn, tenant, workflow), None))


def load_object_state_by_root(conn: Connection, root_id: str) -> ObjectState | None:
    """Like `load_object_state` for this command's object, but the query can travel with those that load the command."""
    return _state_left_by(object_history.newest_landed_pivot(conn, root_id))


def _state_left_by(newest: Command | None) -> ObjectState | None:
    if newest is None:
        return None
    return ObjectState(
        root_id=newest.root_id,
        version=newest.object_version,
        live=_left_object_live(newest),
        saved_as=_status_written_by_pivot_step(newest) if _saved_unpublished_article(newest) else "",
        since_ms=newest.completed_at_ms or newest.created_at_ms,
    )


def was_ever_live(conn: Connection, tenant: str, workflow: str) -> bool:
    """Whether the journal shows that the object is or once was in effect. A withdrawal shows that too."""
    return any(not _saved_unpublished_article(pivot) for pivot in object_history.landed_pivots(conn, tenant, workflow))


def _version_sort_key(row: Command) -> tuple[int, int, str]:
    return row.object_version, row.created_at_ms, row.command_id


def _status_written_by_pivot_step(pivot: Command) -> str:
    receipt: dict[str, Any] = json.loads(pivot.receipt or "{}")
    return str(receipt.get("data", {}).get("status") or "")


def _left_object_live(pivot: Command) -> bool:
    live = kind_of(pivot.object_kind).live_status
    return live is None or _status_written_by_pivot_step(pivot) in ("", live)


def _saved_unpublished_article(pivot: Command) -> bool:
    """Whether the pivot wrote an article that readers cannot see, such as a draft, as opposed to withdrawing one."""
    return pivot.command_type == "PUBLISH_WORDPRESS_POST" and not _left_object_live(pivot)


def _previous_version(conn: Connection, pivots: Iterator[Command]) -> PreviousVersion:
    """Return the latest publication, updated with the result of any later withdrawal. `pivots` are newest first."""
    newest = next(pivots, None)
    if newest is None:
        return PreviousVersion()
    # A post that Remit never wrote has only its withdrawal.
    published = next(
        (pivot for pivot in chain((newest,), pivots) if _left_object_live(pivot) or _saved_unpublished_article(pivot)),
        newest,
    )
    receipt = json.loads(published.receipt or "{}")
    return PreviousVersion(
        version=newest.object_version,
        generation=published.generation,
        post_id=None
        if _status_written_by_pivot_step(newest) in kind_of(newest.object_kind).gone_statuses
        else newest.external_resource_id,
        external_version=newest.external_version,
        url=receipt.get("reference") or None,
        slug=receipt.get("data", {}).get("slug") or None,
        live=newest is published and _left_object_live(newest),
        command_id=published.root_id,
        plan=json.loads(registry.frozen_params(conn, published.root_id))["plan"],
    )


def _with_finished_steps(conn: Connection, previous: PreviousVersion) -> PreviousVersion:
    saga = registry.load_saga(conn, previous.command_id or "")
    done = tuple(row.command_type for row in saga.members if row.state is State.SUCCESS and row.compensates is None)
    return replace(previous, steps=done, corrected_title=corrected_title(saga))
