"""Records the latest check of each wrapped server, for the processes that have no credentials to make one.

The results are one document in the table of periodic jobs. Writers need `LOCKS`.
"""

from __future__ import annotations

import json
from collections.abc import Collection
from dataclasses import asdict, dataclass
from typing import Final

from execution.core.events import canonical
from execution.store._fleet import periodic_jobs
from execution.store.connection import Connection

LOCKS: Final = ("server checks",)
_NAME: Final = "server_checks"


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerCheck:
    """`code` is empty if the server works. `tools` are those that it has changed or removed."""

    server: str
    place: str
    at_ms: int
    code: str
    tools: tuple[str, ...]


def load(conn: Connection) -> list[ServerCheck]:
    """Return the latest check of each server and place."""
    row = periodic_jobs.last_run(conn, _NAME)
    stored = json.loads(row.result).get("checks", ()) if row else ()
    return [ServerCheck(**{**each, "tools": tuple(each["tools"])}) for each in stored]


def save(conn: Connection, check: ServerCheck, servers: Collection[str]) -> None:
    """Replace the check of that server and place, and drop those of servers that are not among `servers`."""
    others = [each for each in load(conn) if (each.server, each.place) != (check.server, check.place)]
    checks = [asdict(each) for each in (*others, check) if each.server in servers]
    periodic_jobs.record_running(conn, _NAME, now_ms=check.at_ms)
    periodic_jobs.finish_run(conn, _NAME, now_ms=check.at_ms, result=canonical({"checks": checks}))
