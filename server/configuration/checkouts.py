"""Finds the Git work tree that a path is in."""

import os
from pathlib import Path


def checkout_around(path: Path) -> Path | None:
    """Return the nearest folder above with a `.git`, which is a file in a worktree."""
    return next((folder for folder in path.resolve().parents if os.path.exists(folder / ".git")), None)
