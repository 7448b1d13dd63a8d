"""Keeps the sandbox's short timing bounds from applying to real systems.

`remit init` writes bounds that hold only for the local fake servers. If they stayed in force after a section was
pointed at a real system, Remit would resend a write that can still land, and create a duplicate. They are therefore
replaced by the defaults when the configuration is loaded, and `remit doctor` lists the lines to delete.
"""

from typing import Any, Final
from urllib.parse import urlsplit

from _remit.urls import LOOPBACK
from server.configuration.listeners import ConfigSection
from server.configuration.settings import MailSection, SandboxSection, Settings, TimeBoundedSection

SANDBOX_SOURCE: Final = "the sandbox "
"""How every generated `max_run_source` and `incomplete_source` begins."""
SANDBOX_VALUES: Final = {"transit_s": 1, "stale_s": 0, "clock_s": 0.5, "pause_s": 1, "within_s": 2}
MATCHES_MIN: Final = 3
"""These values have no source. One or two may have been chosen deliberately; this many are the generated block."""


def is_sandbox(section: TimeBoundedSection, sandbox: SandboxSection) -> bool:
    """Return whether a section points at this home's sandbox."""
    if isinstance(section, MailSection):
        return section.host in LOOPBACK and _is_sandbox_port(section.port, sandbox.smtp_port, sandbox)
    try:
        url = urlsplit(getattr(section, "url", None) or "")
        if url.scheme == "sqlite":
            return "/sandbox/" in url.path
        return url.hostname in LOOPBACK and _is_sandbox_port(url.port, sandbox.http_port, sandbox)
    except ValueError:
        return False


def time_scale_of(settings: Settings, section: TimeBoundedSection) -> float:
    """Return the factor for a section's timing bounds. `[engine] time_scale` speeds up only the sandbox."""
    return settings.engine.time_scale if is_sandbox(section, settings.sandbox) else 1.0


def without_sandbox_timings(settings: Settings) -> tuple[Settings, dict[str, tuple[str, ...]]]:
    """Return the settings with leftover sandbox timings reset, and the keys that were reset in each section."""
    ignored: dict[str, tuple[str, ...]] = {}

    def reset_sandbox_timings(value: Any, *path: str) -> Any:
        if isinstance(value, dict):
            return {name: reset_sandbox_timings(item, *path, name) for name, item in value.items()}
        if not isinstance(value, ConfigSection):
            return value
        update = {
            name: reset_sandbox_timings(getattr(value, name), *path, name) for name in sorted(value.model_fields_set)
        }
        if (
            isinstance(value, TimeBoundedSection)
            and not is_sandbox(value, settings.sandbox)
            and (keys := _leftover_timing_keys(value))
        ):
            ignored[".".join(path)] = keys
            update |= {key: type(value).model_fields[key].default for key in keys}
        return value.model_copy(update=update)

    return reset_sandbox_timings(settings), ignored


def _is_sandbox_port(port: int | None, configured: int, sandbox: SandboxSection) -> bool:
    return port == configured if configured else sandbox.start


def _leftover_timing_keys(section: TimeBoundedSection) -> tuple[str, ...]:
    limits = [key for key in ("max_run", "incomplete") if getattr(section, f"{key}_source").startswith(SANDBOX_SOURCE)]
    values = [key for key, value in SANDBOX_VALUES.items() if getattr(section, key, None) == value]
    sourced = (f"{key}_{ending}" for key in limits for ending in ("s", "source"))
    return (*sourced, *(values if len(values) >= MATCHES_MIN else ()))
