"""`remit service` reports a start that failed, with its cause."""

import fcntl
import socket
from contextlib import closing

import pytest

from server.configuration.loader import load_config
from server.setup.installing import service_start, user_service
from tests.support.desk import Desk
from tests.testbeds.user_manager import UserManager


@pytest.fixture
def desk(tmp_path):
    desk = Desk(tmp_path / 'a "100%" $home')
    assert desk.remit("init").code == 0
    return desk


@pytest.fixture
def manager(desk, monkeypatch):
    with closing(UserManager(desk.home, monkeypatch)) as manager:
        yield manager


@pytest.mark.slow
def test_a_taken_port_is_named_by_the_installation_and_the_status(desk, manager):
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        desk.rewrite(f"port = {load_config(desk.home).settings.http.port}", f"port = {port}")
        failed = desk.remit("service", "install")
    assert (failed.code, failed.error) == (1, "address_in_use")
    status = desk.remit("service", "status").document
    assert (status["installed"], status["ready"]) == (True, False)
    assert f"Port {port}" in status["problem"]


def test_a_program_that_crashes_is_explained_by_its_log(desk, manager, monkeypatch):
    monkeypatch.setattr(service_start, "_SPAWN_S", 0)
    manager.command = ["sh", "-c", "echo No module named pydantic; exit 1"]
    failed = desk.remit("service", "install")
    assert failed.error == "start_failed"
    assert "| No module named pydantic" in failed.stderr


def test_a_start_that_hangs_is_not_ready_and_a_broken_home_can_only_be_stopped(desk, manager, monkeypatch):
    monkeypatch.setattr(service_start, "START_S", 0.1)
    manager.command = ["sleep", "600"]
    assert desk.remit("service", "install").error == "start_failed"
    assert not desk.remit("service", "status").document["ready"]
    process = manager.process
    desk.settings.write_text("[")
    assert desk.remit("service", "restart").error == "config_invalid"
    assert process.poll() is None
    assert desk.remit("service", "stop").code == 0
    assert process.poll() is not None


def test_a_remit_in_a_terminal_is_not_taken_for_the_service(desk, manager):
    manager.command = ["false"]
    with (desk.home / "up.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert desk.remit("service", "install").error == "already_running"
        manager.process.wait()
        assert "terminal" in desk.remit("service", "status").document["problem"]


@pytest.mark.parametrize("is_macos", [False, True])
def test_a_restart_keeps_the_whole_definition(desk, manager, monkeypatch, is_macos):
    monkeypatch.setenv("HOME", str(desk.home.parent))
    monkeypatch.setattr(user_service, "_is_macos", lambda: is_macos)
    monkeypatch.setattr(user_service, "_run_service_manager", lambda *command: "")
    assert {desk.remit("service", verb).error for verb in ("stop", "restart")} == {"service_not_installed"}
    key = next(desk.home.glob("operators/*.pem"))
    installed = desk.remit("service", "install", "--allow-rules", "--no-reads", "--operator", str(key)).document
    assert not installed["ready"], "this manager names no process"
    monkeypatch.setenv("PATH", "/elsewhere")
    assert desk.remit("service", "restart").document["definition"] == installed["definition"]
    assert desk.remit("service", "install").code == 0
    assert user_service.installed_options(desk.home)[-3:] == ["--no-reads", "--operator", str(key)]
