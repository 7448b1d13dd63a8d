"""Checks that the reader can neither write nor see what is left out. Setup and `remit doctor` both use it."""

from collections.abc import Sequence
from typing import Any

from adapters.database.settings import Settings
from adapters.database.setup.notes import name_list
from remit import ErrorCode, Rejected


def reader_problem(settings: Settings, rights: Sequence[tuple[Any, ...]]) -> Rejected | None:
    """Judge rights, each of which is `server`, `write` or `read`, and then a schema, a table and a column."""
    reader = f'The reader "{settings.reader}"'
    if any(kind == "server" for kind, *_ in rights):
        problem = f"{reader} has rights over the server, such as those of a superuser, so it can write."
        return Rejected(ErrorCode.READER_CAN_WRITE, problem)
    if tables := [f"{schema}.{table}" for kind, schema, table, _ in rights if kind == "write"]:
        return Rejected(ErrorCode.READER_CAN_WRITE, f"{reader} can write to {name_list(tables)}.")
    hidden = [name[:2] if settings.hides(*name[:2]) else name for _, *name in rights if settings.hides(*name)]
    if hidden:
        names = name_list(dict.fromkeys(map(".".join, hidden)))
        return Rejected("reader_sees_left_out", f"{reader} can read {names}, which agents must not see.")
    return None
