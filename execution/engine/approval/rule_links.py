"""Follows symbolic links for a server on the worker's own machine, so that none leads a call out of a rule's folder."""

import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from execution.policy.approval_rules import RuleTerms
from execution.policy.rule_folders import is_same_name, is_under


def link_mismatch(terms: RuleTerms, subject: Mapping[str, Any]) -> str | None:
    """Return why a request that is inside the rule's folders by its spelling is outside them on disk, or None."""
    for name, folders in terms.under.items():
        paths = [each for each in terms.folder_values(subject, name) if each.startswith("/")]
        if not all(_stays_inside(path, folders) for path in paths):
            return f"a symbolic link leads {name} out of its folder, or to a hidden file"
    return None


def _stays_inside(path: str, folders: Sequence[str]) -> bool:
    real_path = _resolved(path)
    for folder in (each for each in folders if each.startswith("/")):
        real_folder = _resolved(folder)
        # Only what is below the folder is judged, because the folder's real name can be one that no rule could have.
        if real_path.is_relative_to(real_folder) and is_under(f"/{real_path.relative_to(real_folder)}", "/"):
            return True
    return False


def _resolved(path: str) -> Path:
    found = Path("/")
    for name in Path(path).parts[1:]:
        found = Path(os.path.realpath(_entry(found, name)))
    return found


def _entry(folder: Path, name: str) -> Path:
    """A server may trim a name, or find it in another Unicode form."""
    is_plain = name.isascii() and name[0].isalnum() and name[-1].isalnum()
    if not is_plain and not os.path.lexists(folder / name):
        with suppress(OSError):
            return next((each for each in folder.iterdir() if is_same_name(each.name, name)), folder / name)
    return folder / name
