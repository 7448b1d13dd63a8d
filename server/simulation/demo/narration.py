"""Prints the demo's progress. Uses colour only on a terminal, and prints nothing with `--json`."""

from collections.abc import Sequence
from typing import Any, Final

from rich.console import Console
from rich.text import Text

from execution.core.events import FactType
from execution.core.states import State
from execution.core.transitions import Trigger, next_state
from execution.text.invisible_chars import escape_invisible

_TOLD: Final = frozenset(
    {
        FactType.TAKEN_OVER,
        Trigger.OUTCOME_LOST,
        Trigger.PROBING,
        Trigger.STILL_UNKNOWN,
        Trigger.FOUND_PRESENT,
        Trigger.SUCCEEDED,
    }
)
_WRITES: Final[dict[str, str]] = {
    FactType.RECEIPT_RECORDED: "done: {receipt[resource_id]}",
    FactType.ATTEMPT_REFUSED: "refused: {code}",
    FactType.ATTEMPT_LOST: "sent, but the response was lost",
    FactType.TAKEN_OVER: "taken over by the new worker",
    Trigger.FOUND_PRESENT: "found by a lookup, so not sent again",
}


class Narrator:
    """Prints one line at a time, as it happens."""

    def __init__(self, *, silent: bool) -> None:
        self._console = Console(quiet=silent, highlight=False, soft_wrap=True)
        self._chapters = 0

    def print_chapter_heading(self, title: str) -> None:
        """Print a numbered heading."""
        self._chapters += 1
        self._console.print()
        self._print_line(f"{self._chapters}. {title}", "bold")

    def say(self, text: str, style: str = "") -> None:
        """Print a line of progress."""
        self._print_line(f"   {text}", style)

    def print_command(self, command: str) -> None:
        """Print a shell command."""
        self._print_line(f"   $ {command}", "cyan")

    def event(self, event: dict[str, Any], state: State) -> None:
        """Print a journal event if it is relevant to the demo."""
        if event["type"] == FactType.OBSERVED:
            self.say(f"{event['step']:24} lookup result: {event['body']['verdict']}")
        elif event["type"] in _TOLD:
            self.say(f"{event['step']:24} {event['type']:14} -> {state}")

    def write_event(self, event: dict[str, Any]) -> None:
        """Print a journal event if it says what became of a write."""
        if text := _WRITES.get(event["type"]):
            self.say(f"{event['step']:24} {text.format_map(event['body'] or {})}")

    def _print_line(self, text: str, style: str) -> None:
        self._console.print(Text(escape_invisible(text), style=style))


def replay_states(events: Sequence[dict[str, Any]]) -> list[State]:
    """Replay events through the transition table and return the command's state after each."""
    states: dict[str, State] = {}
    return [_apply_event(states, event) for event in events]


def _apply_event(states: dict[str, State], event: dict[str, Any]) -> State:
    name, kind = event["command_id"], event["type"]
    if name not in states:  # a root starts in RECEIVED, and its steps in AUTHORIZED
        states[name] = State.RECEIVED if kind == FactType.COMMAND_RECEIVED else State.AUTHORIZED
    if kind in Trigger.__members__:
        states[name] = next_state(states[name], Trigger(kind))
    return states[name]
