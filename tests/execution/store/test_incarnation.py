"""A restored backup, a copied home and a lost side file are noticed; an ordinary restart is not."""

import asyncio
import json
import shutil
import subprocess
import time
from pathlib import Path

import pytest
from sqlalchemy import Connection

from _remit import platform
from execution.store import incarnation as meta
from execution.store.batches.executors import InlineExecutor
from execution.store.opening import open_store
from tests.execution.store.building import NOW, accept


async def _start(database: Path, number: int, *roots: str) -> meta.JournalIdentity:
    """One life of a process: it starts, accepts sagas, ticks and ends."""
    store = open_store(database)
    found = await meta.establish_identity(
        store, installation=f"inst_{number}", incarnation=f"inc_{number}", now_ms=NOW + number
    )
    for root in roots:
        await accept(store, root)
    await meta.record_tick(store, now_ms=NOW + number, vouched_ms=NOW + number)
    await store.close()
    return found


async def test_an_ordinary_restart_keeps_the_incarnation(database: Path) -> None:
    first = await _start(database, 1, "cmd_a")
    again = await _start(database, 2, "cmd_b")
    assert first.created
    assert (again.incarnation, again.installation, again.changed) == ("inc_1", "inst_1", False)


async def test_moving_the_home_directory_keeps_the_incarnation(tmp_path: Path) -> None:
    old, new = tmp_path / "old", tmp_path / "new"
    old.mkdir()
    await _start(old / "journal.db", 1, "cmd_a")
    old.rename(new)
    assert not (await _start(new / "journal.db", 2)).changed


async def test_a_copied_home_is_a_new_incarnation_of_the_same_installation(tmp_path: Path) -> None:
    old, new = tmp_path / "old", tmp_path / "new"
    old.mkdir()
    await _start(old / "journal.db", 1, "cmd_a")
    shutil.copytree(old, new)
    copied = await _start(new / "journal.db", 2)
    assert (copied.changed, copied.incarnation, copied.installation) == (True, "inc_2", "inst_1")
    assert not (await _start(new / "journal.db", 3)).changed
    assert not (await _start(old / "journal.db", 4)).changed


async def test_replacing_the_database_with_a_backup_is_detected(database: Path, tmp_path: Path) -> None:
    await _start(database, 1, "cmd_a")
    backup = tmp_path / "backup"
    shutil.copy(database, backup)
    await _start(database, 2, "cmd_b")
    backup.replace(database)
    assert (await _start(database, 3)).changed


def test_restoring_a_backup_in_place_is_detected(database: Path) -> None:
    asyncio.run(_start(database, 1, "cmd_a"))
    backup = database.read_bytes()
    asyncio.run(_start(database, 2, "cmd_b"))
    inode = database.stat().st_ino
    with database.open("r+b") as file:
        file.write(backup)
        file.truncate()
    assert database.stat().st_ino == inode
    assert asyncio.run(_start(database, 3)).changed


@pytest.mark.behaviour("threat.45")
def test_restoring_database_and_side_file_in_place_is_detected(database: Path) -> None:
    side = database.with_name("journal.db.incarnation")
    asyncio.run(_start(database, 1, "cmd_a"))
    held = json.loads(side.read_text())
    an_hour_old = json.dumps({**held, "written_ms": held["written_ms"] - 3_600_000})
    backup = database.read_bytes()
    asyncio.run(_start(database, 2, "cmd_b"))
    inodes = database.stat().st_ino, side.stat().st_ino
    database.write_bytes(backup)
    side.write_text(an_hour_old)
    assert (database.stat().st_ino, side.stat().st_ino) == inodes
    assert asyncio.run(_start(database, 3)).changed
    assert not asyncio.run(_start(database, 4)).changed


async def _start_and_mark(database: Path, root: str) -> None:
    store = open_store(database)
    await meta.establish_identity(store, installation="inst_2", incarnation="inc_2", now_ms=NOW + 2)
    await accept(store, root)
    await meta.record_position(store)
    await store.close()


def test_restoring_a_backup_older_than_the_marked_position_is_detected(database: Path) -> None:
    asyncio.run(_start(database, 1, "cmd_a"))
    backup = database.read_bytes()
    asyncio.run(_start_and_mark(database, "cmd_b"))
    database.write_bytes(backup)
    assert asyncio.run(_start(database, 3)).changed


async def test_a_lost_or_damaged_side_file_counts_as_changed(database: Path) -> None:
    await _start(database, 1, "cmd_a")
    side = database.with_name("journal.db.incarnation")
    side.unlink()
    assert (await _start(database, 2)).changed
    side.write_text("{")
    assert (await _start(database, 3)).changed
    assert side.stat().st_mode & 0o077 == 0
    assert not (await _start(database, 4)).changed


