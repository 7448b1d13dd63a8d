"""The external objects that a command changes, by which Remit relates commands that have different keys.

A root's parameters hold their hashes outside the frozen plan, so no signature or key depends on them.
"""

import hashlib
from collections.abc import Sequence
from typing import Final

from execution.core.command import Command, parse_params
from execution.core.events import canonical

OBJECTS: Final = "objects"
PATH_MARK: Final = "path--"
_TITLE: Final = "title--"


def object_hash(*names: object) -> str:
    """Return what the journal stores for the object with these names."""
    return f"object--{_digest(names)}"


def title_hash(*names: object) -> str:
    """Return a substitute for a call whose object is unknown. It suggests the same object, but does not prove it."""
    return f"{_TITLE}{_digest(names)}"


def is_title_hash(stored: str) -> bool:
    """Whether `title_hash` made it."""
    return stored.startswith(_TITLE)


def stored_objects(root: Command) -> tuple[str, ...]:
    """Return the hashes that admission stored with the command."""
    return tuple(each for each in _stored(root) if not each.startswith(PATH_MARK))


def stored_paths(root: Command) -> tuple[str, ...]:
    """Return the marks of the paths that a call names, or all calls of a plan (`file_paths`)."""
    return tuple(each for each in _stored(root) if each.startswith(PATH_MARK))


def _stored(root: Command) -> Sequence[str]:
    return parse_params(root.params).get(OBJECTS, ()) if root.params else ()


def objects_of(root: Command) -> set[str]:
    """Return the stored hashes, with those of the command's business object and of its declared target."""
    return {*stored_objects(root), object_hash(root.workflow_id), *filter(None, [root.external_resource_id])}


def _digest(names: object) -> str:
    return hashlib.sha256(canonical(names).encode()).hexdigest()[:20]
