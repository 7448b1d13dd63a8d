"""Derives the rows of PostgreSQL's statements."""

from __future__ import annotations

from adapters._database.preview.inserts import Derivations


class PostgresqlDerivations(Derivations):
    """PostgreSQL takes the shared queries as they are."""
