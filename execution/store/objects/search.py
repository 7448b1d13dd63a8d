"""Registry queries for search and system health. Their cost does not grow with the number of finished commands."""

import unicodedata
from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from sqlalchemy import ColumnElement, Connection, exists, or_, select

from execution.core.calls.attachments import AGENT_REASON, REQUEST_ID
from execution.core.command import Command
from execution.core.states import TERMINAL, Blocker, State
from execution.store import schema
from execution.store.commands import requests
from execution.store.commands.registry import ROOTS, C, PageCursor
from execution.store.objects import history as object_history
from execution.store.sql.rows import COMMAND

if TYPE_CHECKING:
    from execution.store.commands.search_query import TextQuery

OPEN: Final = "open"
"""Selects every unfinished command."""
BATCH_MIN: Final = 64
BATCH_MAX: Final = 2_048


class SearchCandidate(NamedTuple):
    """The searchable columns of a root."""

    command_id: str
    created_at_ms: int
    tenant: str
    workflow_id: str
    object_kind: str
    object_id: str
    site: str
    principal: str
    params: str


_CANDIDATES: Final = select(*(C[name] for name in SearchCandidate._fields)).where(ROOTS)


def fold_text(text: str) -> str:
    """Remove the differences of case and Unicode composition."""
    return unicodedata.normalize("NFKC", text).casefold()


def with_plain_i(folded: str) -> str:
    """Replace the Turkish forms of i in a folded text. Folding keeps the capital's dot, and the dotless letter."""
    return folded.replace(schema.DOTTED_I, "i").replace(schema.DOTLESS_I, "i")


def text_of_command(object_id: str, params: Mapping[str, Any]) -> str:
    """Return the text in which a search looks. `search_texts` stores it, so a change here needs a migration."""
    plan = params.get("plan", {})
    names = f"{plan.get('title', '')} {plan.get('key_label') or object_id} {plan.get('slug', '')}"
    return fold_text(f"{names} {params.get(REQUEST_ID, '')} {params.get(AGENT_REASON, '')}")


def candidates(
    conn: Connection, tenant: str, state: str, principal: str, after: PageCursor | None, text: TextQuery | None = None
) -> Iterator[SearchCandidate]:
    """Yield the roots that may match, newest first. One index narrows them, and the caller checks the rest."""
    # These no-op expressions stop the planner from walking all roots by date to find a rare state or agent.
    command_id = C.command_id + "" if state or principal else C.command_id
    created = C.created_at_ms + 0 if state and state not in TERMINAL else C.created_at_ms
    conditions = _index_conditions(tenant, state, principal)
    if text is not None:
        conditions = text.narrow(conn, conditions)
    query = _CANDIDATES.where(*conditions).order_by(created.desc(), command_id.desc())
    size = BATCH_MIN
    while True:
        batch = query.limit(size)
        if after is not None:
            older = or_(created < after.created_at_ms, C.command_id < after.command_id)
            batch = batch.where(created <= after.created_at_ms, older)
        rows = [SearchCandidate(*row) for row in conn.execute(batch)]
        yield from rows
        if len(rows) < size:
            return
        after = PageCursor(created_at_ms=rows[-1].created_at_ms, command_id=rows[-1].command_id)
        size = min(size * 4, BATCH_MAX)


def _index_conditions(tenant: str, state: str, principal: str) -> list[ColumnElement[bool]]:
    own = C.tenant == tenant
    if not state:
        return [own, C.principal == principal] if principal else [own]
    if state in TERMINAL:
        return [own, C.state == state]
    if state == State.NEEDS_REVIEW:
        return [C.command_id.in_(select(schema.REVIEWS.c.root_id).where(schema.REVIEWS.c.closed_at_ms.is_(None)))]
    unfinished = [own, C.state.in_(sorted(frozenset(State) - TERMINAL))]
    if state == OPEN:
        return unfinished
    if state in set(Blocker):
        return [*unfinished, C.blockers.contains(state)]
    member = schema.COMMANDS.alias("member").c
    return [*unfinished, exists().where(member.root_id == C.command_id, member.state == state)]


def exact_matches(
    conn: Connection, tenant: str, text: str, workflows: Collection[str], limit: int
) -> list[SearchCandidate]:
    """Return the newest roots of these workflows, and those whose ID, idempotency key or request ID is `text`."""
    lookups = ((C.command_id == text,), (C.tenant == tenant, C.idempotency_key == text))
    found = {SearchCandidate(*row) for where in lookups for row in conn.execute(_CANDIDATES.where(*where))}
    roots = requests.search(conn, tenant, text) if text else []
    for workflow in workflows:
        roots += object_history.newest_roots(conn, tenant, workflow, limit)
    for root in roots:
        found.add(SearchCandidate(*(getattr(root, name) for name in SearchCandidate._fields)))
    return sorted(found, key=lambda row: (row.created_at_ms, row.command_id), reverse=True)[:limit]


def latest_writes(conn: Connection, tenant: str, commands: int) -> list[Command]:
    """Return the latest step with a result for each step type and site, among that many recent commands."""
    recent = select(C.command_id).where(ROOTS, C.tenant == tenant).order_by(C.created_at_ms.desc()).limit(commands)
    has_result = or_(C.state == State.SUCCESS.value, C.error_code.is_not(None))
    steps = select(schema.COMMANDS).where(C.root_id.in_(list(conn.scalars(recent))), C.attempt_count > 0, has_result)
    latest = {(row.command_type, row.site): row for row in conn.execute(steps.order_by(C.last_attempt_at_ms))}
    return [COMMAND.load(row) for row in latest.values()]
