"""Provides the source of each release, so that tests compare with what it really does."""

import json
import os
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

import pytest

from tests.repo.tree import ROOT
from tests.support.availability import unavailable
from tests.support.bytecode import borrow_bytecode
from tests.system.e2e.world import environment
from tests.testbeds.clients import cache

KEPT = cache().with_name("releases")
"""A commit never changes, so its source and bytecode serve every run on this machine."""
PACKAGES = ("server", "capabilities", "execution", "adapters")
RELEASES = {
    "becd991": PACKAGES,
    "f4ef66b": (*PACKAGES, "remit"),
    "edee107": (*PACKAGES, "remit", "_remit"),
    "13fc39c": (*PACKAGES, "remit", "_remit"),
    "fa0f3e57": (*PACKAGES, "remit", "_remit"),
    "3df89e54": (*PACKAGES, "remit", "_remit"),
    "01bb27b3": (*PACKAGES, "remit", "_remit"),
    "5bc3106b": (*PACKAGES, "remit", "_remit"),
    "0da69a13": (*PACKAGES, "remit", "_remit"),
    "339c33d7": (*PACKAGES, "remit", "_remit"),
    "22eabc42": (*PACKAGES, "remit", "_remit"),
    "2fd7ef6e": (*PACKAGES, "remit", "_remit"),
    "b2d8f313": (*PACKAGES, "remit", "_remit"),
    "d2c62a84": (*PACKAGES, "remit", "_remit"),
    "03cae0452": (*PACKAGES, "remit", "_remit"),
}


@pytest.fixture(scope="session", params=RELEASES)
def release(request):
    return unpacked(request.param)


def releases_since(commit):
    commits = list(RELEASES)
    return commits[commits.index(commit) :]


def run_with(source, script, *arguments, **options):
    """Run a script of this folder on the Remit in `source`. As a module, it is forked with that Remit imported."""
    command = [sys.executable, "-P", "-m", f"tests.upgrades.{script}", *arguments]
    variables = environment(PYTHONPATH=f"{source}{os.pathsep}{ROOT}")
    return subprocess.run(command, env=variables, capture_output=True, text=True, **options)


def printed_json(done):
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def unpacked(commit):
    """Return a folder with a release's packages, named after its commit."""
    folder = KEPT / commit
    if folder.exists():
        return folder
    archive = subprocess.run(["git", "archive", commit, *RELEASES[commit]], cwd=ROOT, capture_output=True)
    if archive.returncode:
        unavailable(f"commit {commit} is not in this clone; run `git fetch --unshallow`")
    KEPT.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=KEPT) as scratch:
        partial = Path(scratch, commit)
        partial.mkdir()
        subprocess.run(["tar", "-x"], input=archive.stdout, cwd=partial, check=True)
        borrow_bytecode(partial)
        with suppress(OSError):  # another process was faster
            partial.rename(folder)
    return folder
