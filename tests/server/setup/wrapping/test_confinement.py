"""The deny rules and sandbox settings that an installation adds, and their removal.

`tests/system/e2e/test_confined_agents.py` shows what the real clients do with them.
"""

import json
import os
import pwd
import sqlite3
import tomllib
from contextlib import closing
from pathlib import Path

import pytest

from server.cli.main import run
from server.cli.run.up import _UpCommand
from server.configuration.known_homes import remember_home
from server.configuration.loader import load_config
from server.doctor.confinement import check_confinement
from server.setup.clients.servers import ClientFile
from server.setup.pending_defaults import pending_defaults
from tests.server.setup.wrapping.client_account import new_account  # noqa: F401 (a fixture)
from tests.server.setup.wrapping.confined_clients import SETTINGS, file_of, findings, issue, new_home, notes, settings
from tests.support.desk import Desk

CODEX_ENTRY = '[mcp_servers.other]\ncommand = "other"'


@pytest.fixture(autouse=True)
def programs(account, tmp_path, monkeypatch):
    """The folder of programs that stand in for those of Claude Code's sandbox, on a system without the launcher."""
    monkeypatch.setattr("server.setup.wrapping.confinement.launcher._working_method", lambda home: "")
    folder = tmp_path / "bin"
    folder.mkdir()
    for name in ("bwrap", "socat", "sandbox-exec"):
        (folder / name).write_text("#!/bin/sh\n")
        (folder / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(folder))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return folder


@pytest.fixture
def home(tmp_path):
    return new_home(tmp_path / "café [1]")


def test_no_test_has_the_home_of_the_account_that_runs_it(monkeypatch):
    monkeypatch.undo()
    assert Path.home() != Path(pwd.getpwuid(os.getuid()).pw_dir)
    assert os.environ.keys().isdisjoint(("CLAUDE_CONFIG_DIR", "CODEX_HOME", "XDG_CONFIG_HOME"))


@pytest.mark.parametrize("options", [["--install"], ["--install-in", ".mcp.json"]])
def test_an_installation_adds_and_announces_the_rules_once(home, tmp_path, options):
    first = issue(home, "claude-code", *options)
    denied = settings()["permissions"]["deny"]
    assert f"Read(/{tmp_path}/café \\[1\\]/**)" in denied
    assert f"Edit(/{tmp_path}/café \\[1\\]/**)" in denied
    assert "Bash(remit approve *)" in denied
    assert settings()["sandbox"] == {"filesystem": {"denyRead": [str(home.home)], "denyWrite": [str(home.home)]}}
    assert {each["value"] for each in first["added"]} == {*denied, str(home.home)}
    assert f"deny rules for the home, `remit approve` and `remit login` to {file_of('claude-code')}" in notes(first)
    assert issue(home, "claude-code", *options) == {"added": [], "removed": [], "notes": []}


@pytest.mark.parametrize("words", [["claude-code"], ["codex", "--install"], ["cursor", "--install"]])
def test_a_printed_entry_and_other_clients_get_no_rules(home, words):
    assert not any((issue(home, *words) or {}).values())
    assert not file_of("claude-code").exists()


@pytest.mark.parametrize(
    "words",
    [
        ["up", "--confine"],
        ["up", "--for", "gemini", "--install", "--confine"],
        ["token", "issue", "--agent", "a", "--for", "cursor", "--install", "--no-confine"],
        ["wrap", "--from", "gemini", "--confine"],
        ["wrap", "shop", "--database", "shop.db", "--confine"],
    ],
)
def test_the_option_is_refused_where_it_would_do_nothing(account, home, words):
    account.add_server("gemini")
    before = account.files()
    refused = home.remit(*words)
    assert refused.error == "usage"
    assert "confine" in refused.document["error"]["message"]
    assert account.files() == before


