"""A secret's file that is a script: how it is run, renewed, copied and kept from harm."""

import asyncio
import itertools
import logging
import os
import stat
from pathlib import Path
from types import SimpleNamespace

import pytest

from capabilities.errors import CredentialError, KeyFileError
from capabilities.keyfile import is_mounted_secret, read_token_file
from capabilities.keys import load_operator_key
from server.configuration import secret_scripts
from server.configuration.loader import ConfigError, ConfigSecret, load_config
from server.configuration.secret_files import delete_unused_secret, save_secret
from server.observability.logs import SCRIPT_VALUES_MAX, JsonFormatter
from tests.support.backups import write_script
from tests.support.desk import Desk
from tests.support.waiting import until

SETTING = ("site", "blog", "password_file")
NAME = "secrets/blog.password"


@pytest.fixture
def desk(tmp_path):
    desk = Desk(tmp_path / "home")
    assert desk.remit("init", "--operator", "olivia").code == 0
    yield desk
    (desk.home / NAME).unlink(missing_ok=True)  # ends the script's thread


def password(desk):
    return load_config(desk.home).site_password("blog").value


def test_the_script_runs_once_in_the_home_with_the_environment_and_without_input(desk, monkeypatch):
    monkeypatch.setenv("VAULT_TOKEN", "hvs.123")
    write_script(desk.home / NAME, 'echo run >> runs; cat; echo "  from-$VAULT_TOKEN "')
    assert [password(desk), password(desk)] == ["from-hvs.123"] * 2
    assert (desk.home / "runs").read_text() == "run\n"


@pytest.mark.parametrize(("text", "mode"), [("#!password", 0o600), ("password", 0o700)])
def test_a_file_needs_both_marks_to_be_a_script(desk, text, mode):
    (desk.home / NAME).write_text(text)
    (desk.home / NAME).chmod(mode)
    assert password(desk) == text


@pytest.mark.parametrize(
    ("body", "cause"),
    [
        ("echo hunter2; echo hunter2 >&2; exit 3", "exited with status 3"),
        ("echo hunter2; echo hunter2", "one line"),
        ("true", "printed nothing"),
        ("yes hunter2", "printed more than"),
        ("echo hunter2; sleep 600", "did not finish"),
        ("read answer < /dev/tty || exit 4", "exited with status"),
    ],
)
def test_a_failure_names_its_cause_and_never_the_output(desk, monkeypatch, capfd, body, cause):
    if "sleep" in body:
        monkeypatch.setattr(secret_scripts, "TIMEOUT_S", 0.5)
    write_script(desk.home / NAME, body)
    with pytest.raises(ConfigError, match=cause) as raised:
        password(desk)
    assert "hunter2" not in f"{raised.value}{raised.value.fix}{capfd.readouterr()}"


def test_an_agent_that_the_script_leaves_running_does_not_hold_it_up(desk):
    write_script(desk.home / NAME, "sleep 600 & echo $! > pid; echo value")
    assert password(desk) == "value"
    os.kill(int((desk.home / "pid").read_text()), 9)


@pytest.mark.parametrize(("path", "mode"), [(NAME, 0o750), (NAME, 0o702), ("secrets", 0o777)])
def test_a_script_that_others_can_read_or_replace_is_not_run(desk, path, mode):
    write_script(desk.home / NAME, "touch ran; echo value")
    (desk.home / path).chmod(mode)
    with pytest.raises(ConfigError) as raised:
        password(desk)
    assert "chmod 600" not in raised.value.fix
    assert not (desk.home / "ran").exists()


def test_a_mounted_script_may_belong_to_root():
    assert is_mounted_secret(SimpleNamespace(st_uid=0, st_mode=0o550))
    assert not is_mounted_secret(SimpleNamespace(st_uid=0, st_mode=0o555))
    assert not is_mounted_secret(SimpleNamespace(st_uid=0, st_mode=0o570))


def test_keys_and_an_agents_token_are_never_run(tmp_path):
    script = write_script(tmp_path / "olivia.pem", f"touch {tmp_path}/ran")
    with pytest.raises(KeyFileError):
        load_operator_key(script)
    with pytest.raises(CredentialError):
        read_token_file(script)
    assert not (tmp_path / "ran").exists()


async def test_the_value_is_renewed_and_kept_while_renewal_fails(desk, monkeypatch, caplog):
    monkeypatch.setattr(secret_scripts, "RENEW_EVERY_S", 0.02)
    monkeypatch.setattr(secret_scripts, "PAUSES_S", (0.02,))
    (vault := desk.home / "vault").write_text("first")
    write_script(desk.home / NAME, "cat vault")
    assert password(desk) == "first"
    vault.write_text("second")
    await until(lambda: password(desk) == "second")
    vault.unlink()
    await until(lambda: "keeps failing" in caplog.text)
    assert password(desk) == "second"


