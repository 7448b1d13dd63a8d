"""Keeps left-out values out of SQLite's errors."""

from collections.abc import Collection

from adapters.database.rows.catalog import Table
from adapters.database.rows.hidden_errors import HiddenErrors, trigger_message, without_quotations
from remit import ErrorCode, Rejected


class SqliteHiddenErrors(HiddenErrors):
    """SQLite puts values in quotation marks."""

    def cleaned(self, error: Rejected, tables: Collection[Table]) -> str:
        if error.code == ErrorCode.REFUSED_BY_TRIGGER:
            return trigger_message(error.message, tables)
        return without_quotations(error.message)
