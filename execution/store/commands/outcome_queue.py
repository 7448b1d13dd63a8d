"""The commands whose agents may have an outcome to hear. Writers need `LOCKS`.

Triggers add a note for each such change (`execution.store.outcome_triggers`). A sender claims all notes of a command,
then reads its status, and deletes only the notes that it claimed. A change that it did not see thus keeps its note.
Notes hold no content, so erasure and archiving need not know them.

A receiver is paused while one of its notes waits for a retry with the code `RETRY_AFTER`.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from sqlalchemy import (
    ColumnElement,
    Connection,
    and_,
    case,
    delete,
    func,
    insert,
    literal,
    or_,
    select,
    union_all,
    update,
)

from _remit.error_codes import ErrorCode
from execution.core.root_kinds import UNDOES
from execution.core.states import TERMINAL
from execution.store.schema import (
    APPROVALS,
    COMMANDS,
    OUTCOME_QUEUE,
    OUTCOME_RECEIVERS,
    OUTCOMES_SENT,
    REQUESTS,
    REVIEWS,
)
from execution.store.sql.statements import insert_new

LOCKS: Final = ("outcomes",)
DELAY_MAX_MS: Final = 600_000
PAUSE_MAX_MS: Final = 3_600_000
RETRY_AFTER: Final = ErrorCode.RETRY_AFTER
"""The code of a failure whose response said how long to wait."""
_NOTE: Final = OUTCOME_QUEUE.c
_SENT: Final = OUTCOMES_SENT.c
_IS_PAUSE: Final = and_(_NOTE.error_code == RETRY_AFTER, _NOTE.claim.is_(None))


@dataclass(frozen=True, slots=True, kw_only=True)
class Claim:
    """One sender's turn at a command. `sent_event_id` is the last event that its receiver accepted."""

    claim_id: str
    principal: str
    root_id: str
    sent_event_id: str | None
    error_code: str | None
    failing_since_ms: int | None


@dataclass(frozen=True, slots=True)
class Backlog:
    """How many commands a receiver has failed to accept an event for, since when, and the most frequent cause.

    `paused_until_ms` ends the last pause that it asked for, and may have passed.
    """

    commands: int
    since_ms: int
    error_code: str
    paused_until_ms: int = 0


def receivers(conn: Connection) -> set[str]:
    """Return the agents whose commands get notes."""
    return set(conn.scalars(select(OUTCOME_RECEIVERS.c.principal)))


def add_receiver(conn: Connection, principal: str) -> None:
    """Note the agent's commands from now on, beginning with those that are unfinished."""
    if not insert_new(conn, OUTCOME_RECEIVERS, {"principal": principal}):
        return
    root = COMMANDS.c
    unfinished = select(root.principal, root.command_id, literal(0)).where(
        root.parent_id.is_(None), root.principal == principal, root.state.not_in([each.value for each in TERMINAL])
    )
    conn.execute(insert(OUTCOME_QUEUE).from_select(["principal", "root_id", "due_ms"], unfinished))


def remove_receiver(conn: Connection, principal: str) -> None:
    """Stop noting the agent's commands, and drop its notes."""
    conn.execute(delete(OUTCOME_RECEIVERS).where(OUTCOME_RECEIVERS.c.principal == principal))
    conn.execute(delete(OUTCOME_QUEUE).where(_NOTE.principal == principal))


def add_note(conn: Connection, principal: str, root_id: str) -> None:
    """Have a sender look at the command."""
    conn.execute(insert(OUTCOME_QUEUE).values(principal=principal, root_id=root_id, due_ms=0))


def agents_with_notes(conn: Connection) -> list[str]:
    """Return the agents that have a note, due or not."""
    return sorted(conn.scalars(select(_NOTE.principal).distinct()))


def due_commands(conn: Connection, principal: str, now_ms: int, limit: int) -> list[str]:
    """Return the commands that have a due note and no current claim. New notes come before retries."""
    is_waiting = _is_waiting(now_ms)
    is_claimed = and_(is_waiting, _NOTE.claim.is_not(None))
    query = (
        select(_NOTE.root_id)
        .where(_NOTE.principal == principal)
        .group_by(_NOTE.root_id)
        .having(func.count(case((~is_waiting, 1))) > 0, func.count(case((is_claimed, 1))) == 0)
        .order_by(func.min(_NOTE.due_ms), func.min(_NOTE.note_id))
    )
    return list(conn.scalars(query.limit(limit)))


