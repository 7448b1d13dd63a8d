"""Tells the freeze that follows a restore or failover from one that an operator has chosen."""

from execution.policy.restrictions import COPIED_OR_RESTORED
from execution.store.access import authority
from execution.store.connection import Connection
from execution.store.incarnation import last_restore_ms


def frozen_by_restore_ms(conn: Connection) -> int | None:
    """Return when the restore was detected, if everything has been frozen ever since."""
    for each in authority.restrictions(conn):
        if each.scope != authority.FROZEN_ALL:
            continue
        restored_ms = last_restore_ms(conn)
        # A freeze that was already in force keeps its own reason.
        if each.reason == COPIED_OR_RESTORED or each.since_ms <= restored_ms:
            return max(each.since_ms, restored_ms)
    return None
