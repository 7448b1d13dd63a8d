"""What the finished undos of an agent's work have measured to be still different, once for each cause."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from execution.core.command import SagaState
from execution.store.connection import Connection
from execution.views.results.read_back import notices_of, was_stored_differently
from execution.views.results.responses import step_results

_ROW_COUNT: Final = re.compile(r"\b\d[\d,]* rows?\b")
_NOT_RESTORED: Final = "The system does not show all the earlier values."


@dataclass(frozen=True, slots=True, kw_only=True)
class DifferentValue:
    """A value before the agent's command, and just after its undo. The texts are masked and cut."""

    name: str
    field: str
    earlier: object
    present: object


@dataclass(frozen=True, slots=True)
class Leftovers:
    """`differences` has the values that are known for each cause. `notices` are what else the undo has reported."""

    differences: Mapping[str, Sequence[DifferentValue]]
    notices: Sequence[str]


def leftovers_of(conn: Connection, undo: SagaState) -> Leftovers:
    """Read the result of one undo. The texts have no counts, so that those of many undos are equal."""
    notices = [_ROW_COUNT.sub("rows", text) for text in notices_of(undo)]
    if not was_stored_differently(undo):
        return Leftovers({}, notices)
    differences: dict[str, Sequence[DifferentValue]] = {}
    for result in step_results(conn, undo).values():
        names = result.get("stored_differently")
        for name in names if isinstance(names, list) else ():
            differences[f"{name} is not as it was before the change."] = list(_values_of(str(name), result))
    return Leftovers(differences or {_NOT_RESTORED: ()}, notices)


def _values_of(name: str, result: Mapping[str, Any]) -> Iterator[DifferentValue]:
    """A database names a column as `table.column`, and lists the first rows that differ."""
    output = result.get("output")
    table, _, column = name.rpartition(".")
    for row in output.get("still_different", ()) if isinstance(output, dict) else ():
        if column in row.get("before", ()) and row["row"].startswith(f"{table} "):
            yield DifferentValue(
                name=row["row"], field=column, earlier=row["before"][column], present=row["after"][column]
            )
