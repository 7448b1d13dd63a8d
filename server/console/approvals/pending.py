"""Decides what is in one operator's inbox. It loads no contents, so every page can afford to show the count."""

from collections.abc import Sequence, Sized
from dataclasses import dataclass
from functools import partial
from typing import Final

from execution.core.command import Command
from execution.core.person import is_own_change
from execution.core.principals import PERSON
from execution.core.root_kinds import GROUP
from execution.core.saga_outcome import WITH_GAPS
from execution.core.states import Blocker, ReviewKind
from execution.store.approvals import attention, pending
from execution.store.approvals.attention import WaitingRequest
from execution.store.approvals.pending import ReviewItem
from execution.store.approvals.readiness import stuck_jobs
from execution.store.batches.lockstep import read_each
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.fleet import workers
from execution.views.ending import UNDONE, ending_of
from server.configuration.roles import OperatorVerb
from server.console.approvals.emergency import ListedEmergency, list_emergencies
from server.console.rendering import OperatorRequest
from server.jobs.alerts.pending_groups import ALIKE_SHOWN
from server.permissions.approving import approvable_by
from server.permissions.operators import approvers_for

LISTED_MAX: Final = 100
OVERDUE_MS: Final = 60_000
"""A command overdue by this long is shown as stalled if no worker is busy. Otherwise `audit.stuck_min` applies."""
FAILURES_SHOWN_MS: Final = 86_400_000
DROPPED_SHOWN_MS: Final = 14 * 86_400_000
"""A change that failed while nobody was watching stays listed until after a holiday."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Attention:
    """What one operator can act on. A command is in at most one of the lists of IDs.

    `more_reviews` counts similar reviews that are not listed, and `for_others` what only other operators can act on.
    `own` lists the proposals of this person and their agents that wait for someone else. They are not counted.
    """

    proposals: list[WaitingRequest]
    reviews: list[ReviewItem]
    more_reviews: int
    failed: list[str]
    unknown: list[str]
    held: list[str]
    stalled: list[str]
    for_others: int
    own: Sequence[str] = ()
    emergencies: Sequence[ListedEmergency] = ()

    @property
    def command_ids(self) -> list[str]:
        """The commands of everything but the proposals."""
        reviewed = (each.review.root_id for each in self.reviews if each.review.root_id)
        return [*reviewed, *self.failed, *self.unknown, *self.held, *self.stalled]

    @property
    def count(self) -> int:
        """The number of items."""
        lists: tuple[Sized, ...] = (self.proposals, self.reviews, self.failed, self.unknown, self.held, self.stalled)
        return sum(map(len, lists)) + self.more_reviews + sum(each.can_review for each in self.emergencies)


def cleared_cookie_name(visit: OperatorRequest) -> str:
    """Name the cookie that holds when this browser cleared the failures. Browsers share cookies across ports."""
    return f"remit-cleared-{visit.request.url.port or 0}"


async def load_attention(visit: OperatorRequest) -> Attention:
    """Load the inbox of the request's operator."""
    return await visit.at.store.read(partial(_read_attention, visit))


