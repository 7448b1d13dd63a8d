"""PostgreSQL's tokens."""

from __future__ import annotations

from typing import ClassVar

from sqlglot import Tokenizer, TokenType
from sqlglot.dialects.postgres import Postgres

from adapters.database.statement.text import Lexer


class _Tokenizer(Postgres.Tokenizer):
    COMMANDS: ClassVar[set[TokenType]] = set()


class PostgresqlLexer(Lexer):
    """A quoted name keeps its case."""

    folds_quoted_names = False

    def tokenizer(self) -> Tokenizer:
        return _Tokenizer("postgres")
