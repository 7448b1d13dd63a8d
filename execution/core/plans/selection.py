"""The undo of an agent's work: a plan of undos, over commands that were not one plan.

Its frozen calls are only candidates. A worker reads their objects and leaves out those that must stay, and the approval
covers the rest. What stays is listed in two erasable documents: one from the proposal, and one from that worker.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Final

from execution.core.command import Command, parse_params

SELECTION: Final = "selection"
"""In the frozen plan, the hash of the document with a `Selected`."""
SORTING: Final = "sorting"
"""In the preview's receipt and the approval's subject, the hash of the document with a `Sorting`."""
CANDIDATE: Final = "candidate"
"""In a signed step, the index of its call among the frozen calls."""
PLAN_ENDS_AT: Final = "plan_ends_at"
"""In the signed step that begins to undo one of the agent's plans, the position of that plan's last undo."""
NEEDS: Final = "needs"
"""In a signed step, the positions of the undos without which it stays. Steps without it stop at the first refusal."""
JOB: Final = "job"
"""In a signed step, the position of the first undo of the same command or plan of the agent's."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """The commands of `agent` that wrote from `since_ms` until just before `until_ms`. No `systems` means all."""

    agent: str
    since_ms: int
    until_ms: int
    systems: tuple[str, ...] = ()
    excluded: tuple[str, ...] = ()

    @staticmethod
    def of(stored: Mapping[str, Any]) -> Selection:
        """Parse the result of `asdict`."""
        return Selection(
            agent=stored["agent"],
            since_ms=stored["since_ms"],
            until_ms=stored["until_ms"],
            systems=tuple(stored["systems"]),
            excluded=tuple(stored["excluded"]),
        )


class StayReason(StrEnum):
    """Why a command is not undone, in the order in which pages list them.

    BLOCKED: a later command that wrote the same field, or may have, stays. WITH_PLAN: another call of its plan stays.
    REFERENCED: its undo would remove an object that newer ones refer to, whoever has written those.
    OWN_UNDO: it ran in batches, cannot be checked for later changes, or its plan reaches beyond the chosen systems.
    NOT_ALLOWED: its undo takes a post down, which needs the `repair` role. HARMLESS: there is nothing to put back.
    CHOICE_NEEDED: its undo was rolled back, and the next round's page shows what triggers did in it.
    """

    CHOICE_NEEDED = "choice_needed"
    EDITED = "edited"
    REFERENCED = "referenced"
    BLOCKED = "blocked"
    WITH_PLAN = "with_plan"
    NO_UNDO = "no_undo"
    TOO_OLD = "too_old"
    UNKNOWN_OUTCOME = "unknown_outcome"
    UNFINISHED = "unfinished"
    OWN_UNDO = "own_undo"
    NOT_ALLOWED = "not_allowed"
    REFUSED = "refused"
    EXCLUDED = "excluded"
    HARMLESS = "harmless"
    NOT_REACHED = "not_reached"


@dataclass(frozen=True, slots=True, kw_only=True)
class EditedValue:
    """A value before a command, as the command wrote it, and as its undo finds it. The texts are masked and cut."""

    name: str
    field: str
    earlier: str
    written: str
    present: str


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentWrite:
    """A command that wrote. `job_id` is its plan, or else the command itself."""

    command_id: str
    job_id: str
    written_at_ms: int


@dataclass(frozen=True, slots=True)
class Stay:
    """A command that is not undone. `blocked_by` is another one that stays, if that is the cause."""

    write: AgentWrite
    reason: StayReason
    detail: str = ""
    blocked_by: str = ""
    values: tuple[EditedValue, ...] = ()

    @staticmethod
    def of(stored: Mapping[str, Any]) -> Stay:
        """Parse the result of `asdict`."""
        write = AgentWrite(**stored["write"])
        values = tuple(EditedValue(**each) for each in stored["values"])
        return Stay(write, StayReason(stored["reason"]), stored["detail"], stored["blocked_by"], values)


@dataclass(frozen=True, slots=True, kw_only=True)
class Selected:
    """What the journal said when the undo was proposed.

    candidates: the command that each frozen call undoes. hidden_count: those outside the person's roles.
    rest_until_ms: the end of the older part of the period, if that did not fit into the plan.
    earlier_round, earlier_stays: the undo of which this is the rest, and what has stayed until then, without values.
    """

    selection: Selection
    candidates: tuple[AgentWrite, ...]
    stays: tuple[Stay, ...]
    hidden_count: int
    rest_until_ms: int | None
    earlier_round: str = ""
    earlier_stays: tuple[Stay, ...] = ()

    @staticmethod
    def of(stored: Mapping[str, Any]) -> Selected:
        """Parse the result of `asdict`."""
        return Selected(
            selection=Selection.of(stored["selection"]),
            candidates=tuple(AgentWrite(**each) for each in stored["candidates"]),
            stays=tuple(map(Stay.of, stored["stays"])),
            hidden_count=stored["hidden_count"],
            rest_until_ms=stored["rest_until_ms"],
            earlier_round=stored.get("earlier_round", ""),
            earlier_stays=tuple(map(Stay.of, stored.get("earlier_stays", ()))),
        )


@dataclass(frozen=True, slots=True)
class MergedDiff:
    """What the undos of these commands do to one object together."""

    name: str
    diff: str
    command_ids: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Sorting:
    """What a worker's reads added. `diffs` stand for the whole diffs of the commands that they name.

    requests: by command, what its undo sends, if that undo has a note.
    later, others: the arguments of `list_stays`, with which the report follows a refusal during the run.
    doubtful: in a plan of a release up to 0.13.0, the commands whose undo runs although a later one that stays may
    have written the same fields.
    """

    stays: tuple[Stay, ...] = ()
    diffs: tuple[MergedDiff, ...] = ()
    requests: Mapping[str, str] = field(default_factory=dict)
    later: Mapping[str, Sequence[str]] = field(default_factory=dict)
    others: Sequence[str] = ()
    doubtful: Sequence[str] = ()

    @staticmethod
    def of(stored: Mapping[str, Any]) -> Sorting:
        """Parse the result of `asdict`."""
        diffs = tuple(MergedDiff(each["name"], each["diff"], tuple(each["command_ids"])) for each in stored["diffs"])
        return Sorting(
            stays=tuple(map(Stay.of, stored["stays"])),
            diffs=diffs,
            requests=stored.get("requests", {}),
            later=stored.get("later", {}),
            others=stored.get("others", ()),
            doubtful=stored.get("doubtful", ()),
        )


def selection_digest(root: Command) -> str:
    """Return the hash of the document with the command's `Selected`, or an empty string."""
    return str(parse_params(root.params)["plan"].get(SELECTION, ""))


def is_work_undo(root: Command) -> bool:
    """Whether the command is the undo of an agent's work."""
    return bool(selection_digest(root))
