"""Tells an agent why it cannot read a table or a column, and what an operator can do about that."""

from typing import Final

from adapters.database.rows.catalog import Table
from adapters.database.settings import Settings

WRAP: Final = "remit wrap NAME --database URL"
_ASK: Final = "If the user needs it, tell them to ask Remit's administrator."
"""An agent with a shell would run a command that shows what a person has hidden."""


def why_unreadable(settings: Settings, table: Table, column: str = "") -> str:
    """Explain a table without readable columns, or one hidden column."""
    name = (table.schema, table.name, column) if column else (table.schema, table.name)
    subject = f"The column {table.label}.{column}" if column else f"The table {table.label}"
    if not column and settings.allows(*name) and not is_unreadable(settings, table):
        return why_unreadable(settings, table, table.hidden[0])
    return why_closed(settings, name, subject)


def why_not_included(settings: Settings, table: Table, column: str) -> str:
    """Explain a hidden column that nobody has asked for, without saying whom to ask for it."""
    name = (table.schema, table.name, column)
    subject = f"The column {table.label}.{column}"
    if not settings.allows(*name):
        return f"{subject} is not on the allow list."
    if not settings.hides(*name):
        return why_closed(settings, name, subject)
    return _left_out(settings, name, subject)


def _left_out(settings: Settings, name: tuple[str, ...], subject: str) -> str:
    reason = settings.reason_for(*name)
    because = f" ({reason})" if reason else ""
    return f"{subject} is left out{because}."


def why_closed(settings: Settings, name: tuple[str, ...], subject: str) -> str:
    """Explain an unreadable table or column, which the sentence calls `subject`."""
    if not settings.allows(*name):
        return f"{subject} is not on the allow list. {_ASK}"
    if not settings.hides(*name) and settings.is_following:
        return (
            f"{subject} is not granted to Remit's reader. If a migration has just added it, try again in a minute. "
            f"Otherwise an operator must run `{WRAP}` again."
        )
    if not settings.hides(*name):
        return (
            f"{subject} is not granted to Remit's reader. If a migration added or renamed it, "
            f"an operator must run `{WRAP}` again."
        )
    return f"{_left_out(settings, name, subject)} {_ASK}"


def is_unreadable(settings: Settings, table: Table) -> bool:
    """Return whether the table is closed as a whole, and not just each of its columns."""
    is_left_out = settings.hides(table.schema, table.name)
    has_left_out_column = any(settings.hides(table.schema, table.name, column) for column in table.columns)
    return is_left_out or not (table.visible or has_left_out_column)
