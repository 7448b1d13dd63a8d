"""Queries the command registry. Every function reads in the transaction of the connection it is given."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, fields
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

from sqlalchemy import (
    ColumnElement,
    Connection,
    and_,
    bindparam,
    case,
    false,
    func,
    literal,
    literal_column,
    or_,
    select,
    text,
    true,
)

from execution.core.calls.attachments import sealed_digest
from execution.core.command import Approval, Command, DueSaga, Review, SagaState
from execution.core.identity import generation_suffix
from execution.core.next_action import UNSTARTED
from execution.core.outcomes import PENDING
from execution.core.plans.groups import call_ids, call_link_of, progress_of
from execution.core.states import IN_DOUBT, TERMINAL, ApprovalState, Blocker, State
from execution.store import schema
from execution.store.commands import attachments
from execution.store.connection import Statement
from execution.store.errors import CommandNotFound
from execution.store.sql import statements
from execution.store.sql.rows import APPROVAL, ATTEMPT, COMMAND, REVIEW, RowMapping
from execution.store.sql.statements import CompiledQuery

if TYPE_CHECKING:
    from execution.store.commands.search_query import TextQuery

C: Final = schema.COMMANDS.c
ROOTS: Final = C.parent_id.is_(None)
UNFINISHED: Final = C.state.in_(sorted(frozenset(State) - TERMINAL))
"""Lists the states, because NOT IN cannot use an index."""
PAGE_MAX: Final = 500
GENERATIONS_MAX: Final = 1_000
"""How many repeats are followed beyond the one with the latest time, which is the newest unless a clock went back."""

_COMMAND: Final = CompiledQuery(select(schema.COMMANDS).where(C.command_id == bindparam("command_id_")), "command_id_")
_STEPS: Final = schema.COMMANDS.alias("steps")
_FROZEN: Final = CompiledQuery(
    select(_STEPS)
    .join_from(schema.COMMANDS, _STEPS, _STEPS.c.root_id == C.command_id)
    .where(
        C.next_check_at_ms > bindparam("now_"),
        _STEPS.c.next_check_at_ms > bindparam("now_"),
        ROOTS,
        C.blockers.contains(Blocker.SCHEDULED.value),
        _STEPS.c.state.in_([literal(state.value) for state in sorted(UNSTARTED)]),
    )
    .order_by(C.next_check_at_ms),
    "now_",
    "now_",
)


def load_saga(conn: Connection, root_id: str) -> SagaState:
    """Load a saga with all its rows. Raises CommandNotFound."""
    saga = load_saga_if(conn, root_id, lambda root: True)
    assert saga is not None
    return saga


def load_saga_if(conn: Connection, root_id: str, wanted: Callable[[Command], bool]) -> SagaState | None:
    """Load a saga, or return None if its root is not `wanted`. Raises CommandNotFound.

    The command rows are read first, so that any later change makes a commit fail as Stale.
    """
    sql = statements.for_connection(conn)
    tables = (sql.saga_commands, sql.saga_attempts, sql.saga_approvals, sql.saga_reviews)
    queries: list[Statement] = [(query, (root_id,)) for query in tables]
    results = statements.fetch_each(conn, [*queries, attachments.sealed_documents_query(conn, root_id)])
    found = next(results)
    if not found:
        raise CommandNotFound(root_id)
    root = COMMAND.load(found[0])
    if not wanted(root):
        return None
    commands = (root, *(COMMAND.load(row) for row in found[1:]))
    return SagaState(
        root=commands[0],
        members=commands[1:],
        attempts=tuple(map(ATTEMPT.load, next(results))),
        approvals=tuple(map(APPROVAL.load, next(results))),
        reviews=tuple(map(REVIEW.load, next(results))),
        sealed=attachments.sealed_documents_of(next(results)) if sealed_digest(root.params) else {},
    )


def find(conn: Connection, command_id: str) -> Command | None:
    """The command with that id, root or member."""
    row = _COMMAND.first(conn, command_id)
    return None if row is None else COMMAND.load(row)


def find_plan(conn: Connection, root: Command) -> Command | None:
    """Return the plan that admitted the command, if the journal has one."""
    plan_id = root.plan_id
    return find(conn, plan_id) if plan_id else None


def is_in_unfinished_plan(conn: Connection, root: Command) -> bool:
    """Whether the command's plan may still undo it, or use its result."""
    plan = find_plan(conn, root)
    return plan is not None and not plan.is_terminal


