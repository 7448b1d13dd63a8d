"""The former names of definitions resolve to the current ones."""

import ast
import pickle
import subprocess
import sys
from enum import Enum
from importlib import import_module
from pathlib import Path

import pytest

from _remit._moved import MOVED, RENAMED, definitions
from execution.bus import fair_queue
from execution.core import kinds
from execution.store._approvals import pending
from tests.repo.tree import ROOT


def test_every_former_name_gives_the_current_definition():
    assert not RENAMED.keys() & MOVED.keys()
    for path, renamed in RENAMED.items():
        module = import_module(path)
        for old, location in renamed.items():
            class_name, _, old_name = old.rpartition(".")
            other_path, _, new_name = location.rpartition(":")
            owner = getattr(module, class_name) if class_name else module
            origin = import_module(other_path) if other_path else owner
            assert getattr(owner, old_name) == (getattr(origin, new_name) if new_name else origin)


def bound_names(body, prefix=""):
    for node in body:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            yield prefix + node.name
        if isinstance(node, ast.ClassDef):
            yield from bound_names(node.body, f"{node.name}.")
        elif isinstance(node, ast.Import | ast.ImportFrom):
            yield from (alias.asname or alias.name for alias in node.names)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            yield from (prefix + target.id for target in targets if isinstance(target, ast.Name))


def test_no_module_reuses_a_former_name():
    """The alias would replace the module's own definition. Importing a former import again does no harm."""
    renamed = definitions.RENAMED
    trees = {path: ast.parse(Path(import_module(path).__file__).read_text()) for path in renamed}
    assert [f"{path}:{name}" for path in trees for name in bound_names(trees[path].body) if name in renamed[path]] == []


@pytest.mark.parametrize(
    ("path", "name", "expected"),
    [
        ("execution.rotation", "Rotation", fair_queue.FairQueue),
        ("execution.bus.fair_queue", "Rotation", fair_queue.FairQueue),
        ("execution.admission.history", "LIVE", kinds.ARTICLE_LIVE),
        ("server.processes", "Path", Path),
        ("server.console.pending", "questions", pending),
    ],
)
def test_star_imports_and_old_pickles_find_former_names(path, name, expected):
    imported = {}
    exec(f"from {path} import *", imported)
    assert imported[name] is expected
    assert pickle.loads(f"c{path}\n{name}\n.".encode()) is expected


def test_a_subclass_overrides_a_renamed_method_under_either_name():
    methods = [
        (getattr(import_module(path), old.partition(".")[0]), old.partition(".")[2], new)
        for path, renamed in RENAMED.items()
        for old, new in renamed.items()
        if "." in old and ":" not in new
    ]
    extensible = [method for method in methods if not issubclass(method[0], Enum)]
    assert len(extensible) > 100
    for owner, old, new in extensible:
        for name in (old, new):
            subclass = type(owner)("Custom", (owner,), {"__module__": __name__, name: bound_names})
            assert getattr(subclass, old) is getattr(subclass, new) is bound_names, (owner, name)


def test_unknown_name_raises_attribute_error():
    with pytest.raises(AttributeError, match="misspelled"):
        _ = import_module("execution.admission.history").misspelled


def test_definition_that_moved_elsewhere_is_imported_on_first_use():
    script = (
        "import sys, execution.admission.new_saga as module\n"
        "before = set(sys.modules)\n"
        "print(module.Judged.__module__ in before)"
    )
    done = subprocess.run([sys.executable, "-c", script], cwd=ROOT, capture_output=True, text=True)
    assert done.stdout == "False\n", done.stderr
