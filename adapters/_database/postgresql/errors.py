"""Classifies psycopg's errors."""

from __future__ import annotations

import re
from typing import Final

import psycopg

from adapters._database.connection.errors import Errors, Failure, code_by_prefix
from adapters._database.settings import Settings

_TRANSIENT_STATES: Final = ("08", "28", "3D", "40", "53", "55P03", "57P", "58", "25P03")
_CODES: Final = {
    "57014": "timeout",
    "42501": "permission_denied",
    "25006": "read_only",
    "23": "constraint_violated",
    "22": "invalid_value",
    "P0": "refused_by_trigger",
}
_KEY_DETAIL: Final = re.compile(r"Key \((.*?)\)=")


class PostgresqlErrors(Errors):
    """Errors by their SQLSTATE."""

    driver_error = psycopg.Error

    def classify(self, error: psycopg.Error) -> Failure:
        """Return what the error means."""
        state = error.sqlstate or ""
        is_transient = state.startswith(_TRANSIENT_STATES) if state else isinstance(error, psycopg.OperationalError)
        return Failure(code_by_prefix(_CODES, state), _message(error, self.settings), is_transient)


def _message(error: psycopg.Error, settings: Settings) -> str:
    """Cascades and triggers can run with the owner's rights, and an error's detail then quotes whole rows."""
    diagnostic = error.diag
    if not diagnostic.message_primary:
        return " ".join(str(error).split())
    parts = [diagnostic.message_primary]
    key = _KEY_DETAIL.match(diagnostic.message_detail or "")
    if key and not settings.only and not settings.hides(diagnostic.schema_name or "", diagnostic.table_name or ""):
        hidden_names = {entry.rpartition(".")[2] for entry in settings.leave_out}
        if not any(name in key[1] for name in hidden_names):
            parts.append(diagnostic.message_detail or "")
    if diagnostic.message_hint:
        parts.append(diagnostic.message_hint)
    return " ".join(part if part.endswith((".", "?")) else f"{part}." for part in parts)