def is_paused(conn: Connection, principal: str, now_ms: int) -> bool:
    """Whether the agent's receiver has asked for a wait that has not passed yet."""
    is_ahead = _NOTE.due_ms.between(now_ms + 1, now_ms + PAUSE_MAX_MS + DELAY_MAX_MS)
    return _has_note(conn, principal, _IS_PAUSE, is_ahead)


def commands_with_key(conn: Connection, principal: str, key: str) -> set[str]:
    """Return the commands with a note whose own ID, or the hash of whose request ID, is this key."""
    request = REQUESTS.c
    named = select(request.root_id).where(
        request.request_key == key, request.principal == principal, request.tool.is_not(None)
    )
    has_key = _NOTE.root_id.in_(union_all(named, select(literal(key))))
    return set(conn.scalars(select(_NOTE.root_id).where(_NOTE.principal == principal, has_key)))


def possible_undos(conn: Connection, principal: str) -> set[str]:
    """Return the undos that have a note, and any other such command whose parameters only look like an undo's."""
    root = COMMANDS.c
    looks_like_undo = or_(root.params.contains(f'"{UNDOES}"'), root.params.contains('"propose_undo"'))
    # As a subquery of each note, this never reads the commands that have none.
    is_undo = select(looks_like_undo).where(root.command_id == _NOTE.root_id).scalar_subquery()
    return set(conn.scalars(select(_NOTE.root_id).where(_NOTE.principal == principal, is_undo)))


def is_any_claimed(conn: Connection, principal: str, root_ids: Collection[str], now_ms: int) -> bool:
    """Whether a sender has a current claim on one of the commands."""
    return _has_note(conn, principal, _NOTE.root_id.in_(root_ids), _NOTE.claim.is_not(None), _is_waiting(now_ms))


def claim(conn: Connection, principal: str, root_ids: Collection[str], claim_id: str, until_ms: int) -> list[Claim]:
    """Claim commands for which `is_any_claimed` has returned False in the same transaction."""
    wanted = and_(_NOTE.principal == principal, _NOTE.root_id.in_(root_ids))
    conn.execute(update(OUTCOME_QUEUE).where(wanted).values(claim=claim_id, due_ms=until_ms))
    query = (
        select(
            _NOTE.root_id,
            func.max(_SENT.event_id).label("sent_event_id"),
            func.max(_NOTE.error_code).label("error_code"),
            func.min(_NOTE.failing_since_ms).label("failing_since_ms"),
        )
        .join_from(OUTCOME_QUEUE, OUTCOMES_SENT, _SENT.root_id == _NOTE.root_id, isouter=True)
        .where(wanted)
        .group_by(_NOTE.root_id)
        .order_by(_NOTE.root_id)
    )
    return [Claim(claim_id=claim_id, principal=principal, **row._mapping) for row in conn.execute(query)]


def has_every_note(conn: Connection, claimed: Claim) -> bool:
    """Whether the claim still holds, and its command has not changed since."""
    own_notes = select(_NOTE.claim).where(_NOTE.principal == claimed.principal, _NOTE.root_id == claimed.root_id)
    return set(conn.scalars(own_notes)) == {claimed.claim_id}


def extend(conn: Connection, claimed: Claim, until_ms: int) -> None:
    """Keep the claim until then."""
    conn.execute(update(OUTCOME_QUEUE).where(_is_of(claimed)).values(due_ms=until_ms))


def release(conn: Connection, claimed: Claim) -> None:
    """Make the claimed notes due again."""
    conn.execute(update(OUTCOME_QUEUE).where(_is_of(claimed)).values(claim=None, due_ms=0))


def finish(conn: Connection, claimed: Claim) -> bool:
    """Delete the claimed notes. Return False if another sender has taken them over, or the receiver was removed."""
    return conn.execute(delete(OUTCOME_QUEUE).where(_is_of(claimed))).rowcount > 0


