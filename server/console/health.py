"""The health of each connected system, as far as workers have recorded it. The console cannot contact the systems."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache, partial
from typing import Final

from execution.core.command import Command
from execution.core.decisions.outage import Pause
from execution.core.states import State
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.fleet import pauses
from execution.store.objects.search import latest_writes
from execution.views.outages import system_of
from server.jobs.alerts.outages import SystemOutage, current_outages
from server.operations.access.freezes import intents_using
from server.runtime.installation import Installation

RECENT_COMMANDS: Final = 200


@dataclass(frozen=True, slots=True)
class SystemHealth:
    """One system, such as `wordpress/blog`. `label` also has the intents by which people know it."""

    name: str
    label: str
    outage: SystemOutage | None
    pause: Pause | None
    last_write: Command | None

    @property
    def badge(self) -> tuple[str, str]:
        """The label and CSS class of its condition."""
        if self.outage:
            return "unavailable", "bad"
        if self.pause:
            return "paused", "ask"
        if self.last_write is None:
            return "no recent writes", "quiet"
        return ("healthy", "good") if self.last_write.state is State.SUCCESS else ("error on last write", "ask")


def systems_health(at: Installation, now_ms: int, conn: Connection) -> list[SystemHealth]:
    """Return the configured and recently used systems, unavailable ones first."""
    outages = {outage.system: outage for outage in current_outages(at.catalog, now_ms, conn)}
    paused, load = pauses.active_pauses(conn, now_ms), cache(partial(registry.load_saga, conn))
    written: dict[str, Command] = {}
    # A step that its last check stopped has sent nothing.
    sent = (row for row in latest_writes(conn, at.tenant, RECENT_COMMANDS) if row.last_attempt_at_ms is not None)
    for row in sorted(sent, key=lambda row: row.last_attempt_at_ms or 0):
        saga = load(row.root_id)
        if definition := at.catalog.find(saga.root.command_type, saga.root.definition_version):
            written[system_of(saga, definition, row)] = row
    names = sorted(
        {*_configured_systems(at), *outages, *paused, *written}, key=lambda name: (name not in outages, name)
    )
    return [
        SystemHealth(name, _label(at, name), outages.get(name), paused.get(name), written.get(name)) for name in names
    ]


def _label(at: Installation, name: str) -> str:
    users = intents_using(at, name.partition("/")[0])
    return f"{', '.join(users)} (system {name})" if users else name


def _configured_systems(at: Installation) -> Iterator[str]:
    settings = at.config.settings
    yield from (f"wordpress/{name}" for name in settings.site)
    yield from (f"services/{name}" for name in settings.service)
    yield from ("cloudflare" for site in settings.site.values() if site.cloudflare)
    yield from (f"webhook/{name}" for name, target in settings.notify.items() if target.is_webhook)
    yield from (name for name in ("github", "publications", "monitoring", "mail") if getattr(settings, name))
    for intent in at.catalog.intents.values():
        if section := settings.intent.get(intent.object_kind):
            yield from (
                action.throttled_as(place) for action in intent.definition.actions for place in section.places()
            )
