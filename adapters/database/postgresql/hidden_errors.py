"""Keeps left-out values out of PostgreSQL's errors."""

from collections.abc import Collection

import psycopg

from adapters.database.rows.catalog import Table
from adapters.database.rows.hidden_errors import HiddenErrors, trigger_message, without_quotations
from remit import ErrorCode, Rejected


class PostgresqlHiddenErrors(HiddenErrors):
    """An error's fields say whether it comes from a trigger."""

    def cleaned(self, error: Rejected, tables: Collection[Table]) -> str:
        if not isinstance(error.__cause__, psycopg.Error):
            return without_quotations(error.message)
        fields = error.__cause__.diag
        text = fields.message_primary or ""
        is_constraint = bool(fields.table_name) and fields.source_function != "exec_stmt_raise"
        if "function" in (fields.context or "") and not is_constraint:
            return trigger_message(text, tables)
        return without_quotations(text) if error.code == ErrorCode.INVALID_VALUE else error.message
