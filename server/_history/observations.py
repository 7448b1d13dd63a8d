"""What the read of a pair saw change during a command. It is shown to people, and never to agents."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from typing import Final

from execution.core._calls.tools import wrapped_tool_name
from execution.proposal import CommandView
from execution.store._commands.saved_values import load_observation
from execution.store.connection import Connection
from server.installation import Installation

CAVEAT: Final = (
    "This compares the readings before and after the call. It lacks anything that the read does not show, and may "
    "include someone else's change."
)
_PLAN_CALLS_MAX: Final = 20
"""A longer plan shows no diffs of its own. Each of its calls still has one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Observation:
    """`diff` is masked, and empty if both readings were equal. `position` is that of the call in a plan."""

    read: str
    diff: list[str]
    position: int | None = None

    @property
    def heading(self) -> str:
        during = f" during call {self.position}" if self.position else ""
        if self.diff:
            return f"What {self.read} saw change{during}"
        return f"{self.read} saw no difference{during}, which does not prove that nothing changed"


async def observations_of(at: Installation, view: CommandView) -> list[Observation]:
    """Return the observation of a call, or those of a plan's calls."""
    calls: dict[str, int | None] = {}
    if view.group is not None and len(view.group.calls) <= _PLAN_CALLS_MAX:
        wrapped = (call for call in view.group.calls if wrapped_tool_name(call.intent))
        calls = {call.command_id: call.position for call in wrapped if call.command_id}
    elif wrapped_tool_name(view.intent):
        calls = {view.command_id: None}
    return await at.store.read(partial(_load, calls)) if calls else []


def _load(calls: dict[str, int | None], conn: Connection) -> list[Observation]:
    found = []
    for command_id, position in calls.items():
        if stored := load_observation(conn, command_id):
            lines = stored["diff"].split("\n") if stored["diff"] else []
            found.append(Observation(read=stored["read"], diff=lines, position=position))
    return found
