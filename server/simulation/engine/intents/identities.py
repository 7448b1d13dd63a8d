"""The tenant, the agent and the operator of every intent world."""

from typing import Final

from execution.proposal import Proposer

SIM: Final = "simulation"
OPERATOR: Final = "operator:ann"
AGENT: Final = Proposer(
    principal="agent:bot", client_id=SIM, tenant=SIM, issuer=SIM, token_id=SIM, key_id=SIM, decision_id=SIM
)
