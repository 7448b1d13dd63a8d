"""MySQL's tokens, and an agent's text in the form that Remit's sessions read.

Those sessions set ANSI_QUOTES, but agents write for the default mode, in which double quotes enclose a string.
"""

import re
from typing import ClassVar, Final

from sqlglot import Tokenizer, TokenType
from sqlglot.dialects.mysql import MySQL

from adapters.database.statement.text import Lexer
from remit import ErrorCode, Rejected

_PIECE: Final = re.compile(
    r"""(?P<kept> '(?>[^'\\]|\\.|'')*+' | `[^`]*` )
      | "(?P<string> (?>[^"\\]|\\.|"")*+ )"
      | (?P<executable> /\*(?:M?!|\+) )
      | (?P<comment> /\*.*?\*/ | (?:\#|--(?=[\x00-\x20\x7f]|$))[^\n]* )
      | (?P<exponent> (?<![\w$]) (?: \d++\. | \.\d ) \d*+ [eE] (?![-+]?\d) )
      | (?P<minus> -(?=-) )
      | ['"`] | /\*""",
    re.S | re.X,
)
_REQUOTED: Final = {'""': '"', "'": "''"}
_ESCAPED: Final = {"0": "\0", "b": "\b", "n": "\n", "r": "\r", "t": "\t", "Z": "\x1a"}


class _Tokenizer(MySQL.Tokenizer):
    COMMANDS: ClassVar[set[TokenType]] = set()
    QUOTES: ClassVar[list[tuple[str, str] | str]] = ["'"]
    IDENTIFIERS: ClassVar[list[tuple[str, str] | str]] = ["`", '"']
    STRING_ESCAPES: ClassVar[list[str]] = ["'", "\\"]


class MysqlLexer(Lexer):
    """Reads normalized text. Names are folded, although the server may tell tables and aliases apart by case."""

    folds_quoted_names = True
    allows_leading_digits = True

    def tokenizer(self) -> Tokenizer:
        return _Tokenizer("mysql")


def normalized(sql: str) -> str:
    """Return an agent's SQL without comments, and with every string in single quotes. Raises Rejected."""
    return _PIECE.sub(_normalized_piece, sql)


def unescaped(text: str) -> str:
    """Return the value of what stands between a string's single quotes."""
    return re.sub(r"\\(.)|'(')", lambda found: found[2] or _ESCAPED.get(found[1], found[1]), text, flags=re.S)


def _normalized_piece(piece: re.Match[str]) -> str:
    match piece.lastgroup:
        case "kept":
            return piece[0]
        case "string":
            text = re.sub(r"""\\.|""|'""", lambda found: _REQUOTED.get(found[0], found[0]), piece["string"], flags=re.S)
            # The spaces keep it from merging with a prefix such as x, or with the next string.
            return f" '{text}' "
        case "comment":
            if not piece[0].startswith("/*") and "\r" in piece[0].rstrip():
                raise Rejected(
                    ErrorCode.INVALID_SQL, "A comment contains a carriage return. End its line with a line feed."
                )
            return " "
        case "minus":
            return "- "
        case "exponent":  # MySQL skips it like a space, so that `name 1.e(` is a call
            raise Rejected(ErrorCode.INVALID_SQL, f"The number {piece[0]} has no exponent.")
        case "executable":
            message = f"Remove the comment that starts with {piece[0]}. The server would execute what it contains."
            raise Rejected(ErrorCode.UNSUPPORTED_STATEMENT, message)
        case _:
            raise Rejected(ErrorCode.INVALID_SQL, "A string, quoted name or comment is not closed.")
