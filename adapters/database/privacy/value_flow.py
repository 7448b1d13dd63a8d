"""Decides whether a computed value can be a copy of a secret. Only then is a weak one, such as `admin`, masked."""

import re
from functools import lru_cache
from typing import Any, Final

from sqlglot import exp

from adapters.database.privacy.origins import Origins
from adapters.database.privacy.secret_names import is_secret_key
from adapters.database.statement.json_paths import EXTRACTIONS
from adapters.database.statement.syntax import parse, syntax_of
from remit import may_name_secret

KEY_WORD: Final = re.compile(r"\w[\w-]*")
_CONSTANT_PATH: Final = re.compile(r"'[$.{]*[A-Za-z_][\w.,]*\}?'")
_VAGUE_KEY: Final = re.compile(r"value|community|ur[il]", re.I)


def may_copy_secrets(sql: str, kind: str, position: int, origins: Origins) -> bool:
    """Return False if a result's column uses only columns without secrets, or ordinary keys as in `c ->> 'role'`."""
    query = parse(sql, kind, origins.sources)
    if not (isinstance(query, exp.Select) and origins.reach and origins.reach.is_direct) or query.is_star:
        return True
    if len(list(query.find_all(exp.Select))) > 1 or any(each.columns for each in query.find_all(exp.TableAlias)):
        return True
    if position >= len(query.expressions):
        return True
    columns = query.expressions[position].find_all(exp.Column)
    return any(_may_have_secret(column, _plain_columns(origins), frozenset(origins.sources)) for column in columns)


def may_write_secrets(table: str, column: str, origins: Origins) -> bool:
    """Return False if the statements name a column, and take all that they write from data without secrets."""
    reach = origins.reach
    if reach is None or not (reach.is_direct and reach.mentions(table) and reach.mentions(column)):
        return True
    sources = frozenset(origins.sources | origins.changed_sources)
    if not sources:  # a secret is known, but not where it came from
        return True
    if column.lower() in sources or reach.mentions("table"):  # `TABLE name` selects every column
        return True
    return _may_write_secrets(reach.sql, reach.kind, _plain_columns(origins), sources)


@lru_cache(maxsize=4)  # every changed row asks
def _may_write_secrets(sql: str, kind: str, plain: frozenset[str], sources: frozenset[str]) -> bool:
    syntax = syntax_of(sql, kind)
    if syntax is None or sources & syntax.lost_names:
        return True
    return any(_statement_uses_secrets(statement, plain, sources) for statement in syntax.trees)


def _statement_uses_secrets(statement: Any, plain: frozenset[str], sources: frozenset[str]) -> bool:
    if not isinstance(statement, exp.Insert | exp.Update | exp.Delete):
        return True
    if any(alias.columns for alias in statement.find_all(exp.TableAlias)):
        return True
    whole_rows = {each.name.lower() for each in statement.find_all(exp.Table, exp.TableAlias)}

    def is_irrelevant(node: Any) -> bool:
        """Conditions supply no value, and a column with secrets is masked whatever is assigned to it."""
        is_assignment = isinstance(node, exp.EQ) and isinstance(node.parent, exp.Update)
        if is_assignment and isinstance(node.this, exp.Column):
            return node.this.name.lower() in sources
        return isinstance(node, exp.Where | exp.Ordered | exp.Count | exp.Returning)

    return any(
        isinstance(node, exp.Star) or _may_have_secret(node, plain - whole_rows, sources)
        for node in statement.walk(prune=is_irrelevant)
        if isinstance(node, exp.Star | exp.Column)
    )


def _plain_columns(origins: Origins) -> frozenset[str]:
    """Return the columns of tables, except those with the values of settings."""
    return frozenset(origins.stored - {table.value for table in origins.settings_tables})


def _may_have_secret(column: Any, plain: frozenset[str], sources: frozenset[str]) -> bool:
    name = column.name.lower()
    return name not in plain or (name in sources and not _is_ordinary_part(column))


def _is_ordinary_part(column: Any) -> bool:
    """Whether only a member is taken from the column, by constant keys that suggest no secret."""
    keys: list[str] = []
    node = column
    while isinstance(node.parent, (*EXTRACTIONS, exp.Cast, exp.Paren)) and node.parent.this is node:
        node = node.parent
        if isinstance(node, EXTRACTIONS):
            keys += (path.sql() for path in (node.expression, *node.expressions) if path)
    is_constant = bool(keys) and all(map(_CONSTANT_PATH.fullmatch, keys))
    return is_constant and all(map(is_ordinary_key, KEY_WORD.findall(" ".join(keys))))


def is_ordinary_key(key: str) -> bool:
    """Return whether nothing in a document's key suggests that its value is a secret, or contains one."""
    return not (_VAGUE_KEY.search(key) or may_name_secret(key) or is_secret_key(key))
