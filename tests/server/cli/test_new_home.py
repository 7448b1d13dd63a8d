"""The keys of a real system, and the copies of a client's file, stay out of the project and out of a sandbox."""

import json
import os
import pwd
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from server.cli.main import run
from server.configuration.loader import load_config, personal_home
from server.setup.pending_defaults import pending_defaults
from tests.repo.tree import ROOT
from tests.support.empty_account import PERSONAL_HOME

WRAP = ["wrap", "shop", "--database", "../shop.db", "--yes"]
INTENT = ["init", "--intent", str(ROOT / "examples/git/branch.toml"), "--set", "repository=/srv/app"]


@pytest.fixture
def project(tmp_path, monkeypatch):
    for name in ("XDG_STATE_HOME", "REMIT_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    with closing(sqlite3.connect(tmp_path / "shop.db")) as database:
        database.execute("CREATE TABLE note (id integer PRIMARY KEY)")
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    return tmp_path / "project"


def error_code(capsys, words):
    capsys.readouterr()
    assert run([*words, "--json"]) == 2
    return json.loads(capsys.readouterr().out)["error"]["code"]


def test_no_test_can_create_a_home_in_the_account_that_runs_it():
    assert personal_home() == Path.home() / PERSONAL_HOME
    assert Path.home() != Path(pwd.getpwuid(os.getuid()).pw_dir)


@pytest.mark.parametrize("words", [WRAP, [*WRAP, "--json"], INTENT])
def test_a_new_home_with_a_real_system_is_outside_the_project(project, capsys, words):
    assert run(words) == 0
    assert load_config().home == project.parent / PERSONAL_HOME
    assert load_config().settings.intent
    assert list(project.iterdir()) == []


def test_the_data_folder_is_used_and_found_without_a_record(project, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(project.parent / "data"))
    monkeypatch.setenv("XDG_STATE_HOME", os.devnull)
    assert run(WRAP) == 0
    assert load_config().home == project.parent / "data/remit/home"


@pytest.mark.parametrize(("user", "lasting"), [("", ""), ("snap/code/187", "snap/code/common")])
def test_a_new_home_is_not_in_the_folder_of_a_snaps_revision(project, monkeypatch, user, lasting):
    monkeypatch.setenv("HOME", str(project.parent / user))
    monkeypatch.setenv("XDG_DATA_HOME", str(project.parent / "snap/code/187/.local/share"))
    assert run(WRAP) == 0
    assert load_config().home == project.parent / lasting / PERSONAL_HOME


def test_the_copy_from_a_snaps_update_is_not_used_without_a_word(project, monkeypatch, capsys):
    snap = project.parent / "snap/code"
    assert run([*WRAP, "--home", str(snap / "187" / PERSONAL_HOME)]) == 0
    shutil.copytree(snap / "187", snap / "188")
    monkeypatch.setenv("XDG_DATA_HOME", str(snap / "188/.local/share"))
    assert load_config().home == snap / "187" / PERSONAL_HOME
    assert "snap will delete" in pending_defaults(load_config())[0].headline
    shutil.rmtree(snap / "187")
    capsys.readouterr()
    assert run(WRAP) != 0
    assert "older copy" in " ".join(capsys.readouterr().err.split())
    assert not personal_home().exists()


def test_without_a_user_folder_the_home_must_be_named(project, monkeypatch, capsys):
    monkeypatch.setenv("XDG_STATE_HOME", os.devnull)
    monkeypatch.delenv("HOME")
    assert error_code(capsys, WRAP) == "usage"
    assert list(project.iterdir()) == []


def test_a_home_in_the_project_is_used_if_it_was_named_once(project, capsys):
    (project / ".git").mkdir()
    assert run([*WRAP, "--home", "remit-home"]) == 0
    assert f"inside the Git checkout {project}" in capsys.readouterr().err
    assert run(["wrap", "crm", "--database", shutil.copy("../shop.db", "../crm.db"), "--yes"]) == 0
    assert (load_config().home, set(load_config().settings.intent)) == (project / "remit-home", {"shop", "crm"})


@pytest.mark.parametrize("folder", [".", ".."])
def test_a_sandbox_gets_a_real_system_only_if_it_is_named(project, monkeypatch, capsys, folder):
    assert run(["init"]) == 0
    settings = project / "remit-home/remit.toml"
    before = settings.read_text()
    monkeypatch.chdir(folder)
    wrap = ["wrap", "shop", "--database", str(project.parent / "shop.db"), "--yes"]
    for words in (wrap, INTENT, ["wrap", "--from", "cursor"], ["init", "--wordpress", "http://127.0.0.1:9"]):
        assert error_code(capsys, words) == "home_is_sandbox"
    assert settings.read_text() == before
    assert run([*wrap, "--home", str(settings.parent)]) == 0
    assert run(wrap) == 0


def test_no_copy_of_a_clients_file_stays_in_the_project(project):
    servers = json.dumps({"mcpServers": {"other": {"command": "other", "env": {"TOKEN": "seven-green-teas"}}}})
    (project / ".mcp.json").write_text(servers)
    (project / ".mcp.json.before-remit").write_text("of an earlier release")
    assert run(WRAP) == 0
    issue = ["token", "issue", "--agent", "writer", "--system", "shop", "--for", "claude-code"]
    assert run([*issue, "--install-in", ".mcp.json"]) == 0
    assert [each.name for each in project.iterdir()] == [".mcp.json"]
    copies = sorted(load_config().home.glob("backups/.mcp.json*"))
    assert [(each.read_text(), each.stat().st_mode & 0o777) for each in copies] == [
        ("of an earlier release", 0o600),
        (servers, 0o600),
    ]
