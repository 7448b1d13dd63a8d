"""Checks each of the eleven claims of a status response.

The claims say whether the command executed, which steps succeeded, which remain, whether an outcome is unknown, whether
it may be retried, whether it continues, is compensating or was compensated, whether the external state diverged,
whether it can resume, and whether a person must act. They are compared with the history of the fake systems, the
requests in flight and the open reviews, never with values that the status code computed.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from execution.articles.publishing.params import IMAGE
from execution.articles.publishing.steps.git_archive import ARCHIVE, REQUEST
from execution.articles.publishing.steps.monitoring import REGISTER
from execution.core.command import Command, SagaState
from execution.core.states import IN_DOUBT, ApprovalState, Blocker, CompensationState, State
from execution.proposal import CommandView
from server.simulation.engine.fakes.world import SimulatedWorld
from server.simulation.engine.network import RecordedEffect
from server.simulation.engine.next_release import RESERVE

DRAFT: Final = "CREATE_WORDPRESS_DRAFT"
PIVOT: Final = "PUBLISH_WORDPRESS_POST"
LEAVE_SOMETHING: Final = frozenset(
    {
        *(ARCHIVE, REQUEST, IMAGE, DRAFT, "STAGE_PUBLICATION_RECORD", RESERVE),
        *(PIVOT, REGISTER, "RECORD_PUBLICATION", "SEND_NOTIFICATION"),
    }
)
"""Steps whose effect can be found in the systems' history by the digest of their requests."""
KEPT_BY_KEY: Final = frozenset({ARCHIVE, REQUEST, "STAGE_PUBLICATION_RECORD", "RECORD_PUBLICATION", RESERVE, REGISTER})
"""Steps whose system takes the same write twice and changes nothing the second time."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StatusSample:
    """A status response and the journal it came from.

    `ruled` holds commands with an operator ruling. `forgotten` holds the request digests lost in a restore, by key.
    """

    view: CommandView
    saga: SagaState
    world: SimulatedWorld
    ruled: Collection[str]
    forgotten: Mapping[str, frozenset[str]]

    def digests(self, row: Command) -> frozenset[str]:
        known = frozenset(attempt.request_digest for attempt in self.saga.attempts_of(row.command_id))
        return known | self.forgotten.get(row.idempotency_key, frozenset())

    def landed(self, row: Command) -> list[RecordedEffect]:
        """Return the effects of the row's requests."""
        digests = self.digests(row)
        return [effect for effect in self.world.log.effects if effect.by == "remit" and effect.digest in digests]

    def effect_exists(self, row: Command) -> bool:
        """Whether the draft or the publication of that row is there, untouched by people."""
        if row.command_type == DRAFT:
            made = [self.world.post(e.now) for e in self.landed(row) if e.operation == "create_draft"]
            return any(post is not None and post.status != "trash" and post.owner == "remit" for post in made)
        return row.command_type == PIVOT and self.world.is_live(self.digests(row))

    @property
    def steps(self) -> tuple[Command, ...]:
        """Forward rows that leave something behind and that only the engine decided about."""
        rows = (row for row in self.saga.members if row.command_type in LEAVE_SOMETHING)
        return tuple(row for row in rows if row.command_id not in self.ruled)


def false_claims(asked: StatusSample) -> Iterator[str]:
    """Yield the false claims in a status response."""
    for question in (
        _check_executed,
        _check_succeeded,
        _check_remaining,
        _check_unknown,
        _check_retry_safe,
        _check_forward_direction,
        _check_backward_direction,
        _check_compensation,
        _check_diverged,
        _check_resumable,
        _check_human_needed,
    ):
        yield from question(asked)


def _check_executed(asked: StatusSample) -> Iterator[str]:
    pivot, said = asked.saga.find_part(PIVOT), asked.view.answers.executed
    if pivot is None:
        return
    if said == "yes" and not asked.landed(pivot) and not asked.world.was_published_by_hand():
        yield "status says executed, but it never was"
    if said == "no" and asked.world.is_live(asked.digests(pivot)):
        yield "status says not executed, but the article is live"


def _check_succeeded(asked: StatusSample) -> Iterator[str]:
    for row in asked.steps:
        by_hand = row.command_type == PIVOT and asked.world.was_published_by_hand()
        if row.command_type in asked.view.answers.succeeded and not asked.landed(row) and not by_hand:
            yield f"status says {row.command_type} succeeded, but it had no effect"


