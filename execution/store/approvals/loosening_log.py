"""Records the changes that let an agent act with fewer approvals, for the console and for alerts.

Writers need `LOCKS`, or a transaction that runs alone.
"""

from dataclasses import asdict, dataclass, fields
from typing import Final

from sqlalchemy import delete, insert, select, update

from execution.store.connection import Connection
from execution.store.schema import NOTICES, TOOL_MODES

NOTICES_MAX: Final = 200
LOCKS: Final = ("loosening",)
Modes = dict[str, dict[str, str]]
"""The mode of each call, by server."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Loosening:
    """kind: `rule`, `token`, `mode` or `self_approval`. subject: the rule's ID, the agent or the system.

    text: what changed. advice: how to reverse it. decision_id: that of a token.
    """

    kind: str
    subject: str
    at_ms: int
    text: str
    advice: str
    decision_id: str = ""
    is_alerted: bool = False


def load(conn: Connection) -> list[Loosening]:
    """Return the notices, oldest first."""
    wanted = select(*(NOTICES.c[each.name] for each in fields(Loosening))).order_by(NOTICES.c.notice_id)
    return [Loosening(**row._mapping) for row in conn.execute(wanted)]


def add(conn: Connection, notice: Loosening) -> None:
    """Record a notice. The oldest ones make room for it, once their alerts were sent."""
    conn.execute(insert(NOTICES).values(asdict(notice)))
    newest = select(NOTICES.c.notice_id).order_by(NOTICES.c.notice_id.desc()).limit(NOTICES_MAX)
    conn.execute(delete(NOTICES).where(NOTICES.c.is_alerted, NOTICES.c.notice_id.not_in(newest)))


def claim_unalerted(conn: Connection) -> list[Loosening]:
    """Return the notices for which no alert was sent, and record that one is."""
    unalerted = [each for each in load(conn) if not each.is_alerted]
    conn.execute(update(NOTICES).where(~NOTICES.c.is_alerted).values(is_alerted=True))
    return unalerted


def load_modes(conn: Connection) -> Modes:
    """Return the modes that a worker last saw, including those of servers that were removed since."""
    modes: Modes = {}
    for row in conn.execute(select(TOOL_MODES)):
        modes.setdefault(row.server, {})[row.call] = row.mode
    return modes


def save_modes(conn: Connection, modes: Modes) -> None:
    """Replace the modes."""
    conn.execute(delete(TOOL_MODES))
    rows = [
        {"server": server, "call": call, "mode": mode} for server, its in modes.items() for call, mode in its.items()
    ]
    if rows:
        conn.execute(insert(TOOL_MODES), rows)
