"""Builds the conditions of a fence: the restrictions that stop a write and the approval it needs.

Only writes need authority; reading, adopting and waiting do not. Compensations and repairs of a permitted write are
stopped by a freeze, but not by an expired or revoked grant.
"""

from __future__ import annotations

from typing import Any

from execution.core._calls.tools import required_token_action
from execution.core._decisions.apply import gate_of, landed_receipt
from execution.core._plans.groups import link_of
from execution.core.command import Attempt, Command, SagaState, parse_params, plan_hash
from execution.core.definition import SagaDefinition, StepDefinition
from execution.core.identity import resource_name
from execution.core.states import ApprovalState, CommandKind, EffectClass, Phase
from execution.core.unit_of_work import Authorization, Fence, PublicationSpacing
from execution.core.windows import FreezeWindows


def hold_scope(root_id: str) -> str:
    """Return the restriction scope that holds a single command."""
    return f"freeze:command:{root_id}"


def restriction_scopes(
    *, tenant: str, site: str, system: str | None, authority: dict[str, Any], principal: str, decision_id: str
) -> tuple[str, ...]:
    """Every restriction that would stop an effect of this command on that system (None: on any)."""
    scopes = [
        "freeze:all",
        f"freeze:tenant:{tenant}",
        f"freeze:site:{site}",
        f"revoked:token:{authority['issuer']} {authority['token_id']}",
        f"revoked:decision:{decision_id}",
        f"revoked:agent:{principal}",
        f"revoked:client:{authority['client_id']}",
        f"revoked:key:{authority['key_id']}",
        f"revoked:tenant:{tenant}",
    ]
    return tuple(scopes if system is None else [*scopes, f"freeze:system:{system}"])


def command_scopes(root: Command, system: str | None) -> tuple[str, ...]:
    """Return an accepted command's `restriction_scopes` plus its own hold scope and that of its plan."""
    scopes = restriction_scopes(
        tenant=root.tenant,
        site=root.site,
        system=system,
        authority=parse_params(root.params)["authority"],
        principal=root.principal,
        decision_id=root.decision_id,
    )
    link = link_of(root)
    return (*scopes, *([hold_scope(link.group_id)] if link else []), hold_scope(root.command_id))


def fence_for(
    saga: SagaState,
    row: Command,
    definition: SagaDefinition[Any],
    attempt: Attempt,
    now_ms: int,
    policy_hash: str,
    spacing_s: float = 0.0,
    authorization: Authorization | None = None,
) -> Fence:
    """Build the fence conditions for an attempt.

    policy_hash: this process's policy hash.
    spacing_s: the minimum interval since the previous publication, if any.
    authorization: an operator's signed authorization for the row, if the grant is not enough.

    The resource is taken from both the frozen plan and the row, because the row's site selects the system and its
    credentials.
    """
    root = saga.root
    part = definition.part(row.command_type) if row.kind is CommandKind.STEP else None
    after_pivot = root.phase is Phase.POST_PIVOT
    mending = landed_receipt(saga, row) is not None
    finish = (
        row.kind is CommandKind.COMPENSATION
        or mending
        or (isinstance(part, StepDefinition) and part.finish_only and after_pivot)
    )
    gate = gate_of(definition, row.command_type)
    approval_id = _approval_id(saga, row, definition, attempt.request_digest if mending else None)
    if mending and isinstance(part, StepDefinition) and part.action.complete is not None:
        approval_id = None  # the approved write has landed, and this is its remaining request
    return Fence(
        root_id=root.command_id,
        scopes=command_scopes(root, row.target_system),
        finish_only=finish,
        approval_id=approval_id,
        request_digest=attempt.request_digest,
        policy_hash=policy_hash,
        now_ms=now_ms,
        action=required_token_action(definition.intent),
        resources=(attempt.resource, resource_name(row.object_kind, row.site, row.object_id)),
        spacing=None if mending else _publication_spacing(root, row, spacing_s),
        authorization=authorization,
        ruled=row.removes,
        plan_hash=plan_hash(root) if gate is not None and gate.covers else None,
    )


def _publication_spacing(root: Command, row: Command, spacing_s: float) -> PublicationSpacing | None:
    if spacing_s <= 0 or row.effect_class is not EffectClass.PIVOT:
        return None
    return PublicationSpacing(tenant=root.tenant, site=root.site, distance_ms=int(spacing_s * 1000))


def was_scheduled_or_frozen(saga: SagaState, row: Command, windows: FreezeWindows) -> bool:
    """Whether the command may be part of a burst: it was scheduled, or approved during a freeze window.

    A command that was just approved is not subject to spacing.
    """
    held = windows.for_step(row)
    yes = (a.decided_at_ms for a in saga.approvals if a.state is ApprovalState.APPROVED)
    return saga.root.not_before_ms is not None or any(held.active_freeze(at_ms) for at_ms in yes if at_ms is not None)


def _approval_id(saga: SagaState, row: Command, definition: SagaDefinition[Any], mends_with: str | None) -> str | None:
    """Return the id of the approval that guards the row, or an unmatchable id if a required one is missing.

    A repair resends the approved bytes, so it is allowed at any later time.
    """
    if row.compensates is not None or gate_of(definition, row.command_type) is None:
        return None
    newest = next((a for a in reversed(saga.approvals) if a.state is ApprovalState.APPROVED), None)
    if newest is not None and mends_with is not None:
        return None if newest.request_digest == mends_with else "missing"
    return newest.approval_id if newest is not None else "missing"
