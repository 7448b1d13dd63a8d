"""Packages stay small and say what they are for, and their tests are found under the same name.

Tests share code through fixtures and `tests/support`.
"""

import ast
import re
from collections import Counter
from pathlib import PurePosixPath

import pytest

from tests.repo.tree import PRODUCT, modules, nodes, parsed

pytestmark = pytest.mark.xdist_group("source")
FOLDER_MODULES_MAX = 45


def folder_of(path):
    return str(PurePosixPath(path).parent)


def packages():
    return sorted({folder_of(path) for path in modules(*PRODUCT)})


def test_no_folder_exceeds_the_module_limit():
    sizes = Counter(map(folder_of, modules(*PRODUCT)))
    assert {folder: size for folder, size in sizes.items() if size > FOLDER_MODULES_MAX} == {}


def test_every_package_says_what_it_is_for():
    assert [folder for folder in packages() if not ast.get_docstring(parsed(f"{folder}/__init__.py"))] == []


def test_no_module_or_package_starts_with_an_underscore():
    """`_remit` and the modules of `remit` have one, because users import from the same places."""
    paths = [path for path in modules(*PRODUCT) if not path.startswith("remit/")]
    assert [path for path in paths if re.search("/_(?!_)", path)] == []


def test_folders_of_package_tests_are_named_after_a_package():
    expected = {f"tests/{folder}" for folder in packages()}
    mirrored = {folder_of(path) for path in modules("tests") if path.split("/")[1] in PRODUCT}
    assert mirrored
    assert sorted(mirrored - expected) == []


def imports_a_test_file(node):
    if not isinstance(node, ast.Import | ast.ImportFrom):
        return False
    package = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
    names = [package + alias.name for alias in node.names]
    return any(name.startswith("tests.") and ".test_" in name for name in names)


@pytest.mark.parametrize(
    "source",
    [
        "import tests.system.e2e.test_a",
        "from tests.system.e2e import world, test_a as a",
        "from tests.system.e2e.test_a import b",
    ],
)
def test_every_form_of_importing_a_test_file_is_detected(source):
    assert imports_a_test_file(ast.parse(source).body[0])


def test_nothing_imports_a_test_file():
    imports = [
        f"{path}:{node.lineno}" for path in modules("tests") for node in nodes(path) if imports_a_test_file(node)
    ]
    assert imports == [], "Move what is shared to tests/support or to a conftest.py."


def test_no_helper_is_at_the_top_of_the_tests_folder():
    top_level = [path for path in modules("tests") if folder_of(path) == "tests"]
    assert top_level == ["tests/__init__.py", "tests/conftest.py"]