@pytest.mark.parametrize(
    ("client", "text"),
    [
        ("claude-code", None),
        ("claude-code", ""),
        ("claude-code", "// nothing yet"),
        ("claude-code", "{}"),
        ("claude-code", "{ }\n"),
        ("claude-code", "{\n}\n"),
        ("claude-code", '{"model":"m"}'),
        ("claude-code", '{ "model": "m", "sandbox": { "enabled": true } }'),
        ("claude-code", '{"permissions":{"deny":["Read(.env)","Bash(remit login *)"]},"sandbox":{}}'),
        ("claude-code", '{\n\t"permissions": {\n\t\t"deny": [\n\t\t]\n\t}\n}'),
        ("claude-code", '\ufeff{\r\n    "permissions": {\r\n        "deny": [\r\n "A"\r\n]\r\n    }\r\n}\r\n'),
        ("claude-code", '{ // a\n  "permissions": {"deny": [ // b\n "A", /* c */ ],},\n  "x": 1 // d\n}\n// e\n'),
        ("claude-code", '{\n  "sandbox": {\n    // later\n  },\n  "x": 1, // d\n}'),
        ("codex", None),
        ("codex", 'model = "m"'),
        (
            "codex",
            f'#:schema https://example.org/s.json\n# mine\nmodel = "m"  # fast\n\n# it\n{CODEX_ENTRY}\n\n\n# end\n',
        ),
        ("codex", f"# first\n{CODEX_ENTRY}"),
        ("codex", 'model = "m"\r\n\r\n[tui]\r\nanimations = false\r\n'),
    ],
)
def test_adding_and_removing_gives_back_the_file(home, client, text):
    file = file_of(client)
    file.parent.mkdir()
    if text is not None:
        file.write_bytes(text.encode())
    added = issue(home, client, "--confine")
    assert "The sandbox is configured" in notes(added)
    assert issue(home, client, "--confine")["added"] == []
    assert issue(home, client, "--no-confine")["removed"] == added["added"]
    assert (file.read_bytes().decode() if file.exists() else None) == text


def test_later_changes_by_the_user_and_the_client_survive_the_removal(home):
    issue(home, "claude-code", "--install", "--confine")
    rewritten = settings()
    rewritten["permissions"]["deny"].insert(3, "Read(.env)")
    rewritten["sandbox"]["failIfUnavailable"] = False
    file_of("claude-code").write_text(json.dumps(rewritten, indent=4))  # escapes é
    issue(home, "claude-code", "--no-confine")
    assert settings() == {"permissions": {"deny": ["Read(.env)"]}, "sandbox": {"failIfUnavailable": False}}


def test_codex_keeps_the_tables_that_it_appended_and_a_profile_that_the_user_extended(account, home):
    account.write({SETTINGS["codex"]: 'model = "m"\n'})
    issue(home, "codex", "--confine")
    later = '\n# mine\n[projects."/a"]\ntrust_level = "trusted"\n'
    file = file_of("codex")
    file.write_text(file.read_text() + later + "\n[permissions.remit.network]\nenabled = true\n")
    assert "Kept in" in notes(issue(home, "codex", "--no-confine"))
    assert settings("codex")["default_permissions"] == "remit"
    assert settings("codex")["permissions"] == {"remit": {"extends": ":workspace", "network": {"enabled": True}}}
    file.write_text(file.read_text().partition("\n[permissions.remit.network]")[0])
    issue(home, "codex", "--no-confine")
    assert file.read_text() == 'model = "m"\n' + later


def test_after_no_confine_only_confine_adds_anything(home):
    issue(home, "claude-code", "--install")
    issue(home, "claude-code", "--install", "--no-confine")
    assert issue(home, "claude-code", "--install")["added"] == []
    assert not file_of("claude-code").exists()
    confined = issue(home, "claude-code", "--install", "--confine")
    assert "affects every project" in confined["notes"][0]
    assert "Bash(remit login *)" in settings()["permissions"]["deny"]
    switches = {"enabled": True, "failIfUnavailable": True, "allowUnsandboxedCommands": False}
    assert settings()["sandbox"].items() >= switches.items()


@pytest.mark.parametrize(
    "text", ["{ broken", "[]", '{"permissions": {"deny": "all"}}', '{"sandbox": null}', "read-only"]
)
def test_a_file_that_cannot_be_edited_is_left_alone_and_the_installation_succeeds(account, home, text):
    account.write({SETTINGS["claude-code"]: "{}" if text == "read-only" else text})
    file = file_of("claude-code")
    if text == "read-only":
        file.chmod(0o444)
    before = file.read_bytes()
    outcome = issue(home, "claude-code", "--install")
    assert outcome["added"] == []
    assert "Bash(remit approve *)" in json.loads(outcome["notes"][-1])["permissions"]["deny"]
    assert file.read_bytes() == before
    assert "remit" in Path("~/.claude.json").expanduser().read_text()
    assert not (home.home / "secrets/client-entries.json").exists()


