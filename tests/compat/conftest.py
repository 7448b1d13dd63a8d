"""Provides the source of the last release, so that tests compare with what it really does."""

import subprocess

import pytest

from tests.conftest import unavailable
from tests.repo.tree import ROOT

RELEASE = "becd991"
PACKAGES = ("server", "capabilities", "execution", "adapters")


@pytest.fixture(scope="session")
def release(tmp_path_factory):
    archive = subprocess.run(["git", "archive", RELEASE, *PACKAGES], cwd=ROOT, capture_output=True)
    if archive.returncode:
        unavailable(f"commit {RELEASE} is not in this clone; run `git fetch --unshallow`")
    folder = tmp_path_factory.mktemp("release")
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=folder, check=True)
    return folder
