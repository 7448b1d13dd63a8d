"""What SQLite's writer may do."""

from __future__ import annotations

from adapters._database.preview.write_checks import WriteChecks


class SqliteWriteChecks(WriteChecks):
    """SQLite has no privileges, so the writer may make every change."""
