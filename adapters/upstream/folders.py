"""Checks the folder in which a server's program runs."""

import os
from pathlib import Path


def folder_problem(folder: Path) -> str:
    """Say why a program cannot run in the folder, as in "does not exist". Return nothing if it can."""
    try:
        os.stat(os.path.join(folder, "."))  # looking up "." needs the permission to enter the folder itself
    except FileNotFoundError, NotADirectoryError:
        return "does not exist"
    except OSError as error:
        return f"cannot be entered by this account ({error.strerror})"
    return ""
