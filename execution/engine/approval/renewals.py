"""Lets a person's approval renew a command's grant, while the agent's access lasts.

A renewal replaces only the grant's expiry. Revocations, freezes, the token's scope and policy changes apply as before.
It is not offered for a grant that its issuer made shorter than the time to approve, nor for another issuer's token,
whose access Remit cannot see. Those need `remit reauthorize`.
"""

import json
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from execution.core.calls.attachments import document_digest
from execution.core.command import Approval, Command, SagaState
from execution.core.decisions.schedules import RENEWS_UNTIL, long_schedule_of, signed_renewal_ms
from execution.core.events import canonical
from execution.core.plans.groups import APPROVAL_SUFFIX
from execution.core.states import ApprovalState, Phase
from execution.policy.approvers import approval_problem
from execution.policy.people import Approvers
from execution.store.access import authority
from execution.store.access.renewals import access_end_ms
from execution.store.commands import registry
from execution.store.connection import Connection

if TYPE_CHECKING:  # commands that only read a status import this module
    from execution.engine.leased_saga import LeasedSaga, WorkerContext

_DAY_MS: Final = 86_400_000
FINISH_MS: Final = _DAY_MS
"""How long after an approval's expiry the steps that follow its write may still run."""
_USUAL_APPROVAL_MS: Final = 3 * _DAY_MS
_GIVEN: Final = (ApprovalState.APPROVED, ApprovalState.CONSUMED)


async def offer_renewal(leased: LeasedSaga, request: Approval) -> Approval:
    """Return the request to put to a person, with a renewal if it would outlast a grant that can be renewed."""
    root = leased.saga.root
    ttl_s = leased.definition.approval_ttl_s
    is_soon = request.expires_at_ms < root.created_at_ms + _shortest_renewable_ms(ttl_s) + FINISH_MS // 2
    if is_soon and not leased.saga.approvals and not root.role.is_in_plan:
        return request  # a default grant covers it, so an ordinary proposal costs no query
    end_ms = await leased.env.store.hot(partial(_renewable_grant_end_ms, root=root, approval_ttl_s=ttl_s))
    if end_ms is None or request.expires_at_ms <= end_ms:
        return request
    return with_renewal(request, request.expires_at_ms + FINISH_MS)


def with_renewal(request: Approval, until_ms: int) -> Approval:
    """Add the renewal to the text that is signed. 0 adds nothing."""
    if not until_ms:
        return request
    subject = canonical({**json.loads(request.subject), RENEWS_UNTIL: until_ms})
    return replace(request, subject=subject, content_hash=document_digest(subject))


async def renewed_until_ms(env: WorkerContext, saga: SagaState) -> int:
    """Return until when a validly signed approval has renewed the grant, or 0."""
    if not saga.approvals or not signed_renewal_ms(saga.approvals[-1]):
        return 0
    approvers = dict(env.approvers)  # a copy, because the store's thread must not reload the configuration
    return await env.store.hot(partial(_verified_renewal_ms, saga=saga, approvers=approvers))


def _verified_renewal_ms(conn: Connection, saga: SagaState, approvers: Approvers) -> int:
    signed = saga
    if saga.root.role.is_in_plan and saga.approvals[-1].approval_id.endswith(APPROVAL_SUFFIX):
        # The call's row only repeats its plan's signatures. The fence verifies that they cover the call.
        signed = registry.load_job(conn, saga)
    approval = signed.approvals[-1]
    if approval.state not in _GIVEN or approval_problem(approval, signed, approvers) is not None:
        return 0
    return offered_renewal_ms(conn, approval)


def offered_renewal_ms(conn: Connection, approval: Approval) -> int:
    """Return until when this approval, once given, renews the grant. That is never after the agent's access ends."""
    until_ms = signed_renewal_ms(approval)
    grant = authority.find_grant(conn, approval.root_id) if until_ms else None
    if grant is None:
        return 0
    if grant.operator:
        return until_ms
    return min(until_ms, access_end_ms(conn, grant.decision_id) or 0)


async def should_ask_again(env: WorkerContext, saga: SagaState) -> bool:
    """Whether the grant has expired, and a new approval would offer a renewal that the present one does not."""
    root = saga.root
    now_ms = env.clock.now_ms()
    approval = saga.approval_pending_or_given()
    if approval is None or approval.state is not ApprovalState.APPROVED or signed_renewal_ms(approval) > now_ms:
        return False
    if root.ending is not None or root.phase not in (Phase.PRE_PIVOT, Phase.POST_PIVOT):
        return False
    ttl_s = env.catalog.definition(root.command_type, root.definition_version).approval_ttl_s
    end_ms = await env.store.hot(partial(_renewable_grant_end_ms, root=root, approval_ttl_s=ttl_s))
    return end_ms is not None and end_ms <= now_ms


def _renewable_grant_end_ms(conn: Connection, root: Command, approval_ttl_s: float) -> int | None:
    """Return when the grant ends, or None if an approval cannot renew it."""
    grant = authority.find_grant(conn, root.job_id)
    if grant is None or grant.grant_until_ms - grant.created_at_ms < _shortest_renewable_ms(approval_ttl_s):
        return None
    if not grant.operator and authority.find_decision(conn, grant.decision_id) is None:
        return None
    schedule = long_schedule_of(root)
    return schedule.until_ms if schedule else grant.grant_until_ms


def _shortest_renewable_ms(approval_ttl_s: float) -> int:
    return min(int(approval_ttl_s * 1000), _USUAL_APPROVAL_MS)
