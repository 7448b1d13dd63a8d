"""Reviews of orphans: external objects that carry a Remit marker but belong to no known command.

A marker is a hash and does not reveal its owner, which may be a lost journal or another live installation. Remit
therefore never removes an orphan. An operator leaves it or deletes it by hand, and the next audit closes the review.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from types import MappingProxyType
from typing import Any, Final

from execution.core.command import Review
from execution.core.events import canonical
from execution.core.states import ReviewKind, Verdict

CODE: Final = "no_command_here"
OPTIONS: Final[Mapping[Verdict, str]] = MappingProxyType(
    {Verdict.CONTINUE: "Keep the object. No further review is opened unless it changes."}
)
"""The verdicts, and what each does. No worker is needed for it: nothing is sent."""
BY_HAND: Final = (
    "Remit does not remove this object: its marker does not identify the owner, and another "
    "installation may need it. If you know it is unused, delete it in the external system. The next "
    "audit that opens reviews then closes this one."
)


class OrphanCloseReason(StrEnum):
    """Why the review closed itself. GONE: the object was deleted or published. CLAIMED: a command accounts for it."""

    GONE = "gone"
    CHANGED = "changed"
    CLAIMED = "claimed"


@dataclass(frozen=True, slots=True, kw_only=True)
class Orphan:
    """The review of one object. `seen_at_ms` is when the object last matched the review's facts."""

    review: Review
    tenant: str
    system: str
    resource_id: str
    seen_at_ms: int


def orphan_facts(system: str, resource_id: str, *, marker: str, state: str) -> str:
    """Return the object's facts as canonical JSON. A ruling is signed over exactly these."""
    return canonical({"code": CODE, "system": system, "id": resource_id, "marker": marker, "state": state})


def orphan_review(**known: Any) -> Review:
    """Return a review without a command. `known` holds its other fields."""
    offered = ",".join(OPTIONS)
    return Review(root_id="", command_id="", kind=ReviewKind.ORPHAN, verdicts=offered, **known)
