"""Programs written for an earlier release keep working."""

import hashlib
import importlib
import json
import os
import subprocess
import sys

import pytest

from _remit._moved import MOVED
from tests.compat.conftest import KEPT, RELEASES, printed_json, run_with, unpacked
from tests.compat.surface import outline_of
from tests.e2e.world import environment
from tests.repo.tree import ROOT

pytestmark = pytest.mark.xdist_group(__name__)
SHARED_POSITIONS = {
    "execution.admission.intake:Planner.identify": "tenant",
    "server.doctor:check_connectors": "catalog",
}
"""Releases had different parameters in one position, and the type tells them apart. See `test_released_calls.py`."""


def kept_outline(commit):
    """Parsing all releases takes half a minute, and the result changes only with `surface.py`."""
    release = unpacked(commit)
    version = hashlib.sha256((ROOT / "tests/compat/surface.py").read_bytes()).hexdigest()[:12]
    file = KEPT / f"{commit}-{version}.json"
    if not file.exists():
        partial = file.with_suffix(f".{os.getpid()}")
        partial.write_text(json.dumps(outline_of(release)))
        partial.replace(file)
    return json.loads(file.read_text())


@pytest.fixture(scope="session")
def outlines():
    return {commit: kept_outline(commit) for commit in RELEASES}


@pytest.fixture(scope="session")
def current_surfaces(outlines):
    """Today's interface under the names of each release. The process starts cold, because no import may warn."""
    command = [sys.executable, "-W", "error", ROOT / "tests/compat/surface.py"]
    wanted = json.dumps([*outlines.values()])
    done = subprocess.run(command, input=wanted, env=environment(), capture_output=True, text=True)
    return dict(zip(outlines, printed_json(done), strict=True))


@pytest.fixture(scope="module")
def surfaces(release, outlines, current_surfaces):
    (released,) = printed_json(run_with(release, "surface", input=json.dumps([outlines[release.name]])))
    return released, current_surfaces[release.name]


@pytest.mark.parametrize("kind", ["names", "codes", "fields", "routes", "flags"])
def test_released_public_interface_is_still_present(surfaces, kind):
    """`fields` covers the configuration keys and the arguments and results of the tools."""
    released, current = surfaces
    assert released[kind]
    missing = sorted(set(released[kind]) - set(current[kind]))
    assert not missing, "\n".join(missing)


def test_names_that_released_modules_imported_are_still_there(surfaces, release):
    """For each line `MODULE:NAME (IMPORT)` of a failure, list the import under `MODULE` in `_moved/imports.py`."""
    released, current = (set(surface["imports"]) for surface in surfaces)
    assert released
    is_promised = (release / "_remit").exists()  # from 0.2.0 on
    missing = sorted(released - current) if is_promised else []
    assert not missing, "\n".join(missing)


def incompatibilities(old, new, shared):
    for name, parameter in old.items():
        if name not in new:
            yield f"{name} was removed"
        elif name != shared and parameter["position"] not in (None, new[name]["position"]):
            yield f"{name} changed position"
    for name, parameter in new.items():
        if parameter["required"] and not old.get(name, {}).get("required"):
            yield f"{name} became required"


def test_released_calls_still_match_their_signatures(surfaces):
    """This covers private definitions that a public module imports, because programs can import them from there."""
    released, current = (surface["names"] for surface in surfaces)
    broken = [
        f"{name}: {problem}"
        for name in sorted(released.keys() & current.keys())
        for problem in incompatibilities(released[name], current[name], SHARED_POSITIONS.get(name))
    ]
    assert not broken, "\n".join(broken)


def test_old_and_new_import_paths_give_the_same_module():
    for old, new in MOVED.items():
        assert importlib.import_module(old) is importlib.import_module(new)


def test_no_module_reuses_an_old_path():
    paths = [ROOT / old.replace(".", "/") for old in MOVED]
    assert [path for path in paths if path.with_suffix(".py").exists() or (path / "__init__.py").exists()] == []
