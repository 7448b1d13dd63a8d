"""SQLite's tokens."""

from typing import ClassVar

from sqlglot import Tokenizer, TokenType
from sqlglot.dialects.sqlite import SQLite

from adapters.database.statement.text import Lexer


class _Tokenizer(SQLite.Tokenizer):
    COMMANDS: ClassVar[set[TokenType]] = set()


class SqliteLexer(Lexer):
    """Case never matters in a name."""

    folds_quoted_names = True

    def tokenizer(self) -> Tokenizer:
        return _Tokenizer("sqlite")
