"""Gives the tests a HOME of their own, because Remit creates homes and edits the settings of clients there."""

import os
import shutil
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Final

CLIENT_VARIABLES: Final = ("CLAUDE_CONFIG_DIR", "CODEX_HOME", "GEMINI_CLI_HOME", "XDG_CONFIG_HOME")
PERSONAL_HOME: Final = ".local/share/remit/home"
"""Where a new home with a real system is, below HOME."""
_SHARED: Final = (".cache", ".config/git", ".config/pip", ".config/uv", ".gitconfig", ".npm", ".npmrc", ".pyenv")
"""The caches and settings of the tools that tests run."""


def enter() -> Callable[[], None]:
    """Change the environment of this process and its children. Return the function that deletes the folder."""
    real = Path.home()
    folder = Path(tempfile.mkdtemp(prefix="remit-account-"))
    for name in _SHARED:
        if (real / name).exists():
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).symlink_to((real / name).resolve())
    for variable in (*CLIENT_VARIABLES, "XDG_DATA_HOME"):
        os.environ.pop(variable, None)
    os.environ.setdefault("XDG_CACHE_HOME", str(real / ".cache"))
    os.environ["HOME"] = str(folder)
    return lambda: shutil.rmtree(folder, ignore_errors=True)
