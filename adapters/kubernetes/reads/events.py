"""Lists events with the newest first. The API server can only list them by name."""

from collections.abc import Mapping
from datetime import datetime
from typing import Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.objects.fields import Object, dig

PAGE_SIZE: Final = 500
PAGES_MAX: Final = 20


async def newest_events(api: Api, path: str, selectors: Mapping[str, str], accept: str) -> tuple[Object, bool]:
    """Return a table of events, and whether it has all that match."""
    query = {**selectors, "limit": str(PAGE_SIZE), "includeObject": "Object"}
    rows: list[Object] = []
    for _ in range(PAGES_MAX):
        table = await api.read(path, query, accept) or {}
        rows += table.get("rows") or ()
        if not (token := dig(table, "metadata", "continue")):
            break
        query["continue"] = token
    rows.sort(key=lambda row: _last_seen(row["object"]), reverse=True)
    return table | {"rows": rows}, not token


def _last_seen(event: Object) -> datetime:
    """Each API version and each kind of reporter fills in other fields."""
    times = [event.get(key) for key in ("lastTimestamp", "deprecatedLastTimestamp", "eventTime")]
    times.append(dig(event, "series", "lastObservedTime"))
    known = [time for time in times if time] or [event["metadata"]["creationTimestamp"]]
    return max(map(datetime.fromisoformat, known))
