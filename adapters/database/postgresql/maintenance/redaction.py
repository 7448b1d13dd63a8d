"""Removes the values from other sessions' statements.

A statement can hold a secret in a string, a comment or a mistyped word, and the server cuts it at any point. So only
what is known to be harmless stays: keywords, the names in the catalog, short aliases, parameters and operators.
"""

import re
from collections.abc import Collection, Sequence
from typing import Final

from adapters.database.postgresql.maintenance.server import Connection, rows_of
from adapters.database.statement.text import Fragment, Token, fold, tokenize, tokenize_request
from remit import Rejected

_CHARS_MAX: Final = 600
_SOURCE_CHARS_MAX: Final = 20_000
_ALIAS_CHARS_MAX: Final = 2
_OPERATOR: Final = re.compile(r"[-+*/<>=~!@#%^&|?(),.;:\[\]]+")
_FIRST_WORD: Final = re.compile(r"\s*([A-Za-z]+)\s")
_KNOWN: Final = """
SELECT word FROM unnest($1::text[]) word INTERSECT (
  SELECT word FROM pg_get_keywords() UNION ALL SELECT relname FROM pg_class UNION ALL SELECT attname FROM pg_attribute
  UNION ALL SELECT nspname FROM pg_namespace UNION ALL SELECT proname FROM pg_proc
  UNION ALL SELECT typname FROM pg_type)
"""


async def without_values(connection: Connection, statements: Sequence[str]) -> list[str]:
    """Return each statement with `?` for its values and `_` for other words, or else only its first keyword."""
    texts = [_tokens(statement) for statement in statements]
    words = {word for text in texts for token in text.tokens if token.is_name for word in _words(text, token)}
    known = {row["word"] for row in await rows_of(connection, _KNOWN, sorted(words))}
    shown = []
    for statement, text in zip(statements, texts, strict=True):
        redacted = _redacted(text, known)
        is_cut = text.source != statement or len(redacted) > _CHARS_MAX
        shown.append(f"{redacted[:_CHARS_MAX]} …".lstrip() if is_cut else redacted)
    return shown


def _tokens(statement: str) -> Fragment:
    # Whether a backslash escapes a quote depends on a setting of the other session.
    if len(statement) <= _SOURCE_CHARS_MAX and "\\'" not in statement:
        try:
            return tokenize_request(statement, "postgresql")
        except Rejected:
            pass
    first = _FIRST_WORD.match(statement)
    return tokenize(first[1] if first else "", "postgresql")


def _words(text: Fragment, token: Token) -> list[str]:
    """A token such as ORDER BY has several."""
    return [token.text] if token.kind == "name" else fold(text.source[token.start : token.end]).split()


def _redacted(text: Fragment, known: Collection[str]) -> str:
    pieces: list[str] = []
    position = 0
    for token in text.tokens:
        if pieces and token.start > position:
            pieces.append(" ")
        piece = _shown(text, token, known)
        if piece != "?" or pieces[-1:] != ["?"]:  # $1 is two tokens
            pieces.append(piece)
        position = token.end
    return "".join(pieces)


def _shown(text: Fragment, token: Token, known: Collection[str]) -> str:
    raw = text.source[token.start : token.end]
    if not token.is_name:
        return raw if token.kind == "symbol" and _OPERATOR.fullmatch(raw) else "?"
    if token.kind == "word" and token.text in ("true", "false"):
        return "?"
    is_known = all(word in known or len(word) <= _ALIAS_CHARS_MAX for word in _words(text, token))
    return " ".join(raw.split()) if is_known else "_"