def load_calls(conn: Connection, saga: SagaState) -> list[SagaState]:
    """Load the calls that a plan has admitted. Any other saga is its own only call."""
    return [saga if each == saga.root.command_id else load_saga(conn, each) for each in call_ids(saga)]


def later_call_ids(conn: Connection, call: Command) -> tuple[str, ...]:
    """Return the commands of the calls that follow this one in its plan. A rollback has none."""
    link = call_link_of(call)
    if link is None or find(conn, link.group_id) is None:
        return ()
    return tuple(filter(None, progress_of(load_saga(conn, link.group_id)).calls[link.position :]))


def load_job(conn: Connection, saga: SagaState) -> SagaState:
    """Load the plan of a call, or return any other saga as it is. Raises CommandNotFound."""
    plan_id = saga.root.plan_id
    return load_saga(conn, plan_id) if plan_id else saga


def find_by_key(conn: Connection, tenant: str, key: str) -> Command | None:
    """The command that holds that idempotency key."""
    found = statements.fetch(conn, statements.for_connection(conn).command_by_key, (tenant, key))
    return COMMAND.load(found[0]) if found else None


def workflow_roots(conn: Connection, tenant: str, workflow_id: str) -> tuple[Command, ...]:
    """Every saga about one business object, in no order."""
    found = statements.fetch(conn, statements.for_connection(conn).workflow_roots, (tenant, workflow_id))
    return tuple(COMMAND.load(row) for row in found)


def newest_generation(conn: Connection, tenant: str, key_without_generation: str) -> Command | None:
    """The newest of all deliberate repetitions: each one's key is derived from the id of the one before."""
    newest = find_by_key(conn, tenant, key_without_generation)
    for step in range(GENERATIONS_MAX):
        if newest is None:
            return None
        following = find_by_key(conn, tenant, key_without_generation + generation_suffix(newest.command_id))
        if following is None:
            return newest
        newest = following if step else _latest_repeat(conn, following, key_without_generation)
    raise RuntimeError(f"more than {GENERATIONS_MAX} repeats of {key_without_generation} are out of order")


def _latest_repeat(conn: Connection, first: Command, key: str) -> Command:
    """Skip ahead in a chain of repeats with one query."""
    latest = select(C.command_id).where(
        C.tenant == first.tenant,
        C.workflow_id == first.workflow_id,
        C.object_version == first.object_version,
        ROOTS,
        C.repeat_of.is_not(None),
        C.idempotency_key.startswith(f"{key}#", autoescape=True),
        func.length(C.idempotency_key) == len(first.idempotency_key),
    )
    found = conn.scalar(latest.order_by(C.created_at_ms.desc(), C.command_id.desc()).limit(1))
    return find(conn, found or "") or first


def due_roots(
    conn: Connection,
    now_ms: int,
    limit: int,
    definitions: Collection[tuple[str, int]],
) -> tuple[DueSaga, ...]:
    """Return the roots due for the sweep, most overdue first.

    Only this worker's definitions (type, version) are included.
    """
    if not definitions:
        return ()
    values = (value for definition in sorted(definitions) for value in definition)
    found = _due_roots_query(len(definitions)).rows(conn, now_ms, *values, limit)
    return tuple(DueSaga(root_id, tenant) for root_id, tenant in found)


def possibly_stalled_roots(
    conn: Connection, tenant: str, due_before_ms: int, definitions: Collection[tuple[str, int]], after: str, limit: int
) -> tuple[str, ...]:
    """Return the ids of unfinished roots that may be stuck, oldest first.

    These have no due time, are overdue, use an unknown definition, or are compensating.
    """
    unwinding = C.state.in_((State.COMPENSATING.value, State.NEEDS_REVIEW.value))
    late = or_(C.next_check_at_ms.is_(None), C.next_check_at_ms < due_before_ms)
    unfinished = and_(ROOTS, C.tenant == tenant, UNFINISHED, C.command_id > after)
    found = select(C.command_id).where(unfinished, or_(unwinding, late, ~_has_definition(definitions)))
    return tuple(conn.execute(found.order_by(C.command_id).limit(limit)).scalars())


