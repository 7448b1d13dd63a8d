"""Decides whether a repeat only sends a refused change again, so that a rule needs no `--repeats` to approve it."""

from typing import Final

from execution.core.calls.footprint import Footprint, previewed_write
from execution.core.calls.refusals import based_on
from execution.core.command import SagaState
from execution.core.decisions.own_changes import keeps_other_changes
from execution.core.plans.groups import Outcome, outcome_of
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound
from execution.store.reads.new_reads import is_new_after_read

_RESENDS_MAX: Final = 20
"""A change that was refused more often goes to a person."""


def is_harmless_resend(conn: Connection, saga: SagaState) -> bool:
    """Whether the command follows a new read after a stale one, or sends a computed change again."""
    root = saga.root
    if root.repeat_of is None:
        return False
    if is_new_after_read(conn, registry.find(conn, root.repeat_of), root.principal, based_on(root)):
        return True
    return is_computed_resend(conn, saga)


def is_computed_resend(conn: Connection, saga: SagaState) -> bool:
    """Whether the change is computed from its objects, and every earlier command for it failed without an effect."""
    earlier_id = saga.root.repeat_of
    if earlier_id is None:
        return False
    previewed = previewed_write(saga)
    if previewed is None or not _is_computed(previewed.footprint):
        return False

    # The failed command may itself be the repeat of one that succeeded, or that a person stopped.
    for _ in range(_RESENDS_MAX):
        try:
            earlier = registry.load_saga(conn, earlier_id)
        except CommandNotFound:
            return False
        if not (_was_refused(earlier) and _keeps_edits_since(earlier, previewed.footprint)):
            return False
        if earlier.root.repeat_of is None:
            return True
        earlier_id = earlier.root.repeat_of
    return False


def _is_computed(footprint: Footprint) -> bool:
    return any(use.source == "itself" for fields in footprint.objects.values() for use in fields.values())


def _was_refused(earlier: SagaState) -> bool:
    """A rejection or a cancellation is another ending, and a review means that a person has had a say."""
    return earlier.root.ending == "failed" and not earlier.reviews and outcome_of(earlier) is Outcome.FAILED


def _keeps_edits_since(earlier: SagaState, footprint: Footprint) -> bool:
    """The refusal usually protected someone's edit, which the new command must not overwrite either."""
    shown = previewed_write(earlier)
    if shown is None:
        return not earlier.approvals  # its preview was refused, rather than erased
    return keeps_other_changes(shown.footprint, footprint)
