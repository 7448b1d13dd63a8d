"""Records the changes that let an agent act with fewer approvals, for the console and for alerts.

The notices are one document in the table of periodic jobs. Writers need `LOCKS`, or a transaction that runs alone.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from execution.core.events import canonical
from execution.store._fleet import periodic_jobs
from execution.store.connection import Connection

NOTICES_MAX: Final = 200
LOCKS: Final = ("loosening",)
_NOTICES: Final = "loosening"
_MODES: Final = "tool_modes"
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
    return [Loosening(**each) for each in _load_document(conn, _NOTICES).get("notices", ())]


def add(conn: Connection, notice: Loosening) -> None:
    """Record a notice. The oldest ones make room for it."""
    _save(conn, [*load(conn), notice][-NOTICES_MAX:], notice.at_ms)


def claim_unalerted(conn: Connection, now_ms: int) -> list[Loosening]:
    """Return the notices for which no alert was sent, and record that one is."""
    notices = load(conn)
    _save(conn, [replace(each, is_alerted=True) for each in notices], now_ms)
    return [each for each in notices if not each.is_alerted]


def load_modes(conn: Connection) -> Modes:
    """Return the modes that a worker last saw, including those of servers that were removed since."""
    return _load_document(conn, _MODES)


def save_modes(conn: Connection, modes: Modes, now_ms: int) -> None:
    """Replace the modes."""
    _save_document(conn, _MODES, modes, now_ms)


def _save(conn: Connection, notices: Sequence[Loosening], now_ms: int) -> None:
    _save_document(conn, _NOTICES, {"notices": [asdict(each) for each in notices]}, now_ms)


def _load_document(conn: Connection, name: str) -> dict[str, Any]:
    row = periodic_jobs.last_run(conn, name)
    return {} if row is None else dict(json.loads(row.result))


def _save_document(conn: Connection, name: str, document: Mapping[str, Any], now_ms: int) -> None:
    periodic_jobs.record_running(conn, name, now_ms=now_ms)
    periodic_jobs.finish_run(conn, name, now_ms=now_ms, result=canonical(document))
