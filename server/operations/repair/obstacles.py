"""Finds what would make admission refuse any undo or withdrawal of a command, so that no page offers one."""

from dataclasses import dataclass

from _remit.error_codes import ErrorCode
from execution.admission.history import load_object_history
from execution.admission.precedence import next_version, superseded_commands
from execution.core.calls.undo import NO_LONGER_CONFIGURED
from execution.core.command import Command
from execution.proposal import IntakeRefused
from execution.store.access import authority
from execution.store.connection import Connection
from server.runtime.installation import Installation


@dataclass(frozen=True, slots=True)
class Obstacle:
    """A sentence, and the unfinished command that it is about, if there is one."""

    text: str
    command_id: str = ""


def obstacle_to_change(at: Installation, conn: Connection, root: Command) -> Obstacle | None:
    """Return why nothing can be proposed now for the command's object, other than a freeze."""
    settings = at.config.settings
    if not root.saga_kind.writes_article:
        section = settings.intent.get(root.object_kind)
        return Obstacle(NO_LONGER_CONFIGURED) if section and root.site not in section.places() else None
    definition = at.catalog.find_or_newest(root.command_type, root.definition_version)
    if definition is None or root.site not in settings.site:
        return Obstacle("Its site is no longer configured.")
    history = load_object_history(conn, root.tenant, root.workflow_id)
    version = next_version(conn, root.tenant, root.workflow_id)
    try:
        superseded_commands(history, at.catalog.intents[definition.intent], version, at.catalog)
    except IntakeRefused as refused:
        what = "A withdrawal" if refused.code == ErrorCode.WITHDRAWAL_UNDER_WAY else "A change"
        return Obstacle(f"{what} of this article has not finished yet.", history.unfinished[-1].command_id)
    return None


def is_frozen(conn: Connection, root: Command) -> bool:
    """Whether a freeze refuses new proposals for the command's site."""
    freezes = (authority.FROZEN_ALL, f"freeze:tenant:{root.tenant}", f"freeze:site:{root.site}")
    return bool(authority.restricted_scopes(conn, freezes))
