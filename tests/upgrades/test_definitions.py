"""A command finishes on the definition that it started with, so a released definition must not change."""

import json

import pytest

from tests.repo.tree import ROOT
from tests.support.releases import ReleasedHome, add_documented_refund, changes, definitions_of, wrap_with
from tests.testbeds.tools_mcp import Upstream, tool
from tests.upgrades import pinned_publishing
from tests.upgrades.conftest import releases_since

pytestmark = pytest.mark.xdist_group(__name__)


def test_released_sagas_keep_their_steps_and_step_settings(release):
    released, current = definitions_of(release), definitions_of(ROOT)
    assert "ARTICLE_WITHDRAW v1" in released
    assert changes(released, current) == {}


def test_no_version_of_the_publishing_saga_changes():
    """The versions share their steps, so a change that is meant for the newest can reach the others."""
    assert pinned_publishing.digests() == json.loads(pinned_publishing.PINNED.read_text())


@pytest.mark.parametrize("release", releases_since("edee107"), indirect=True)
def test_files_written_for_a_release_compile_to_the_same_sagas_and_versions(release, tmp_path):
    old = ReleasedHome(tmp_path / "home", release)
    wrap_with(old, "notes", Upstream(tmp_path / "server", tool("save")))
    add_documented_refund(old, "https://shop.example.org")
    released, current = definitions_of(release, old.path), definitions_of(ROOT, old.path)
    assert any("notes" in path.lower() for path in released)
    assert any("refund" in path.lower() for path in released)
    assert changes(released, current) == {}
