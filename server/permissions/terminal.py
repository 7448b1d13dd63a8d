"""Decides who is shown a command for the terminal. Pages and alerts both ask here."""

from typing import Final

from server.configuration.end_dates import without_ended_access
from server.configuration.roles import OperatorRole
from server.configuration.settings import Settings

_ADMINISTERING: Final = frozenset({OperatorRole.ISSUE, OperatorRole.REPAIR})


def uses_terminal(settings: Settings, name: str) -> bool:
    """Whether the operator looks after Remit itself. The console has all that the other roles allow."""
    return not _ADMINISTERING.isdisjoint(settings.operator[name].roles)


def everyone_uses_terminal(settings: Settings) -> bool:
    """Whether every reader of an alert can run its commands. On a shared server, their laptops have no home."""
    if settings.team.is_shared:
        return False
    return not settings.console.link() or all(uses_terminal(settings, name) for name in settings.operator)


def terminal_users(settings: Settings) -> list[str]:
    """Return whom the others can ask."""
    current = without_ended_access(settings)
    active = (name for name, person in sorted(current.operator.items()) if not person.is_locked_out)
    return [name for name in active if uses_terminal(current, name)]
