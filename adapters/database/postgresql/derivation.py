"""Derives the rows of PostgreSQL's statements."""

from adapters.database.preview.inserts import Derivations


class PostgresqlDerivations(Derivations):
    """PostgreSQL takes the shared queries as they are."""
