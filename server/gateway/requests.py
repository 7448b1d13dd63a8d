"""The three things that a `propose_*` tool can ask for, once its arguments are valid: one call, a plan or an undo."""

from dataclasses import dataclass
from typing import NamedTuple

from execution.core.plans.references import Reference
from execution.proposal import Proposal


class ProposalCall(NamedTuple):
    """A validated call of a `propose_*` tool."""

    proposal: Proposal
    wait_s: int
    preview: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedCall:
    """One call of a plan before it is authorized. `tool` is the name by which the agent knows it."""

    tool: str
    proposal: Proposal
    uses: tuple[Reference, ...] = ()
    continues: bool = False
    """The next call is another part of the same request."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PlanCall:
    """A request to run several calls with one approval."""

    title: str
    calls: tuple[ListedCall, ...]
    repeat_of: str | None
    wait_s: int
    preview: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class UndoCall:
    """A request to reverse a command, or to withdraw it if it has not begun."""

    command_id: str
    wait_s: int
    preview: bool = False
    rows: tuple[str, ...] = ()


type ToolRequest = ProposalCall | PlanCall | UndoCall
