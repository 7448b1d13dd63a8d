"""Closes the wider access that an agent of `remit up` had, once it is served under narrower access.

Access that stays open would let new approvals renew the agent's old commands, outside what it may now do.
"""

from dataclasses import replace
from functools import partial

from execution.store.access import authority
from execution.store.access.renewals import REPLACED_BY, renewal_chain
from execution.store.commands import acts
from execution.store.connection import Connection
from execution.views.waits.access_end import is_served_by_up
from server.configuration.roles import OperatorVerb
from server.operations.access.signing import ActingOperator
from server.operations.access.widening import decision_gains


async def close_wider_access(
    who: ActingOperator, agent: str, *, chosen_id: str, replaced_id: str, closes_replaced: bool = False
) -> list[str]:
    """Return the IDs that were closed. Access that the agent was given for another purpose stays open.

    With `closes_replaced`, the replaced access is closed even if it is not wider.
    """
    at = who.at
    now_ms = at.clock.now_ms()
    wider = await at.store.read(partial(_wider_decisions, agent, chosen_id, replaced_id, closes_replaced, now_ms))
    closing = replace(who, verb=OperatorVerb.DECISION_CLOSE)
    for decision_id in wider:
        by = await closing.sign_and_record(decision_id, **{REPLACED_BY: chosen_id})
        await at.store.transact(partial(authority.close_decision, decision_id=decision_id, by=by, now_ms=now_ms))
    return wider


def _wider_decisions(
    agent: str, chosen_id: str, replaced_id: str, closes_replaced: bool, now_ms: int, conn: Connection
) -> list[str]:
    chosen = renewal_chain(conn, chosen_id)[-1]
    wider = []
    for act in acts.acts_on_subject(conn, agent, OperatorVerb.DECISION_OPEN):
        chain = renewal_chain(conn, act.act_id)
        if not chain:
            continue
        decision = chain[0]
        is_open = decision.closed_at_ms is None and decision.valid_until_ms > now_ms
        is_replaced = any(each.decision_id == replaced_id for each in chain)
        if not (is_open and (is_replaced or is_served_by_up(decision))):
            continue
        if (is_replaced and closes_replaced) or decision_gains(chosen, decision):
            wider.append(decision.decision_id)
    return wider
