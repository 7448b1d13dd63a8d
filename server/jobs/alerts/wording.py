"""Words an alert for the people on a notification list, who may read it on a phone."""

from dataclasses import replace
from datetime import UTC, datetime, tzinfo

from execution.ports.alerts import Alert
from execution.text.phrases import ForAdministrator, marking_terminal_steps, parts_of
from execution.text.timestamps import replace_utc_times
from server.configuration.settings import Settings
from server.jobs.alerts.reminder_times import home_zone
from server.permissions.terminal import everyone_uses_terminal


def worded_for_readers(alert: Alert, settings: Settings) -> Alert:
    """Put its times in the home's zone. Unless all can run a command, say whom it is for."""
    zone = home_zone(settings)

    def with_local_times(text: str) -> str:
        return replace_utc_times(text, lambda at_ms: local_time(at_ms, zone))

    lines = alert.lines if everyone_uses_terminal(settings) else map(_with_addressed_steps, alert.lines)
    return replace(alert, summary=with_local_times(alert.summary), lines=tuple(map(with_local_times, lines)))


def local_time(at_ms: int, zone: tzinfo | None) -> str:
    """Return, for example, `Monday 2030-02-04 at 02:00 CET`."""
    return datetime.fromtimestamp(at_ms // 1000, UTC).astimezone(zone).strftime("%A %Y-%m-%d at %H:%M %Z")


def _with_addressed_steps(line: str) -> str:
    """Nothing is left out, because the administrators read the same message."""
    parts = parts_of(marking_terminal_steps(line))
    for position, part in enumerate(parts):
        if isinstance(part, ForAdministrator) and "administrator" not in part:
            return "".join((*parts[:position], "For an administrator: ", *parts[position:]))
    return line
