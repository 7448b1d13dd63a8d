"""The settings and calls that put an acknowledged write on permanent storage."""

import errno
import fcntl
import os
import sqlite3
from contextlib import closing
from unittest.mock import Mock

import pytest

from _remit.platform import full_sync
from execution.store.drivers import checkpoints
from execution.store.drivers.engine import database_url, writer_engine
from execution.store.maintenance import diagnostics


async def test_every_connection_asks_for_a_full_fsync(store):
    for way in (store.transact, store.hot, store.read):
        assert await way(lambda conn: conn.exec_driver_sql("PRAGMA fullfsync").scalar()) == 1


def test_macos_falls_back_to_fsync_only_where_full_fsync_is_unsupported(monkeypatch):
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", Mock(side_effect=[0, OSError(errno.EIO, "disk"), OSError(errno.ENOTSUP, "")]))
    monkeypatch.setattr(os, "fsync", Mock())
    full_sync(7)
    with pytest.raises(OSError, match="disk"):
        full_sync(7)
    assert os.fsync.call_count == 0
    full_sync(7)
    assert os.fsync.call_count == 1


def test_sqlite_versions_with_the_wal_reset_race_are_recognized(monkeypatch):
    def is_affected(version):
        monkeypatch.setattr(sqlite3, "sqlite_version_info", tuple(map(int, version.split("."))))
        return checkpoints.has_wal_reset_bug()

    assert all(map(is_affected, ["3.40.1", "3.44.5", "3.45.1", "3.50.6", "3.51.2"]))
    assert not any(map(is_affected, ["3.44.6", "3.50.7", "3.51.3", "3.53.0"]))


def test_an_affected_sqlite_checkpoints_only_while_nobody_can_commit(tmp_path, monkeypatch):
    path = tmp_path / "remit.db"
    log = tmp_path / "remit.db-wal"
    connect = sqlite3.connect
    was_locked = []

    def record_checkpoint(statement):
        if "wal_checkpoint" in statement:
            with closing(connect(path, timeout=0)) as rival:
                was_locked.append(diagnostics._is_database_locked(rival))

    def traced(*arguments, **options):
        connection = connect(*arguments, **options)
        connection.set_trace_callback(record_checkpoint)
        return connection

    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 45, 1))
    monkeypatch.setattr(sqlite3, "connect", traced)
    engine = writer_engine(database_url(path))
    with engine.connect() as conn:
        assert conn.exec_driver_sql("PRAGMA wal_autocheckpoint").scalar() == 0
        conn.exec_driver_sql("CREATE TABLE notes (text)")
        for _ in range(20):
            conn.exec_driver_sql("INSERT INTO notes VALUES (?)", ("private " * 125_000,))
            conn.commit()
            assert log.stat().st_size < 2 * checkpoints.LOG_BYTES_MAX
        assert 3 <= len(was_locked) <= 5
        assert diagnostics.examine_file(path).frames_kept == 0
        assert diagnostics.truncate_wal(path)
        assert b"private" not in log.read_bytes()
        assert conn.exec_driver_sql("SELECT count(*) FROM notes").scalar() == 20
    engine.dispose()
    assert all(was_locked)
