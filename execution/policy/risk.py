"""The approval requirements of each risk class: who may approve, and how many people must."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Final

from capabilities.issuer import RiskClass
from execution.proposal import Proposer
from execution.store._access import authority
from execution.store._commands import acts
from execution.store.connection import Connection


@dataclass(frozen=True, slots=True, kw_only=True)
class RiskMinimum:
    """Configured minimums that no decision or token can lower. `approvals` is the number of approvers for high risk."""

    risk: RiskClass = RiskClass.LOW
    approvals: int = 1

    @property
    def approvers_min(self) -> int:
        """Return the minimum number of approvers."""
        return self.approvals if self.risk is RiskClass.HIGH else 1


NOTHING: Final = RiskMinimum()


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