def steps_waiting_for_window(conn: Connection, now_ms: int) -> tuple[Command, ...]:
    """Return the steps that are due when a freeze window ends. The cost grows with all waiting rows."""
    return tuple(COMMAND.load(row) for row in _FROZEN.rows(conn, now_ms, now_ms))


@lru_cache(maxsize=64)
def _due_roots_query(count: int) -> CompiledQuery:
    """Build the sweep query for this many definitions. It is on the hot path."""
    names = [(f"type_{index}", f"version_{index}") for index in range(count)]
    each = [and_(C.command_type == bindparam(t), C.definition_version == bindparam(v)) for t, v in names]
    due = select(C.command_id, C.tenant).where(
        ROOTS, C.next_check_at_ms <= bindparam("now_"), _balanced_or_expression(each)
    )
    flat = [name for pair in names for name in pair]
    return CompiledQuery(due.order_by(C.next_check_at_ms).limit(bindparam("limit_")), "now_", *flat, "limit_")


ByDefinition = Mapping[tuple[str, int], tuple[str, ...]]
"""Ids of roots, by the (type, version) of their definition."""


def active_roots_by_definition(
    conn: Connection, *, but: Collection[tuple[str, int]] = (), due_before_ms: int | None = None
) -> ByDefinition:
    """Return the roots that still need a worker, oldest first.

    `but` excludes definitions, and `due_before_ms` selects overdue roots. Only columns of the first schema are read,
    so this works before migration.
    """
    open_ = or_(C.next_check_at_ms.is_not(None), C.state.not_in(sorted(TERMINAL)))
    wanted = open_ if due_before_ms is None else C.next_check_at_ms < due_before_ms
    roots = select(C.command_type, C.definition_version, C.command_id).where(ROOTS, wanted)
    if but:
        roots = roots.where(~_has_definition(but))
    found: dict[tuple[str, int], list[str]] = {}
    for type_, version, command_id in sorted(conn.execute(roots), key=lambda row: row[2]):  # ORDER BY would scan
        found.setdefault((type_, version), []).append(command_id)
    return {definition: tuple(command_ids) for definition, command_ids in found.items()}


def frozen_params(conn: Connection, root_id: str) -> str:
    """Return a root's stored parameters. Works on older schemas too."""
    return str(conn.execute(select(C.params).where(C.command_id == root_id)).scalar())


def stored_receipts(conn: Connection, root_id: str) -> list[str]:
    """Return the receipts of a command's steps and gates. Works on older schemas too."""
    return list(conn.scalars(select(C.receipt).where(C.root_id == root_id, C.receipt.is_not(None))))


@dataclass(frozen=True, slots=True, kw_only=True)
class RootFilter:
    """Which roots to list; what is None or empty does not restrict. `since_ms` selects by creation."""

    tenant: str | None = None
    states: frozenset[State] = frozenset()
    workflow_id: str | None = None
    decision_id: str | None = None
    principal: str | None = None
    command_type: str | None = None
    object_id: str | None = None
    site: str | None = None
    blocked: bool = False
    unfinished: bool = False
    since_ms: int | None = None
    ended_since_ms: int | None = None
    scheduled: bool | None = None
    """Whether the command is approved and waits for its scheduled time."""
    text: TextQuery | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class PageCursor:
    """The last row of the page before."""

    created_at_ms: int
    command_id: str


def page_of_roots(
    conn: Connection, wanted: RootFilter, *, limit: int = 50, after: PageCursor | None = None
) -> tuple[tuple[Command, ...], PageCursor | None]:
    """Roots, newest first, and where the next page begins (None: this was the last)."""
    limit = min(limit, PAGE_MAX)
    conditions = _filter_conditions(wanted)
    if wanted.text is not None:
        conditions = wanted.text.narrow(conn, conditions)
    statement = select(schema.COMMANDS).where(ROOTS, *conditions)
    # Adding zero stops the planner from walking all roots by date when another index finds the few that match.
    created = C.created_at_ms + 0 if wanted.unfinished or wanted.workflow_id else C.created_at_ms
    if after is not None:
        older = or_(created < after.created_at_ms, C.command_id < after.command_id)
        statement = statement.where(created <= after.created_at_ms, older)
    statement = statement.order_by(created.desc(), C.command_id.desc()).limit(limit + 1)
    found = tuple(COMMAND.load(row) for row in conn.execute(statement))
    if len(found) <= limit:
        return found, None
    last = found[limit - 1]
    return found[:limit], PageCursor(created_at_ms=last.created_at_ms, command_id=last.command_id)


