"""Reads which people and passkeys were removed, and whether anyone has checked them since the last restore.

These records only take access away, so it is safe to believe them although the journal is no source of authority.
"""

from dataclasses import dataclass
from typing import Final

from sqlalchemy import Connection, select

from execution.store.access import people
from execution.store.access.changes import AccessChange, record
from execution.store.schema import ACCESS_CHANGES

PASSKEY_ADD: Final = "passkey add"
PASSKEY_REMOVE: Final = "passkey remove"
KEY_KEEP: Final = "people keep-key"
"""An administrator has confirmed that a removed name's key file, which is in `details`, is meant to work."""
RESTORED: Final = "people unconfirmed"
"""A PostgreSQL journal went back to an earlier state, which may lack later removals."""
CONFIRM_RESTORE: Final = "people confirm-restore"
_ACTIONS: Final = (PASSKEY_ADD, PASSKEY_REMOVE, KEY_KEEP, RESTORED, CONFIRM_RESTORE)


@dataclass(frozen=True, slots=True)
class Records:
    """The removals of people, and the changes of access that concern them, each oldest first."""

    removals: list[people.Removal]
    changes: list[AccessChange]

    @property
    def is_restore_unconfirmed(self) -> bool:
        """Whether the journal was restored after the last confirmation of its people."""
        actions = [each.action for each in self.changes if each.action in (RESTORED, CONFIRM_RESTORE)]
        return actions[-1:] == [RESTORED]


def load(conn: Connection) -> Records:
    """Return the records."""
    table = ACCESS_CHANGES.c
    query = select(ACCESS_CHANGES).where(table.action.in_(_ACTIONS)).order_by(table.at_ms, table.change_id)
    return Records(people.removals(conn), [AccessChange(**row._mapping) for row in conn.execute(query)])


def record_restore(conn: Connection, change_id: str, *, by: str, reason: str, now_ms: int) -> None:
    """Record that the journal was restored, so that someone has to confirm its people."""
    record(
        conn, AccessChange(change_id=change_id, by=by, action=RESTORED, subject="people", details=reason, at_ms=now_ms)
    )
