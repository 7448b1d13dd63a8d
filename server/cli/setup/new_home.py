"""Keeps the keys of a real system out of sandboxes and projects, which people delete, archive and give to agents."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from _remit.error_codes import ErrorCode
from server.cli.output import Output
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.configuration.loader import Config


def home_for_real_system(option: Path | None, is_set_up: Callable[[Config], bool] = lambda _: False) -> Path:
    """Return the home that gets a real system, which may not exist yet. Raises CommandFailed, ConfigError.

    `is_set_up` says whether a home has that system already. It can then be set up again, even in a sandbox.
    """
    from server.configuration import loader

    home = loader.existing_home(option)
    if option or loader.environment_variable(loader.HOME_VARIABLE):
        return home
    if not os.path.lexists(home) and loader.personal_home() is None:
        problem = "HOME is not set, so there is no default folder for a new home."
        raise CommandFailed(ErrorCode.USAGE, problem, "Name one with --home DIR.", ExitCode.USAGE)
    if os.path.exists(home / loader.CONFIG_NAME):
        config = loader.load_config(home)
        if config.settings.sandbox.start and not is_set_up(config):
            problem = f"The home {home} is a sandbox, so a real system is not added to it."
            fix = (
                "If you have only tried Remit with it, stop it, delete that folder, and run this again. "
                "Otherwise name a home with --home DIR: a new folder outside your projects, or this one."
            )
            raise CommandFailed("home_is_sandbox", problem, fix, ExitCode.USAGE)
    return home


def warn_if_in_checkout(home: Path) -> None:
    """Say on stderr what would destroy a home that was just created for a real system."""
    from server.configuration.checkouts import checkout_around

    if checkout := checkout_around(home):
        Output(as_json=False).note(
            f"Warning: the new home {home} is inside the Git checkout {checkout}. Git ignores it, so `git clean -dx` "
            "or deleting the checkout destroys its keys, passwords and history. To keep it elsewhere, move the folder "
            "and run `remit confirm-move --home FOLDER`."
        )