def recent_roots(
    conn: Connection,
    tenant: str,
    *,
    principal: str | None = None,
    decision_id: str | None = None,
    limit: int = 10,
) -> tuple[Command, ...]:
    """The newest roots of a tenant, an agent or a decision."""
    return page_of_roots(conn, RootFilter(tenant=tenant, principal=principal, decision_id=decision_id), limit=limit)[0]


def counts_by_state(conn: Connection, tenant: str | None = None) -> Mapping[State, int]:
    """Count roots by state. With a tenant, the cost does not grow with the number that have ended."""
    ended = schema.ENDED_COUNTS.c
    counted = select(C.state, func.count()).where(ROOTS, UNFINISHED).group_by(C.state)
    summed = select(ended.state, func.sum(ended.commands)).group_by(ended.state)
    if tenant is not None:
        counted, summed = counted.where(C.tenant == tenant), summed.where(ended.tenant == tenant)
    return {State(state): int(count) for state, count in conn.execute(counted.union_all(summed)) if count}


def pending_approvals(conn: Connection, limit: int = PAGE_MAX) -> tuple[Approval, ...]:
    """Return pending approvals, soonest to expire first."""
    a = schema.APPROVALS.c
    return _select_rows(conn, APPROVAL, a.state == ApprovalState.PENDING.value, a.expires_at_ms, limit)


def roots_with_unknown_outcome(conn: Connection, tenant: str, limit: int = PAGE_MAX) -> tuple[str, ...]:
    """Return the roots that have a step with an unknown outcome, oldest first."""
    doubtful = select(func.count()).where(_STEPS.c.root_id == C.command_id, _STEPS.c.state.in_(sorted(IN_DOUBT)))
    doubtful = doubtful.where(_STEPS.c.error_code.is_distinct_from(PENDING))
    roots = select(C.command_id).where(C.tenant == tenant, ROOTS, UNFINISHED, doubtful.scalar_subquery() > 0)
    return tuple(sorted(conn.scalars(roots))[:limit])


def find_review(conn: Connection, review_id: str) -> Review | None:
    """The review with that id."""
    return next(
        iter(_select_rows(conn, REVIEW, schema.REVIEWS.c.review_id == review_id, schema.REVIEWS.c.review_id)), None
    )


def workflows_with_slug(conn: Connection, tenant: str, site: str, slug: str) -> tuple[str, ...]:
    """Return the workflows of the articles whose pivot ever recorded this slug on the site."""
    return _articles_with(conn, tenant, site, schema._SLUG[conn.dialect.name], slug)


def workflows_with_post(conn: Connection, tenant: str, site: str, post_id: str) -> tuple[str, ...]:
    """Return the workflows of the articles whose pivot ever wrote to the post with this ID on the site."""
    return _articles_with(conn, tenant, site, schema._EXTERNAL_ID, post_id)


def _articles_with(conn: Connection, tenant: str, site: str, expression: str, value: str) -> tuple[str, ...]:
    """Step through an index from one workflow to the next. DISTINCT would read every version of each."""
    following, found = _next_article_query(expression), [""]
    while row := following.first(conn, tenant, site, value[: schema._INDEXED_CHARS_MAX], found[-1]):
        found.append(row[0])
    return tuple(found[1:])


@lru_cache
def _next_article_query(expression: str) -> CompiledQuery:
    wanted = select(C.workflow_id).where(
        text(schema._ARTICLE_PIVOT),
        C.tenant == bindparam("tenant_"),
        C.site == bindparam("site_"),
        literal_column(expression) == bindparam("value_"),
        C.workflow_id > bindparam("after_"),
    )
    first = wanted.order_by(C.workflow_id).limit(literal_column("1"))
    return CompiledQuery(first, "tenant_", "site_", "value_", "after_")


def roots_using_content(conn: Connection, sha256: str, limit: int = PAGE_MAX) -> tuple[Command, ...]:
    """Roots whose frozen parameters name that content, or to which it is attached."""
    if owners := attachments.attachment_owners(conn, sha256):
        return _select_rows(conn, COMMAND, C.command_id.in_(owners), C.created_at_ms, limit)
    return _select_rows(conn, COMMAND, and_(ROOTS, C.params.contains(sha256, autoescape=True)), C.created_at_ms, limit)


