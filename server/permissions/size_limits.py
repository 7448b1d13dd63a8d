"""Tells workers which changes currently need two approvers."""

from collections.abc import Mapping
from contextlib import suppress

from execution.policy.size_limits import SizeLimit
from server.configuration.loader import Config, ConfigError
from server.permissions.reloading import ReloadedSettings


class ConfiguredSizeLimits:
    """Follows `[team] two_approvers` without a restart."""

    def __init__(self, config: Config) -> None:
        self._settings = ReloadedSettings(config)
        self._started = config.settings  # the worker keeps the intents with which it has started

    def current(self) -> Mapping[str, SizeLimit]:
        """Return the limits by system. While remit.toml is invalid, the last valid ones apply."""
        with suppress(ConfigError):  # the reloading of the operators reports it
            self._settings.current()
        sections = self._settings.last_valid.team.two_approvers
        limits = {}
        for system, section in sections.items():
            counted = self._started.site_intents(system) | self._started.companions(system)
            limits[system] = SizeLimit(**section.model_dump(), site_intents=counted)
        return limits
