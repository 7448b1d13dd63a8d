"""The approval requirements of each risk class: who may approve, and how many people must."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Final

from capabilities.issuer import RiskClass
from execution.proposal import Proposer
from execution.store import acts, authority
from execution.store.connection import Connection


@dataclass(frozen=True, slots=True, kw_only=True)
class Least:
    """What the configuration asks for at least, whatever a decision or token says. approvals: how many people must say
    yes where the risk is high."""

    risk: RiskClass = RiskClass.LOW
    approvals: int = 1

    @property
    def people(self) -> int:
        """How many must say yes whatever else is asked for."""
        return self.approvals if self.risk is RiskClass.HIGH else 1


NOTHING: Final = Least()


def judged(conn: Connection, proposer: Proposer, decision: authority.Decision | None, least: Least) -> Proposer:
    """Where the risk is high, by the decision or by the configuration, four eyes are asked for: neither whoever opened
    the decision nor whoever issued the token under it approves what follows, nor does an operator who repeats it: that
    spends no decision, and is under it still. A token that a registered client fetched is of no operator but the
    opener."""
    if proposer.operator:
        decision = authority.find_decision(conn, proposer.decision_id)
    if RiskClass.HIGH not in (least.risk, None if decision is None else decision.risk_class):
        return proposer
    opened_by = None if decision is None else decision.opened_by
    set_in_motion_by = proposer.operator or acts.done_by(conn, proposer.token_id)
    chain = dict.fromkeys(filter(None, (*proposer.chain, opened_by, set_in_motion_by)))
    approvals = max(proposer.approvals_required, least.approvals)
    return replace(proposer, chain=tuple(chain), approvals_required=approvals)