@pytest.mark.parametrize(
    ("values", "runs_max"),
    [(itertools.repeat("same"), 30), (itertools.chain(["first"], itertools.repeat(None)), 35)],
    ids=["a steady value", "a lasting failure"],
)
def test_a_script_runs_about_once_an_hour_and_a_changing_token_every_five_minutes(monkeypatch, values, runs_max):
    def runs_in_a_day(printed):
        passed = SimpleNamespace(seconds=0, runs=0)

        def pause(seconds):
            passed.seconds += seconds

        def run(_):
            passed.runs += 1
            if (value := next(printed)) is None:
                raise secret_scripts.ScriptFailed("exited with status 1")
            return value

        monkeypatch.setattr(secret_scripts, "_run_script", run)
        monkeypatch.setattr(secret_scripts, "file_stamp", lambda _: (passed.seconds >= 86_400,))
        monkeypatch.setattr(secret_scripts, "time", SimpleNamespace(sleep=pause, monotonic=lambda: passed.seconds))
        event = SimpleNamespace(wait=pause, clear=lambda: None)
        at_once = SimpleNamespace(Event=lambda: event, Thread=lambda target, **_: SimpleNamespace(start=target))
        monkeypatch.setattr(secret_scripts, "threading", at_once)
        secret_scripts._Script(secret_scripts.Launch(Path("script"), Path(), {}), (False,), None)
        return passed.runs

    assert 24 <= runs_in_a_day(values) <= runs_max
    assert runs_in_a_day(map(str, itertools.count())) == 288


async def test_a_serving_loop_never_waits_for_a_script(desk):
    os.mkfifo(vault := desk.home / "vault")
    write_script(desk.home / NAME, "cat vault")
    secret_scripts.never_block_this_loop()
    with pytest.raises(ConfigError, match="not printed its value yet") as raised:
        password(desk)
    await asyncio.to_thread(vault.write_text, "value")
    await raised.value.cause.wait()
    assert password(desk) == "value"


def test_remit_neither_overwrites_deletes_nor_installs_a_script(desk):
    script = write_script(desk.home / NAME, "echo value")
    before = script.read_bytes()
    assert save_secret(desk.home, SETTING, NAME, b"value\n") == NAME
    for content in (b"typed in a form\n", before):
        saved = save_secret(desk.home, SETTING, NAME, content)
        assert saved != NAME
        assert not (desk.home / saved).stat().st_mode & stat.S_IXUSR
    desk.rewrite(NAME, saved)
    delete_unused_secret(desk.home, NAME, NAME)
    assert script.read_bytes() == before

    (desk.home / saved).write_text("a plain secret in an executable file")
    (desk.home / saved).chmod(0o700)
    assert save_secret(desk.home, SETTING, saved, b"#!/usr/bin/env id\n") != saved


def test_a_backup_keeps_the_script_and_not_its_value(desk, tmp_path):
    (tmp_path / "vault").write_text("value")
    write_script(desk.home / NAME, f"cat {tmp_path}/vault")
    file = desk.remit("backup", str(tmp_path), "--allow-unencrypted").document["file"]
    restored = Desk(tmp_path / "restored")
    assert restored.remit("restore", file).code == 0
    assert (restored.home / NAME).read_text().startswith("#!")
    assert password(restored) == "value"


def test_logs_hide_the_recent_values_of_scripts_without_keeping_all():
    formatter = JsonFormatter()
    formatter.hide([ConfigSecret("a-password-from-a-file")])
    values = [f"value-{number:06}-of-a-script" for number in range(2 * SCRIPT_VALUES_MAX)]
    for value in values:
        formatter.hide([ConfigSecret(value, is_from_script=True)])
    line = formatter.format(logging.makeLogRecord({"msg": f"a-password-from-a-file {values[-2]} {values[0]}"}))
    assert "a-password-from-a-file" not in line
    assert values[-2] not in line
    assert values[0] in line


@pytest.mark.parametrize(
    ("content", "mode", "advice"),
    [
        (b"#!/bin/sh\necho hunter2\n", 0o600, "chmod 700"),
        (b"\xef\xbb\xbf#!/bin/sh\necho hunter2\n", 0o700, "byte order mark"),
        (b"#!/bin/sh\r\necho hunter2\r\n", 0o700, "CRLF"),
        (b"#!/usr/bin/env sh\r\necho hunter2\r\n", 0o700, "CRLF"),
    ],
)
def test_a_script_that_was_saved_wrongly_is_told_what_to_change(desk, content, mode, advice):
    (desk.home / NAME).write_bytes(content)
    (desk.home / NAME).chmod(mode)
    with pytest.raises(ConfigError) as raised:
        password(desk)
    assert advice in f"{raised.value} {raised.value.fix}"
