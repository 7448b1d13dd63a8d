"""Decides which undos of an agent's work cannot run because another one does not.

The page, the run and the report all use `find_stays`, so they agree however a night is split into rounds.
"""

from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from execution.core.plans.selection import JOB, NEEDS, AgentWrite, Stay, StayReason


def find_stays[Key: Hashable](
    jobs: Sequence[Sequence[Key]], later: Mapping[Key, Sequence[Key]], refused: Collection[Key]
) -> dict[Key, tuple[StayReason | None, Key]]:
    """Return each write that stays, with the reason and the write that causes it. A refused one has no reason here.

    `jobs` are in the order of their undos. `later` has the next writes to the same fields, newest first. A write that
    is in no job stays in any case.
    """
    undone = {write for job in jobs for write in job}
    stays: dict[Key, tuple[StayReason | None, Key]] = {}
    while True:  # a plan can be blocked by a job that comes between its calls
        count = len(stays)
        for job in (each for each in jobs if each[0] in undone):
            blocks = ((write, other) for write in job for other in later.get(write, ()) if other not in undone)
            own = ((write, write) for write in job if write in refused)
            found = next(blocks, None) or next(own, None)
            if found is None:
                continue
            write, cause = found
            stays |= dict.fromkeys(job, (StayReason.WITH_PLAN, write))
            stays[write] = (None if cause == write else StayReason.BLOCKED, cause)
            undone.difference_update(job)
        if len(stays) == count:
            return stays


def list_stays(
    candidates: Sequence[AgentWrite], later: Mapping[str, Sequence[str]], found: Iterable[Stay], others: Collection[str]
) -> list[Stay]:
    """Return the candidates that stay, given those whose own check or undo was refused.

    `others` are the later commands that no report of this night lists. What they wrote counts as someone's edit.
    """
    writes = {write.command_id: write for write in candidates}
    jobs: dict[str, list[str]] = {}
    for write in candidates:
        jobs.setdefault(write.job_id, []).append(write.command_id)
    own = {stay.write.command_id: stay for stay in found}
    refused = {each for each, stay in own.items() if stay.reason not in (StayReason.BLOCKED, StayReason.WITH_PLAN)}
    stays = []
    for command_id, (reason, cause) in find_stays(list(jobs.values()), later, refused).items():
        stay = own.get(command_id)
        if stay is not None and reason is None:
            stays.append(stay)
        elif stay is not None and stay.reason is StayReason.EDITED and cause in others:
            stays.append(replace(stay, blocked_by=cause))
        else:
            assert reason is not None
            stays.append(Stay(writes[command_id], reason, blocked_by=cause, values=stay.values if stay else ()))
    return stays


def goes_past_refusals(steps: Sequence[Mapping[str, Any]]) -> bool:
    """Whether these signed steps are those of an undo that continues after a refusal."""
    return bool(steps) and NEEDS in steps[0]


def staying_positions(steps: Sequence[Mapping[str, Any]], refused: Collection[int]) -> frozenset[int]:
    """Return the refused positions among the signed steps, and those that stay with them."""
    if not refused or not goes_past_refusals(steps):
        return frozenset()
    jobs: dict[int, list[int]] = {}
    for position, step in enumerate(steps, start=1):
        jobs.setdefault(step[JOB], []).append(position)
    later = {position: step[NEEDS] for position, step in enumerate(steps, start=1)}
    return frozenset(find_stays(list(jobs.values()), later, refused))
