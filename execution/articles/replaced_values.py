"""Loads what a command has saved of the post that it overwrote."""

from collections.abc import Mapping
from typing import Any

from execution.core.calls.readings import CURRENT, from_document
from execution.store.commands.saved_values import load_saved_values
from execution.store.connection import Connection


def load_replaced_post(conn: Connection, command_id: str) -> Mapping[str, Any] | None:
    """Return the saved fields, or None if they were never saved or have been erased."""
    readings = from_document(load_saved_values(conn, command_id).before)
    return readings[CURRENT].value if readings else None
