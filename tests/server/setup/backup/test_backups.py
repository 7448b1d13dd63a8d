"""`remit backup` and `remit restore`."""

import asyncio
import gzip
import io
import itertools
import os
import re
import signal
import sqlite3
import subprocess
import tarfile
from contextlib import closing
from pathlib import Path

import pytest

from server.setup.backup.restore_folder import restore_folder
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.desk import Desk
from tests.support.services import wait_until
from tests.system.e2e.world import REMIT, Home, environment
from tests.testbeds.tools_mcp import Upstream, tool


@pytest.fixture
def backed_up(tmp_path):
    desk = Desk(tmp_path / "home")
    assert desk.remit("init", "--operator", "olivia").code == 0
    return desk, Path(desk.remit("backup", str(tmp_path), "--allow-unencrypted").document["file"])


@pytest.mark.slow
async def test_a_backup_taken_under_load_restores_elsewhere_with_its_waiting_approvals(tmp_path):
    desk, copy = WrapDesk(tmp_path / "home"), WrapDesk(tmp_path / "another disk/home")
    upstream = Upstream(tmp_path / "server", tool("save"))
    await desk.wrapped("notes", command=upstream.command)
    async with desk.serving("--uses", "1000", "--open", "1000") as agent:
        assert (await agent.run("notes_save", {"text": "finished"}))["state"] == "SUCCESS"
        waiting = [await agent.propose("notes_save", {"text": text}) for text in ("a", "b")]
        backing_up = asyncio.create_task(
            asyncio.to_thread(Home(desk.home).remit, "backup", str(tmp_path), "--allow-unencrypted")
        )
        for number in itertools.takewhile(lambda _: not backing_up.done(), range(190)):
            assert (await agent.propose("notes_save", {"text": str(number)}))["state"] == "AWAITING_APPROVAL"
        file = Path((await backing_up).document["file"])
    assert (await asyncio.to_thread(file.stat)).st_mode & 0o777 == 0o600

    assert (await copy.asks("restore", str(file))).code == 0
    assert (await copy.asks("verify")).code == 0
    assert (await copy.asks("freeze", "ls")).document != (await desk.asks("freeze", "ls")).document
    assert (await copy.asks("confirm-move")).document["confirmed"]
    assert (await copy.asks("doctor", "--offline")).code == 0
    async with copy.serving() as agent:
        for status in waiting:
            await copy.approve(status)
            assert (await agent.settled(status))["state"] == "SUCCESS"
    assert [call["arguments"]["text"] for call in upstream.received()] == ["finished", "a", "b"]


def test_an_idle_journal_gets_only_the_steps_that_it_needs_until_its_freeze_is_lifted(backed_up, tmp_path):
    copy = Desk(tmp_path / "restored")
    restored = copy.remit("restore", str(backed_up[1]), as_json=False).stdout
    assert f"`remit checkpoint --restart --home {copy.home}`" in restored
    steps = " ".join(copy.remit("checkpoint", "--restart").document["next_steps"])
    assert re.findall(r"`remit ([^`]+) --home ", steps) == ["access ls", "freeze off"]
    assert copy.remit("freeze", "off").code == 0
    assert copy.remit("checkpoint", "--restart").document["next_steps"] == []


def test_a_backup_leaves_out_a_side_file_that_is_being_written(backed_up, tmp_path):
    desk, _ = backed_up
    (desk.home / ".remit.db.incarnation.k3x9").write_text("{}")
    with tarfile.open(desk.remit("backup", str(tmp_path), "--allow-unencrypted").document["file"]) as backup:
        assert [name for name in backup.getnames() if "incarnation" in name] == []


def test_a_home_is_replaced_only_on_request_and_only_while_stopped(backed_up):
    desk, file = backed_up
    (desk.home / "remit.db.erased").write_text("\n")
    assert desk.remit("restore", str(file)).error == "home_exists"
    with closing(sqlite3.connect(desk.home / "remit.db")) as running:
        running.execute("SELECT * FROM store_meta")
        assert desk.remit("restore", str(file), "--replace").error == "already_running"
    (desk.home / "remit.db").write_text("damaged")
    previous = Path(desk.remit("restore", str(file), "--replace").document["previous_home"])
    assert (previous / "remit.db").read_text() == "damaged"
    assert (desk.home / "remit.db.erased").exists()
    assert desk.remit("verify").code == 0


