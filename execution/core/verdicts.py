"""What a review asks, and what each verdict would do, in sentences for the person who has to choose. Carried out in
`rulings`."""

from __future__ import annotations

import json
from collections.abc import Mapping
from types import MappingProxyType
from typing import Final, assert_never

from execution.core.command import Command, Review, Saga
from execution.core.duplicates import removable, stands
from execution.core.next_action import to_compensate
from execution.core.states import (
    CompensationState,
    EffectClass,
    Kind,
    Phase,
    ReviewKind,
    State,
    Verdict,
)

FINDINGS: Final = frozenset(
    {ReviewKind.DRIFT, ReviewKind.DUPLICATE, ReviewKind.LATE_FACT, ReviewKind.STUCK, ReviewKind.GHOST_RUNNING}
)
"""What is told about an effect that stays as it is, whatever is ruled."""
PERSON: Final = "operator:"
"""How the owner of a question begins once a person has taken it."""

_ASKS: Final[Mapping[ReviewKind, str]] = MappingProxyType(
    {
        ReviewKind.VALIDATION_FINDINGS: "{step} found something. Is it right as it is?",
        ReviewKind.CONFLICT: "What {step} was to change is not what it expected. What is to stand there?",
        ReviewKind.DRIFT: "What {step} made is gone or was changed, by no command of Remit. Is that as it should be?",
        ReviewKind.DUPLICATE: "What {step} makes is there more than once. Is one of them to go?",
        ReviewKind.OUTCOME_UNKNOWN: "Did {step} happen? Nothing that Remit can see proves it: look there yourself.",
        ReviewKind.PERMANENT_FAILURE: "{step} was refused for good. Is the reason out of the way now?",
        ReviewKind.DEAD_LETTER: "{step} was tried as often as it may be. Is it to be tried again?",
        ReviewKind.COMPENSATION_FAILED: "{step} could not be carried out, so something is left. What becomes of it?",
        ReviewKind.POISON: "Whoever worked on {step} broke off, again and again. Is it to be tried once more?",
        ReviewKind.STUCK: "{step} does not get on. Is it to be tried again?",
        ReviewKind.GHOST_RUNNING: "{step} says that it runs, and nobody works on it. Is it to go on?",
        ReviewKind.LATE_FACT: "Something became known of {step} after it was settled. Is it noted?",
        ReviewKind.REVOKED_AFTER_PIVOT: "The authority for {step} was withdrawn after its article went public. Go on?",
    }
)
_ASKS_ABOUT: Final[Mapping[tuple[ReviewKind, str], str]] = MappingProxyType(
    {
        (ReviewKind.LATE_FACT, "quiescence_unknown"): (
            "Can an earlier request of {step} still arrive? Nobody knows when it is over, as after a restored backup. "
            "Answer once nothing is at work any more that could have sent it."
        ),
        (ReviewKind.LATE_FACT, "approval_withdrawn"): (
            "A yes was taken back after what it allowed had begun. Is what came of it to stay? `remit withdraw` takes "
            "an article down."
        ),
        (ReviewKind.COMPENSATION_FAILED, "quiescence_unknown"): (
            "What {step} left is to be undone, and nobody knows when its earlier requests are over. Are they?"
        ),
        (ReviewKind.STUCK, "too_late"): "{step} was due while nobody worked. Is it still to happen?",
    }
)
"""Where the cause makes it another question."""


def asks(saga: Saga, review: Review) -> str:
    """The question itself."""
    cause = str(json.loads(review.facts).get("code"))
    words = _ASKS_ABOUT.get((review.kind, cause)) or _ASKS[review.kind]
    return words.format(step=saga.member(review.command_id).command_type)


def would(saga: Saga, review: Review, verdict: Verdict) -> str:
    """In one or two sentences. A worker reads reality back first and refuses what it contradicts."""
    row = saga.member(review.command_id)
    if untried(review, row):
        return _of_untried(row, verdict)
    match verdict:
        case Verdict.PRESENT:
            return _present(row)
        case Verdict.ABSENT:
            return (
                f"{row.command_type} counts as not done and is sent again. Refused when it is seen there, or while an "
                "earlier attempt could still land."
            )
        case Verdict.ABANDON:
            return _abandon(saga, row)
        case Verdict.CONTINUE:
            return _continue(review, row)
        case Verdict.COMPENSATE:
            return _removal(review, row)
        case Verdict.REBASE if row.kind is Kind.COMPENSATION:
            return f"{row.command_type} undoes what stands there now, in spite of what somebody changed."
        case Verdict.REBASE:
            return (
                "What stands there now becomes what is expected, the approval is void, and a person is asked to "
                "approve anew."
            )
        case _:
            assert_never(verdict)