@dataclass(frozen=True, slots=True, kw_only=True)
class MarkerInputs:
    """The inputs to a step's marker that do not come from its definition."""

    command_id: str
    command_type: str
    tenant: str
    site: str
    object_id: str
    object_version: int
    generation: str


def marker_inputs(conn: Connection, types: Collection[str], after: str, limit: int) -> tuple[MarkerInputs, ...]:
    """Steps of these types in order of their ids."""
    columns = [C[field.name] for field in fields(MarkerInputs)]
    wanted = select(*columns).where(C.command_type.in_(sorted(types)), C.command_id > after, C.compensates.is_(None))
    return tuple(MarkerInputs(**row._mapping) for row in conn.execute(wanted.order_by(C.command_id).limit(limit)))


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceLock:
    """A semantic lock; `owner` is the root command."""

    tenant: str
    resource: str
    owner: str


def locks_of(conn: Connection, root_id: str) -> tuple[ResourceLock, ...]:
    """Return a root's locks in canonical order."""
    return _select_locks(conn, schema.LOCKS.c.owner == root_id)


def lock_owner(conn: Connection, tenant: str, resource: str) -> str | None:
    """Return the root that holds the resource's lock, or None."""
    found = _select_locks(conn, and_(schema.LOCKS.c.tenant == tenant, schema.LOCKS.c.resource == resource))
    return found[0].owner if found else None


def _select_locks(conn: Connection, where: ColumnElement[bool]) -> tuple[ResourceLock, ...]:
    table = schema.LOCKS.c
    found = conn.execute(select(table.tenant, table.resource, table.owner).where(where).order_by(table.resource))
    return tuple(ResourceLock(tenant=tenant, resource=resource, owner=owner) for tenant, resource, owner in found)


def _select_rows[T](
    conn: Connection,
    mapped: RowMapping[T],
    where: ColumnElement[bool],
    order: ColumnElement[Any],
    limit: int = PAGE_MAX,
) -> tuple[T, ...]:
    statement = select(mapped.table).where(where).order_by(order).limit(limit)
    return tuple(mapped.load(row) for row in conn.execute(statement))


def _has_definition(definitions: Collection[tuple[str, int]]) -> ColumnElement[bool]:
    each = sorted(definitions)
    return _balanced_or_expression(
        [and_(C.command_type == type_, C.definition_version == version) for type_, version in each]
    )


def _balanced_or_expression(conditions: list[ColumnElement[bool]]) -> ColumnElement[bool]:
    """Each OR deepens the expression, and SQLite allows 1,000 levels. Wrapped servers can have more definitions."""
    return or_(*conditions) if len(conditions) < 100 else case(*((each, true()) for each in conditions), else_=false())


def _filter_conditions(wanted: RootFilter) -> list[ColumnElement[bool]]:
    exact = {
        C.tenant: wanted.tenant,
        C.workflow_id: wanted.workflow_id,
        # Unfinished roots are found by their state. These two indexes would read the whole history of an agent.
        C.decision_id + "" if wanted.unfinished else C.decision_id: wanted.decision_id,
        C.principal + "" if wanted.unfinished else C.principal: wanted.principal,
        C.command_type: wanted.command_type,
        C.object_id: wanted.object_id,
        C.site: wanted.site,
    }
    conditions: list[ColumnElement[bool]] = [column == value for column, value in exact.items() if value is not None]
    if wanted.states:
        conditions.append(C.state.in_(sorted(wanted.states)))
    if wanted.blocked:
        conditions.append(C.blockers != "")
    if wanted.unfinished:
        conditions.append(UNFINISHED)
    if wanted.scheduled is not None:
        scheduled = and_(C.not_before_ms.is_not(None), C.blockers.contains(Blocker.SCHEDULED.value))
        conditions.append(scheduled if wanted.scheduled else ~scheduled)
    if wanted.ended_since_ms is not None:
        conditions.append(C.completed_at_ms >= wanted.ended_since_ms)
    if wanted.since_ms is not None:
        conditions.append(C.created_at_ms >= wanted.since_ms)
    return conditions
