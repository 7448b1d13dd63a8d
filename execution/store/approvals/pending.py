"""Queries pending approvals and reviews, grouped so that a flood of proposals produces one line and one alert.

A group shares its agent, decision, site, intent, and the kind of approval or review.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import Any, Final

from sqlalchemy import JSON, ColumnElement, Connection, Row, case, exists, func, literal, or_, select, union_all

from capabilities.issuer import RiskClass
from execution.core.command import Review
from execution.core.identity import ARTICLE
from execution.core.principals import PERSON
from execution.core.states import ApprovalState, Blocker, ReviewKind, State, Verdict
from execution.store import schema
from execution.store.approvals import orphans
from execution.store.commands import registry
from execution.store.commands.registry import PAGE_MAX, ROOTS
from execution.store.sql.rows import REVIEW

type Conditions = tuple[ColumnElement[bool], ...]
APPROVAL: Final = "APPROVAL"
"""The kind of a pending item that is an approval instead of a review."""
ALIKE_MAX: Final = 100
A: Final = schema.APPROVALS.c
C: Final = schema.COMMANDS.c
D: Final = schema.DECISIONS.c
R: Final = schema.REVIEWS.c
_LATER: Final = schema.COMMANDS.alias("later")
_ENDED: Final = schema.COMMANDS.alias("ended")
"""An alias copies all the table's columns, which takes far longer than a query that finds nothing."""
_PENDING: Final = A.state == ApprovalState.PENDING.value
_TENANT: Final = (C.tenant + "").label("tenant")
"""An expression has no index, so a join starts from the few open items instead of the tenant's whole history."""
_ONE_YES: Final = '"approvals":1,'
"""Matches subjects that need one approver. A title cannot forge it, because its quotes are escaped."""
_ASKED: Final = union_all(
    select(
        literal(APPROVAL).label("asked"),
        A.root_id,
        A.requested_at_ms.label("at_ms"),
        (~A.subject.contains(_ONE_YES)).label("several"),
    ).where(_PENDING),
    select(R.kind, R.root_id, R.opened_at_ms, literal(False)).where(R.closed_at_ms.is_(None), R.verdict.is_(None)),
).subquery("asked")
_EVERY: Final = union_all(
    select(schema.REVIEWS, _TENANT, C.command_type.label("step"), C.site, C.object_id, C.object_version).join(
        schema.COMMANDS, C.command_id == R.command_id
    ),
    orphans.AS_QUESTIONS,
).subquery("questions")
"""Selects all reviews: review columns, then ownership and subject."""
Q: Final = _EVERY.c
_OLDEST: Final = (Q.opened_at_ms, Q.review_id)
_FACTS: Final = func.json(func.replace(Q.facts, r"\u0000", r"\u0001"), type_=JSON)
"""PostgreSQL cannot extract from JSON that contains a NUL, which a compared text may include."""
_CAUSE: Final = func.coalesce(_FACTS["findings", 0, "code"].as_string(), _FACTS["code"].as_string(), "")
"""`Review.cause`, in the database."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReviewItem:
    """A review and its subject.

    `step` is the command type, or the saga's type for a root. An orphan has no step or version, and its site is the
    system that holds it.
    """

    review: Review
    step: str
    site: str
    object_id: str
    object_version: int | None

    @property
    def about(self) -> str:
        """The subject, formatted for display."""
        version = "" if self.object_version is None else f" v{self.object_version}"
        return f"{self.object_id}{version} on {self.site}"


@dataclass(frozen=True, slots=True, kw_only=True)
class ReviewFilter:
    """Selects a tenant's open reviews. None matches everything.

    root_id: the command under review.
    cause: see `Review.cause`.
    owner: with or without the `operator:` prefix.
    offers: only reviews without a ruling that offer this verdict.
    among: only the reviews of these commands.

    The time range applies to the opening time, and excludes its start.
    """

    tenant: str
    root_id: str | None = None
    kind: ReviewKind | None = None
    cause: str | None = None
    owner: str | None = None
    offers: Verdict | None = None
    opened_after_ms: int | None = None
    opened_until_ms: int | None = None
    among: Collection[str] | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ReviewPage:
    """A page of reviews, oldest first, and the total count."""

    questions: tuple[ReviewItem, ...]
    count: int


def open_reviews(conn: Connection, wanted: ReviewFilter, limit: int = PAGE_MAX) -> ReviewPage:
    """Return the oldest open reviews of commands and orphans."""
    which = _filter_conditions(wanted)
    found = _select_reviews(conn, which, limit)
    return ReviewPage(questions=found, count=len(found) if len(found) < limit else _count_reviews(conn, which))


def sample_open_reviews(conn: Connection, tenant: str, few: int) -> ReviewPage:
    """Return the oldest few open reviews per step, site and cause.

    This keeps a large group from hiding the others. The total counts all open reviews.
    """
    waiting = _filter_conditions(ReviewFilter(tenant=tenant))
    place = func.row_number().over(partition_by=(Q.kind, _CAUSE, Q.step, Q.site), order_by=_OLDEST)
    placed = select(Q.review_id, place.label("place")).where(*waiting).subquery("placed")
    first = Q.review_id.in_(select(placed.c.review_id).where(placed.c.place <= few))
    return ReviewPage(questions=_select_reviews(conn, (*waiting, first), PAGE_MAX), count=_count_reviews(conn, waiting))


def find(conn: Connection, tenant: str, review_id: str) -> ReviewItem | None:
    """Return the tenant's review with this id, open or closed, or None."""
    return next(iter(_select_reviews(conn, (Q.tenant == tenant, Q.review_id == review_id), 1)), None)


