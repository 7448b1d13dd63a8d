"""Paths of programs that stay valid after this shell has ended."""

import os
import re

_PER_SESSION = re.compile(r"^/(run|var/run)/user/|/fnm_multishells/")


def lasting_folder(folder: str, runtime_folder: str = "") -> str:
    """Resolve the links in a folder that belongs to one login session or shell, such as fnm's.

    Other links stay, because package managers move them to each new version.
    """
    is_temporary = _PER_SESSION.search(folder) or (
        runtime_folder and folder.startswith(runtime_folder.rstrip("/") + "/")
    )
    return os.path.realpath(folder) if is_temporary else folder