def untried(review: Review, row: Command) -> bool:
    """Whether it asks about a step whose compensation could not even be begun: nobody knows when its attempts are over.
    What is asked beside it about the same step is another question."""
    unbegun = row.compensation_state is CompensationState.FAILED and row.compensation_command is None
    return review.kind is ReviewKind.COMPENSATION_FAILED and unbegun


def _of_untried(row: Command, verdict: Verdict) -> str:
    if verdict is Verdict.ABANDON:
        return f"What {row.command_type} left stays where it is, and the ending says so."
    if verdict is Verdict.PRESENT:
        return f"What {row.command_type} left is gone already; refused when it is seen there."
    return f"Its attempts are taken to be over, and what {row.command_type} left is undone now."


def _present(row: Command) -> str:
    done = "counts as undone" if row.kind is Kind.COMPENSATION else "counts as done"
    if row.effect_class is EffectClass.IRREVERSIBLE:
        return f"{row.command_type} {done} on your word, because its system cannot be asked; nothing is sent."
    return f"{row.command_type} {done}, with what is read back as its receipt. Refused when it is not seen there."


def _removal(review: Review, row: Command) -> str:
    extra = ", ".join(" ".join(filter(None, (one.resource_id, one.reference))) for one in removable(review))
    stays = f"; {row.external_resource_id} stays" if stands(row) else ""
    return (
        f"{extra} goes, as when {row.command_type} is undone{stays}. Refused while another could still come; what "
        "somebody changes before it goes is left, and asked about."
    )


def _abandon(saga: Saga, row: Command) -> str:
    if row.removes:
        return f"{row.command_type} is given up: the object that is one too many stays."
    if row.kind is Kind.COMPENSATION:
        return f"{row.command_type} is given up: what it was to undo stays, and the ending says so."
    if saga.root.phase is Phase.PRE_PIVOT:
        return _undone(saga)
    if row.kind is Kind.GATE:
        return "Whoever was to be told of it is not told, and the ending says so; what was done stays."
    return f"{row.command_type} alone is given up; the other steps go on, and the ending names the gap."


def _undone(saga: Saga) -> str:
    steps = [step.command_type for step in to_compensate(saga)]
    if not steps:
        return "The command ends; nothing was done that would have to be undone."
    return f"The command ends, and what was done is undone, newest first: {', '.join(steps)}."


def _continue(review: Review, row: Command) -> str:
    if review.kind is ReviewKind.STUCK and not row.is_root and row.state is not State.NEEDS_REVIEW:
        return f"{row.command_type} is tried again; refused or not, nothing is sent before it is permitted."
    if review.kind in FINDINGS and (row.is_root or row.state is not State.NEEDS_REVIEW):
        return "Noted as seen: nothing is sent and nothing changes, and what waited for this answer goes on."
    if row.kind is Kind.GATE:
        return f"{row.command_type} passes in spite of what it found, and the command goes on."
    if row.kind is Kind.COMPENSATION:
        return f"{row.command_type} is tried again with a fresh number of attempts."
    if review.kind is ReviewKind.CONFLICT:
        return (
            f"{row.command_type} counts as done when it is seen there after all, else it is tried again with a fresh "
            "number of attempts. Refused while something else stands in its way."
        )
    return (
        f"{row.command_type} is tried again with a fresh number of attempts. Refused when it is seen there, or while "
        "something else stands in its way."
    )


def unruled(review: Review, verdict: Verdict, stands: str) -> tuple[str, str] | None:
    """Why a person cannot say that to it any more, or at all: a code and its detail; None when they can. stands: what
    has become of its command."""
    if review.closed_at_ms is not None:
        return "already_decided", "; ".join(filter(None, (_decided(review), stands)))
    if review.verdict is not None:
        return "ruling_under_way", _decided(review)
    offered = verdict.value in review.verdicts.split(",")
    return None if offered else ("verdict_not_offered", f"offered: {review.verdicts}")


def unassigned(review: Review, taker: str | None) -> tuple[str, str] | None:
    """The same for whose question it is. taker: who takes it for themselves; None where somebody hands it over."""
    if review.closed_at_ms is not None:
        return "already_decided", _decided(review)
    theirs = review.owner.startswith(PERSON) and review.owner != taker
    return ("already_taken", f"by {review.owner}") if theirs and taker is not None else None


def _decided(review: Review) -> str:
    return f"{review.verdict or review.reason} by {review.closed_by}"
