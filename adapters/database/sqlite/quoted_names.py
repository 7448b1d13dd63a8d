"""Finds the names in double quotes that SQLite takes for text, which it does if no column has that name.

`WHERE "e_mail" IS NOT NULL` then matches every row. Statements may rely on this, so it is a warning and no refusal.
"""

from __future__ import annotations

from typing import Final

from adapters.database.connection.session import Session
from adapters.database.statement.text import Fragment, fold
from remit import Rejected

_NAMES_MAX: Final = 5
_NAME_CHARS_MAX: Final = 60


async def quoted_name_warnings(session: Session, text: Fragment) -> list[str]:
    """Compile a valid statement with backticks in place of double quotes. SQLite never takes those for text."""
    suspects = {
        index: text.source[token.start + 1 : token.end - 1].replace('""', '"')
        for index, token in enumerate(text.tokens)
        if text.source[token.start] == '"'
    }
    warnings: list[str] = []
    while suspects and len(warnings) < _NAMES_MAX:
        name = await _first_unknown(session, text, suspects)
        if name is None:
            break
        shown = name if len(name) <= _NAME_CHARS_MAX else f"{name[:_NAME_CHARS_MAX]}…"
        warnings.append(
            f'"{shown}" is not a column, so SQLite takes it for text that is the same in every row. '
            "Correct the name, or put text in single quotes."
        )
        suspects = {index: each for index, each in suspects.items() if fold(each) != fold(name)}
    return warnings


async def _first_unknown(session: Session, text: Fragment, suspects: dict[int, str]) -> str | None:
    requoted = ((text[index : index + 1], f"`{name.replace('`', '``')}`") for index, name in suspects.items())
    try:
        await session.run(f"EXPLAIN QUERY PLAN {text.substituting(requoted)}")
    except Rejected as error:
        named = (name for name in suspects.values() if f"no such column: {name}" in error.message)
        return max(named, key=len, default=None)
    return None
