"""Keeps left-out values out of the errors that the writer gets. Unlike the reader, it can read them."""

import re
from abc import abstractmethod
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Final

from adapters.database.parts import Part
from adapters.database.privacy.credentials import Masker
from adapters.database.privacy.settings_tables import settings_tables_in
from adapters.database.rows.catalog import Table
from adapters.database.settings import Settings
from remit import ErrorCode, Rejected

_QUOTING_VALUES: Final = (ErrorCode.INVALID_VALUE, ErrorCode.REFUSED_BY_TRIGGER)


class HiddenErrors(Part):
    """Knows which parts of a database's messages can quote a value."""

    @abstractmethod
    def cleaned(self, error: Rejected, tables: Collection[Table]) -> str:
        """Return the message without those parts."""


def trigger_message(text: str, tables: Collection[Table]) -> str:
    """Return a trigger's message only if it is a constant in its code."""
    if any(text.replace("'", "''") in trigger.code for table in tables for trigger in table.triggers):
        return text
    return "A trigger failed. Its message is withheld, because it may quote a left-out column."


def without_quotations(text: str) -> str:
    """Remove everything between the first and the last quotation mark."""
    return re.sub(r"([\"']).*\1", r"\1…\1", text, flags=re.S)


@contextmanager
def without_hidden_values(tables: Collection[Table], kind: str) -> Iterator[None]:
    """Withhold the parts of a message that can quote a value, if one of these tables may hold a secret."""
    with without_secret_values(next((table.masker for table in tables), None)):
        try:
            yield
        except Rejected as error:
            columns = (column for table in tables for column in table.columns.values())
            has_derived = any(column.is_derived and column.is_unreviewed for column in columns)
            if (
                not (has_derived or any(table.hidden or table.name_columns for table in tables))
                or error.__cause__ is None
            ):
                raise
            raise Rejected(error.code, HiddenErrors.of(kind)().cleaned(error, tables)) from None


@contextmanager
def without_secret_values(masker: Masker | None) -> Iterator[None]:
    """Mask the secrets that a message quotes. Most messages have only names, whose form must not be judged."""
    try:
        yield
    except Rejected as error:
        if masker is None:
            raise
        message = replace(masker, judges_form=error.code in _QUOTING_VALUES).value(error.message)
        if message == error.message:
            raise
        raise Rejected(error.code, message) from error.__cause__


@contextmanager
def without_setting_values(settings: Settings, sql: str) -> Iterator[None]:
    """Withhold the value that a failed conversion quotes, if the statement uses the values of a settings table."""
    try:
        yield
    except Rejected as error:
        uses_values = any(table.value in sql.lower() for table in settings_tables_in(settings, sql))
        if error.code != ErrorCode.INVALID_VALUE or not uses_values:
            raise
        raise Rejected(error.code, without_quotations(error.message)) from None
