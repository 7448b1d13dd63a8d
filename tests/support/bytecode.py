"""Saves a copy of Remit the ten seconds of compiling itself."""

import shutil
from importlib.util import cache_from_source
from pathlib import Path

from tests.repo.tree import ROOT


def borrow_bytecode(folder):
    """Give each module under `folder` the bytecode of this tree's module, if both have the same path and text."""
    for module in folder.rglob("*.py"):
        twin = ROOT / module.relative_to(folder)
        compiled = Path(cache_from_source(twin))
        if compiled.exists() and twin.exists() and twin.read_bytes() == module.read_bytes():
            target = Path(cache_from_source(module))
            target.parent.mkdir(exist_ok=True)
            shutil.copy(compiled, target)
            shutil.copystat(twin, module)  # Python compares the time of the source with the one in the bytecode
