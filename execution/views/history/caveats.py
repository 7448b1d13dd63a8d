"""Says when the values that were approved may not be what was written."""

from execution.core.calls.batches import shortfall_of
from execution.core.command import SagaState
from execution.proposal import CommandView
from execution.views.ending import ending_of
from execution.views.results.batches import describe_count
from execution.views.results.read_back import is_only_accepted, notices_of, was_merged, was_stored_differently


def caveat_of(saga: SagaState, view: CommandView) -> str:
    """Return the sentences for a command that has sent a write, or an empty string if it wrote what was approved."""
    if view.progress:
        extent = "It stopped after" if saga.root.is_terminal else "It has not finished, and so far has changed"
        return f"{extent} {describe_count(view.progress)}. The rows and counts here are those that were approved."
    if not saga.root.is_terminal:
        return "It has sent a write and has not finished, so the outcome is not known yet."
    if not view.has_succeeded:
        return f"It sent a write, and {ending_of(view).predicate}. The values here are those that were approved."
    if shortfall := shortfall_of(saga):
        return " ".join([f"It {shortfall.outcome}.", *notices_of(saga)])
    if was_stored_differently(saga):
        return " ".join(["After the write, the system did not show all that was approved.", *notices_of(saga)])
    if is_only_accepted(saga) or was_merged(saga):
        return " ".join(notices_of(saga))
    return ""
