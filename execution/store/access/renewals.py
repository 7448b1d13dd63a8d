"""Follows an agent's access through its renewals."""

import json
from typing import Final

from sqlalchemy import Connection, select

from execution.core.events import canonical
from execution.store import schema
from execution.store.access import authority
from execution.store.commands import acts

REPLACED_BY: Final = "replaced_by"
"""Names, in the act that closes a decision, the decision that takes its place."""
_CLOSE: Final = "decision close"
_D: Final = schema.DECISIONS.c


def was_access_ended(conn: Connection, decision_id: str) -> bool:
    """Whether someone closed the decision, other than to replace it with access that is still open."""
    seen = set()
    while decision_id not in seen:
        seen.add(decision_id)
        decision = authority.find_decision(conn, decision_id)
        if decision is None or decision.closed_at_ms is None:  # an external issuer's decisions are not stored here
            return False
        closings = acts.acts_on_subject(conn, decision_id, _CLOSE)
        successor_id = json.loads(closings[0].what).get(REPLACED_BY) if closings else None
        if successor_id is None or authority.restricted_scopes(conn, (f"revoked:decision:{successor_id}",)):
            return True
        decision_id = successor_id
    return True


def access_end_ms(conn: Connection, decision_id: str) -> int | None:
    """Return when the access or its last renewal ends, 0 if someone ended either, or None if it is unknown here."""
    chain = renewal_chain(conn, decision_id)
    if not chain:
        return None
    revocations = tuple(f"revoked:decision:{each.decision_id}" for each in chain)
    if any(each.closed_at_ms is not None for each in chain) or authority.restricted_scopes(conn, revocations):
        return 0
    return chain[-1].valid_until_ms


def renewal_chain(conn: Connection, decision_id: str) -> list[authority.StoredDecision]:
    """Return the decision and those that continue it, oldest first."""
    chain: list[authority.StoredDecision] = []
    decision = authority.find_decision(conn, decision_id)
    while decision is not None and decision not in chain:
        chain.append(decision)
        continues_it = _D.evidence.contains(canonical(authority.RENEWS + decision.decision_id), autoescape=True)
        renewals = select(_D.decision_id).where(_D.tenant == decision.tenant, continues_it)
        renewal_id = conn.scalar(renewals.order_by(_D.opened_at_ms.desc()).limit(1))
        decision = authority.find_decision(conn, renewal_id) if renewal_id else None
    return chain
