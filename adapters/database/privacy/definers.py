"""Refuses a call of a SECURITY DEFINER function, which could return what is left out with its owner's rights."""

import re
from collections.abc import Collection, Sequence
from typing import Final

from adapters.database.connection.session import Row
from adapters.database.privacy.relations import Reached
from adapters.database.settings import Settings
from adapters.database.statement.routine_code import tokens_of
from adapters.database.statement.text import Fragment
from remit import ErrorCode, Rejected

_RUNS_TEXT: Final = re.compile(r"query_to_xml\w*|ts_stat|ts_rewrite|crosstab\d?|connectby")
_ESCAPED_NAME: Final = re.compile(r'\bu&"', re.I)


def function_entry(schema: str, name: str) -> str:
    """Return a function's name as `include` spells it."""
    return f"{schema}.{name}()"


def refuse_definers(settings: Settings, reached: Reached, definers: Sequence[Row]) -> None:
    """Raises Rejected if the statement, or a view or function that it uses, may call one that is not included.

    `definers` has the schema and name of each. A policy or a trigger may still call them.
    """
    closed = {name: schema for schema, name in definers if function_entry(schema, name) not in settings.include}
    if not closed:
        return
    columns = {name for table in (*reached.named, *reached.views) for name in (table.name[1], *table.columns)}
    pending = [reached.reach.sql]
    followed: set[str] = set()
    while pending:
        code = pending.pop()
        text = tokens_of(code, settings.kind)
        called = called_names(text, columns)
        if not text:  # the database may understand what the tokenizer does not
            called |= {name for name in closed if name.lower() in code.lower()}
        if _ESCAPED_NAME.search(code) or _runs_built_text(text):
            called |= closed.keys()
        if names := called & closed.keys():
            entry = function_entry(closed[min(names)], min(names))
            raise Rejected(
                ErrorCode.LEFT_OUT,
                f"The statement may call {entry}, which runs with its owner's rights (SECURITY DEFINER) and is not "
                "included. Query the tables instead, or ask an operator to include the function.",
            )
        used = {name.lower() for name in called | text.names} - followed
        if called & {"execute"} or any(map(_RUNS_TEXT.fullmatch, called)):
            pending += (token.text for token in text.tokens if token.kind == "string")
        # A column can have the name of a function that it does not call.
        relations = {table.name[1].lower() for table in reached.views}
        used &= relations | set(map(str.lower, called))
        followed |= used
        pending += (_body(reached.code.get(name, "")) for name in used)


def called_names(text: Fragment, columns: Collection[str]) -> set[str]:
    """PostgreSQL also reads `x.name` and `(x).name` as the call `name(x)`."""
    fields = {token.text for index, token in enumerate(text.tokens) if token.is_name and text.at(index - 1) == "."}
    return {*text.calls, *fields.difference(columns), *text.words & {"execute"}}


def _runs_built_text(text: Fragment) -> bool:
    starts = (index for index, token in enumerate(text.tokens) if token.is_name and _RUNS_TEXT.fullmatch(token.text))
    return any(
        text.at(index + 1) == "(" and not (text.tokens[index + 2].kind == "string" and text.at(index + 3) in (",", ")"))
        for index in starts
    )


def _body(code: str) -> str:
    """Remove the quotation marks around the bodies of functions."""
    return re.sub(r"\$function\w*\$", " ", code)
