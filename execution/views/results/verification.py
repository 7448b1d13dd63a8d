"""The definition of "verified": every check of a write's outcome ran, and agreed with what was approved.

Calls, changes in batches and undos are all judged here, and a plan is verified if each of its calls is.
"""

from enum import Enum, auto

from execution.core.calls.batches import shortfall_of
from execution.core.calls.existing import steps_found_existing
from execution.core.calls.losses import is_lost
from execution.core.command import SagaState
from execution.views.presenter import presenter_of
from execution.views.results.read_back import was_stored_differently
from execution.views.summary import SagaSummary


class Verification(Enum):
    """What the checks have found. The last two mean that the write was read back, but its public page falls short."""

    VERIFIED = auto()
    UNCHECKED = auto()
    LOST = auto()
    STORED_DIFFERENTLY = auto()
    ALREADY_THERE = auto()
    PARTLY_DONE = auto()
    PAGE_UNCHECKED = auto()
    PAGE_DIFFERS = auto()


def verification_of(saga: SagaState, summary: SagaSummary) -> Verification:
    """Judge a command whose write has run."""
    if is_lost(saga):
        return Verification.LOST
    if was_stored_differently(saga) or shortfall_of(saga) is not None:
        return Verification.STORED_DIFFERENTLY
    presenter = presenter_of(saga)
    if presenter.lacks_steps():
        return Verification.PARTLY_DONE
    if steps_found_existing(saga):
        return Verification.ALREADY_THERE
    if not summary.proven or presenter.is_only_accepted():
        return Verification.UNCHECKED
    if presenter.page_verified() is not False:  # None means that it has no public page
        return Verification.VERIFIED
    return Verification.PAGE_DIFFERS if presenter.page_differs() else Verification.PAGE_UNCHECKED
