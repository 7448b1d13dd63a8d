"""Finds the restores of the journal, because each leaves a gap in an export."""

import json
from typing import Final

from execution.policy.restrictions import COPIED_OR_RESTORED, ITSELF
from execution.store.commands import acts
from execution.store.connection import Connection
from execution.store.incarnation import last_restore_ms
from server.configuration.roles import OperatorVerb

_FREEZE_DELAY_MS: Final = 1_000
"""How much later than its restore an automatic freeze can be dated."""


def restore_times(conn: Connection) -> list[int]:
    """Return when Remit found the journal restored, oldest first. A latest copy that was confirmed as a move is not."""
    if not (last_ms := last_restore_ms(conn)):
        return []
    freezes = (act for act in acts.recent_with_verbs(conn, {OperatorVerb.FREEZE_ON.value}) if act.by == ITSELF)
    found = {act.at_ms for act in freezes if json.loads(act.what).get("reason") == COPIED_OR_RESTORED}
    return sorted(at_ms for at_ms in found if at_ms <= last_ms + _FREEZE_DELAY_MS) or [last_ms]
