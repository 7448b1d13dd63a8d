"""`remit init --wordpress` sets up a site and its further steps without an editor, also in an existing home."""

import io
import re
import shlex
import subprocess
import sys
import tomllib
import zipfile
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from adapters.github.rest import GitHubReader
from server.cli.setup import wordpress_setup
from server.cli.setup.setup import create_bare_home
from server.configuration.loader import load_config
from tests.support.desk import Desk
from tests.support.wordpress.plugins import with_plugins

pytestmark = pytest.mark.services
ZONE = "0123456789abcdef" * 2


@pytest.fixture
def desk(tmp_path):
    return Desk(tmp_path / "home")


@pytest.fixture
def account(tmp_path, wordpress):
    editor = wordpress.users["editor"]
    (tmp_path / "password").write_text(editor.application_password)
    return ("--wordpress", wordpress.url, "--user", editor.login, "--password-file", str(tmp_path / "password"))


@pytest.fixture(autouse=True)
def is_public(monkeypatch):
    """Setup would ask the real GitHub."""
    monkeypatch.setattr(GitHubReader, "is_public", AsyncMock(return_value=False))
    return GitHubReader.is_public


def written(desk):
    return tomllib.loads((desk.home / "remit.toml").read_text())


@pytest.mark.parametrize(
    ("seo", "fields"), [("yoast", "title, description, keyphrase (of posts)"), ("rank-math", "none")]
)
def test_setup_says_what_works_before_and_after_the_plugin_is_installed(desk, account, wordpress, seo, fields):
    with with_plugins(wordpress, seo, remit=False):
        first = desk.remit("init", *account, "--image-host", "a.example").document
    assert (first["seo_plugin"], first["search_fields"]) == (seo, fields)
    assert any("custom type (recipe)" in advice for advice in first["advice"])
    with zipfile.ZipFile(first["plugin_zip"]) as archive:
        assert "remit/remit.php" in archive.namelist()
    before = written(desk)

    with with_plugins(wordpress, seo, public=False):
        more = ("--post-type", "recipe", "--image-host", "b.example")
        second = desk.remit("init", "--wordpress", f"{wordpress.url}/wp-admin/", *more).document
    assert "indexing" in second["search_fields"]
    assert "not tested" not in second["search_fields"]
    assert "closed to search engines" in second["advice"][0]
    assert any("does not let this account" in advice for advice in second["advice"]) == (seo == "rank-math")
    before["site"]["blog"] |= {
        "key_strategy": "plugin",
        "post_types": {"recipe": "recipes"},
        "image_hosts": ["a.example", "b.example"],
    }
    assert written(desk) == before


def test_setup_promises_no_field_beside_an_unknown_plugin(desk, account, wordpress):
    with with_plugins(wordpress, "unknown", remit=False):
        assert "all search fields" not in str(desk.remit("init", *account).document["advice"])
    with with_plugins(wordpress, "unknown"):
        assert "not tested" in desk.remit("init", *account).document["search_fields"]


def test_one_command_adds_a_site_and_all_steps_to_a_home_and_can_be_repeated(desk, account, tmp_path):
    create_bare_home(desk.home)
    token = tmp_path / "token"
    token.write_text("a-secret-token\n")
    steps = ("--github", "https://github.com/acme/content.git", "--cloudflare", ZONE, "--monitor", "--record")
    tokens = ("--github-token-file", str(token), "--cloudflare-token-file", str(token))
    done = desk.remit("init", *account, *steps, *tokens, "--require", "sources")
    assert done.document["steps"] == ["github", "cloudflare", "publications", "monitoring"]
    config = load_config(desk.home)
    assert (config.settings.github.repo, config.settings.site["blog"].require.sources) == ("content", True)
    assert config.github_token().value == config.cloudflare_token("blog").value == "a-secret-token"
    assert "a-secret-token" not in done.stdout + done.stderr + str(written(desk))
    assert b"remit_checks" in (desk.home / "monitoring.db").read_bytes()
    assert desk.remit("init", *account, *steps, *tokens).document["changed"] is False


