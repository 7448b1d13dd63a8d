"""Computes the approval deadline shown to operators and agents.

Two limits apply: the approval request expires, and so does the command's authorization. The earlier one is shown. They
are stored separately because an operator can renew the authorization. These values are for display only; the fence
enforces both limits and the worker verifies the signatures of renewals.
"""

import json
from typing import Any

from execution.core.command import Approval, SagaState
from execution.core.decisions.schedules import long_schedule_of, request_deadline_ms, signed_renewal_ms
from execution.core.plans.groups import link_of
from execution.core.root_kinds import Kind
from execution.core.states import EffectClass
from execution.engine.approval.reauthorization import load_authorizations
from execution.store.access import authority
from execution.store.connection import Connection


def unused_reauthorizations(conn: Connection, saga: SagaState) -> list[dict[str, Any]]:
    """Return the terms of the unused reauthorizations of the saga's pivot, or of a plan's calls."""
    pivots = {row.command_type for row in saga.members if row.effect_class is EffectClass.PIVOT}
    given = load_authorizations(conn, saga.root.command_id, 0, link_of(saga.root)).acts
    unused = (json.loads(act.what) for act in given if act.used_by is None)
    return [terms for terms in unused if terms["step"] in pivots or saga.kind is Kind.PLAN]


def approve_by_ms(conn: Connection, saga: SagaState, approval: Approval) -> int:
    """Return the latest time at which an approval is enough for the command to proceed."""
    if long_schedule_of(saga.root) is not None:
        return request_deadline_ms(saga, approval)
    grant = authority.find_grant(conn, saga.root.command_id)
    renewed: list[int] = [terms["until_ms"] for terms in unused_reauthorizations(conn, saga)]
    renewed.append(signed_renewal_ms(approval))
    return min(approval.expires_at_ms, max([grant.grant_until_ms if grant else 0, *renewed]))