async def test_unknown_side_file_fields_are_ignored(database: Path) -> None:
    await _start(database, 1, "cmd_a")
    side = database.with_name("journal.db.incarnation")
    side.write_text(json.dumps({**json.loads(side.read_text()), "device": 64768}))
    assert not (await _start(database, 2)).changed


async def test_crash_between_side_file_write_and_commit_is_not_a_restore(database: Path) -> None:
    await _start(database, 1)
    died = asyncio.Event()

    def die() -> None:
        dying.kill()
        died.set()

    dying = InlineExecutor(before_commit=die)
    store = open_store(database, executor=dying)
    batch = [
        asyncio.ensure_future(accept(store, "cmd_a")),
        asyncio.ensure_future(meta.record_tick(store, now_ms=NOW + 2, vouched_ms=NOW + 2)),
    ]
    async with asyncio.timeout(60):
        await died.wait()
    for waiting in batch:
        waiting.cancel()
    await store.close()
    again = await _start(database, 3)
    assert (again.changed, again.incarnation) == (False, "inc_1")


async def test_worker_starting_during_the_incarnation_check_is_not_a_restore(
    database: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a while without any: whoever looks has read the old side file when a worker's first tick replaces it."""
    await _start(database, 1, "cmd_a")
    side = database.with_name("journal.db.incarnation")
    written_ms = json.loads(side.read_text())["written_ms"]
    within_ms = side.stat().st_ctime_ns // 1_000_000 - written_ms
    monkeypatch.setattr(meta, "WRITTEN_WITHIN_MS", within_ms)
    worker, side_now = open_store(database), meta._current_side_file

    def ticks_in_between(conn: Connection, path: Path, incarnation: str) -> meta._SideFile:
        while time.time_ns() // 1_000_000 - written_ms <= within_ms + 50:  # "a while" is no longer here
            pass
        now = side_now(conn, path, incarnation)
        meta._write_side_file(path, now)
        return now

    monkeypatch.setattr(meta, "_current_side_file", ticks_in_between)
    assert not await meta.has_changed(worker)
    await worker.close()


def _shell(command, folder):
    subprocess.run(command, shell=True, check=True, cwd=folder)


@pytest.fixture(params=["current", "without file_id"])
def home(request, tmp_path, monkeypatch):
    """A home whose side file is so old that its ctime proves nothing, in the current and the released format."""
    home = tmp_path / "home"
    home.mkdir()
    asyncio.run(_start(home / "journal.db", 1, "cmd_a"))
    side = home / "journal.db.incarnation"
    with side.open() as file:
        if platform.birth_time_ns(file.fileno()) is None:
            pytest.skip("this file system does not record birth times")
        content = json.load(file)
    if request.param != "current":
        del content["file_id"]
        side.write_text(json.dumps(content))
    monkeypatch.setattr(meta, "WRITTEN_WITHIN_MS", -1)
    clock = tmp_path / "clock"
    while not clock.exists() or clock.stat().st_mtime_ns // 1_000_000 <= content["written_ms"] + meta.BORN_WITHIN_MS:
        clock.touch()  # until the file system's clock has ticked
    return home


@pytest.mark.parametrize(
    "command", ["chown -R $(id -u) home", "chmod -R go-rwx home", "cp -al home snapshot", "touch home/*"]
)
def test_a_metadata_change_is_not_a_restore(home, command):
    _shell(command, home.parent)
    assert not asyncio.run(_start(home / "journal.db", 2)).changed


@pytest.mark.parametrize("command", ["cp -a backup/. home", "cp backup/* home", "rm -r home; cp -a backup home"])
async def test_a_restore_is_detected_even_if_no_worker_ran_after_the_backup(home, command):
    _shell("cp -a home backup", home.parent)
    store = open_store(home / "journal.db")
    assert not (await meta.establish_identity(store, installation="inst_2", incarnation="inc_2", now_ms=NOW)).changed
    await accept(store, "cmd_b")
    await store.close()
    _shell(command, home.parent)
    assert (await _start(home / "journal.db", 3)).changed


@pytest.mark.parametrize("home", ["current"], indirect=True)
def test_a_hard_link_snapshot_is_itself_a_copy(home):
    _shell("cp -al home snapshot", home.parent)
    assert asyncio.run(_start(home.parent / "snapshot" / "journal.db", 2)).changed


def test_without_birth_times_a_late_change_counts_as_a_restore(home, monkeypatch):
    monkeypatch.setattr(platform, "birth_time_ns", lambda descriptor: None)
    assert asyncio.run(_start(home / "journal.db", 2)).changed
