"""The settings and calls that put an acknowledged write on permanent storage."""

import errno
import fcntl
import os
from unittest.mock import Mock

import pytest

from _remit.platform import full_sync
from execution.store.maintenance.diagnostics import has_wal_reset_bug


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


def test_sqlite_versions_with_the_wal_reset_race_are_recognized():
    assert all(map(has_wal_reset_bug, ["3.40.1", "3.44.5", "3.45.1", "3.50.6", "3.51.2"]))
    assert not any(map(has_wal_reset_bug, ["3.44.6", "3.50.7", "3.51.3", "3.53.0"]))
