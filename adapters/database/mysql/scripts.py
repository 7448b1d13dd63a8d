"""Joins statements into scripts. The server runs those of a script in order, and stops at the first error."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from adapters.database.connection.session import Statement, with_parameters
from adapters.database.mysql.names import literal

_QUOTED: Final = r"""'(?>[^'\\]++|\\.)*+'|"[^"]*+"|`[^`]*+`"""
_PLACEHOLDER: Final = re.compile(rf"{_QUOTED}|(?<![\w$])[?$](\d+)", re.S)
# A comment or an unclosed quote would change the meaning of the next statement.
_SELF_CONTAINED: Final = re.compile(rf"""(?>[^;'"`#/\\-]++|{_QUOTED}|/(?!\*)|-(?!-))++""", re.S)


class OwnSql(str):
    """A statement that holds nothing of an agent's SQL, so any semicolon in it is inside an escaped value."""

    __slots__ = ()


@dataclass
class Script:
    """Statements that take one round trip.

    Attributes:
        may_hold_several: Its one text has a semicolon, so the server must first confirm that it is one statement.
        checks: The positions of the texts that only have the server confirm the same of the next text.
    """

    texts: list[str] = field(default_factory=list)
    may_hold_several: bool = False
    checks: set[int] = field(default_factory=set)

    @property
    def sql(self) -> str:
        """The text to send."""
        return ";\n".join(self.texts)


def scripts_for(statements: Sequence[Statement], bytes_max: int) -> Iterator[Script]:
    """Divide statements into few scripts, in order. One that could affect its neighbours is sent alone."""
    joined = Script()
    joined_bytes = 0
    for sql, parameters in map(with_parameters, statements):
        text = _bound(sql, parameters) if parameters else str(sql)
        needs_check = ";" in sql and not isinstance(sql, OwnSql)
        check = f"PREPARE remit_check FROM {literal(text)}" if needs_check else ""
        size = len(text.encode()) + len(check.encode())
        has_room = len(statements) > 1 and size <= bytes_max
        is_joinable = has_room and (isinstance(sql, OwnSql) or _SELF_CONTAINED.fullmatch(sql.strip()))
        if joined.texts and (not is_joinable or joined_bytes + size > bytes_max):
            yield joined
            joined = Script()
            joined_bytes = 0
        if is_joinable:
            if needs_check:
                joined.checks.add(len(joined.texts))
                joined.texts.append(check)
            joined.texts.append(text)
            joined_bytes += size
        else:
            yield Script([text], may_hold_several=needs_check)
    if joined.texts:
        yield joined


def _bound(sql: str, parameters: Sequence[Any]) -> str:
    """Replace each placeholder outside strings and names. The text protocol has no parameters."""
    return _PLACEHOLDER.sub(lambda match: _value(parameters[int(match[1]) - 1]) if match[1] else match[0], sql)


def _value(value: str | bytes | float | None) -> str:
    if value is None:
        return "NULL"
    if isinstance(value, bytes):
        return f"X'{value.hex()}'"
    return literal(value) if isinstance(value, str) else repr(value)
