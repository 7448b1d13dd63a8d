"""The pages that this release and earlier ones point to can still be found."""

import re
import subprocess
import sys
import tomllib

import pytest

from tests.repo.tree import PRODUCT, ROOT, anchors, text
from tests.support.availability import unavailable
from tests.upgrades.conftest import RELEASES

DOCS = ROOT / "docs"
REDIRECTS = tomllib.loads(text("docs/redirects.toml"))


def exists(link):
    page, _, anchor = link.partition("#")
    return (DOCS / page).is_file() and (not anchor or anchor in anchors(DOCS / page))


def links_in_shipped_files(*commit):
    pattern = r"docs/[a-z/-]+\.md(#[a-z-]+)?"
    command = ["git", "grep", "-ohE", pattern, *commit, "--", *PRODUCT, "deploy", "examples"]
    found = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    if found.returncode > 1:  # 1 means no match
        unavailable(f"git cannot search this clone: {found.stderr}")
    return {link.removeprefix("docs/") for link in found.stdout.split()}


def test_each_redirect_leads_from_a_removed_page_to_a_present_one():
    assert {old: new for old, new in REDIRECTS.items() if exists(old) or not exists(new)} == {}


def test_shipped_files_name_present_pages():
    assert [link for link in links_in_shipped_files() if not exists(link)] == []


@pytest.mark.parametrize("commit", RELEASES)
def test_each_page_that_a_release_names_exists_or_redirects(commit):
    assert [link for link in links_in_shipped_files(commit) if not exists(REDIRECTS.get(link, link))] == []


def test_the_built_site_redirects_a_former_url(tmp_path):
    (tmp_path / "index.md").write_text("# Manual\n\n## Outages\n\n```{toctree}\nbots\n```\n")
    (tmp_path / "bots.md").write_text("# Bots\n\n## Add a bot\n")
    redirects = ['"guides/outages.md" = "index.md#outages"', '"index.md#ci-jobs" = "bots.md#add-a-bot"']
    (tmp_path / "redirects.toml").write_text("\n".join(redirects))
    subprocess.run([sys.executable, "-m", "sphinx", "-qW", "-c", DOCS, tmp_path, tmp_path / "site"], check=True)
    page = (tmp_path / "site/guides/outages.html").read_text()
    assert re.findall(r'content="0; url=(.*?)"', page) == ["../index.html#outages"]
    moved_section = '{"#ci-jobs": "bots.html#add-a-bot"}[location.hash]'
    assert moved_section in (tmp_path / "site/index.html").read_text()
    assert moved_section not in (tmp_path / "site/bots.html").read_text()
