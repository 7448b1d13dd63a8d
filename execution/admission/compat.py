"""The result type of `Intake.foresee`, kept for callers of release 0.1.0. Remit itself uses `Intake.dry_run`."""

from __future__ import annotations

from dataclasses import dataclass, replace

from execution.admission.new_saga import PlannedProposal
from execution.core.command import Command
from execution.core.identity import BusinessKey
from execution.core.windows import Closed
from execution.store.authority import Decision
from execution.store.usage import Taken


@dataclass(frozen=True, slots=True, kw_only=True)
class Judged:
    """A checked `PlannedProposal` under the field names of release 0.1.0."""

    incoming: PlannedProposal
    key: BusinessKey
    known: Command | None = None
    giving_way: tuple[Command, ...] = ()
    decision: Decision | None = None
    taken: Taken | None = None
    closed: Closed | None = None

    @classmethod
    def wrap(cls, checked: PlannedProposal) -> Judged:
        """Convert from the current type."""
        return cls(
            incoming=checked,
            key=checked.key,
            known=checked.existing,
            giving_way=checked.superseded,
            decision=checked.decision,
            taken=checked.usage,
            closed=checked.freeze_window,
        )

    def unwrap(self) -> PlannedProposal:
        """Convert to the current type."""
        return replace(
            self.incoming,
            key=self.key,
            existing=self.known,
            superseded=self.giving_way,
            decision=self.decision,
            usage=self.taken,
            freeze_window=self.closed,
        )
