"""Finding the home from any folder, starting at login, and configuring Windows clients from WSL."""

import json
import os
import plistlib
import shutil
import socket
import subprocess
import sys
from pathlib import Path
from unittest import mock

import pytest

from server.cli.run import up_protection
from server.configuration.loader import ConfigError, load_config
from server.exits import CommandFailed
from server.setup.clients.files import config_file_of
from server.setup.clients.profiles import McpHost
from server.setup.installing import user_service
from server.setup.installing.macos_privacy import privacy_warnings
from tests.support.availability import require_service
from tests.support.desk import Desk


@pytest.fixture(autouse=True)
def account(tmp_path, monkeypatch):
    for name in ("XDG_STATE_HOME", "XDG_CONFIG_HOME", "REMIT_HOME", "CODEX_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.chdir(tmp_path)


def new_home(folder):
    desk = Desk(folder)
    assert desk.remit("init").code == 0
    return desk


def fake_program(name, code=""):
    record = f"import sys\nprint(*sys.argv[1:], file=open('{name}.calls', 'a'))"
    Path(name).write_text(f"#!{sys.executable}\n{record}\n{code}")
    Path(name).chmod(0o755)
    return Path(f"{name}.calls")


def test_single_known_home_is_used_as_the_last_fallback(tmp_path, monkeypatch):
    first = new_home(tmp_path / "first").home
    assert load_config().home == first
    second = new_home(tmp_path / "second").home
    with pytest.raises(ConfigError) as several:
        load_config()
    assert f"{first}, {second}" in several.value.fix
    shutil.rmtree(first)
    assert load_config().home == second
    assert new_home(tmp_path / "remit-home").home == load_config().home
    monkeypatch.setenv("REMIT_HOME", "missing")
    with pytest.raises(ConfigError, match="missing"):
        load_config()


@pytest.mark.services
def test_systemd_accepts_the_unit_of_a_home_with_special_characters(tmp_path):
    require_service("systemd", shutil.which("systemd-analyze"))
    desk, calls = new_home(tmp_path / 'my "100%n" home'), fake_program("systemctl", "print('running')")
    unit = Path(desk.remit("service", "install").document["file"])
    verify = ["systemd-analyze", "verify", unit]
    parsed = subprocess.run(verify, env={"SYSTEMD_LOG_LEVEL": "debug"}, capture_output=True, text=True, check=True)
    assert f"up --home {json.dumps(str(desk.home))} --agent writer" in parsed.stdout
    assert f"--user enable {unit.name}\n--user restart {unit.name}" in calls.read_text()
    assert desk.remit("service", "status").document["running"]
    assert desk.remit("service", "uninstall").document["removed"]
    assert not unit.exists()


def test_launchd_loads_an_agent_that_runs_remit_up(tmp_path, monkeypatch):
    monkeypatch.setattr(user_service, "_is_macos", lambda: True)
    desk, calls = new_home(tmp_path / "R&D"), fake_program("launchctl")
    file = Path(desk.remit("service", "install", "--allow-rules").document["file"])
    command = plistlib.loads(file.read_bytes())["ProgramArguments"]
    assert command[command.index("up") :] == ["up", "--home", str(desk.home), "--agent", "writer", "--allow-rules"]
    assert f"bootstrap gui/{os.getuid()} {file}" in calls.read_text()


SLOW_LAUNCHD = """
calls = [line.split()[0] for line in open("launchctl.calls")]
if sys.argv[1] == "print":
    print("state = running")
    sys.exit(calls.count("print") > 3)
if sys.argv[1] == "bootout":
    sys.exit({})
if sys.argv[1] == "bootstrap" and (calls.count("print") < 4 or calls.count("bootstrap") < 3):
    sys.exit("Bootstrap failed: 5: Input/output error")
"""


@pytest.mark.parametrize("status", [0, 36])
def test_a_restart_waits_until_launchd_has_dropped_the_old_job(tmp_path, monkeypatch, status):
    monkeypatch.setattr(user_service, "_is_macos", lambda: True)
    monkeypatch.setattr(user_service, "_LAUNCHD_POLL_S", 0.01)
    desk, calls = new_home(tmp_path / "home"), fake_program("launchctl", SLOW_LAUNCHD.format(status))
    assert desk.remit("service", "install").code == 0
    verbs = [line.split()[0] for line in calls.read_text().splitlines()]
    assert verbs == ["enable", "print", "bootout", *["print"] * 3, *["bootstrap"] * 3, "print"]


def test_a_job_that_launchd_keeps_is_not_reported_as_stopped(monkeypatch):
    monkeypatch.setattr(user_service, "_LAUNCHD_POLL_S", 0.001)
    monkeypatch.setattr(user_service, "_STOP_TIMEOUT_S", 0)
    monkeypatch.setattr(user_service, "_run_service_manager", mock.Mock(return_value="state = running"))
    with pytest.raises(CommandFailed, match="still running"):
        user_service.LaunchdService("remit").stop()


def test_a_home_that_macos_protects_is_named_also_when_the_start_fails(tmp_path, monkeypatch):
    monkeypatch.setattr(user_service, "_is_macos", lambda: True)
    desk = new_home(tmp_path / "Documents/home")
    (warning,) = desk.remit("service", "install", "--print").document["warnings"]
    assert f"home uses {tmp_path}/Documents" in warning
    fake_program("launchctl", "sys.exit('Operation not permitted')")
    assert "Full Disk Access" in desk.remit("service", "install").stdout


@pytest.mark.parametrize(
    ("setting", "permission"),
    [
        ('path = "{}/Documents/shop.db"', "Full Disk Access"),
        ('path = "{}/link/shop.db"', "Full Disk Access"),
        ('path = "{}/data/shop.db"', None),
        ('url = "postgresql://192.168.1.5/shop"', "Local Network"),
        ('server = "https://cluster.local:6443"', "Local Network"),
        ('url = "postgresql://127.0.0.1/shop"', None),
        ('url = "postgresql://db.example.org/shop"', None),
    ],
)
def test_a_system_that_macos_may_deny_to_a_service_is_named(tmp_path, setting, permission):
    (tmp_path / "link").symlink_to(tmp_path / "Documents")
    home = new_home(tmp_path / "home").home
    with (home / "remit.toml").open("a") as file:
        file.write(f"\n[intent.shop]\n{setting.format(tmp_path)}\n")
    warnings = list(privacy_warnings(load_config(home)))
    assert len(warnings) == bool(permission)
    assert all("shop" in warning and permission in warning for warning in warnings)


def test_the_service_gets_a_path_that_outlasts_the_shell(tmp_path, monkeypatch):
    (tmp_path / "node/bin").mkdir(parents=True)
    (tmp_path / "run").mkdir()
    for link in ("run/1234", "current"):
        (tmp_path / link).symlink_to(tmp_path / "node")
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path / "run"))
    monkeypatch.setenv("PATH", f"{tmp_path}/run/1234/bin:{tmp_path}/current/bin")
    definition = new_home(tmp_path / "home").remit("service", "install", "--print").document["definition"]
    assert f"{tmp_path}/node/bin:{tmp_path}/current/bin" in definition