def test_a_removal_from_a_broken_file_lists_the_settings_and_can_be_repeated(home):
    issue(home, "claude-code", "--install")
    file = file_of("claude-code")
    intact = file.read_text()
    file.write_text(intact + "}")
    assert "Bash(remit approve *)" in notes(issue(home, "claude-code", "--no-confine"))
    file.write_text(intact)
    issue(home, "claude-code", "--no-confine")
    assert not file.exists()


@pytest.mark.parametrize("obstacle", ["missing", "fails", "switched off"])
def test_the_sandbox_stays_off_if_it_cannot_start_or_the_user_has_switched_it_off(account, home, programs, obstacle):
    for program in programs.iterdir():
        if obstacle == "missing":
            program.unlink()
        elif obstacle == "fails":
            program.write_text("#!/bin/sh\necho no namespaces >&2\nexit 1\n")
    if obstacle == "switched off":
        account.write({SETTINGS["claude-code"]: {"sandbox": {"allowUnsandboxedCommands": True}}})
    assert issue(home, "claude-code", "--confine")["added"] == []
    said = notes(issue(home, "claude-code", "--install", "--confine"))
    assert "The sandbox was not turned on" in said
    assert {"missing": "bubblewrap", "fails": "no namespaces", "switched off": '"enabled": true'}[obstacle] in said
    assert "enabled" not in settings()["sandbox"]
    assert [code for code, _ in findings(home)] == ["rules_only"]


@pytest.mark.parametrize("line", ['sandbox_mode = "read-only"', 'default_permissions = "mine"'])
@pytest.mark.parametrize("name", [SETTINGS["codex"], "../etc/codex/config.toml"])
def test_codex_keeps_the_users_choice_of_sandbox(account, home, line, name):
    account.write({name: line})
    outcome = issue(home, "codex", "--install", "--confine")
    assert outcome["added"] == []
    assert f"sets {line.split()[0]}" in notes(outcome)
    assert "permissions" not in settings("codex")


@pytest.mark.parametrize(
    ("own", "expected"), [({}, False), ({"autoAllowBashIfSandboxed": True}, True), ({"enabled": True}, None)]
)
def test_the_sandbox_leaves_claude_codes_prompts_as_they_were(account, home, own, expected):
    account.write({SETTINGS["claude-code"]: {"sandbox": own}})
    assert "The sandbox is configured" in notes(issue(home, "claude-code", "--confine"))
    assert settings()["sandbox"].get("autoAllowBashIfSandboxed") is expected


def test_a_sandbox_of_an_earlier_release_gets_its_prompts_back(account, home):
    issue(home, "claude-code", "--install", "--confine")
    assert pending_defaults(load_config(home.home)) == []
    earlier = settings()
    del earlier["sandbox"]["autoAllowBashIfSandboxed"]
    account.write({SETTINGS["claude-code"]: earlier})
    (item,) = pending_defaults(load_config(home.home))
    assert "prompts" in item.headline
    assert [each["value"] for each in issue(home, "claude-code", "--install")["added"]] == [False]


def test_codex_keeps_its_network_and_its_writable_folders_outside_the_home(account, tmp_path):
    desk = new_home(tmp_path / "h")
    roots = json.dumps([str(tmp_path / "cache"), str(desk.home / "keys")])
    text = f"[sandbox_workspace_write]\nnetwork_access = true\nwritable_roots = {roots}\n"
    account.write({SETTINGS["codex"]: text})
    issue(desk, "codex", "--confine")
    assert settings("codex")["permissions"]["remit"] == {
        "extends": ":workspace",
        "filesystem": {str(desk.home): "deny", str(tmp_path / "cache"): "write"},
        "network": {"enabled": True},
    }
    issue(desk, "codex", "--no-confine")
    assert file_of("codex").read_text() == text


@pytest.mark.parametrize("client", ["gemini", "opencode"])
def test_the_rules_of_a_client_without_a_sandbox_are_added_once_and_removed(account, home, client):
    added = issue(home, client, "--install")["added"]
    (file,) = {Path(each["file"]) for each in added}
    assert "remit approve" in file.read_text()
    assert issue(home, client, "--install")["added"] == []
    assert issue(home, client, "--no-confine")["removed"] == added
    assert issue(home, client, "--install")["added"] == []
    assert not file.exists() or "deny" not in file.read_text()


