"""Alerts once about each freeze after a restore or failover, whichever process detected it."""

from functools import partial
from typing import Final

from execution.policy.restore_freeze import frozen_by_restore_ms
from execution.ports.alerts import Alert
from execution.store.connection import Connection
from execution.store.writer import Store
from server.jobs import schedule
from server.jobs.alert_readers import for_everyone

_JOB: Final = "restore_alert"
_ALERT: Final = for_everyone(
    Alert(
        kind="journal.restored",
        summary="all writes are frozen, because the journal was restored, copied or failed over",
        lines=(
            "Agents' older tokens are refused, and unfinished commands have unknown outcomes.",
            "If no commit was lost, run `remit confirm-move`.",
            "Otherwise run `remit checkpoint --restart`, rule on `remit review ls`, then run `remit freeze off`.",
        ),
        pages=(("See the freeze", "freezes"),),
    )
)


async def restore_alerts(store: Store, now_ms: int) -> list[Alert]:
    """Return the alert if this worker must send it. It counts as sent."""
    if await store.read(_unreported_restore_ms) is None:
        return []
    is_ours = await store.transact(partial(_claim_alert, now_ms), locks=schedule.LOCKS)
    return [_ALERT] if is_ours else []


def _unreported_restore_ms(conn: Connection) -> int | None:
    restored_ms = frozen_by_restore_ms(conn)
    if restored_ms is None or schedule.load_state(conn, _JOB).get("restored_ms") == restored_ms:
        return None
    return restored_ms


def _claim_alert(now_ms: int, conn: Connection) -> bool:
    restored_ms = _unreported_restore_ms(conn)
    if restored_ms is None:
        return False
    schedule.save_state(conn, _JOB, {"restored_ms": restored_ms}, now_ms)
    return True