def _check_remaining(asked: StatusSample) -> Iterator[str]:
    """Check that steps not listed as remaining have no request in flight."""
    for row in asked.steps:
        if row.command_type in asked.view.answers.remaining and row.state is State.SUCCESS:
            yield f"status lists {row.command_type} as remaining, but it succeeded"
        left_out = row.command_type not in asked.view.answers.remaining and row.state is State.FAILED
        if left_out and _is_in_flight(asked, row):
            yield f"status omits {row.command_type} from the remaining steps, but it may still land"


def _check_unknown(asked: StatusSample) -> Iterator[str]:
    """Check that an existing effect is shown as proven, unknown, running, compensating or in review."""
    for row in asked.steps:
        denied = row.state in (State.AUTHORIZED, State.FAILED) and not asked.saga.open_attempts(row.command_id)
        if denied and row.command_type not in asked.view.answers.unknown and asked.effect_exists(row):
            yield f"status says {row.command_type} is {row.state} with a known outcome, but its effect exists"


def _check_retry_safe(asked: StatusSample) -> Iterator[str]:
    said = asked.view.answers.retry_safe
    doubtful = [row.command_type for row in asked.saga.members if row.state in IN_DOUBT]
    if said == "automatic" and doubtful:
        yield f"status says retries are automatic, but {doubtful} have unknown outcomes"
    if said == "nothing_to_retry" and any(_is_in_flight(asked, row) for row in asked.steps):
        yield "status says nothing is left to retry, but a request may still land"


def _check_forward_direction(asked: StatusSample) -> Iterator[str]:
    undone = [row for row in asked.saga.members if row.compensates is not None and asked.landed(row)]
    if asked.view.answers.direction == "forward" and undone:
        yield "status says recovery is forward, but a step was compensated"


def _check_backward_direction(asked: StatusSample) -> Iterator[str]:
    """Check that a compensating saga has nothing public. The final checks verify that this stays true."""
    pivot = asked.saga.find_part(PIVOT)
    if pivot is None or asked.saga.open_attempts(pivot.command_id) or pivot.state in IN_DOUBT:
        return
    if asked.view.answers.direction == "backward" and asked.effect_exists(pivot):
        yield "status says recovery is backward, but the article is live"


def _check_compensation(asked: StatusSample) -> Iterator[str]:
    said = asked.view.answers.compensation
    for row in asked.steps:
        if said == "done" and row.compensation_state is CompensationState.DONE and asked.effect_exists(row):
            yield f"status says {row.command_type} was compensated, but its effect exists"
    undone = [row for row in asked.saga.members if row.compensates is not None and asked.landed(row)]
    if said == "none" and undone:
        yield "status says nothing was compensated, but something was"


def _check_diverged(asked: StatusSample) -> Iterator[str]:
    log = asked.world.log
    strange = any(effect.by == "person" or effect.half for effect in log.effects)
    writers = {effect.digest for effect in log.effects if effect.operation in ("publish", "unpublish")}
    if asked.view.answers.diverged and not strange and len(writers) < 2 and not asked.forgotten:
        yield "status reports an external change, but only this command wrote"


def _check_resumable(asked: StatusSample) -> Iterator[str]:
    """Check that a finished saga still watches every request that may land."""
    watched = any(asked.saga.open_attempts(row.command_id) for row in asked.steps)
    if not asked.view.answers.resumable and not watched and any(_is_in_flight(asked, row) for row in asked.steps):
        yield "status says nothing is left to resume, but a request may still land"


def _check_human_needed(asked: StatusSample) -> Iterator[str]:
    pending = any(approval.state is ApprovalState.PENDING for approval in asked.saga.approvals)
    questions = any(review.closed_at_ms is None for review in asked.saga.reviews)
    stopped = asked.saga.root.blocked_by & {Blocker.HELD, Blocker.AWAITING_AUTHORIZATION}
    if asked.view.answers.human is not None and not (pending or questions or stopped):
        yield "status says an operator must act, but no review or approval is open"
    if asked.view.answers.human is None and questions:
        yield "status says no operator must act, but a review or approval is open"


def _is_in_flight(asked: StatusSample, row: Command) -> bool:
    """Whether a request of the row may still take effect. An existing row under its key would not change."""
    if row.command_type in KEPT_BY_KEY and asked.landed(row):
        return False
    digests = asked.digests(row)
    flying = asked.world.log.in_flight
    return any(request.number in flying and request.request_digest in digests for request in asked.world.log.sent)
