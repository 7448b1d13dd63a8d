"""Re-exports the connection type, so that callers can annotate it without importing SQLAlchemy."""

from typing import Any, Final

from sqlalchemy import Connection

__all__ = ["PREAMBLE", "READING", "Connection", "Statement"]

Statement = tuple[str, tuple[Any, ...]]
"""Compiled SQL and the values of its parameters."""

READING: Final = "remit_reading"
"""Execution option of a connection that only reads: its transactions see one snapshot and take no lock."""
PREAMBLE: Final = "remit_preamble"
"""Key in `Connection.info` of SQL to send along with the next BEGIN on PostgreSQL."""
