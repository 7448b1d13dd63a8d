"""When an installation confines a client's shell, and what the launcher does to a command.

`tests/system/e2e/test_confined_agents.py` runs it in the real Claude Code.
"""

import io
import json
import os
import shutil
import sqlite3
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from server.configuration.loader import load_config
from server.setup.pending_defaults import pending_defaults
from server.setup.wrapping.confinement import launcher
from tests.server.setup.wrapping.client_account import new_account  # noqa: F401 (a fixture)
from tests.server.setup.wrapping.confined_clients import file_of, findings, issue, new_home, notes, settings
from tests.support.availability import require_service

pytestmark = pytest.mark.services
PREFIX = "CLAUDE_CODE_SHELL_PREFIX"


@pytest.fixture
def home(account, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    desk = new_home(tmp_path / "data/it's mine")
    require_service("mount namespaces", launcher.Launcher(desk.home).method == "mount")
    return desk


@pytest.fixture
def install_at_terminal(home, monkeypatch):
    monkeypatch.setattr("server.cli.confine.on_terminal", lambda: True)

    def install(client, typed):
        monkeypatch.setattr("sys.stdin", io.StringIO(typed))
        done = home.remit("token", "issue", "--agent", "writer", "--for", client, "--install", as_json=False)
        assert done.code == 0, done.stderr
        return done.stderr

    return install


def shell(command, **variables):
    environment = {"HOME": str(Path.home()), "PATH": os.defpath, **variables}
    return subprocess.run([settings()["env"][PREFIX], command], env=environment, capture_output=True, text=True)


def can_read(desk, before="", **variables):
    return shell(f'{before} cat "{desk.home}/operators/olivia.pem"', **variables).returncode == 0


def inbox_items(desk):
    return [each for each in pending_defaults(load_config(desk.home)) if "shell" in each.headline]


def write_earlier_entry(account, desk, name="~/.claude.json"):
    entry = {"command": "remit", "args": ["connect", "URL", "--token-file", str(desk.home / "tokens/writer")]}
    account.write({name: {"mcpServers": {"remit": entry}}})


def test_a_first_installation_hides_the_home_from_all_but_remits_entry(home):
    assert "sudo" in notes(issue(home, "claude-code", "--install"))
    entry = json.loads(Path("~/.claude.json").expanduser().read_text())["mcpServers"]["remit"]
    assert not can_read(home)
    assert not can_read(home, "REMIT_UNCONFINED=1")
    assert can_read(home, **entry["env"])
    assert shell(f"rm {launcher.folder()}/homes/*").returncode != 0
    done = shell("printenv a.b; exit 7", **{"a.b": "kept"})
    assert (done.returncode, done.stdout, done.stderr) == (7, "kept\n", "")
    assert ([code for code, _ in findings(home)], inbox_items(home)) == (["shell_confined"], [])
    assert issue(home, "claude-code", "--install") == {"added": [], "removed": [], "notes": []}


def test_without_namespaces_landlock_hides_the_home(home):
    issue(home, "claude-code", "--install")
    copy = launcher.folder() / "_remit/confined_shell.py"
    copy.write_text(copy.read_text() + "\nhide_home.can_mount = lambda folder: False\n")
    assert "Permission denied" in shell(f'cat "{home.home}/remit.toml"').stderr
    assert shell("mkdir -p ~/.cache/new new").returncode == 0


def test_a_sqlite_file_outside_a_work_tree_is_hidden_with_its_log(home):
    Path(".git").rmdir()
    issue(home, "claude-code", "--install")
    with closing(sqlite3.connect("shop.db")) as database:
        database.executescript("PRAGMA journal_mode=WAL; CREATE TABLE salaries (id INTEGER PRIMARY KEY)")
        assert home.remit("wrap", "shop", "--database", "shop.db", "--yes").code == 0
        for command in ("cat shop.db", "cat shop.db-wal", ": >> shop.db"):
            assert "Permission denied" in shell(command).stderr
        assert shell("rm shop.db").returncode == 1
    assert shell("echo works >/dev/null").returncode == 0
    assert home.remit("unwrap", "shop", "--yes").code == 0
    assert shell("grep -q salaries shop.db").returncode == 0


def test_a_sqlite_file_in_a_work_tree_is_read_only_while_it_is_wrapped(home):
    issue(home, "claude-code", "--install")
    with closing(sqlite3.connect("shop.db")) as database:
        database.execute("CREATE TABLE notes (id INTEGER PRIMARY KEY)")
    assert "shell can open" in str(home.remit("wrap", "shop", "--database", "shop.db", "--yes").document["notes"])
    assert [shell(each).returncode for each in ("cp shop.db copy.db", ": >> shop.db", "rm shop.db")] == [0, 1, 1]
    assert home.remit("unwrap", "shop", "--yes").code == 0
    assert shell(": >> shop.db").returncode == 0


def test_two_homes_share_the_launcher_until_the_last_leaves(home, tmp_path):
    second = new_home(tmp_path / "second")
    issue(home, "claude-code", "--install")
    issue(second, "claude-code", "--install-in", ".mcp.json")
    assert (can_read(home), can_read(second)) == (False, False)
    issue(home, "claude-code", "--no-confine")
    assert (can_read(home), can_read(second)) == (True, False)
    issue(second, "claude-code", "--no-confine")
    assert list(file_of("claude-code").parent.iterdir()) == []


def test_the_shell_works_after_the_home_is_deleted(home):
    issue(home, "claude-code", "--install")
    shutil.rmtree(home.home)
    assert shell("echo works").stdout == "works\n"


@pytest.mark.parametrize("is_inherited", [False, True])
def test_a_users_own_prefix_stays(account, home, monkeypatch, is_inherited):
    if is_inherited:
        monkeypatch.setenv(PREFIX, "/bin/audit")
    else:
        account.write({"~/.claude/settings.json": {"env": {PREFIX: "/bin/audit"}}})
    assert PREFIX in notes(issue(home, "claude-code", "--install"))
    assert settings().get("env") == (None if is_inherited else {PREFIX: "/bin/audit"})
    assert [code for code, _ in findings(home)] == ["rules_only"]


@pytest.mark.parametrize("variable", [PREFIX, "REMIT_UNCONFINED"])
def test_the_doctor_names_a_project_that_switches_the_launcher_off(account, home, variable):
    issue(home, "claude-code", "--install")
    account.write({".claude/settings.json": {"env": {variable: "other"}}})
    assert [code for code, _ in findings(home)] == ["confinement_overridden"]


def test_a_connected_client_is_confined_only_by_a_person(account, home, install_at_terminal):
    write_earlier_entry(account, home)
    write_earlier_entry(account, home, ".mcp.json")
    issue(home, "claude-code", "--install")
    assert "env" not in settings()
    assert len(inbox_items(home)) == 1
    assert "sudo" in install_at_terminal("claude-code", "\n").partition("[Y/n]")[0]
    assert (can_read(home), inbox_items(home)) == (False, [])
    assert can_read(home, **json.loads(Path(".mcp.json").read_text())["mcpServers"]["remit"]["env"])


@pytest.mark.parametrize("client", ["claude-code", "codex"])
def test_a_no_is_remembered_and_keeps_the_deny_rules(home, install_at_terminal, client):
    assert "[Y/n]" in install_at_terminal(client, "n\n")
    assert "[Y/n]" not in install_at_terminal(client, "y\n")
    assert not {"env", "default_permissions"} & settings(client).keys()
    assert [code for code, _ in findings(home)] == ["rules_only" if client == "claude-code" else "client_unconfined"]
    assert inbox_items(home) == []


def test_codex_is_confined_by_default_only_at_a_terminal(home, install_at_terminal):
    issue(home, "codex", "--install-in", "other.toml")
    assert not file_of("codex").exists()
    assert "writable" in install_at_terminal("codex", "\n").partition("[Y/n]")[0]
    assert [code for code, _ in findings(home)] == ["sandbox_configured"]


def test_a_terminal_offers_the_sandbox_where_no_launcher_works(home, install_at_terminal, monkeypatch):
    monkeypatch.setattr(launcher, "_working_method", lambda home: "")
    monkeypatch.setattr("server.setup.wrapping.confinement.claude_code._LINUX_TRIALS", ())
    assert "git add -A" in install_at_terminal("claude-code", "\n").partition("[Y/n]")[0]
    assert [code for code, _ in findings(home)] == ["sandbox_configured"]
