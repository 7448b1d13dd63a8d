"""Packages stay small and say what they are for, and their tests are found under the same name."""

import ast
from collections import Counter
from pathlib import PurePosixPath

import pytest

from tests.repo.tree import PRODUCT, modules, parsed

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


def test_files_in_private_packages_have_plain_names():
    private = [PurePosixPath(path) for path in modules(*PRODUCT) if "/_" in f"/{folder_of(path)}"]
    assert private
    assert [str(path) for path in private if path.name.startswith("_") and not path.name.startswith("__")] == []


def test_folders_of_package_tests_are_named_after_a_package():
    expected = {f"tests/{folder}".replace("/_", "/") for folder in packages()}
    mirrored = {folder_of(path) for path in modules("tests") if path.split("/")[1] in PRODUCT}
    assert mirrored
    assert sorted(mirrored - expected) == []