def repacked(file, change):
    packed = io.BytesIO()
    with tarfile.open(file) as old, tarfile.open(fileobj=packed, mode="w:gz") as new:
        for member in old:
            if (content := change(member.name, old.extractfile(member).read())) is not None:
                member.size = len(content)
                new.addfile(member, io.BytesIO(content))
    return packed.getvalue()


def test_a_damaged_backup_restores_nothing(backed_up, tmp_path):
    _, file = backed_up
    damaged = [
        b"",
        b"notes",
        file.read_bytes()[:-2000],
        repacked(file, lambda name, content: None if name.endswith("remit.db") else content),
        repacked(file, lambda name, content: content + b"#" * name.endswith(".toml")),
        repacked(file, lambda name, content: content.replace(b'"tokens"', b'"../tokens"')),
    ]
    for content in damaged:
        file.write_bytes(content)
        assert Desk(tmp_path / "new/home").remit("restore", str(file)).error == "backup_damaged"
        assert list((tmp_path / "new").iterdir()) == []


@pytest.mark.slow
def test_a_killed_restore_leaves_no_key(backed_up, tmp_path):
    _, file = backed_up
    os.mkfifo(download := tmp_path / "download")
    command = [*REMIT, "restore", download, "--home", tmp_path / "new/home"]
    with subprocess.Popen(command, env=environment()) as process, download.open("wb") as pipe:
        pipe.write(gzip.decompress(file.read_bytes())[:-30_000])
        pipe.flush()
        wait_until(lambda: list(tmp_path.glob("new/.remit-restore-*/home/operators/*.pem")), timeout_s=60)
        process.kill()
    assert process.returncode == -signal.SIGKILL
    wait_until(lambda: not list((tmp_path / "new").iterdir()), timeout_s=60)


def test_a_restore_or_backup_removes_what_a_power_cut_has_left_but_no_running_restore(backed_up, tmp_path):
    desk, file = backed_up
    with restore_folder(tmp_path) as running:
        for each, words in ((desk, ["backup"]), (Desk(tmp_path / "drill"), ["restore", str(file)])):
            (tmp_path / ".remit-restore-old/home").mkdir(parents=True)
            assert each.remit(*words).code == 0
            assert list(tmp_path.glob(".remit-restore-*")) == [running]


def test_a_backup_overwrites_nothing_and_names_what_is_outside_the_home(backed_up, tmp_path):
    desk, file = backed_up
    assert desk.remit("backup", str(file)).error == "exists"
    assert desk.remit("backup", str(desk.home)).error == "usage"
    (desk.home / "secrets/blog.password").rename(outside := tmp_path / "password")
    (desk.home / "secrets/blog.password").symlink_to(outside)
    made = desk.remit("backup", str(tmp_path), "--allow-unencrypted").document
    outside.unlink()
    assert made["to_provide"] == Desk(tmp_path / "new").remit("restore", made["file"]).document["to_provide"]
    assert made["to_provide"] == [str(outside)]


def test_a_backup_without_a_destination_stays_in_the_home_and_out_of_later_backups(backed_up, tmp_path, monkeypatch):
    desk, _ = backed_up
    (project := tmp_path / "project").mkdir()
    monkeypatch.chdir(project)
    first, second = (desk.remit("backup").document for _ in range(2))
    assert Path(first["file"]).parent == (desk.home / "backups").resolve()
    with tarfile.open(second["file"]) as packed:
        assert [name for name in packed.getnames() if "backups" in name] == []
    assert list(project.iterdir()) == []


@pytest.mark.parametrize("as_json", [False, True])
def test_verify_warns_of_a_restored_copy_in_the_format_of_its_result(backed_up, tmp_path, as_json):
    _, file = backed_up
    copy = Desk(tmp_path / "drill")
    assert copy.remit("restore", str(file)).code == 0
    warning = copy.remit("verify", as_json=as_json).stderr
    assert "writes are frozen" in warning
    assert ('"level": "warning"' in warning) == as_json
