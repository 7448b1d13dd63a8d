"""Follows changes of remit.toml in a running process."""

from capabilities.file_cache import file_stamp
from server.configuration.end_dates import without_ended_access
from server.configuration.loader import CONFIG_NAME, Config, ConfigError, load_config
from server.configuration.removed_people import remembered, without_removed
from server.configuration.settings import Settings


def with_current_people(config: Config) -> Settings:
    """Return the settings that a process started with, but with the people that remit.toml has now if it is valid."""
    try:
        people = load_config(config.home).settings.operator
    except ConfigError:
        return config.settings
    return config.settings.model_copy(update={"operator": people})


class ReloadedSettings:
    """A home's settings. `last_valid` is the last version that loaded, and `stamp` identifies the last one seen."""

    def __init__(self, config: Config) -> None:
        self._home = config.home
        self._loaded_stamp: tuple[int, ...] | None = None  # the file may have changed since `config` was loaded
        self._removed = remembered(config.home)
        self.stamp: tuple[int, ...] | None = None
        self.last_valid = config.settings

    def current(self, *, force: bool = False) -> Settings:
        """Reload the file if it has changed. Raises ConfigError, and then tries again on the next call."""
        if (removed := remembered(self._home)) is not self._removed:
            self.last_valid = without_removed(self.last_valid, self._home)  # this holds even if the file is invalid
            self._removed = removed
            self._loaded_stamp = None
        self.last_valid = without_ended_access(self.last_valid)
        stamp = self.stamp = file_stamp(self._home / CONFIG_NAME)
        if force or stamp != self._loaded_stamp:
            self.last_valid = load_config(self._home).settings
            self._loaded_stamp = stamp
        return self.last_valid
