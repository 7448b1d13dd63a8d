"""Provides the source of each release, so that tests compare with what it really does."""

import subprocess

import pytest

from tests.conftest import unavailable
from tests.repo.tree import ROOT

PACKAGES = ("server", "capabilities", "execution", "adapters")
RELEASES = {
    "becd991": PACKAGES,
    "f4ef66b": (*PACKAGES, "remit"),
    "edee107": (*PACKAGES, "remit", "_remit"),
    "13fc39c": (*PACKAGES, "remit", "_remit"),
}


@pytest.fixture(scope="session", params=RELEASES)
def release(request, tmp_path_factory):
    """A folder with a release's packages, named after its commit. It is kept, with its compiled bytecode."""
    commit = request.param
    folder = tmp_path_factory.getbasetemp() / "releases" / commit
    if folder.exists():
        return folder
    archive = subprocess.run(["git", "archive", commit, *RELEASES[commit]], cwd=ROOT, capture_output=True)
    if archive.returncode:
        unavailable(f"commit {commit} is not in this clone; run `git fetch --unshallow`")
    folder.mkdir(parents=True)
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=folder, check=True)
    return folder
