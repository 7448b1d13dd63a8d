"""Refuses the names in double quotes that SQLite takes for text, which it does if no column has that name.

`WHERE "e_mail" IS NOT NULL` would match every row. The database's own views and triggers may rely on this, so it is
refused only in the agent's text, and not turned off for the connection.
"""

from typing import Final

from adapters.database.connection.session import Session
from adapters.database.statement.text import Fragment, tokenize
from remit import ErrorCode, Rejected

_NAME_CHARS_MAX: Final = 60


async def require_known_names(session: Session, sql: str) -> None:
    """Compile a statement with backticks in place of double quotes. SQLite never takes those for text."""
    if '"' not in sql:
        return
    try:
        text = tokenize(f"{sql}\n-- */", "sqlite")  # SQLite lets a comment stay open at the end
    except Rejected:  # running it gives SQLite's own message
        return
    suspects = {
        index: text.source[token.start + 1 : token.end - 1].replace('""', '"')
        for index, token in enumerate(text.tokens)
        if text.source[token.start] == '"'
    }
    name = await _first_unknown(session, text, suspects) if suspects else None
    if name is not None:
        shown = name if len(name) <= _NAME_CHARS_MAX else f"{name[:_NAME_CHARS_MAX]}…"
        raise Rejected(
            ErrorCode.INVALID_SQL,
            f'"{shown}" is not a column, so SQLite would take it for text that is the same in every row. '
            "Correct the name, or put text in single quotes.",
        )


async def _first_unknown(session: Session, text: Fragment, suspects: dict[int, str]) -> str | None:
    requoted = ((text[index : index + 1], f"`{name.replace('`', '``')}`") for index, name in suspects.items())
    try:
        await session.run(f"EXPLAIN QUERY PLAN {text.substituting(requoted)}")
    except Rejected as error:
        named = (name for name in suspects.values() if f"no such column: {name}" in error.message)
        return max(named, key=len, default=None)
    return None
