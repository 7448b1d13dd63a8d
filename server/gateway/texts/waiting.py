"""What a model must be told about an unfinished command: the link that the user needs, and whether and how to wait."""

from collections import OrderedDict
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from execution.proposal import CommandView

WAITS_MAX: Final = 10
"""How often a model is asked to wait for one command before it ends its turn."""
LINKS_KEPT_MAX: Final = 4_096
UNATTENDED_WAIT_S: Final = 3
"""How long a bot's `until="done"` holds a call by default. OpenAI Agents abandons a tool call after 5 seconds."""
_UNATTENDED_WAITS_MAX: Final = 3
"""Frameworks end a run with an error after about ten turns."""
_END_RUN: Final = "Do not wait or propose it again. Report `say_to_user` and finish. It continues without you."
_WAIT: Final = 'To wait, call query_command_status with until="done" and attempt={attempt}.'
_SHOW_AND_WAIT: Final = 'Report `say_to_user`. If a user is present, wait with query_command_status until="done".'


class ContinueAsTask(Exception):
    """Tells a transport that offers tasks to go on with the wait as a task."""

    def __init__(self, command_id: str) -> None:
        super().__init__(command_id)
        self.command_id = command_id


class DeliveredLinks:
    """The console links that each agent has received.

    A wait must not begin while the user has no link to approve on. This is kept only in memory: after a restart, or on
    another gateway, a wait returns early once more.
    """

    def __init__(self) -> None:
        self._links: OrderedDict[tuple[str, str], None] = OrderedDict()

    def add(self, agent: str, url: str | None) -> None:
        """Record that a result with this link goes to the agent."""
        if url is None:
            return
        self._links[agent, url] = None
        self._links.move_to_end((agent, url))
        if len(self._links) > LINKS_KEPT_MAX:
            self._links.popitem(last=False)

    def is_new(self, agent: str, url: str | None) -> bool:
        """Whether there is a link that the agent has not received."""
        return url is not None and (agent, url) not in self._links


def is_before_approval(view: CommandView) -> bool:
    """Whether the command is still being prepared, so that its link is yet to come."""
    return view.approval.state == "NOT_REQUESTED"


def next_step(view: CommandView, waits: int, *, is_unattended: bool) -> str:
    """Say how to go on after that many waits. Most frameworks do not give a model the server's instructions."""
    needs_person = view.next_action == "tell_user"
    if is_unattended and (needs_person or waits >= _UNATTENDED_WAITS_MAX):
        return _END_RUN
    if waits > 0:
        return next_wait_advice(waits)
    return _SHOW_AND_WAIT if needs_person else _WAIT.format(attempt=1)


def next_wait_advice(attempt: int | None) -> str:
    """Say how to go on after a wait. Each call differs, because Gemini CLI and opencode stop at identical calls."""
    following = (attempt or 1) + 1
    if following > WAITS_MAX:
        return "Stop waiting. Tell the user `say_to_user` and end your turn. The command continues without you."
    return _WAIT.format(attempt=following)
