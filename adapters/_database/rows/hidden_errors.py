"""Keeps left-out values out of the errors that the writer gets. Unlike the reader, it can read them."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from contextlib import contextmanager

import psycopg

from adapters._database.rows.catalog import Table
from remit import Rejected


@contextmanager
def without_hidden_values(tables: Collection[Table]) -> Iterator[None]:
    """Withhold the parts of a message that can quote a value, if one of these tables has a left-out column."""
    try:
        yield
    except Rejected as error:
        if not any(table.hidden for table in tables) or error.__cause__ is None:
            raise
        raise Rejected(error.code, _cleaned(error, tables)) from None


def _cleaned(error: Rejected, tables: Collection[Table]) -> str:
    cause = error.__cause__
    is_postgresql = isinstance(cause, psycopg.Error)
    text = (cause.diag.message_primary or "") if isinstance(cause, psycopg.Error) else error.message
    is_from_trigger = error.code == "refused_by_trigger"
    if isinstance(cause, psycopg.Error):
        is_constraint = bool(cause.diag.table_name) and cause.diag.source_function != "exec_stmt_raise"
        is_from_trigger = "function" in (cause.diag.context or "") and not is_constraint
    if is_from_trigger:
        is_constant = any(text.replace("'", "''") in trigger.code for table in tables for trigger in table.triggers)
        return (
            text
            if is_constant
            else "A trigger failed. Its message is withheld, because it may quote a left-out column."
        )
    if error.code == "invalid_value" or not is_postgresql:
        return re.sub(r"([\"']).*\1", r"\1…\1", text, flags=re.S)
    return error.message