def _filter_conditions(wanted: ReviewFilter) -> Conditions:
    exact = {Q.root_id: wanted.root_id, Q.kind: wanted.kind, _CAUSE: wanted.cause}
    conditions = [Q.tenant == wanted.tenant, Q.closed_at_ms.is_(None)]
    conditions += [column == value for column, value in exact.items() if value is not None]
    if wanted.among is not None:
        conditions.append(Q.root_id.in_(wanted.among))
    if wanted.owner is not None:
        conditions.append(Q.owner.in_((wanted.owner, PERSON + wanted.owner)))
    if wanted.offers is not None:
        offered = literal(",").concat(Q.verdicts).concat(",")
        conditions += [Q.verdict.is_(None), offered.contains(f",{wanted.offers},", autoescape=True)]
    if wanted.opened_after_ms is not None:
        conditions.append(Q.opened_at_ms > wanted.opened_after_ms)
    if wanted.opened_until_ms is not None:
        conditions.append(Q.opened_at_ms <= wanted.opened_until_ms)
    return tuple(conditions)


def _count_reviews(conn: Connection, which: Conditions) -> int:
    return conn.execute(select(func.count()).select_from(_EVERY).where(*which)).scalar_one()


def _select_reviews(conn: Connection, which: Conditions, limit: int) -> tuple[ReviewItem, ...]:
    wanted = select(_EVERY).where(*which).order_by(*_OLDEST).limit(limit)
    return tuple(map(_parse_review_item, conn.execute(wanted)))


def _parse_review_item(row: Row[Any]) -> ReviewItem:
    width = len(REVIEW.columns)
    _, step, site, object_id, version = row[width:]
    review = REVIEW.load(tuple(row)[:width])
    return ReviewItem(review=review, step=step, site=site, object_id=object_id, object_version=version)


def find_review(conn: Connection, review_id: str) -> Review | None:
    """Return the command or orphan review with this id, or None."""
    orphan = orphans.find(conn, review_id)
    return registry.find_review(conn, review_id) if orphan is None else orphan.review


