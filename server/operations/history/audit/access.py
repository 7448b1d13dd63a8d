"""The changes of people and rights, and the operators' other actions, of an export."""

import json
from collections.abc import Iterator

from execution.policy.restrictions import is_automatic_act
from execution.policy.signed_acts import signature_problem
from execution.store.access.periods import acts_between, changes_between
from execution.store.connection import Connection
from server.jobs.access_watch import record_waiting_edits
from server.operations.history.audit.entry import Entry
from server.operations.history.audit.query import AuditQuery
from server.permissions.operators import known_operators
from server.runtime.installation import Installation


async def access_entries(at: Installation, query: AuditQuery) -> list[Entry]:
    """Return what the person did, and what was done to their access."""
    await record_waiting_edits(at)
    return await at.store.read(lambda conn: [*_changes(conn, query), *_acts(at, conn, query)])


def _changes(conn: Connection, query: AuditQuery) -> Iterator[Entry]:
    for change in changes_between(conn, query.since_ms, query.until_ms):
        if query.asks_about(change.by, change.subject):
            yield Entry(
                at_ms=change.at_ms,
                event="access changed",
                person=change.by,
                subject=change.subject,
                outcome=change.action,
                details=change.details,
                remark=change.reason,
                record_id=change.change_id,
            )


def _acts(at: Installation, conn: Connection, query: AuditQuery) -> Iterator[Entry]:
    signers = known_operators(at.config.settings)
    for act in acts_between(conn, query.since_ms, query.until_ms):
        what = json.loads(act.what)
        if not query.asks_about(act.by, act.subject, str(what.get("name", ""))):
            continue
        problem = None if is_automatic_act(act) else signature_problem(act, signers)
        if what.get("watch") and not problem and not act.refusal:  # an automatic renewal of a token
            continue
        yield Entry(
            at_ms=act.at_ms,
            event="operator action",
            person=act.by,
            subject=act.subject,
            outcome=f"{act.verb} (refused: {act.refusal})" if act.refusal else act.verb,
            details=json.dumps(what, ensure_ascii=False),
            remark=f"Its signature does not verify now: {problem}." if problem else "",
            record_id=act.act_id,
        )
