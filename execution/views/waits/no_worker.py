"""The status of a command that cannot go on because no worker is running."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from execution.catalog import Catalog
from execution.core.command import Command
from execution.core.states import Blocker
from execution.proposal import CommandView, WaitingFor
from execution.store.connection import Connection
from execution.store.fleet.absence import WorkerAbsence, find_absence

NO_WORKER_HEADLINE: Final = "No worker is running."
NO_WORKER_FIX: Final = "Remit continues once an administrator starts `remit up`, its service, or `remit worker`."
_NOTICE: Final = f"{NO_WORKER_HEADLINE} {NO_WORKER_FIX}"
_ALSO: Final = "No worker is running either, so an administrator must also start `remit up` or `remit worker`."
_POLL_S: Final = 60


def with_worker_absence(
    conn: Connection, views: Sequence[CommandView], roots: Sequence[Command], catalog: Catalog, now_ms: int
) -> tuple[CommandView, ...]:
    """Return the statuses of these roots, which say so if they need a worker and none is running."""
    dependent = {}
    for view, root in zip(views, roots, strict=True):
        if _depends_on_worker(view, root, now_ms):
            dependent[view.command_id] = root
    absence = find_absence(conn, now_ms) if dependent else None
    if absence is None:
        return tuple(views)
    marked = []
    for view in views:
        waiting_root = dependent.get(view.command_id)
        if waiting_root is None:
            marked.append(view)
            continue
        is_known = (waiting_root.command_type, waiting_root.definition_version) in catalog.known_definitions
        marked.append(_with_absence(view, absence, can_any_worker_run=is_known))
    return tuple(marked)


def _depends_on_worker(view: CommandView, root: Command, now_ms: int) -> bool:
    """Whether the command's next move is a worker's, and no worker holds it."""
    waiting = view.waiting_for
    if waiting is None or (root.lease_until_ms or 0) > now_ms:
        return False
    if waiting.needs_person and waiting.system is None:
        return view.next_action == "wait"  # the person has decided, and a worker must apply the decision
    if view.state == Blocker.SCHEDULED or waiting.window_ends_ms is not None:
        return root.next_check_at_ms is not None and root.next_check_at_ms <= now_ms
    return True


def _with_absence(view: CommandView, absence: WorkerAbsence, *, can_any_worker_run: bool) -> CommandView:
    """Name the cause, and ask for a person once the absence has lasted."""
    waiting = view.waiting_for
    assert waiting is not None, "`_depends_on_worker` checks this"
    has_other_cause = bool(waiting.system or waiting.advice or waiting.needs_person)
    if has_other_cause and not absence.is_lasting:
        return view
    if waiting.system and waiting.needs_person:  # the person has to correct both causes
        waiting = replace(waiting, advice=f"{waiting.advice} {_ALSO}")
        return replace(view.with_notes(_ALSO), waiting_for=waiting)
    notice = _NOTICE if can_any_worker_run else f"{_NOTICE} This command needs {waiting.what}."
    view = view.with_message(replace(view.message_parts, activity=notice, outage=""))
    if not absence.is_lasting:
        return replace(view, waiting_for=replace(waiting, advice=notice))
    since_ms = max(waiting.since_ms, absence.last_seen_ms or 0)
    waiting = WaitingFor(what="a running worker", who="an operator", since_ms=since_ms, advice=notice)
    return replace(
        view,
        waiting_for=waiting,
        answers=replace(view.answers, human=f"{waiting.who}: {NO_WORKER_HEADLINE}"),
        next_action="tell_user",
        next_poll_after_s=max(view.next_poll_after_s, _POLL_S),
    )