def _read_attention(visit: OperatorRequest, conn: Connection) -> Attention:
    at, now_ms = visit.at, visit.now_ms
    repairs = OperatorVerb.REVIEW_RULE in visit.verbs

    def concerning_operator(command_ids: list[str]) -> set[str]:
        if repairs:
            return set(command_ids)
        roots = _find_each(conn, command_ids)
        return {root.command_id for root in roots if visit.operator in approvers_for(at.config.settings, root)}

    waiting = attention.waiting_requests(conn, at.tenant, now_ms)
    in_review = attention.roots_that_may_have_run(conn)  # their approval is listed once the review is closed
    waiting = [each for each in waiting if each.command_id not in in_review]
    unheld = [each for each in waiting if Blocker.HELD not in each.blockers.split(",")]
    proposals = _approvable(visit, conn, unheld)
    page = pending.sample_open_reviews(conn, at.tenant, ALIKE_SHOWN)
    sampled = _one_per_command(page.questions)
    reviewed = concerning_operator([each.review.root_id for each in sampled])
    reviews = [each for each in sampled if each.review.root_id in reviewed]
    unsampled = page.count - len(page.questions)
    more_reviews = unsampled if repairs else 0
    listed = {*(each.command_id for each in unheld), *(each.review.root_id for each in page.questions)}

    def unlisted(command_ids: list[str]) -> list[str]:
        concerning = concerning_operator([each for each in command_ids if each not in listed])
        fresh = [each for each in command_ids if each in concerning]
        listed.update(fresh)
        return fresh

    stopped = [root for root in attention.stopped_roots(conn, at.tenant, LISTED_MAX) if not root.human_review_required]
    overdue = registry.due_roots(conn, now_ms - OVERDUE_MS, LISTED_MAX, at.catalog.known_definitions)
    if overdue and workers.is_any_at_work(conn, now_ms):
        # A busy worker explains a short wait. It may also lack the command's system, and then never takes it.
        stalled_before_ms = now_ms - int(at.config.settings.audit.stuck_min * 60_000)
        overdue = registry.due_roots(conn, stalled_before_ms, LISTED_MAX, at.catalog.known_definitions)
    failed_ids = attention.failed_after_approval(conn, at.tenant, _failures_since_ms(visit))
    dropped = attention.unwatched_failures(conn, at.tenant, _failures_since_ms(visit, DROPPED_SHOWN_MS))
    failed_ids += dropped[:LISTED_MAX]
    failed_ids += stuck_jobs(conn, at.tenant, _failures_since_ms(visit), read_each)
    failed = [root for root in _find_each(conn, failed_ids) if not _was_undone(visit, conn, root)]
    own = _own_proposals(visit, conn, unheld, proposals)
    for_others = len(unheld) - len(proposals) - len(own) + len(sampled) - len(reviews) + unsampled - more_reviews
    return Attention(
        proposals=proposals,
        reviews=reviews,
        more_reviews=more_reviews,
        unknown=unlisted(list(registry.roots_with_unknown_outcome(conn, at.tenant, LISTED_MAX))),
        held=unlisted([root.command_id for root in stopped]),
        stalled=unlisted([due.root_id for due in overdue]),
        failed=unlisted([root.command_id for root in failed if not root.role.is_in_plan]),  # its plan is listed
        for_others=for_others if visit.viewer.sees_all else 0,
        own=own,
        emergencies=list_emergencies(visit, conn),
    )


def _was_undone(visit: OperatorRequest, conn: Connection, root: Command) -> bool:
    """Whether a command that ran in part has left nothing since. Only those few need their status."""
    return root.ending == WITH_GAPS and ending_of(visit.at.status.read_listed_view(conn, root)) is UNDONE


def _find_each(conn: Connection, command_ids: Sequence[str]) -> list[Command]:
    found = read_each(conn, dict.fromkeys(command_ids), registry.find)
    return [command for command in found if command is not None]


def _own_proposals(
    visit: OperatorRequest, conn: Connection, waiting: list[WaitingRequest], approvable: list[WaitingRequest]
) -> list[str]:
    if not visit.at.config.settings.team.is_shared:
        return []
    listed = {each.command_id for each in approvable}
    roots = _find_each(conn, [each.command_id for each in waiting if each.command_id not in listed])
    return [root.command_id for root in roots if is_own_change(root, visit.operator)][:LISTED_MAX]


def _one_per_command(reviews: Sequence[ReviewItem]) -> list[ReviewItem]:
    """Of a command's unknown outcomes, keep the oldest that still needs a ruling. A restore opens one for each step."""
    chosen: dict[str, ReviewItem] = {}
    for each in sorted(reviews, key=lambda item: item.review.verdict is not None):
        is_unknown = each.review.kind is ReviewKind.OUTCOME_UNKNOWN
        chosen.setdefault(each.review.root_id if is_unknown else each.review.review_id, each)
    kept = {each.review.review_id for each in chosen.values()}
    return [each for each in reviews if each.review.review_id in kept]


def _approvable(visit: OperatorRequest, conn: Connection, waiting: list[WaitingRequest]) -> list[WaitingRequest]:
    """Keep what the operator may approve and has not approved. One token's calls of one tool share that answer."""
    settings, name = visit.at.config.settings, PERSON + visit.operator
    examples: dict[tuple[str, ...], str] = {}
    for each in waiting:
        examples.setdefault(_kind_of(each), each.command_id)
    approvable = approvable_by(settings, visit.operator, _find_each(conn, list(examples.values())))
    allowed = {kind for kind, command_id in examples.items() if command_id in approvable}
    return [each for each in waiting if _kind_of(each) in allowed and name not in (each.decided_by or "").split()]


def _kind_of(request: WaitingRequest) -> tuple[str, ...]:
    # Plans share a type, but each has its own systems.
    tool = request.command_id if request.command_type == GROUP else request.command_type
    return tool, request.site, request.principal, request.capability_id


def _failures_since_ms(visit: OperatorRequest, shown_ms: int = FAILURES_SHOWN_MS) -> int:
    cleared = visit.request.cookies.get(cleared_cookie_name(visit), "")
    is_valid = cleared.isascii() and cleared.isdecimal() and len(cleared) < 16 and int(cleared) <= visit.now_ms
    return max(visit.now_ms - shown_ms, int(cleared) if is_valid else 0)