@dataclass(frozen=True, slots=True, kw_only=True)
class PendingGroup:
    """A group of pending items that differ only in their object.

    asked: APPROVAL, or the review kind.
    several: each needs more than one approver.
    risk: the decision's risk; empty if the decision is not in this journal.
    fresh: how many were opened in the requested period.
    example: one of the commands.

    Groups of orphans have no command details.
    """

    asked: str
    several: bool
    principal: str
    decision_id: str
    site: str
    intent: str
    risk: str
    count: int
    fresh: int
    oldest_ms: int
    example: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ApprovalFilter:
    """Selects approvals. None matches everything."""

    decision_id: str | None = None
    principal: str | None = None
    site: str | None = None
    requested_after_ms: int | None = None
    sites: tuple[str, ...] = ()
    among: Collection[str] | None = None


def pending_roots(conn: Connection, tenant: str) -> list[str]:
    """Return the commands that have a pending approval or review, the latest to ask first."""
    q = _ASKED.c
    wanted = select(q.root_id).join_from(_ASKED, schema.COMMANDS, C.command_id == q.root_id)
    wanted = wanted.where(_TENANT.in_([tenant])).group_by(q.root_id)
    return list(conn.scalars(wanted.order_by(func.max(q.at_ms).desc())))


def group_pending(
    conn: Connection, tenant: str, *, after_ms: int, until_ms: int, among: Collection[str] | None = None
) -> tuple[PendingGroup, ...]:
    """Group the pending items, longest waiting first. `fresh` counts those opened in the given period.

    `among` keeps only the items of these commands.
    """
    q = _ASKED.c
    same = (q.asked, q.several, C.principal, C.decision_id, C.site, C.command_type.label("intent"))
    fresh = case((q.at_ms.between(after_ms + 1, until_ms), 1), else_=0)
    wanted = (
        select(
            *same,
            func.coalesce(D.risk_class, "").label("risk"),
            func.count().label("count"),
            func.sum(fresh).label("fresh"),
            func.min(q.at_ms).label("oldest_ms"),
            func.min(q.root_id).label("example"),
        )
        .join_from(_ASKED, schema.COMMANDS, C.command_id == q.root_id)
        .outerjoin(schema.DECISIONS, D.decision_id == C.decision_id)
        .where(_TENANT.in_([tenant]), or_(q.asked != APPROVAL, C.ending.is_(None)))
        .group_by(*same, D.risk_class)
        .order_by(func.min(q.at_ms), func.min(q.root_id))
        .limit(ALIKE_MAX)
    )
    if among is not None:
        return tuple(PendingGroup(**row._mapping) for row in conn.execute(wanted.where(q.root_id.in_(among))))
    found = [PendingGroup(**row._mapping) for row in conn.execute(wanted)]
    return tuple(sorted((*found, *_group_orphans(conn, tenant, after_ms, until_ms)), key=lambda group: group.oldest_ms))


def _group_orphans(conn: Connection, tenant: str, after_ms: int, until_ms: int) -> Iterator[PendingGroup]:
    """Group orphans by system, since they have no proposer."""
    o = schema.ORPHANS.c
    fresh = case((o.opened_at_ms.between(after_ms + 1, until_ms), 1), else_=0)
    counted = select(o.system, func.count(), func.sum(fresh), func.min(o.opened_at_ms))
    asked = counted.where(o.tenant == tenant, o.closed_at_ms.is_(None)).group_by(o.system)
    for system, count, fresh_count, oldest_ms in conn.execute(asked):
        yield PendingGroup(
            asked=ReviewKind.ORPHAN,
            several=False,
            principal="",
            decision_id="",
            site=system,
            intent="",
            risk="",
            count=count,
            fresh=fresh_count,
            oldest_ms=oldest_ms,
            example="",
        )


