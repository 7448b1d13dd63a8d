"""Queries that decide whose turn it is to write to a wrapped server.

A call's place in the line follows from rows that exist anyway, so a crash leaves no queue or lock to repair. A call
waits only for earlier calls and for writes in flight, so two calls never wait for each other.

An earlier call is *stalled* if its check has failed, or has still been running after a long time, since a later call
passed its own. The server works then, so the later call goes on unless both change the same object. After an outage the
next check succeeds, and the order holds.

A write in batches can take hours. Once it has begun, it holds up only later writes in batches.

A harmless call, such as a purge, gives up its turn once the server has refused it, because running it later overwrites
nothing. It keeps its turn if one of its requests may have arrived.

An added step that waits for its article's post holds up nothing, because that wait can last for a day.
"""

import json
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any, Final

from sqlalchemy import (
    ColumnElement,
    Connection,
    and_,
    bindparam,
    case,
    exists,
    func,
    literal_column,
    or_,
    select,
    tuple_,
)

from _remit.error_codes import ErrorCode
from execution.core.calls.batches import BATCH, runs_in_batches
from execution.core.calls.objects import is_title_hash, objects_of, stored_objects
from execution.core.calls.order import WriteOrder, proposal_order
from execution.core.command import Approval, Command, DueSaga
from execution.core.events import FactType
from execution.core.root_kinds import GROUP
from execution.core.states import TERMINAL, ApprovalState, AttemptSettlement, Blocker, CommandKind, Phase, State
from execution.store import schema
from execution.store.commands import journal, registry
from execution.store.commands.registry import ROOTS, C
from execution.store.connection import Statement
from execution.store.sql.statements import CompiledQuery, fetch_each

_APPROVAL: Final = schema.APPROVALS.c
_OWN_APPROVAL: Final = schema.APPROVALS.alias("own_approval").c
_ATTEMPT: Final = schema.ATTEMPTS.c
_GRANT: Final = schema.GRANTS.c
_OWN_GRANT: Final = schema.GRANTS.alias("own_grant").c
_LOCK: Final = schema.LOCKS.c
_STEP: Final = schema.COMMANDS.alias("step").c


def _text(value: str) -> ColumnElement[str]:
    """Return a constant that is part of the SQL, so that the database can choose a partial index for it."""
    return literal_column(f"'{value}'")


def _is_blocked_by(blocker: Blocker) -> ColumnElement[bool]:
    return func.replace(C.blockers, _text(blocker), _text("")) != C.blockers


