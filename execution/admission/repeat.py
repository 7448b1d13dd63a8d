"""Proposals made by operators, chiefly the deliberate repeat of a finished command.

A repeat is the same proposal by the same agent, authorized by the operator instead of a token. The agent can query it,
and the content's author still cannot approve it. Admission applies the same checks as for an agent's repeat: the
original must be terminal, quiescent and the newest generation.
"""

from typing import Final

from capabilities.details import SCHEDULE_S_MAX
from execution.catalog import Catalog
from execution.core.calls.attachments import full_params
from execution.core.calls.member_order import MEMBER_ORDER
from execution.core.command import Command, SagaState
from execution.core.person import agent_with_person, person_of
from execution.core.principals import PERSON
from execution.proposal import Proposal, Proposer

ISSUER: Final = "remit:operators"
"""The issuer recorded in an operator's grant. No token can have this issuer."""

GRANT_S: Final = 7 * 86_400
"""The lifetime of an operator's grant, which is the maximum for any grant."""


def build_repeat_proposal(
    saga: SagaState, catalog: Catalog, *, operator: str, reason: str, now_ms: int
) -> tuple[Proposal, Proposer]:
    """Build the proposal and proposer for a saga's next generation, which uses the current definition."""
    root = saga.root
    params = full_params(saga)
    definition = catalog.find_or_newest(root.command_type, root.definition_version)
    proposal = Proposal(
        intent="" if definition is None else definition.intent,
        site=root.site,
        object_id=root.object_id,
        version=root.object_version,
        arguments=params["arguments"],
        member_order=params["plan"].get(MEMBER_ORDER, {}),
        payload_ref=root.payload_ref,
        generation=params["of_generation"],
        repeat_of=root.command_id,
        reason=reason,
    )
    return proposal, operator_proposer(
        operator,
        tenant=root.tenant,
        principal=root.principal,
        decision_id=root.decision_id,
        chain=tuple(params["chain"]),
        four_eyes=params["four_eyes"],
        approvals=params["approvals_required"],
        now_ms=now_ms,
    )


def operator_proposer(
    operator: str,
    *,
    tenant: str,
    principal: str,
    decision_id: str,
    now_ms: int,
    chain: tuple[str, ...] = (),
    four_eyes: bool = True,
    approvals: int = 1,
) -> Proposer:
    """Build an operator's proposer: no token, no use limit, and a grant that outlasts the approval."""
    return Proposer(
        principal=principal,
        client_id="remit",
        tenant=tenant,
        issuer=ISSUER,
        token_id=operator,
        key_id="",
        decision_id=decision_id,
        chain=chain,
        grant_until_s=now_ms // 1000 + GRANT_S,
        schedule_until_s=now_ms // 1000 + SCHEDULE_S_MAX,
        operator=operator,
        four_eyes=four_eyes,
        approvals_required=approvals,
    )


def describe_proposer(root: Command) -> str:
    """Name the proposer, e.g. `operator:olivia for agent:writer` for a repeat."""
    person = root.capability_id if root.capability_id.startswith(PERSON) else root.principal
    agent = agent_with_person(root.principal, person_of(root))
    return agent if person == root.principal else f"{person} for {agent}"
