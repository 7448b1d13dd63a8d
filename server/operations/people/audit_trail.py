"""Records changes to people, passkeys and rights, for `remit acts` and the Activity page.

Changes to the people, `[team]` and `[sso]` in remit.toml need no call of their own: they are found by comparing the
file. This module is for every other change of access.
"""

from execution.store.access import changes
from execution.store.connection import Connection
from server.runtime.installation import Installation


def record_access_change(
    at: Installation, conn: Connection, *, by: str, action: str, subject: str, details: str = "", reason: str = ""
) -> None:
    """Record, in the transaction of `conn`, that `by` (such as `operator:ann`) has just changed a subject's access."""
    change = changes.AccessChange(
        change_id=at.ids.new("act"),
        by=by,
        action=action,
        subject=subject,
        details=details,
        reason=reason,
        at_ms=at.clock.now_ms(),
    )
    changes.record(conn, change)