_UNFINISHED: Final = and_(
    C.tenant == bindparam("tenant_"), ROOTS, C.state.in_([_text(state) for state in sorted(set(State) - TERMINAL)])
)
_SAME_SERVER: Final = and_(C.object_kind == bindparam("server_"), C.site == bindparam("place_"))
_IS_OTHER: Final = C.command_id != bindparam("own_")
# The arithmetic and the empty suffix keep the database on the index of states, which finds the fewest rows.
_PROPOSED: Final = tuple_(C.created_at_ms + literal_column("0"), C.command_id)
_IS_EARLIER: Final = tuple_(bindparam("created_"), bindparam("id_")) > _PROPOSED
_SAME_AGENT: Final = C.principal + _text("") == bindparam("principal_")
_NEEDS_NO_PERSON: Final = and_(
    ~C.human_review_required,
    or_(C.ending.is_(None), C.phase != _text(Phase.PRE_PIVOT)),
    ~exists().where(_APPROVAL.root_id == C.command_id, _APPROVAL.state == _text(ApprovalState.PENDING)),
    # The holder of the lock is in the line itself, or it waits for a person.
    ~and_(
        _is_blocked_by(Blocker.LOCKED), exists().where(_LOCK.tenant == C.tenant, _LOCK.resource == C.target_resource)
    ),
)
_IS_ABOUT_TO_SEND: Final = exists().where(
    _STEP.root_id == C.command_id,
    _STEP.kind != _text(CommandKind.GATE),
    _STEP.state + _text("") == _text("DISPATCHING"),
)
_LINE_NAMES: Final = ("own_", "tenant_", "server_", "place_", "created_", "id_", "principal_", "granted_")
_IS_FAILING_CHECK: Final = and_(
    _STEP.kind == _text(CommandKind.GATE),
    _STEP.state + _text("") != _text(State.SUCCESS),
)
_PREVIEWED_AT: Final = (
    select(func.min(_OWN_APPROVAL.requested_at_ms)).where(_OWN_APPROVAL.root_id == bindparam("own_")).scalar_subquery()
)
_IS_STALLED: Final = and_(
    ~exists().where(_APPROVAL.root_id == C.command_id),
    exists().where(_STEP.root_id == C.command_id, _IS_FAILING_CHECK, _STEP.last_attempt_at_ms >= _PREVIEWED_AT),
)
# Calls that lack it for the same reason keep their order, because one action can release them all. A blocked call is
# polled, so its next check stands for the present time.
_LACKS_AUTHORIZATION_ALONE: Final = and_(
    _is_blocked_by(Blocker.AWAITING_AUTHORIZATION),
    exists().where(
        _GRANT.root_id == C.command_id,
        _OWN_GRANT.root_id == bindparam("granted_"),
        or_(
            _GRANT.policy_hash != _OWN_GRANT.policy_hash,
            C.next_check_at_ms.between(_GRANT.grant_until_ms, _OWN_GRANT.grant_until_ms),
        ),
    ),
)
_WAITS_FOR_ITS_TIME: Final = and_(C.not_before_ms.is_not(None), _is_blocked_by(Blocker.SCHEDULED))
_POST_CODES: Final = (ErrorCode.ARTICLE_HIDDEN, ErrorCode.ARTICLE_PUBLIC, ErrorCode.ARTICLE_UNREADABLE)
_WAITS_FOR_ITS_POST: Final = exists().where(
    _STEP.root_id == C.command_id,
    _STEP.not_before_ms.is_not(None),
    _STEP.error_code.in_([_text(code) for code in _POST_CODES]),
)
_WAS_REFUSED: Final = and_(
    exists().where(_ATTEMPT.root_id == C.command_id, _ATTEMPT.settlement == _text(AttemptSettlement.REFUSED)),
    ~exists().where(
        _ATTEMPT.root_id == C.command_id,
        _ATTEMPT.settlement != _text(AttemptSettlement.REFUSED),
        _ATTEMPT.settlement != _text(AttemptSettlement.UNSENT),
    ),
)
_TYPE_IF_REFUSED: Final = case((_WAS_REFUSED, C.command_type), else_=_text(""))
_REFUSED_TYPE: Final = CompiledQuery(select(_TYPE_IF_REFUSED).where(C.command_id == bindparam("id_")), "id_")
_EARLIER: Final = {
    order: select(C.command_id, C.blockers, _IS_STALLED, _TYPE_IF_REFUSED)
    .where(_UNFINISHED, _SAME_SERVER, _IS_EARLIER, goes_first, _NEEDS_NO_PERSON)
    .where(~_LACKS_AUTHORIZATION_ALONE, ~_WAITS_FOR_ITS_TIME, ~_WAITS_FOR_ITS_POST)
    .order_by(*_PROPOSED.clauses)
    for order, goes_first in (
        (WriteOrder.PER_AGENT, _SAME_AGENT),
        (WriteOrder.EXCLUSIVE, or_(_SAME_AGENT, _IS_ABOUT_TO_SEND)),
    )
}
_AHEAD: Final = {
    order: CompiledQuery(query.limit(literal_column("2")), *_LINE_NAMES) for order, query in _EARLIER.items()
}
_ALL_AHEAD: Final = {order: CompiledQuery(query, *_LINE_NAMES) for order, query in _EARLIER.items()}
_RIVALS: Final = CompiledQuery(
    select(C.command_id, C.principal).where(
        _UNFINISHED, _SAME_SERVER, _IS_OTHER, or_(_IS_EARLIER, C.lease_owner.is_not(None))
    ),
    *("tenant_", "server_", "place_", "own_", "created_", "id_"),
)
_IN_FLIGHT: Final = CompiledQuery(
    select(C.root_id, C.tenant, C.principal).where(
        C.command_id.in_(select(_ATTEMPT.command_id).where(_ATTEMPT.settlement == _text(AttemptSettlement.OPEN))),
        C.state + _text("") == _text(State.RUNNING),
        _SAME_SERVER,
    ),
    *("server_", "place_"),
)
_IN_BATCHES: Final = CompiledQuery(
    select(C.command_id).where(
        _UNFINISHED, _SAME_SERVER, exists().where(_ATTEMPT.root_id == C.command_id, _ATTEMPT.code == _text(BATCH))
    ),
    *("tenant_", "server_", "place_"),
)
_FIRST_WAITING: Final = (
    select(
        C.command_id,
        func.row_number()
        .over(partition_by=(C.object_kind, C.site, C.principal), order_by=(C.created_at_ms, C.command_id))
        .label("place"),
    )
    .where(_UNFINISHED, _is_blocked_by(Blocker.AWAITING_TURN))
    .subquery()
)
_NEXT_IN_LINE: Final = CompiledQuery(
    select(_FIRST_WAITING.c.command_id).where(_FIRST_WAITING.c.place == literal_column("1")), "tenant_"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Line:
    """What stands between a call and its write.

    ahead: up to two calls that must end first, oldest first.
    is_paused: the first of them waits for the end of a freeze or hold.
    rivals: the unfinished calls that may write before this one. If one of them ends, the server may have changed.
    """

    ahead: tuple[str, ...] = ()
    is_paused: bool = False
    rivals: frozenset[str] = frozenset()


def line_lock(root: Command) -> str:
    """Return the named lock under which the fences of one server take turns."""
    return f"line:{root.object_kind}/{root.site}"


def _line_values(root: Command) -> tuple[str | int, ...]:
    own_id = root.command_id
    return own_id, root.tenant, root.object_kind, root.site, *proposal_order(root), root.principal, own_id


def _line_queries(conn: Connection, root: Command, order: WriteOrder) -> list[Statement]:
    server, proposed = (root.object_kind, root.site), proposal_order(root)
    return [
        _IN_FLIGHT.bound(conn, *server),
        _AHEAD[order].bound(conn, *_line_values(root)),
        _RIVALS.bound(conn, root.tenant, *server, root.command_id, *proposed),
    ]


def read_line(
    conn: Connection, root: Command, order: WriteOrder, is_harmless: Callable[[str], bool], *, in_batches: bool = False
) -> Line:
    """Find the calls that the command must wait for. `is_harmless` takes a command's type."""
    sending, earlier, rivals = fetch_each(conn, _line_queries(conn, root, order))
    passed = set() if in_batches or not (sending or earlier) else _running_in_batches(conn, root, order)
    if passed or any(is_stalled or is_harmless(refused_type) for _, _, is_stalled, refused_type in earlier):
        earlier = [row for row in _without_stalled(conn, root, order, is_harmless) if row[0] not in passed]
        sending = [row for row in sending if row[0] not in passed]
    everyone = order is WriteOrder.EXCLUSIVE
    in_flight = [
        root_id
        for root_id, tenant, principal in sending
        if root_id != root.command_id and (everyone or (tenant, principal) == (root.tenant, root.principal))
    ]
    return Line(
        ahead=tuple(dict.fromkeys([*(command_id for command_id, *_ in earlier), *in_flight]))[:2],
        is_paused=bool(earlier) and Blocker.HELD in earlier[0][1].split(","),
        rivals=frozenset(command_id for command_id, principal in rivals if everyone or principal == root.principal),
    )


def has_given_up_turn(conn: Connection, root: Command, is_harmless: Callable[[str], bool]) -> bool:
    """Whether the call is harmless, and the server has refused it."""
    if not is_harmless(root.command_type):
        return False
    return any(refused_type for (refused_type,) in _REFUSED_TYPE.rows(conn, root.command_id))


def _running_in_batches(conn: Connection, root: Command, order: WriteOrder) -> set[str]:
    """Return the writes in batches that have begun, and those that wait behind them."""
    found = {command_id for (command_id,) in _IN_BATCHES.rows(conn, root.tenant, root.object_kind, root.site)}
    for command_id, *_ in _ALL_AHEAD[order].rows(conn, *_line_values(root)) if found else ():
        if command_id not in found and runs_in_batches(registry.load_saga(conn, command_id)):
            found.add(command_id)
    return found


def _without_stalled(
    conn: Connection, root: Command, order: WriteOrder, is_harmless: Callable[[str], bool]
) -> list[Any]:
    """Return the calls ahead, less the stalled ones and those that wait for them, unless they share an object.

    Calls that have given up their turn are left out too.
    """
    own = _known_objects(root)
    stalled_objects: set[str] = set()
    ahead = []
    for row in _ALL_AHEAD[order].rows(conn, *_line_values(root)):
        command_id, _, is_stalled, refused_type = row
        if is_harmless(refused_type):
            continue
        earlier = registry.find(conn, command_id)
        objects = _known_objects(earlier) if earlier and earlier.principal == root.principal else set()
        is_set_aside = is_stalled or not objects.isdisjoint(stalled_objects)
        if is_set_aside:
            stalled_objects |= objects
        if not is_set_aside or not objects.isdisjoint(own):
            ahead.append(row)
    return ahead


def _known_objects(root: Command) -> set[str]:
    return {each for each in objects_of(root) if not is_title_hash(each)}


def overtaken_by(conn: Connection, root: Command) -> str | None:
    """Return a later call of the same agent that has written to the server and may have changed the same object."""
    later = select(C.command_id).where(
        ROOTS,
        C.tenant == root.tenant,
        C.principal == root.principal,
        C.object_kind == root.object_kind,
        C.site == root.site,
        C.created_at_ms >= root.created_at_ms,
        exists().where(_ATTEMPT.root_id == C.command_id),
    )
    for command_id in conn.scalars(later.order_by(C.created_at_ms)).all():
        other = registry.find(conn, command_id)
        if other is not None and proposal_order(other) > proposal_order(root) and not _are_known_apart(root, other):
            return other.command_id
    return None


def _are_known_apart(first: Command, second: Command) -> bool:
    are_named = all(any(not is_title_hash(each) for each in stored_objects(root)) for root in (first, second))
    return are_named and _known_objects(first).isdisjoint(_known_objects(second))


def unfinished_calls_and_plans(conn: Connection, server: str, place: str) -> list[str]:
    """Return the server's unfinished calls, and all unfinished plans. Tenants share the server's process."""
    is_call = and_(C.object_kind == server, C.site == place)
    found = select(C.command_id).where(ROOTS, registry.UNFINISHED, or_(is_call, C.command_type == GROUP))
    return list(conn.scalars(found))


def has_any_written(conn: Connection, root_ids: Collection[str]) -> bool:
    """Whether one of these calls has an attempt."""
    if not root_ids:
        return False
    return conn.scalar(select(_ATTEMPT.root_id).where(_ATTEMPT.root_id.in_(sorted(root_ids))).limit(1)) is not None


def next_in_line(conn: Connection, tenant: str) -> tuple[DueSaga, ...]:
    """Return each agent's oldest call that waits for its turn, for each server."""
    return tuple(DueSaga(root_id, tenant) for (root_id,) in _NEXT_IN_LINE.rows(conn, tenant))


def previous_in_selection(conn: Connection, approval: Approval) -> str | None:
    """Return the call that was approved together with this one, just before it."""
    bodies = (
        json.loads(each.body) for each in journal.events_of_types(conn, approval.command_id, (FactType.APPROVED,))
    )
    given = [body for body in bodies if body["approval_id"] == approval.approval_id]
    return given[-1].get("after") if given else None