def test_on_a_mac_that_cannot_resolve_the_console_the_link_comes_with_advice(tmp_path, monkeypatch):
    config = load_config(new_home(tmp_path / "home").home)
    monkeypatch.setattr("platform.system", lambda: "Darwin")
    with mock.patch("socket.getaddrinfo", side_effect=[socket.gaierror(), []]):
        assert "/etc/hosts" in up_protection.console_name_warning(config)
        assert up_protection.console_name_warning(config) == ""


def test_a_service_that_could_not_run_is_not_installed(tmp_path):
    desk = new_home(tmp_path / "home")
    for manager in ("systemctl", "launchctl"):
        fake_program(manager, "sys.exit('Failed to connect')")
    assert "Failed to connect" in desk.remit("service", "install").stdout
    desk.rewrite("\npassword_file = ", '\npassword_env = "BLOG_PASSWORD" # ')
    assert desk.remit("service", "install").error == "secret_in_environment"
    assert not desk.remit("service", "status").document["installed"]


def test_in_wsl_the_windows_client_starts_remit_through_wsl(tmp_path, monkeypatch):
    monkeypatch.setenv("WSL_DISTRO_NAME", "Debian")
    variables = "APPDATA=C:\\Zoë & Co\\AppData\\Roaming\r\nUSERPROFILE=C:\\Zoë & Co\r\n".encode("utf-16-le")
    fake_program("cmd.exe", f"sys.stdout.buffer.write({variables!r})")
    fake_program("wslpath", f"print(sys.argv[2].replace('C:', '{tmp_path}').replace(chr(92), '/'))")
    desk, install = (
        new_home(tmp_path / "home"),
        ("token", "issue", "--agent", "a", "--for", "claude-desktop", "--install"),
    )
    first = desk.remit(*install, as_json=False)
    assert "did not exist" in " ".join((first.stdout + first.stderr).split())
    assert "Quit Claude Desktop first" in " ".join(first.stdout.split())
    saved = tmp_path / "Zoë & Co/AppData/Roaming/Claude/claude_desktop_config.json"
    entry = json.loads(saved.read_text())["mcpServers"]["remit"]
    assert (entry["command"], entry["args"][:2]) == ("wsl.exe", ["--distribution", "Debian"])
    assert Path(entry["args"][entry["args"].index("--exec") + 1]).exists()
    assert config_file_of(McpHost.CODEX) == tmp_path / ".codex/config.toml"
    fake_program("cmd.exe", "sys.exit(1)")
    assert desk.remit(*install).error == "windows_folder_unknown"
