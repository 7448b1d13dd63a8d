"""Brings the journal's removals to this process's settings (`server.configuration.removed_people`)."""

from dataclasses import replace
from typing import Final

from execution.store.access import changes
from execution.store.access import removed_credentials as stored
from execution.store.connection import Connection
from execution.store.writer import Store
from server.configuration import removed_people, restored_people
from server.configuration.access_edits import PASSKEY
from server.configuration.home_role import exported_role
from server.configuration.loader import CONFIG_NAME, Config, load_settings_as_written
from server.configuration.removed_people import Removed, RemovedPeople

BY_HAND: Final = CONFIG_NAME
"""The author of a change that no command made."""


async def read_removals(config: Config, store: Store) -> None:
    """Read the removals, and apply them to all later loads of the settings. Raises StoreError."""

    def read_journal(conn: Connection) -> tuple[int, stored.Records]:
        return changes.count(conn), stored.load(conn)

    count, records = await store.hot(read_journal)
    removed_people.remember(config.home, RemovedPeople(_by_name(records), count, records.is_restore_unconfirmed))


async def follow_removals(config: Config, store: Store) -> None:
    """Like `read_removals`, in one query if nothing has changed."""
    if await store.hot(changes.count) != removed_people.remembered(config.home).change_count:
        await read_removals(config, store)


def require_confirmation_if_due(config: Config) -> None:
    """Keep a complete home from starting while only an administrator can say who has access."""
    is_restored = removed_people.remembered(config.home).is_restore_unconfirmed and config.settings.team.is_shared
    if (is_restored or doubtful_keys(config)) and exported_role(config.home) is None:
        restored_people.mark_copied(config.home)


def doubtful_keys(config: Config) -> list[str]:
    """Return the removed names that have a key file in remit.toml, which may be the removed one."""
    removed = removed_people.remembered(config.home).by_name
    if not any(each.lacks_keys for each in removed.values()):
        return []
    people = load_settings_as_written(config.home).operator
    return sorted(name for name in removed if name in people and removed[name].doubts_key(people[name].key))


def _by_name(records: stored.Records) -> dict[str, Removed]:
    found: dict[str, Removed] = {}
    for removal in records.removals:
        earlier = found.get(removal.name, Removed())
        keys = earlier.keys.union(removal.keys)
        found[removal.name] = Removed(person_at_ms=removal.at_ms, lacks_keys=not removal.keys, keys=keys)
    for change in records.changes:
        # A host with an outdated file records every difference as an edit by hand, which proves no removal.
        if change.by == BY_HAND:
            continue
        removed = found.get(change.subject, Removed())
        code = change.details.removeprefix(PASSKEY)
        is_later = change.at_ms > removed.person_at_ms
        if change.action == stored.PASSKEY_REMOVE:
            codes = removed.passkey_codes | {code}
            found[change.subject] = replace(removed, passkey_codes=codes, added_codes=removed.added_codes - {code})
        elif change.action == stored.PASSKEY_ADD and is_later and change.subject in found:
            found[change.subject] = replace(removed, added_codes=removed.added_codes | {code})
        elif change.action == stored.KEY_KEEP and is_later:
            found[change.subject] = replace(removed, kept_keys=removed.kept_keys | {change.details})
    return found
