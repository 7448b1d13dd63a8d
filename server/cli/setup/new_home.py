"""Keeps a new home out of Git checkouts, where `git clean` or deleting the clone would destroy it."""

from __future__ import annotations

import os
from pathlib import Path

from server.cli.output import Output, on_terminal


def home_for_wrap(option: Path | None, output: Output) -> Path | None:
    """Return the user's data folder if a person's first home would be in a checkout, and otherwise `option`.

    Scripts rely on ./remit-home, so they keep it and get a warning.
    """
    from server.configuration.loader import HOME_VARIABLE, environment_variable, existing_home, folder_from_environment

    if option or environment_variable(HOME_VARIABLE) or output.as_json or not on_terminal():
        return option
    default = existing_home(None)
    _warn_if_sandbox_elsewhere(default, output)
    if os.path.lexists(default) or _checkout_around(default) is None:
        return None
    try:
        data = folder_from_environment("XDG_DATA_HOME") or Path.home() / ".local/share"
    except RuntimeError:  # the account has no home directory
        return None
    home = data / "remit/home"
    output.note(f"This folder is in a Git checkout, so Remit keeps its keys and history in {home}.")
    return home


def _warn_if_sandbox_elsewhere(home: Path, output: Output) -> None:
    """People delete a sandbox when they have tried it, and would lose a real system's keys and history with it."""
    from server.configuration.loader import CONFIG_NAME, HOME_DEFAULT, find_home, load_config

    if home != find_home(None) and (home / CONFIG_NAME).exists() and load_config(home).settings.sandbox.start:
        output.note(
            f"Warning: this adds to the sandbox in {home}, your only home. "
            f"To keep a real system apart from it, stop and run this with `--home {HOME_DEFAULT}`."
        )


def warn_if_in_checkout(home: Path) -> None:
    """Say on stderr what would destroy a home that was just created."""
    if checkout := _checkout_around(home):
        Output(as_json=False).note(
            f"Warning: the new home {home} is inside the Git checkout {checkout}. Git ignores it, so `git clean -dx` "
            "or deleting the checkout destroys its keys, passwords and history. To keep it elsewhere, move the folder "
            "and run `remit confirm-move --home FOLDER`."
        )


def _checkout_around(home: Path) -> Path | None:
    """Return the nearest folder above with a `.git`, which is a file in a worktree."""
    return next((folder for folder in home.resolve().parents if os.path.exists(folder / ".git")), None)
