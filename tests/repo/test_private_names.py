"""An underscore on a function or constant means "this file only"."""

import ast

import pytest

from tests.repo.tree import PRODUCT, modules, nodes

pytestmark = pytest.mark.xdist_group("source")
IMPORTS_MAX = 91
"""Older code breaks the rule this often. Lower the number when you correct some of it."""


def private_imports(walked):
    for node in walked:
        if isinstance(node, ast.ImportFrom) and (node.module or "").partition(".")[0] in PRODUCT:
            yield from (f"{node.module}.{alias.name}" for alias in node.names if alias.name.startswith("_"))


def test_only_remits_own_names_are_counted():
    tree = ast.parse("from server.app import MIB, _check\nfrom os import _exit")
    assert list(private_imports(ast.walk(tree))) == ["server.app._check"]


def test_imports_of_underscored_names_from_other_files_do_not_grow():
    paths = modules(*PRODUCT)
    found = [f"{path}: {name}" for path in paths for name in private_imports(nodes(path))]
    assert len(found) <= IMPORTS_MAX, "Remove the underscore from a name that other files use:\n" + "\n".join(found)