def record_sent(conn: Connection, claimed: Claim, event_id: str) -> None:
    """Record that the receiver has accepted the event."""
    if not finish(conn, claimed):
        return
    conn.execute(delete(OUTCOMES_SENT).where(_SENT.root_id == claimed.root_id))
    conn.execute(insert(OUTCOMES_SENT).values(root_id=claimed.root_id, event_id=event_id))


def may_have_received(conn: Connection, principal: str, root_id: str, event_id: str) -> bool:
    """Whether the receiver has accepted the command's latest event, or is getting it now.

    A receiver can act on an event before it responds.
    """
    # The notes are read first, because the commit that records the delivery deletes them.
    claims = set(conn.scalars(select(_NOTE.claim).where(_NOTE.principal == principal, _NOTE.root_id == root_id)))
    if claims and None not in claims:
        return True
    return event_id in conn.scalars(select(_SENT.event_id).where(_SENT.root_id == root_id)).all()


def record_failure(conn: Connection, claimed: Claim, error_code: str, *, since_ms: int, retry_ms: int) -> None:
    """Replace the claimed notes with one for the retry."""
    if finish(conn, claimed):
        note = insert(OUTCOME_QUEUE).values(principal=claimed.principal, root_id=claimed.root_id)
        conn.execute(note.values(due_ms=retry_ms, error_code=error_code, failing_since_ms=since_ms))


def retry_now(conn: Connection, principal: str, now_ms: int, error_code: str | None = None) -> None:
    """End the wait of the agent's retries, or of those with one cause."""
    waiting = update(OUTCOME_QUEUE).where(_NOTE.principal == principal, _NOTE.claim.is_(None), _NOTE.due_ms > now_ms)
    if error_code is not None:
        waiting = waiting.where(_NOTE.error_code == error_code)
    conn.execute(waiting.values(due_ms=now_ms))


def backlogs(conn: Connection) -> dict[str, Backlog]:
    """Return the backlog of each agent whose receiver is failing."""
    pause_end = func.max(case((_IS_PAUSE, _NOTE.due_ms), else_=0))
    query = (
        select(_NOTE.principal, _NOTE.error_code, func.count(), func.min(_NOTE.failing_since_ms), pause_end)
        .where(_NOTE.error_code.is_not(None))
        .group_by(_NOTE.principal, _NOTE.error_code)
        .order_by(func.count().desc())
    )
    found: dict[str, Backlog] = {}
    for principal, error_code, count, since_ms, paused_until_ms in conn.execute(query):
        known = found.get(principal, Backlog(0, since_ms, error_code))
        found[principal] = Backlog(
            commands=known.commands + count,
            since_ms=min(known.since_ms, since_ms),
            error_code=known.error_code,
            paused_until_ms=max(known.paused_until_ms, paused_until_ms),
        )
    return found


def last_milestone_ms(conn: Connection, root_ids: Collection[str]) -> int:
    """Return when one of the commands last asked for an approval, opened or closed a review, or ended."""
    reviews = REVIEWS.c
    latest = union_all(
        select(func.max(COMMANDS.c.completed_at_ms)).where(COMMANDS.c.command_id.in_(root_ids)),
        select(func.max(APPROVALS.c.requested_at_ms)).where(APPROVALS.c.root_id.in_(root_ids)),
        select(func.max(func.coalesce(reviews.closed_at_ms, reviews.opened_at_ms))).where(
            reviews.root_id.in_(root_ids)
        ),
    )
    return max(each or 0 for each in conn.scalars(latest))


def _is_waiting(now_ms: int) -> ColumnElement[bool]:
    """A time further ahead than any delay comes from a clock that has been set back since."""
    return _NOTE.due_ms.between(now_ms + 1, now_ms + 2 * DELAY_MAX_MS)


def _has_note(conn: Connection, principal: str, *conditions: ColumnElement[bool]) -> bool:
    query = select(_NOTE.note_id).where(_NOTE.principal == principal, *conditions)
    return conn.scalar(query.limit(1)) is not None


def _is_of(claimed: Claim) -> ColumnElement[bool]:
    return and_(_NOTE.principal == claimed.principal, _NOTE.root_id == claimed.root_id, _NOTE.claim == claimed.claim_id)
