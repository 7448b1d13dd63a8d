"""An underscore on a function or constant means "this file only". On a module, it only means "not public API"."""

import ast

import pytest

from tests.repo.tree import PRODUCT, modules, nodes

pytestmark = pytest.mark.xdist_group("source")
IMPORTS_MAX = 91
"""Older code breaks the rule this often. Lower the number when you correct some of it."""


def private_imports(walked, known_modules):
    for node in walked:
        if isinstance(node, ast.ImportFrom) and (node.module or "").partition(".")[0] in PRODUCT:
            names = (f"{node.module}.{alias.name}" for alias in node.names if alias.name.startswith("_"))
            yield from (name for name in names if name not in known_modules)


def test_functions_are_counted_and_modules_are_not():
    tree = ast.parse("from server import _wakeups\nfrom server.app import MIB, _check\nfrom os import _exit")
    assert list(private_imports(ast.walk(tree), {"server._wakeups"})) == ["server.app._check"]


def test_imports_of_underscored_names_from_other_files_do_not_grow():
    paths = modules(*PRODUCT)
    known_modules = {path.removesuffix(".py").removesuffix("/__init__").replace("/", ".") for path in paths}
    found = [f"{path}: {name}" for path in paths for name in private_imports(nodes(path), known_modules)]
    assert len(found) <= IMPORTS_MAX, "Move the name to a module that starts with an underscore:\n" + "\n".join(found)
