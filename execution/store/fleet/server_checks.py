"""Records the latest check of each wrapped server, for the processes that have no credentials to make one.

Writers need `LOCKS`.
"""

import json
from collections.abc import Collection
from dataclasses import asdict, dataclass
from typing import Final

from sqlalchemy import and_, delete, insert, or_, select

from execution.core.events import canonical
from execution.store.connection import Connection
from execution.store.schema import SERVER_CHECKS

LOCKS: Final = ("server checks",)
_T: Final = SERVER_CHECKS.c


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
    rows = conn.execute(select(SERVER_CHECKS).order_by(_T.server, _T.place))
    return [ServerCheck(**{**row._mapping, "tools": tuple(json.loads(row.tools))}) for row in rows]


def save(conn: Connection, check: ServerCheck, servers: Collection[str]) -> None:
    """Replace the check of that server and place, and drop those of servers that are not among `servers`."""
    same = and_(_T.server == check.server, _T.place == check.place)
    conn.execute(delete(SERVER_CHECKS).where(or_(same, _T.server.not_in(sorted(servers)))))
    if check.server in servers:
        conn.execute(insert(SERVER_CHECKS).values(asdict(check) | {"tools": canonical(list(check.tools))}))
