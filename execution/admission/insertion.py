"""Writes a proposal that has passed its checks to the journal, inside the caller's transaction."""

from dataclasses import replace
from typing import Final

from capabilities.issuer import RiskClass
from execution.admission.new_saga import (
    PlannedProposal,
    admission_unit,
    build_grant,
    new_saga,
    sealed_saga,
)
from execution.core.calls.requests import NamedRequest
from execution.core.command import Command
from execution.core.events import FactType
from execution.core.identity import workflow_id
from execution.core.unit_of_work import UnitOfWork
from execution.policy.risk import RiskMinimum
from execution.ports import Clock, IdGenerator
from execution.proposal import AcceptedProposal, IntakeRefused, Proposer
from execution.store.access import authority
from execution.store.commands import acts, artifacts, given_files, normal_forms, registry, requests
from execution.store.commands.units import apply_unit
from execution.store.connection import Connection
from execution.store.errors import LocksHeld
from execution.store.objects import search_texts
from execution.store.sql.locking import admission_locks

CONTENT_BYTES_MAX: Final = 8 * 1024 * 1024


def insert_command(conn: Connection, checked: PlannedProposal, clock: Clock, ids: IdGenerator) -> AcceptedProposal:
    """Store the content, cancel the commands that this one supersedes, and insert its saga and grant."""
    least = checked.intent.least(checked.plan.params)
    checked = replace(checked, proposer=apply_four_eyes_rule(conn, checked.proposer, checked.decision, least))
    _store_content(conn, checked, clock.now_ms())
    for root in checked.superseded:
        _supersede(conn, root, checked, clock.now_ms())
    return _insert_new_saga(conn, checked, clock.now_ms(), ids)


def apply_four_eyes_rule(
    conn: Connection, proposer: Proposer, decision: authority.StoredDecision | None, least: RiskMinimum
) -> Proposer:
    """Apply the four-eyes rule if the decision or configuration rates the risk as high.

    The operators who opened the decision, issued the token or repeated the command cannot approve it. A repeat uses
    no budget but still falls under the decision. A token fetched by a registered client is attributed only to the
    decision's opener.
    """
    if proposer.operator:
        decision = authority.find_decision(conn, proposer.decision_id)
    if RiskClass.HIGH not in (least.risk, None if decision is None else decision.risk_class):
        return proposer
    opened_by = None if decision is None else decision.opened_by
    set_in_motion_by = proposer.operator or acts.operator_of(conn, proposer.token_id)
    chain = dict.fromkeys(filter(None, (*proposer.chain, opened_by, set_in_motion_by)))
    approvals = max(proposer.approvals_required, least.approvals)
    return replace(proposer, chain=tuple(chain), approvals_required=approvals)


def locks_to_admit(incoming: PlannedProposal) -> tuple[str, ...]:
    """Return the locks that the transaction must hold."""
    proposal, tenant = incoming.proposal, incoming.proposer.tenant
    object_ids = filter(None, (proposal.object_id, proposal.other_id))
    workflows = [workflow_id(tenant, incoming.intent.object_kind, proposal.site, each) for each in object_ids]
    if proposal.values_key and proposal.values_key not in workflows:
        workflows.append(proposal.values_key)
    if proposal.request is not None:
        # Two wordings of one request are different objects, and must still take turns.
        workflows.append(proposal.request.key)
    # So must two spellings of one call, or neither would see the other.
    workflows += incoming.normal_keys
    return admission_locks(workflows, incoming.plan.resources)


def _store_content(conn: Connection, incoming: PlannedProposal, now: int) -> None:
    proposal = incoming.proposal
    assert proposal.content is not None
    media = proposal.content_media_type
    if not incoming.plan.erasable:
        artifacts.put(conn, proposal.content, media_type=media, now_ms=now, bytes_max=CONTENT_BYTES_MAX)
    for ref, content in incoming.plan.artifacts.items():
        media = incoming.plan.media_types.get(ref, "text/html")
        artifacts.put(conn, content, media_type=media, now_ms=now, bytes_max=CONTENT_BYTES_MAX)
    for name, stored in proposal.stored.items():
        if not artifacts.refresh_timestamp(conn, stored.sha256, now):
            raise IntakeRefused("payload_missing", field=name)


def _supersede(conn: Connection, root: Command, incoming: PlannedProposal, now: int) -> None:
    """Cancel an earlier command. It compensates its steps before the new saga gets its locks."""
    draft = UnitOfWork(registry.load_saga(conn, root.command_id), actor=incoming.proposer.actor, now_ms=now)
    ending = "withdrawn" if incoming.intent.definition.takes_down else "superseded"
    body = {"code": ending, "by_version": incoming.proposal.version}
    draft.note(root.command_id, FactType.CANCEL_REQUESTED, body)
    draft.set(root.command_id, ending=ending, next_check_at_ms=now)
    draft.add_wakeup()
    apply_unit(conn, draft.unit())


def _record_request(conn: Connection, root: Command, incoming: PlannedProposal) -> None:
    request = incoming.proposal.request
    if request is None:
        if incoming.proposal.values_key in ("", root.workflow_id):
            return
        # It repeats a command that has an ID, so only its row relates it to others with these values.
        request = NamedRequest(key="")
    row = requests.RequestRow(
        root_id=root.command_id,
        request_key=request.key,
        principal=root.principal,
        tool=request.tool,
        number=incoming.request_number,
        values_key=incoming.proposal.values_key or None,
        created_at_ms=root.created_at_ms,
    )
    requests.add(conn, row)


def _insert_new_saga(conn: Connection, incoming: PlannedProposal, now: int, ids: IdGenerator) -> AcceptedProposal:
    policy = incoming.intent.policy(incoming.plan.params)
    saga = new_saga(incoming, incoming.key, policy, now, ids)
    if incoming.plan.erasable:
        saga = sealed_saga(saga, ids.new("salt"))
    try:
        apply_unit(conn, admission_unit(saga, incoming, now))
    except LocksHeld as held:
        apply_unit(conn, admission_unit(saga, incoming, now, held))
    authority.put_grant(conn, build_grant(saga.root, incoming, policy, now))
    _record_request(conn, saga.root, incoming)
    for sha256 in sorted({each for call in (incoming, *incoming.calls) for each in call.plan.given_files}):
        given_files.attach(conn, saga.root.command_id, sha256)
    search_texts.add(conn, saga)
    for normal_key in incoming.normal_keys:
        normal_forms.add(conn, saga.root, normal_key)
    return AcceptedProposal(
        command_id=saga.root.command_id,
        idempotency_key=saga.root.idempotency_key,
        deduplicated=False,
        original_at_ms=now,
        root=saga.root,
    )
