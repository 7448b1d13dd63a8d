"""Words the result of a change in batches, or of its undo. What did not happen comes first."""

from collections.abc import Sequence
from typing import Any, Final

from adapters.database.batches.ledger import Tally
from adapters.database.review.summary import rows
from adapters.database.rows.display import joined
from remit import plural

SHORTFALL: Final = "remit_shortfall"
"""The key in a result's data that makes the status lead with what was left out."""
_COLUMNS_MAX: Final = 20
_NEVER_AGAIN: Final = "Do not send this statement again, because that would change the other rows twice."
_ONLY_THE_REST: Final = "Query the skipped rows. If they still need a change, propose one for only those."
_ONLY_THE_NAMED: Final = "Query the rows in `skipped_rows`. If they still need a change, propose one for only those."
_COUNT_AGAIN: Final = "Query the rows that remain. If they should still go, propose a DELETE of those."
_NONE_MATCHED: Final = "changed nothing, because no row matched the statement any more"


def write_shortfall(tally: Tally, *, has_names: bool = False) -> dict[str, Any] | None:
    """Return the fields that describe what a finished write has left out, or None if it has left out nothing."""
    if tally.done and not tally.skipped:
        return None
    if not tally.skipped:
        return {"outcome": _NONE_MATCHED, "is_total": True}
    chosen = f"{tally.done + tally.skipped:,} chosen {plural('row', tally.done + tally.skipped)}"
    remaining = tally.skipped - tally.gone
    outcome = f"skipped {tally.skipped:,} of the {chosen}"
    advice = ""
    if tally.action == "update":
        outcome = f"did not update {tally.skipped:,} of the {chosen}"
        rest = _ONLY_THE_NAMED if has_names else _ONLY_THE_REST
        advice = f"{_NEVER_AGAIN} {rest}" if tally.done else rest
    elif tally.action == "delete" and remaining:
        outcome = f"did not delete {remaining:,} of the {chosen}"
        advice = f"{_COUNT_AGAIN} {_ignoring_advice(tally)}".rstrip()
    return {"outcome": outcome, "advice": advice, "is_total": not tally.done}


def skipped_note(tally: Tally, named: int = 0) -> str:
    """Say why a write has skipped rows, and how many of them its result names."""
    sentences = []
    if tally.stale:
        sentences.append(f"It skipped {rows(tally.stale)} because of changes since the agent's read.")
    if tally.skipped > tally.stale:
        sentences.append(f"It skipped {rows(tally.skipped - tally.stale)} because of changes after the preview.")
    if tally.edited:
        sentences.append(edited_note(tally.edited))
    if tally.gained:
        sentences.append(f"Some gained rows in {joined(tally.gained)}.")
    if tally.unmatched:
        sentences.append(f"{rows(tally.unmatched)} no longer matched the statement.")
    if tally.gone:
        sentences.append(f"{rows(tally.gone)} no longer existed.")
    if tally.decisive:
        sentences.append(f"Unless they were deleted, the change was in {' or '.join(tally.decisive[:_COLUMNS_MAX])}.")
    if named:
        which = "each one" if named >= tally.skipped - tally.gone else f"the first {named:,}"
        sentences.append(f"`skipped_rows` lists {which}{' that still exists' if tally.gone else ''}.")
    return " ".join(sentences)


def edited_note(columns: Sequence[str]) -> str:
    """Name the columns in which someone has edited the rows that were skipped or left."""
    return f"The edits were in {joined(columns, _COLUMNS_MAX)}."


def undo_shortfall(tally: Tally) -> dict[str, Any]:
    """Return the fields that describe the rows that a finished undo has left."""
    return {"outcome": f"did not reverse {tally.left:,} of the {rows(tally.done)}", "advice": removal_advice(tally)}


def removal_advice(tally: Tally) -> str:
    """Say how to remove the edited rows that the undo of an INSERT has left. Empty for other undos."""
    if tally.action != "insert" or not tally.edited:
        return ""
    return f"{_COUNT_AGAIN} {_ignoring_advice(tally)}"


def _ignoring_advice(tally: Tally) -> str:
    if not tally.edited:
        return ""
    names = ", ".join(f'"{name}"' for name in tally.edited[:_COLUMNS_MAX])
    return f"If the user agrees that those edits do not matter, set `in_batches` and `ignore_changes_in: [{names}]`."