def test_opencode_keeps_a_setting_that_has_no_place_for_rules(account, home):
    account.write({"~/.config/opencode/opencode.json": {"permission": {"bash": "ask"}}})
    outcome = issue(home, "opencode", "--install")
    permission = ClientFile(Path(outcome["added"][0]["file"])).document["permission"]
    assert permission == {"bash": "ask", "external_directory": {f"{home.home}/*": "deny"}}
    assert "remit approve" in notes(outcome)


def test_a_codex_file_that_cannot_be_edited_gets_the_lines_to_add(account, home):
    account.write({SETTINGS["codex"]: "permissions = {}\n"})
    outcome = issue(home, "codex", "--confine")
    assert tomllib.loads(notes(outcome).partition("by hand:")[2])["default_permissions"] == "remit"
    assert file_of("codex").read_text() == "permissions = {}\n"


@pytest.mark.parametrize(("name", "cause"), [("home", "current folder"), ("a*b", "'*'")])
def test_a_home_that_no_rule_can_name_gets_no_paths_and_no_sandbox(tmp_path, monkeypatch, name, cause):
    desk = new_home(tmp_path / name)
    if name == "home":
        monkeypatch.chdir(desk.home / "keys")
    assert cause in notes(issue(desk, "claude-code", "--install", "--confine"))
    assert list(settings()) == ["permissions"]
    assert {rule.partition("(")[0] for rule in settings()["permissions"]["deny"]} == {"Bash"}


def test_a_home_behind_a_link_is_denied_under_both_paths(home, tmp_path):
    (tmp_path / "link").symlink_to(home.home)
    issue(Desk(tmp_path / "link"), "claude-code", "--install")
    assert sum(rule.startswith("Read(") for rule in settings()["permissions"]["deny"]) == 2
    assert settings()["sandbox"]["filesystem"]["denyRead"] == [str(home.home)]
    assert [code for code, _ in findings(home)] == ["rules_only"]


def test_a_sqlite_file_that_is_wrapped_later_is_added_by_the_next_installation(home, tmp_path):
    issue(home, "claude-code", "--install", "--confine")
    with closing(sqlite3.connect(tmp_path / "shop.db")) as database:
        database.execute("CREATE TABLE notes (id INTEGER PRIMARY KEY)")
    assert home.remit("wrap", "shop", "--database", str(tmp_path / "shop.db"), "--yes").code == 0
    (symptom,) = check_confinement(load_config(home.home))
    assert "SQLite" in symptom.fix
    added = [(each["keys"][-1], each["value"]) for each in issue(home, "claude-code", "--install")["added"]]
    hidden = [("denyRead", f"{tmp_path}/shop.db{suffix}") for suffix in ("", "-wal", "-journal")]
    assert added == [("denyWrite", str(tmp_path / "shop.db")), *hidden]


def test_codex_stops_reading_a_sqlite_file_that_has_left_a_work_tree(home, tmp_path):
    path = tmp_path / "shop/shop.db"
    (path.parent / ".git").mkdir(parents=True)
    with closing(sqlite3.connect(path)) as database:
        database.execute("CREATE TABLE notes (id INTEGER PRIMARY KEY)")
    assert home.remit("wrap", "shop", "--database", str(path), "--yes").code == 0
    assert "shell can open" in str(issue(home, "codex", "--confine")["notes"])
    assert settings("codex")["permissions"]["remit"]["filesystem"][str(path)] == "read"
    (path.parent / ".git").rmdir()
    issue(home, "codex", "--confine")
    assert settings("codex")["permissions"]["remit"]["filesystem"][str(path)] == "deny"


@pytest.mark.parametrize("client", SETTINGS)
def test_two_homes_share_the_sandbox_until_the_last_leaves(home, tmp_path, client):
    second = new_home(tmp_path / "second")
    issue(home, client, "--confine")
    issue(second, client, "--install-in", "second.toml" if client == "codex" else ".mcp.json", "--confine")
    issue(home, client, "--no-confine")
    assert "café" not in file_of(client).read_text()
    assert issue(second, client, "--confine")["added"] == []
    issue(second, client, "--no-confine")
    assert not file_of(client).exists()


@pytest.mark.parametrize("client", SETTINGS)
@pytest.mark.parametrize("first", [[], ["--confine"], ["--allow-in-client"]])
def test_a_move_confines_and_unwrapping_gives_every_file_back(account, client, first):
    account.add_server(client)
    before = account.files()
    remit = account.desk.remit
    moved = remit("wrap", "--from", client, "--yes", *first).document
    assert bool(moved["confinement"]["added"]) == (client == "claude-code" or first == ["--confine"])
    assert remit("wrap", "--from", client, "--confine", "--allow-in-client").code == 0
    assert [code for code, _ in findings(account.desk)] == ["sandbox_configured"]
    assert "Removed from" in remit("unwrap", "--all", "--yes", as_json=False).stdout
    assert account.files() == before


