"""PostgreSQL's tokens."""

import re
from typing import ClassVar, Final

from sqlglot import Tokenizer, TokenType
from sqlglot.dialects.postgres import Postgres

from adapters.database.statement.text import Fragment, Lexer, fold, tokenize
from remit import ErrorCode, Rejected

_MAY_DIFFER: Final = re.compile(r"[\\$&{]|--|/\*")
_LETTER: Final = r"A-Za-z_\x80-\U0010ffff"
_ESCAPE_STRING: Final = r"'(?>[^'\\]+|\\.|'')*+'"
_LINE_BREAK: Final = r"(?>[ \t\f\v]|--[^\r\n]*+)*+[\r\n](?>[ \t\f\v\r\n]|--[^\r\n]*+)*+"
# The server's own rules. After a line break, a string with escapes continues as one.
_PIECE: Final = re.compile(
    rf"""(?P<string> [eE]{_ESCAPE_STRING} (?:{_LINE_BREAK}{_ESCAPE_STRING})* | '(?>[^']+|'')*+'
          | (?P<tag> \$(?:[{_LETTER}][{_LETTER}0-9]*)?\$ ) .*? (?P=tag) )
      | (?P<escaped_name> [uU]&" )
      | (?P<kept> "[^"]*" | [A-Za-z_][A-Za-z_0-9]*+ (?![{_LETTER}$]) )
      | (?P<unusual_name> [{_LETTER}][{_LETTER}0-9$]* )
      | (?P<line_comment> --[^\r\n]* )
      | (?P<block_comment> /\* )""",
    re.S | re.X,
)
_COMMENT_MARK: Final = re.compile(r"/\*|\*/")


class _Tokenizer(Postgres.Tokenizer):
    COMMANDS: ClassVar[set[TokenType]] = set()


class PostgresqlLexer(Lexer):
    """A quoted name keeps its case."""

    folds_quoted_names = False

    def tokenizer(self) -> Tokenizer:
        return _Tokenizer("postgres")

    def require_unambiguous(self, text: Fragment) -> None:
        """The tokenizer must agree with the server on where each string and comment ends."""
        if _MAY_DIFFER.search(text.source) and _outline(text) != _outline(tokenize(_emptied(text.source), text.kind)):
            raise Rejected(
                ErrorCode.UNSUPPORTED_STATEMENT,
                "Remit cannot tell where a string or a comment ends. Remove the comments, and write each string in "
                "one pair of single quotes.",
            )


def _outline(text: Fragment) -> list[str]:
    return ["'" if token.kind == "string" else fold(token.text) for token in text.tokens]


def _emptied(sql: str) -> str:
    """Return the text with a trivial string or comment in place of each, and with unusual names in quotes."""
    pieces = []
    copied = 0
    position = 0
    while piece := _PIECE.search(sql, position):
        if piece["escaped_name"]:
            raise Rejected(ErrorCode.UNSUPPORTED_STATEMENT, 'Write the name without U&"..." escapes.')
        position = _comment_end(sql, piece.start()) if piece["block_comment"] else piece.end()
        if not piece["kept"]:
            pieces += [sql[copied : piece.start()], _replacement(piece)]
            copied = position
    return "".join(pieces) + sql[copied:]


def _replacement(piece: re.Match[str]) -> str:
    if piece["unusual_name"]:
        return f' "{piece[0]}" '
    return "'0' " if piece["string"] else " /* */ "


def _comment_end(sql: str, start: int) -> int:
    depth = 0
    for mark in _COMMENT_MARK.finditer(sql, start):
        depth += 1 if mark[0] == "/*" else -1
        if not depth:
            return mark.end()
    return len(sql)
