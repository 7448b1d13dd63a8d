"""Whose turn it is, of all workers, with what is done from time to time, whatever a clock has said meanwhile.

A clock that was ahead leaves a turn in the future. Once it is right again that turn counts as one of long ago: else
nobody would be told anything, and nothing held against reality, until that time has come.
"""

from __future__ import annotations

from typing import Final

from execution.store import periodic_jobs
from execution.store.connection import Connection

APART_MS: Final = 10_000
"""How far the clocks of workers may be apart."""


def began_ms(conn: Connection, name: str, now_ms: int) -> int:
    """When it was begun last; 0 when it never was, or at a time that is yet to come."""
    last = periodic_jobs.last(conn, name)
    return 0 if last is None or last.began_ms > now_ms + APART_MS else last.began_ms


def take(conn: Connection, name: str, *, now_ms: int, every_ms: int) -> bool:
    """Whether it is this worker's turn: nobody began it within `every_ms`. Whoever asks first has it."""
    if not began_ms(conn, name, now_ms):
        periodic_jobs.note(conn, name, now_ms=0)
    return periodic_jobs.begin(conn, name, now_ms=now_ms, every_ms=every_ms)
