"""What the read of a pair saw change during a command. It is shown to people, and never to agents."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from execution.core.calls.tools import wrapped_tool_name
from execution.proposal import CommandView
from execution.store.commands.saved_values import load_observation
from execution.store.connection import Connection
from server.runtime.installation import Installation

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
    advice: str = ""

    @property
    def heading(self) -> str:
        during = f" during call {self.position}" if self.position else ""
        if self.diff:
            return f"What {self.read} saw change{during}"
        return f"{self.read} saw no difference{during}, which does not prove that nothing changed"


@dataclass(frozen=True, slots=True)
class _Call:
    command_id: str
    intent: str
    has_succeeded: bool
    position: int | None = None


async def observations_of(at: Installation, view: CommandView) -> list[Observation]:
    """Return the observation of a call, or those of a plan's calls."""
    calls = [call for call in _calls_of(view) if wrapped_tool_name(call.intent)]
    return await at.store.read(partial(_load, calls)) if calls else []


def advice_of(found: Sequence[Observation]) -> list[str]:
    """Return each piece of advice once."""
    return list(dict.fromkeys(each.advice for each in found if each.advice))


def _calls_of(view: CommandView) -> Iterator[_Call]:
    if view.group is None:
        yield _Call(view.command_id, view.intent, has_succeeded=not view.error_code)
    elif len(view.group.calls) <= _PLAN_CALLS_MAX:
        for call in view.group.calls:
            if call.command_id:
                yield _Call(call.command_id, call.intent, has_succeeded=not call.error_code, position=call.position)


def _load(calls: Sequence[_Call], conn: Connection) -> list[Observation]:
    found = []
    for call in calls:
        if stored := load_observation(conn, call.command_id):
            lines = stored["diff"].split("\n") if stored["diff"] else []
            may_be_wrong_read = call.has_succeeded and not lines and stored.get("is_read_unproven")
            advice = _wrong_read_advice(call.intent, stored["read"]) if may_be_wrong_read else ""
            found.append(Observation(read=stored["read"], diff=lines, position=call.position, advice=advice))
    return found


def _wrong_read_advice(intent: str, read: str) -> str:
    server, _, write = intent.lower().removeprefix("propose_").partition(".")
    return (
        f"If the call did change something, `{read}` may be the wrong read for `{write}`: Remit neither shows nor "
        "guards what that read leaves out. To choose another, an operator can run "
        f"`remit wrap {server} --pair {write}=READ`, and then `remit up`."
    )
