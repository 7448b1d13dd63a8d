"""Re-exports the connection type, so that callers can annotate it without importing SQLAlchemy."""

from __future__ import annotations

from sqlalchemy import Connection

__all__ = ["Connection"]