def awaiting_approval(conn: Connection, tenant: str, chosen: ApprovalFilter, limit: int) -> tuple[str, ...]:
    """Return the commands awaiting approval, lowest risk first, then oldest first."""
    named = {C.decision_id: chosen.decision_id, C.principal: chosen.principal, C.site: chosen.site}
    own = [column == name for column, name in named.items() if name is not None]
    own += [C.site.in_(chosen.sites)] if chosen.sites else []
    own += [] if chosen.among is None else [C.command_id.in_(chosen.among)]
    wanted = select(C.command_id).join(schema.APPROVALS, A.root_id == C.command_id)
    wanted = wanted.outerjoin(schema.DECISIONS, D.decision_id == C.decision_id)
    wanted = wanted.where(_TENANT.in_([tenant]), _PENDING, C.ending.is_(None), *own)
    if chosen.requested_after_ms is not None:
        wanted = wanted.where(A.requested_at_ms > chosen.requested_after_ms)
    routine = case((D.risk_class == RiskClass.LOW.value, 0), else_=1)
    return tuple(conn.execute(wanted.order_by(routine, A.requested_at_ms, C.command_id).limit(limit)).scalars())


def roots_by_hash(conn: Connection, tenant: str, content_hashes: Collection[str]) -> dict[str, str]:
    """Return the command that has or had a request with each of these hashes, if there is one."""
    wanted = select(A.content_hash, C.command_id).join(schema.APPROVALS, A.root_id == C.command_id)
    wanted = wanted.where(_TENANT.in_([tenant]), A.content_hash.in_(sorted(content_hashes)))
    return {row.content_hash: row.command_id for row in conn.execute(wanted)}


def awaiting_intents(conn: Connection, server: str) -> dict[str, str]:
    """Return `SERVER.TOOL` by the ID of each of a server's commands that awaits approval."""
    wanted = select(C.command_id, C.command_type).join(schema.APPROVALS, A.root_id == C.command_id)
    wanted = wanted.where(_PENDING, C.ending.is_(None), C.object_kind == server).order_by(A.requested_at_ms)
    return {row.command_id: row.command_type.lower() for row in conn.execute(wanted)}


def expired_roots(conn: Connection, tenant: str, since_ms: int, limit: int) -> list[str]:
    """Return the proposals that have expired since then.

    A command that was proposed again is left out. Only the newest failures are read, so the cost does not grow.
    """
    later = _LATER.c
    is_repeated = exists().where(
        later.parent_id.is_(None),
        later.tenant == C.tenant,
        later.workflow_id == C.workflow_id,
        later.created_at_ms + 0 > C.created_at_ms,
    )
    has_expired = C.ending == "approval_expired"
    ended = _ENDED.c
    queries = []
    for state in (State.FAILED, State.COMPENSATED):
        newest = select(ended.command_id).where(
            ended.parent_id.is_(None), ended.tenant == tenant, ended.state == state.value
        )
        is_new = C.command_id.in_(newest.order_by(ended.created_at_ms.desc()).limit(limit))
        queries.append(select(C.command_id).where(is_new, C.completed_at_ms > since_ms, has_expired, ~is_repeated))
    return sorted(conn.scalars(union_all(*queries)))


def unauthorized_roots(conn: Connection, tenant: str, limit: int) -> list[str]:
    """Return the commands that wait for `remit reauthorize` or for the renewal of their agent's access."""
    is_waiting = C.blockers.contains(Blocker.AWAITING_AUTHORIZATION.value)
    query = select(C.command_id).where(ROOTS, C.tenant == tenant, C.state == State.RUNNING.value, is_waiting)
    return list(conn.scalars(query.order_by(C.created_at_ms).limit(limit)))


def scheduled_changes(conn: Connection, tenant: str, limit: int) -> list[str]:
    """Return the commands that were approved for later, except articles."""
    wanted = select(C.command_id).where(ROOTS, C.tenant == tenant, C.state == State.RUNNING.value)
    wanted = wanted.where(C.blockers.contains(Blocker.SCHEDULED.value), C.object_kind != ARTICLE)
    return list(conn.scalars(wanted.order_by(C.not_before_ms).limit(limit)))
