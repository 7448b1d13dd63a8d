"""Ends in a restored journal the access that had ended after the backup, and records who confirmed the rest."""

from dataclasses import replace
from functools import partial
from pathlib import Path

from pydantic import BaseModel

from capabilities.keyfile import PRIVATE_MODE, replace_file
from execution.policy.restrictions import ITSELF
from execution.store.access import changes, people
from execution.store.access.removed_credentials import CONFIRM_RESTORE, KEY_KEEP
from execution.store.connection import Connection
from execution.store.maintenance import ended_access
from execution.store.maintenance.ended_access import EndedAccess
from server.configuration.access_edits import configured_access
from server.configuration.loader import load_settings_as_written
from server.configuration.restored_people import FILE_NAME
from server.configuration.settings import Settings
from server.exits import CommandFailed
from server.jobs.access_watch import record_changes
from server.jobs.removal_watch import read_removals
from server.operations.people.audit_trail import record_access_change
from server.operations.people.bot_decisions import end_removed_bot
from server.operations.people.removal import end_access
from server.operations.people.restored_agents import SignedDecision, add_decisions
from server.runtime.installation import Installation


class PendingRestore(BaseModel, frozen=True):
    """What the replaced home knew.

    removed: people who are gone without a removal in `ended`. changed: the people and sections that now differ from
    the backup. is_applied: whether the journal has all of this. decisions: those in use that were opened after the
    backup. removed_bots: the decision that each had in the backup. limited_systems: those that keep later limits.
    differing_systems: those whose other settings went back to the backup's.
    """

    ended: EndedAccess = EndedAccess()
    removed: list[people.Removal] = []
    changed: list[str] = []
    decisions: list[SignedDecision] = []
    removed_bots: dict[str, str] = {}
    limited_systems: list[str] = []
    differing_systems: list[str] = []
    needs_confirmation: bool = True
    is_applied: bool = False

    def removed_names(self) -> list[str]:
        """Return everyone who was removed after the backup."""
        return sorted(self.ended.removed_names() | {each.name for each in self.removed})


def save_pending(home: Path, pending: PendingRestore) -> None:
    """Store it, which also keeps the home from serving anyone."""
    replace_file(home / FILE_NAME, pending.model_dump_json().encode(), mode=PRIVATE_MODE)


def load_pending(home: Path) -> PendingRestore:
    """Return what `save_pending` stored. A home that was only copied has nothing to apply."""
    content = (home / FILE_NAME).read_bytes()
    return PendingRestore.model_validate_json(content) if content else PendingRestore(is_applied=True)


async def finish_restore(at: Installation) -> PendingRestore:
    """Apply the stored changes to the journal, and release the home unless it needs a confirmation. Repeatable."""
    pending = load_pending(at.config.home)
    if not pending.is_applied:
        await at.store.transact(partial(_apply, at, pending))
        for name in pending.removed_names():
            await end_access(at, name, reason=f"{name} was removed after the backup")
        for name, decision_id in pending.removed_bots.items():
            await end_removed_bot(at, name, decision_id, kept={each.decision.decision_id for each in pending.decisions})
        save_pending(at.config.home, pending.model_copy(update={"is_applied": True}))
    if not pending.needs_confirmation:
        (at.config.home / FILE_NAME).unlink()
    return pending


async def confirm_people(at: Installation, by: str) -> None:
    """Record who confirmed the people and passkeys that the home has now, and release it."""
    await record_changes(at)
    names = ", ".join(sorted(at.config.settings.operator))
    await at.store.transact(
        partial(record_access_change, at, by=by, action=CONFIRM_RESTORE, subject="people", details=names)
    )
    (at.config.home / FILE_NAME).unlink(missing_ok=True)


async def keep_key(at: Installation, name: str, by: str) -> None:
    """Let the key file work that remit.toml has for a removed name. Raises CommandFailed."""
    person = load_settings_as_written(at.config.home).operator.get(name)
    if person is None or not person.key:
        raise CommandFailed("unknown_operator", f'remit.toml has no key file for "{name}".', "Check the name.")
    await at.store.transact(partial(record_access_change, at, by=by, action=KEY_KEEP, subject=name, details=person.key))
    await read_removals(at.config, at.store)


def sign_in_steps(settings: Settings) -> list[str]:
    """Say how the agents of a shared server get access again after a restore."""
    if not settings.team.is_shared:
        return []
    return [
        f"A restore ends people's sign-ins, so each person must run `remit join {settings.team.url}` again.",
        "Bots sign in again by themselves.",
    ]


def _apply(at: Installation, pending: PendingRestore, conn: Connection) -> None:
    now_ms = at.clock.now_ms()
    add_decisions(conn, pending.decisions)
    ended_access.apply(conn, pending.ended)
    for removal in pending.removed:
        people.record_removal(conn, at.ids.new("act"), replace(removal, at_ms=now_ms), by=ITSELF)
    if pending.changed:
        details = f"as in the replaced home: {', '.join(pending.changed)}"
        record_access_change(at, conn, by=ITSELF, action="people restore", subject="people", details=details)
    current = configured_access(load_settings_as_written(at.config.home))
    for subject in {*changes.load_known(conn), *current}:
        changes.save_known(conn, subject, current.get(subject, {}), now_ms + 1)
