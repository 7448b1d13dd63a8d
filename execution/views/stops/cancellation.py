"""Says who cancelled a command and why. The reason is for people, so it is not part of an agent's status."""

import json

from execution.core.calls.batches import has_stopped_early
from execution.core.command import Command
from execution.core.events import FactType
from execution.core.principals import PERSON
from execution.core.stop_here import STOPPING
from execution.policy.restrictions import ITSELF
from execution.store.commands.journal import events_of_types
from execution.store.connection import Connection
from execution.text.invisible_chars import escape_invisible


def describe_cancellation(conn: Connection, root: Command) -> str:
    """Return, for example, `by ben: wrong customer`, or "" unless the command was cancelled with a reason."""
    if root.ending not in ("cancelled", STOPPING) and not has_stopped_early(root):
        return ""
    for event in events_of_types(conn, root.command_id, (FactType.CANCEL_REQUESTED,)):
        request = json.loads(event.body)
        if reason := escape_invisible(request.get("reason", "")):
            if request["by"] == ITSELF:
                return f"by Remit, because {reason}"
            return f"by {request['by'].removeprefix(PERSON)}: {reason}"
    return ""
