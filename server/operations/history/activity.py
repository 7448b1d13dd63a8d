"""Lists operators' actions together with the changes of access, for `remit acts` and the Activity page."""

from typing import Any

from execution.store.access import changes
from execution.store.commands import acts
from execution.store.connection import Connection
from server.gateway.results import format_time


def recent_activity(conn: Connection, limit: int) -> list[acts.OperatorAct | changes.AccessChange]:
    """Return the latest entries, newest first. A change that is also an action appears once."""
    entries: dict[str, acts.OperatorAct | changes.AccessChange] = {}
    entries |= {change.change_id: change for change in changes.recent(conn, limit)}
    entries |= {act.act_id: act for act in acts.recent(conn, limit)}
    newest = sorted(entries, key=lambda entry_id: (entries[entry_id].at_ms, entry_id), reverse=True)
    return [entries[entry_id] for entry_id in newest[:limit]]


def change_json(change: changes.AccessChange) -> dict[str, Any]:
    """Return a change with the fields of an action."""
    what = {"details": change.details, "reason": change.reason}
    return {
        "act_id": change.change_id,
        "at": format_time(change.at_ms),
        "by": change.by,
        "verb": change.action,
        "subject": change.subject,
        "what": {name: text for name, text in what.items() if text},
        "refused": None,
        "signature": "not needed",
    }
