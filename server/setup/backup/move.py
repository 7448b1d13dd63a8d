"""Confirms a planned move: an operator signs that this journal is the latest copy and the only one in use.

Remit cannot tell a move from a restore, so it relies on that statement, unless it has evidence of lost history.
"""

import json
from dataclasses import dataclass, replace
from functools import partial

from execution.admin import move
from execution.policy.restrictions import COPIED_OR_RESTORED, ITSELF, lost_events_act_id
from execution.store import incarnation
from execution.store.access import authority, changes
from execution.store.access.removed_credentials import CONFIRM_RESTORE
from execution.store.commands import acts
from execution.store.connection import Connection
from execution.store.drivers import history
from server.configuration.removed_people import remembered
from server.configuration.restored_people import accept_copy
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed
from server.jobs.journal.checkpoints import compare_checkpoints, export_file, load_public_key, read_exported
from server.operations.access.signing import ActingOperator
from server.operations.repair.apply_act import apply_signed_act
from server.runtime.connections.journal import check_loaded
from server.runtime.installation import Installation


@dataclass(frozen=True, slots=True)
class MoveConfirmation:
    """The result. `confirmed` is False if there was no move; `resumed` lists the commands that had been suspended."""

    confirmed: bool
    resumed: tuple[str, ...] = ()


async def confirm_move(who: ActingOperator, reason: str) -> MoveConfirmation:
    """Confirm the move of a home that was opened with `server.app.open_for_inspection`. Raises CommandFailed.

    If this is interrupted, running it again finishes it: the freeze is lifted last.
    """
    at, current = who.at, who.at.identity.incarnation
    check_loaded(at.config)
    await _check_checkpoints(at)
    if await incarnation.has_changed(at.store):  # nothing has opened the moved home yet, so nothing is suspended
        if await at.store.hot(incarnation.has_lost_events):
            older = "it is older than the file remit.db.incarnation records"
            raise _history_lost_error(history.MISSING_COMMITS if at.config.uses_postgresql else older)
        await who.sign_and_record(current, reason=reason)
        await incarnation.accept_move(at.store)
        return MoveConfirmation(confirmed=True)
    waiting, ran_elsewhere = await at.store.read(lambda conn: move.commands_affected_by_move(conn, current))
    if await at.store.read(lambda conn: acts.operator_of(conn, lost_events_act_id(current))) is not None:
        raise _history_lost_error("it was older than the file remit.db.incarnation recorded")
    if not waiting and not await at.store.read(_is_frozen_only_by_move):
        return MoveConfirmation(confirmed=False)
    if at.config.uses_postgresql and (await incarnation.check_in(at.store)).proven:
        raise _history_lost_error(history.MISSING_COMMITS)
    if ran_elsewhere:
        raise _history_lost_error(f"{ran_elsewhere[0]} was carried out after this copy was made")
    operator = await who.sign_and_record(current, reason=reason)
    for root_id in waiting:
        await move.resume_after_move(at.store, at.clock, root_id, incarnation=current, operator=operator)
    await at.store.transact(_accept_earlier_tokens)
    if remembered(at.config.home).is_restore_unconfirmed:
        await at.store.transact(partial(_confirm_people, at, operator))
    accept_copy(at.config.home)
    if await at.store.read(_is_frozen_only_by_move):
        await apply_signed_act(at, await replace(who, verb=OperatorVerb.FREEZE_OFF).signed(authority.FROZEN_ALL))
    return MoveConfirmation(confirmed=True, resumed=tuple(waiting))


async def _check_checkpoints(at: Installation) -> None:
    if at.config.settings.checkpoints.file is not None and export_file(at.config).exists():
        exported = read_exported(export_file(at.config), load_public_key(at.config))
        if (await compare_checkpoints(at, exported)).findings:
            raise _history_lost_error("it does not match its signed checkpoints (see `remit verify`)")


def _confirm_people(at: Installation, operator: str, conn: Connection) -> None:
    """A journal that was only moved has lost no removal."""
    change = changes.AccessChange(
        change_id=at.ids.new("act"),
        by=operator,
        action=CONFIRM_RESTORE,
        subject="people",
        details="the journal was only moved",
        at_ms=at.clock.now_ms(),
    )
    changes.record(conn, change)


def _is_frozen_only_by_move(conn: Connection) -> bool:
    """Return whether the global freeze has no other cause, such as an operator's own `remit freeze on`."""
    lifted_ms = acts.newest_ms(conn, (authority.FROZEN_ALL,), {OperatorVerb.FREEZE_OFF.value})
    standing = [act for act in _global_freezes(conn) if act.at_ms > lifted_ms]
    return bool(standing) and all(map(_is_for_a_copy, standing))


def _accept_earlier_tokens(conn: Connection) -> None:
    """Accept tokens from before this move again, but none from before an earlier restore."""
    detected = sorted(act.at_ms for act in _global_freezes(conn) if _is_for_a_copy(act))
    incarnation.backdate(conn, max(detected[:-1], default=0))


def _global_freezes(conn: Connection) -> list[acts.OperatorAct]:
    return [
        act
        for act in acts.recent_with_verbs(conn, {OperatorVerb.FREEZE_ON.value})
        if act.subject == authority.FROZEN_ALL
    ]


def _is_for_a_copy(act: acts.OperatorAct) -> bool:
    return act.by == ITSELF and json.loads(act.what).get("reason") == COPIED_OR_RESTORED


def _history_lost_error(evidence: str) -> CommandFailed:
    fix = (
        "Copy the latest journal again. If it is gone, run `remit checkpoint --restart`, rule on `remit review ls`, "
        "then run `remit freeze off`."
    )
    return CommandFailed("history_lost", f"This journal is not the latest copy: {evidence}.", fix)
