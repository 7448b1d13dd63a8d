"""Builds the conditions of a fence: the restrictions that stop a write and the approval it needs.

The fence is the commit that records an attempt, and a worker sends nothing until it has succeeded. This module only
names the conditions. `execution.store.commands.units` tests them inside that transaction, under a lock that every
revocation also takes. So either the revocation commits first and the fence is refused, or the attempt was committed
while it was still authorized, and that one request may be sent. Every retry and every batch has a fence of its own.

Only writes need authority; reading, adopting and waiting do not. A "finish-only" write is a rollback, the repair of
a write that has landed, or a step declared as such after the pivot. It outlives an expired or revoked grant, because
stopping it would leave a change half made. A freeze, or a revoked key or tenant, stops these writes too.
Any other write of a revoked token needs an operator's signed authorization, given after the revocation.
"""

from typing import Any, Final

from execution.core.attempt_evidence import landed_receipt
from execution.core.calls.tools import required_token_action
from execution.core.command import Attempt, Command, SagaState, parse_params, plan_hash
from execution.core.decisions.apply import gate_of
from execution.core.definition import SagaDefinition, StepDefinition
from execution.core.follow_up import step_link_of
from execution.core.identity import resource_name
from execution.core.states import ApprovalState, CommandKind, EffectClass, Phase
from execution.core.unit_of_work import Authorization, Fence, PublicationSpacing
from execution.core.windows import FreezeWindows

_MISSING_APPROVAL: Final = "missing"
"""An ID that no approval has, so that the fence is refused. None would mean that the write needs no approval."""


def hold_scope(root_id: str) -> str:
    """Return the restriction scope that holds a single command."""
    return f"freeze:command:{root_id}"


def restriction_scopes(
    *, tenant: str, site: str, system: str | None, authority: dict[str, Any], principal: str, decision_id: str
) -> tuple[str, ...]:
    """Return every scope whose freeze or revocation stops a command's write to `system`.

    `authority` identifies the token that proposed the command. Without a `system`, freezes of systems are left out.
    """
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
    if system is not None:
        scopes.append(f"freeze:system:{system}")
    return tuple(scopes)


def command_scopes(root: Command, system: str | None) -> tuple[str, ...]:
    """Return an accepted command's `restriction_scopes` plus its own hold scope and those of its plan or article."""
    scopes = restriction_scopes(
        tenant=root.tenant,
        site=root.site,
        system=system,
        # Admission stored the token's identifiers, so revoking it stops the command even after the token has expired.
        authority=parse_params(root.params)["authority"],
        principal=root.principal,
        decision_id=root.decision_id,
    )
    if plan_id := root.plan_id:
        scopes = (*scopes, hold_scope(plan_id))
    step_link = step_link_of(root)
    if step_link:
        scopes = (*scopes, f"freeze:site:{step_link.site}", hold_scope(step_link.command_id))
    return (*scopes, hold_scope(root.command_id))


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
    """
    root = saga.root
    part = definition.part(row.command_type) if row.kind is CommandKind.STEP else None
    is_repair = landed_receipt(saga, row) is not None
    finishes_after_pivot = isinstance(part, StepDefinition) and part.finish_only and root.phase is Phase.POST_PIVOT
    finish_only = row.kind is CommandKind.COMPENSATION or is_repair or finishes_after_pivot

    gate = gate_of(definition, row.command_type)
    approval_covers_parameters = gate is not None and gate.covers
    repair_digest = attempt.request_digest if is_repair else None
    approval_id = _required_approval_id(saga, row, definition, repair_digest)
    if is_repair and isinstance(part, StepDefinition) and part.action.complete is not None:
        # The approved write has landed in part, and this request only completes it.
        approval_id = None

    return Fence(
        root_id=root.command_id,
        scopes=command_scopes(root, row.target_system),
        finish_only=finish_only,
        approval_id=approval_id,
        request_digest=attempt.request_digest,
        policy_hash=policy_hash,
        now_ms=now_ms,
        action=required_token_action(definition.intent),
        # The grant must cover the row's resource as well as the frozen plan's, because the row's site selects the
        # system and its credentials.
        resources=(attempt.resource, resource_name(row.object_kind, row.site, row.object_id)),
        spacing=None if is_repair else _publication_spacing(root, row, spacing_s),
        authorization=authorization,
        ruled=row.removes,
        plan_hash=plan_hash(root) if approval_covers_parameters else None,
    )


def _publication_spacing(root: Command, row: Command, spacing_s: float) -> PublicationSpacing | None:
    if spacing_s <= 0 or row.effect_class is not EffectClass.PIVOT:
        return None
    return PublicationSpacing(tenant=root.tenant, site=root.site, distance_ms=int(spacing_s * 1000))


def was_scheduled_or_frozen(saga: SagaState, row: Command, windows: FreezeWindows) -> bool:
    """Whether the command may be part of a burst: it was scheduled, or approved during a freeze window.

    A command that was just approved is not subject to spacing.
    """
    step_windows = windows.for_step(row)
    if saga.root.not_before_ms is not None:
        return True
    return any(
        step_windows.active_freeze(approval.decided_at_ms)
        for approval in saga.approvals
        if approval.state is ApprovalState.APPROVED and approval.decided_at_ms is not None
    )


def _required_approval_id(
    saga: SagaState, row: Command, definition: SagaDefinition[Any], repair_digest: str | None
) -> str | None:
    """Return the ID of the approval that must be valid at the fence, or None if the write needs none."""
    if row.compensates is not None or gate_of(definition, row.command_type) is None:
        return None
    approved = [approval for approval in saga.approvals if approval.state is ApprovalState.APPROVED]
    if not approved:
        return _MISSING_APPROVAL
    newest = approved[-1]
    if repair_digest is None:
        return newest.approval_id
    if newest.request_digest == repair_digest:
        # A repair sends the approved bytes to the object that they reached only in part. It creates nothing new, so
        # it is allowed even after the approval has expired.
        return None
    return _MISSING_APPROVAL
