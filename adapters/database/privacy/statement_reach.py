"""Estimates from a statement's words which tables and columns it can return values from. It errs on the wide side."""

import re
from typing import Final, NamedTuple

from adapters.database.statement.text import Fragment, tokenize
from remit import Rejected

_NAME: Final = re.compile(r"""'(?>[^'\\]|\\.)*+'|--[^\n]*|"((?>[^"]|"")++)"|`([^`]++)`|([^\W\d][\w$]*+)""", re.S)
_WORD: Final = re.compile(r"[^\W\d][\w$]*+")
_UNCLEAR_QUOTES: Final = re.compile(r"\\'|/\*|\$\w*\$|#")
"""After these, a quotation mark need not start or end a string."""
_NAMES_MAX: Final = 2_000
_PLAIN_WORD: Final = re.compile(r"\w+")
_PLAIN_CHARS_MAX: Final = 5_000
# Statistics have values of tables that the statement need not name.
_INDIRECT: Final = re.compile(r"\bpg_stats|\bpg_statistic", re.I)
_ALL_COLUMNS: Final = re.compile(r"(?:\bselect|\bdistinct|[,.)])\s*\*\s*(?:from\b|[,):])|\btable\b", re.I)
_AFTER_SOURCES: Final = ("where", "group", "order", "limit", "offset", "fetch", ";")


class Reach:
    """The text of a statement, and of the views and functions that it uses.

    Attributes:
        names: Whatever could name a table, a view or a function, as written and in lower case.
        is_unknown: It can return values of tables that are not among the names.
        is_direct: It uses no view, function or statistics.
    """

    def __init__(self, kind: str, sql: str) -> None:
        self.kind = kind
        self.sql = sql
        self._has_row_values = kind == "postgresql"
        self._has_names_in_strings = kind == "sqlite"
        self._text = ""
        self._words: set[str] = set()
        self.names: set[str] = set()
        self.is_unknown = False
        self.has_unreadable_code = False
        self.include(sql)
        self.is_direct = not self.is_unknown

    def include(self, code: str | None) -> None:
        """Add the code of a view or a function, or None if it cannot be read."""
        self.is_direct = False
        self.has_unreadable_code |= code is None
        self.is_unknown |= code is None or bool(_INDIRECT.search(code))
        found = [match[match.lastindex] for match in _NAME.finditer(code or "") if match.lastindex]
        if self._has_names_in_strings or _UNCLEAR_QUOTES.search(code or ""):
            found += _WORD.findall(code or "")
        names = list(dict.fromkeys(name.replace('""', '"') for name in found if "\0" not in name))[:_NAMES_MAX]
        self.names |= {*names, *map(str.lower, names)}
        self._text += f"\n{code or ''}".lower()
        self._words.update(_PLAIN_WORD.findall((code or "").lower()))

    def mentions(self, name: str) -> bool:
        """Whether the name occurs anywhere, even in a string."""
        if _PLAIN_WORD.fullmatch(lower := name.lower()):
            return lower in self._words
        return lower in self._text and bool(re.search(_alone(name), self._text))

    def may_rename_to(self, name: str) -> bool:
        """Whether a result's column of this name may have the values of another column."""
        alias = rf'\b(union|except|intersect)\b|\bas\s+["`]?{_alone(name)}'
        return bool(re.search(alias, self._text))

    def may_search(self, table: str) -> bool:
        """Whether it may use SQLite's full-text index: with MATCH, or with the table's name as a column or a call."""
        name = rf"""["'`\[]?{_alone(table)}["'`\]]?+"""
        plain = rf"(?<!distinct)\s++(?:from|join)\s++(?:\w+\.)?{name}(?!\s*+[(/-])|{name}\.(?=[\w*\"])"
        text = " ".join(self._text.split())
        rest = text if "--" in text else re.sub(plain, " ", text)  # a comment can end with FROM
        return self.mentions("match") or bool(re.search(_alone(table), rest))

    def may_use(self, table: str, column: str) -> bool:
        """Whether the column is named, or may be part of `*` or of a whole row."""
        if self.is_unknown or self.mentions(column) or _ALL_COLUMNS.search(self._text):
            return True
        return self._has_row_values and self._uses_row(table)

    def _uses_row(self, table: str) -> bool:
        """Whether the table's name or alias stands alone a second time, or its columns are renamed."""
        sources = re.findall(rf'{_alone(table)}"?(?:\s+(?:as\s+)?"?({_WORD.pattern})"?(\s*\()?)?', self._text)
        aliases = {alias for alias, _ in sources if alias and alias not in _AFTER_SOURCES}
        if any(alias in aliases and renames for alias, renames in sources):
            return True
        return any(len(re.findall(rf'{_alone(name)}(?!"?\.\w)', self._text)) > 1 for name in (table, *aliases))


def _alone(name: str) -> str:
    return rf"(?<!\w){re.escape(name.lower())}(?!\w)"


class PlainQuery(NamedTuple):
    """A query that only lists columns or `*`. The names are in lower case."""

    tables: frozenset[str]
    columns: frozenset[str]


def _plain_query(sql: str, kind: str) -> PlainQuery | None:
    text = tokenize(sql, kind)
    start = text.find("from")
    if text.at(0) != "select" or text.find("union", "except", "intersect") < len(text):
        return None
    sources = text[start : text.find(*_AFTER_SOURCES)]
    columns = {_last_name(item[: item.find("as")]) for item in text[1:start].split()}
    firsts = [index + 1 for index in range(len(sources)) if sources.at(index) in ("from", "join", "straight_join", ",")]
    tables = {_last_name(sources[index : index + (3 if sources.at(index + 1) == "." else 1)]) for index in firsts}
    if "" in columns | tables or not tables or any(token.text == "(" for token in sources.tokens):
        return None
    return PlainQuery(frozenset(tables), frozenset(columns - {"*"}))


def plain_query(sql: str, kind: str) -> PlainQuery | None:
    """Return None for any other statement."""
    try:
        return _plain_query(sql, kind) if len(sql) <= _PLAIN_CHARS_MAX else None
    except Rejected:
        return None


def _last_name(item: Fragment) -> str:
    """Return `b` for `b` or `a.b`, and an empty string for an expression."""
    is_name = len(item) == 1 or (len(item) == 3 and item.at(1) == ".")
    last = item.tokens[-1] if is_name else None
    return last.text.lower() if last and (last.is_name or last.text == "*") else ""
