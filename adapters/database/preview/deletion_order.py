"""Refuses a DELETE that the order of its cascades will make fail, and warns if that order is not known."""

from collections.abc import Callable, Collection
from typing import NamedTuple

from adapters.database.preview.prediction import Effect, Mode
from adapters.database.rows.cascades import BLOCKING
from adapters.database.rows.references import Conflict, References, possible_conflicts
from adapters.database.rows.source import RowSource
from remit import ErrorCode, Rejected, RiskKind


class Failure(NamedTuple):
    """A conflict that stops a DELETE, or that may."""

    conflict: Conflict
    is_certain: bool


async def check_deletion_order(
    source: RowSource,
    effect: Effect,
    first_failure: Callable[[References], Failure | None],
    rules: Collection[str] = BLOCKING,
) -> None:
    """Raises Rejected, or adds a warning. `rules` are those that the database checks before the statement ends."""
    if effect.action != "delete":
        return
    if effect.mode is Mode.LISTED:
        failure = first_failure(await References.among(source, effect.changes))
    else:
        failure = _possible_failure(effect, rules)
    if failure is None:
        return
    child = failure.conflict.child
    may_be_resolved = source.overlay.is_disturbed(child) or any(each.may_write(child.name) for each in effect.triggers)
    if failure.is_certain and not (may_be_resolved or effect.cascade.blind):
        raise Rejected(ErrorCode.CONSTRAINT_VIOLATED, failure.conflict.explained(is_certain=True))
    effect.findings.add(RiskKind.MAY_FAIL, f"The write may fail. {failure.conflict.explained(is_certain=False)}")


def _possible_failure(effect: Effect, rules: Collection[str]) -> Failure | None:
    reached = [link.child for link in effect.links if link.action == "delete"]
    if effect.mode is Mode.COUNTED and effect.has_exact_counts:
        reached = [table for table, action in effect.counts if action == "delete"]
    conflicts = possible_conflicts([effect.table, *reached]) if reached else []
    return next((Failure(each, False) for each in conflicts if each.key.on_delete in rules), None)
