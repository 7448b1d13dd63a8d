"""Lets --include and --leave-out name SECURITY DEFINER functions."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import psycopg

from adapters.database.postgresql.secret_sources import PostgresqlSecretSources
from adapters.database.privacy.definers import function_entry
from adapters.database.settings import Settings
from adapters.database.setup.leave_out import matching_names
from adapters.database.setup.notes import name_list
from adapters.database.setup.plan import Request, SetupError
from remit import ErrorCode


def without_functions(request: Request) -> Request:
    """Return the request with only the names of schemas, tables and columns."""
    return replace(
        request,
        include=[word for word in request.include if not word.endswith("()")],
        leave_out=[word for word in request.leave_out if not word.endswith("()")],
    )


def with_function_choices(
    owner: psycopg.Connection[Any], settings: Settings, request: Request
) -> tuple[Settings, list[str]]:
    """Apply the names that end in `()`, and return the notes for the operator. Raises SetupError."""
    functions = sorted(owner.execute(PostgresqlSecretSources().definers(settings)).fetchall())
    included = {*settings.include, *_chosen(request.include, functions)} - _chosen(request.leave_out, functions)
    settings = settings.model_copy(update={"include": tuple(sorted(included))})
    closed = name_list(entry for each in functions if (entry := function_entry(*each)) not in included)
    if not closed:
        return settings, []
    subject = f"these SECURITY DEFINER functions, which use their owner's rights: {closed}"
    if settings.limit_functions:
        return settings, [f"Agents cannot call {subject}. To allow one, use --include 'NAME()'."]
    return settings, [f"Agents may be able to call {subject}. To prevent that, set limit_functions = true."]


def _chosen(words: Sequence[str], functions: Sequence[tuple[str, str]]) -> set[str]:
    chosen = set()
    for word in words:
        if word.endswith("()"):
            matches = matching_names(word.removesuffix("()"), functions)
            if not matches:
                known = name_list(function_entry(*each) for each in functions)
                fix = f"Use one of {known}." if known else "Remove it."
                raise SetupError(ErrorCode.USAGE, f'"{word}" matches no SECURITY DEFINER function.', fix)
            chosen |= {function_entry(*each) for each in matches}
    return chosen
