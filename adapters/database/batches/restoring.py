"""Restores families of rows, and leaves those that the database refuses."""

from asyncio import get_running_loop
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from adapters.database.batches.conflicts import leave_referenced
from adapters.database.batches.forbidden_rows import FORBIDDEN
from adapters.database.batches.trigger_check import TriggerCheck
from adapters.database.rows.changes import CHANGED_SINCE, RowChange
from adapters.database.rows.hidden_errors import without_hidden_values
from adapters.database.rows.source import RowSource
from adapters.database.sets.judgement import Judgement
from adapters.database.sets.reversal import SetReversal
from adapters.database.sets.row_set import RowSet, of_families
from adapters.database.sets.storage import storage_of
from adapters.database.undo.trigger_choices import ChoiceNeeded
from remit import ErrorCode, Rejected

_CONFLICTS: Final = (CHANGED_SINCE, ErrorCode.CONSTRAINT_VIOLATED)
_BY_TRIGGERS: Final = (ErrorCode.REFUSED_BY_TRIGGER, ErrorCode.OUTCOME_DIFFERS, ErrorCode.CHOICE_NEEDED)
NEEDS_CHOICE: Final = "in need of a choice about what triggers change"


@dataclass
class Restoration:
    """The outcome of one batch of an undo.

    Attributes:
        handled: How many families were dealt with. That is at least one, and all if time allows.
        refusals: The errors with which triggers have refused families.
        overwritten: The columns that triggers have overwritten.
        cells: What triggers changed in the families that are left for an approver's choice.
    """

    handled: int = 0
    refusals: list[Rejected] = field(default_factory=list)
    overwritten: set[str] = field(default_factory=set)
    cells: list[RowChange] = field(default_factory=list)


async def restore_families(
    source: RowSource, judgement: Judgement, families: Sequence[int], until_s: float, check: TriggerCheck | None
) -> Restoration:
    """Restore the families in order, and add the refused ones to the judgement's rows that are left.

    Only the database knows every conflict, such as a unique value that is taken. Halving finds the family that has it.
    """
    outcome = Restoration()
    pending = [(families, judgement.sets)]
    while pending and not (outcome.handled and get_running_loop().time() > until_s):
        some, sets = pending.pop()
        error = await _try(source, sets, outcome, check, is_part=len(some) < len(families)) if sets else None
        if error and len(some) > 1:
            middle = len(some) // 2
            pending += [(half, of_families(sets, half)) for half in (some[middle:], some[:middle])]
            continue
        if error:
            reason = FORBIDDEN if error.code == ErrorCode.PERMISSION_DENIED else "in conflict with a constraint"
            if error.code in _BY_TRIGGERS:
                outcome.refusals.append(error)
                reason = "refused by a trigger"
            if isinstance(error, ChoiceNeeded):
                outcome.cells += error.cells
                reason = NEEDS_CHOICE
            judgement.left += [(rows, reason) for rows in sets]
            judgement.kept_times = [family for family in judgement.kept_times if family != some[0]]
        outcome.handled += len(some)
    return outcome


async def _try(
    source: RowSource, sets: list[RowSet], outcome: Restoration, check: TriggerCheck | None, *, is_part: bool
) -> Rejected | None:
    # A cascade must not take a row that is outside this part, and so may stay.
    if is_part and await leave_referenced(storage_of(source), Judgement(sets)):
        return Rejected(CHANGED_SINCE, "Other rows refer to the rows of this command.")
    refusal = None
    await source.session.run("SAVEPOINT remit_families")
    try:
        if check:
            await check.begin_part()
        with without_hidden_values(source.catalog.loaded(), source.dialect.kind):
            overwritten = await SetReversal(source, sets).run()
        if check:
            await check.finish_part(sets)
        outcome.overwritten |= overwritten
    except Rejected as error:
        is_by_policy = error.code == ErrorCode.PERMISSION_DENIED and "row-level security" in error.message
        if error.code not in (*_CONFLICTS, *_BY_TRIGGERS) and not is_by_policy:
            raise
        refusal = error
        await source.session.run("ROLLBACK TO SAVEPOINT remit_families")
    await source.session.run("RELEASE SAVEPOINT remit_families")
    return refusal