def test_a_public_archive_needs_a_confirmation_once(desk, account, tmp_path, is_public, monkeypatch):
    is_public.return_value = True
    create_bare_home(desk.home)
    before = written(desk)
    (tmp_path / "token").write_text("a-secret-token\n")
    words = ("init", *account, "--github", "acme/content", "--github-token-file", str(tmp_path / "token"))
    assert (desk.remit(*words).error, written(desk)) == ("not_confirmed", before)
    with monkeypatch.context() as terminal:
        terminal.setattr(wordpress_setup, "can_ask", lambda output: True)
        terminal.setattr("sys.stdin", io.StringIO("y\n"))
        assert desk.remit(*words, as_json=False).code == 0
    assert desk.remit(*words).document["changed"] is False


def test_repeating_the_printed_step_keeps_the_bots_credentials(desk, account, tmp_path):
    printed = desk.remit("init", *account, as_json=False).stdout
    (step,) = re.findall(r"^  remit bot add .*", printed, re.MULTILINE)
    variables = {"PATH": str(Path(sys.executable).parent), "HOME": str(tmp_path)}
    runs = [subprocess.run(["/bin/sh", "-c", step], env=variables, capture_output=True, text=True) for _ in range(2)]
    assert runs[0].returncode == 0, runs[0].stderr
    assert "remit bot secret nightly" in runs[1].stderr
    assert "REMIT_CLIENT_SECRET=" in (tmp_path / "nightly.env").read_text()


def test_setup_leads_to_a_bot_until_the_home_has_an_agent(desk, account, tmp_path):
    first = desk.remit("init", *account, as_json=False).stdout
    again = desk.remit("init", *account[:2], as_json=False).stdout
    (step,) = re.findall(r"^  remit bot add .*", first, re.MULTILINE)
    assert f"{step}\n  remit up --home " in again
    assert first.index("remit bot add") < first.index("--for claude-code")

    words = shlex.split(step.replace("~", str(tmp_path)).partition(" --home ")[0])[1:]
    added = desk.remit(*words, as_json=False)
    assert "REMIT_CLIENT_SECRET=" in (tmp_path / "nightly.env").read_text()
    assert added.stderr.splitlines()[-1].startswith("Next, run `remit up --home ")

    changed = desk.remit("init", *account[:2], "--image-host", "a.example", as_json=False).stdout
    assert changed.splitlines()[-2] == "Next, restart Remit:"


def test_the_dialogue_offers_the_steps_and_asks_again_after_a_typo(desk, account, monkeypatch):
    typed = ["editor1", "acme", "acme/content", "", "a.example, b.example", "a-secret-token"]
    monkeypatch.setattr(wordpress_setup, "on_terminal", lambda: True)
    monkeypatch.setattr("typer.prompt", lambda *_, **__: typed.pop(0))
    monkeypatch.setattr("typer.confirm", lambda *_, **__: True)
    done = desk.remit("init", *account[:2], *account[4:], as_json=False)
    assert (done.code, typed, "github, monitoring" in done.stdout) == (0, [], True), done.stderr
    assert written(desk)["site"]["blog"]["image_hosts"] == ["a.example", "b.example"]


@pytest.mark.parametrize("option", ["--github=acme/no-token", "--image-host=a/b", "--post-type=unknown"])
def test_a_wrong_option_creates_no_home(desk, account, option):
    assert (desk.remit("init", *account, option).error, desk.home.exists()) == ("usage", False)


def test_another_site_cannot_take_the_name_of_a_configured_one(desk, account):
    assert desk.remit("init").code == 0
    before = written(desk)
    assert (desk.remit("init", *account).error, written(desk)) == ("name_taken", before)
    assert "sandbox" in desk.remit("init", *account, "--site", "news").document["advice"][-1]
    assert written(desk)["site"]["blog"] == before["site"]["blog"]
