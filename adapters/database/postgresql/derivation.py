"""Derives the rows of PostgreSQL's statements."""

from __future__ import annotations

from adapters.database.preview.inserts import Derivations


class PostgresqlDerivations(Derivations):
    """PostgreSQL takes the shared queries as they are."""
