"""Takes all roles from the people whose `until` has passed. `load_config` does this for every process."""

from typing import Final

from server.configuration.settings import Settings
from server.machine import SystemClock

NO_ACCESS: Final = {"roles": (), "intents": (), "use_systems": ()}
"""The keys of a person who cannot even log in."""


def without_ended_access(settings: Settings) -> Settings:
    """Return the settings as they apply now. They are the same object unless someone's access has newly ended."""
    ended = {
        name: person.model_copy(update=NO_ACCESS)
        for name, person in settings.operator.items()
        if person.until and not person.is_locked_out and person.limits.has_ended(SystemClock().now_ms() // 1000)
    }
    return settings.model_copy(update={"operator": settings.operator | ended}) if ended else settings
