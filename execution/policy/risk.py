"""The approval requirements of each risk class: who may approve, and how many people must.

The configuration imports this module, so it must not import the store, which `remit call` does not need.
"""

from dataclasses import dataclass
from typing import Final

from capabilities.issuer import RiskClass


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