def test_the_rules_stay_as_long_as_remits_entry_does(account):
    remit = account.desk.remit
    account.add_server("gemini")
    account.move("gemini")
    assert remit("token", "issue", "--agent", "a", "--intent", "web", "--for", "claude-code", "--install").code == 0
    assert remit("unwrap", "web", "--yes").code == 0
    assert "Bash(remit approve *)" in settings()["permissions"]["deny"]


def test_a_reload_of_remit_up_does_not_install_again(home, monkeypatch):
    sessions = []

    async def start(command, at):
        sessions.append(command._session(at))
        return len(sessions) == 1

    monkeypatch.setattr(_UpCommand, "start_or_join", start)
    assert home.remit("up", "--for", "claude-code", "--install", "--confine").code == 0
    assert [(bool(each.target), each.confine) for each in sessions] == [(True, True), (False, None)]


@pytest.mark.parametrize(
    ("client", "name", "content", "key"),
    [
        ("claude-code", ".claude/settings.local.json", {"sandbox": {"enabled": False}}, "sandbox.enabled"),
        ("claude-code", ".claude/settings.json", {"sandbox": {"excludedCommands": ["git"]}}, "excludedCommands"),
        ("claude-code", ".claude/settings.json", {"sandbox": {"filesystem": {"disabled": True}}}, "disabled"),
        (
            "claude-code",
            ".claude/settings.json",
            {"sandbox": {"filesystem": {"allowRead": ["../h/keys"]}}},
            "allowRead",
        ),
        ("claude-code", "../etc/claude-code/managed-settings.json", {"allowManagedPermissionRulesOnly": True}, "Only"),
        ("codex", ".codex/config.toml", 'sandbox_mode = "danger-full-access"', "sandbox_mode"),
        ("codex", ".codex/config.toml", 'default_permissions = ":workspace"', "default_permissions"),
        ("codex", "../anna/.codex/fast.config.toml", 'sandbox_mode = "workspace-write"', "sandbox_mode"),
    ],
)
def test_the_doctor_names_the_file_that_overrides_the_sandbox(account, tmp_path, client, name, content, key):
    desk = new_home(tmp_path / "h")
    issue(desk, client, "--install", "--confine")
    assert [code for code, _ in findings(desk)] == ["sandbox_configured"]
    account.write({name: content})
    ((code, detail),) = findings(desk)
    assert code == "confinement_overridden"
    assert f"{key} in {os.path.abspath(name)}" in detail
    assert detail.partition(" overrides")[0] in notes(issue(desk, client, "--confine"))


def test_the_doctor_tells_rules_from_a_sandbox(home):
    def report():
        return " ".join(home.remit("doctor", "--offline", as_json=False).stdout.split())

    assert findings(home) == []
    issue(home, "claude-code", "--install")
    assert "rules only" in report()
    issue(home, "claude-code", "--confine")
    assert "sandbox configured" in report()
    assert "protected" not in report()
    issue(home, "claude-code", "--no-confine")
    assert [code for code, _ in findings(home)] == ["client_unconfined"]


def test_a_file_that_claude_code_ignores_is_reported(account, home):
    account.write({SETTINGS["claude-code"]: "// mine\n{}"})
    assert "ignores all of" in notes(issue(home, "claude-code", "--install"))
    assert [code for code, _ in findings(home)] == ["confinement_overridden"]


@pytest.mark.parametrize("is_named", [True, False])
def test_a_hidden_home_is_not_reported_as_missing(tmp_path, monkeypatch, capsys, is_named):
    hidden = tmp_path / "hidden"
    hidden.mkdir()
    words = ["status", "x", *(["--home", str(hidden)] if is_named else [])]
    monkeypatch.delenv("REMIT_HOME", raising=False)
    monkeypatch.setattr(os.path, "ismount", lambda path: path == hidden)
    run(words)
    assert "remit init" in capsys.readouterr().err  # an empty volume that never was a home
    remember_home(tmp_path / "state", hidden)
    run(words)
    said = capsys.readouterr().err
    assert "hidden from this process" in said
    assert "remit init" not in said
