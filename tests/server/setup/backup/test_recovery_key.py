"""No backup leaves a new home in plain text, and none is encrypted to a key that only the home has."""

import re
import shutil
import sys
import tarfile
from types import SimpleNamespace

import pytest

from server.configuration.loader import load_config
from server.setup.backup import encryption
from server.setup.backup.recovery_key import KEY_FILE, REQUIRED_MARKER, find_missing_key
from tests.support.backups import set_backup
from tests.support.desk import Desk


@pytest.fixture
def desk(tmp_path):
    desk = Desk(tmp_path / "home")
    assert desk.remit("init", "--operator", "olivia").code == 0
    return desk


@pytest.fixture
def disk(tmp_path):
    (tmp_path / "disk").mkdir()
    return tmp_path / "disk"


def at_terminal(desk, monkeypatch, *words, answer=lambda key: key[-6:].lower()):
    """Run `remit backup`, and return its result and the key that it showed."""
    key = encryption.new_key()
    with monkeypatch.context() as patch:
        patch.setattr(encryption, "new_key", lambda: key)
        patch.setattr("server.cli.backup.backup.on_terminal", lambda: True)
        patch.setattr(sys, "stdin", SimpleNamespace(isatty=lambda: True, readline=lambda: f"{answer(key[0])}\n"))
        done = desk.remit("backup", *map(str, words), as_json=False)
    shown = re.search(r"AGE-SECRET-KEY-\w+", done.stderr)
    return done, shown and shown[0]


def test_the_first_backup_that_leaves_shows_a_key_that_opens_it_without_the_home(desk, disk, tmp_path, monkeypatch):
    assert at_terminal(desk, monkeypatch)[1] is None
    done, key = at_terminal(desk, monkeypatch, disk, "--daily")
    assert done.code == 0
    assert at_terminal(desk, monkeypatch, disk)[1] is None
    assert desk.remit("backup", str(disk)).document["encrypted"]
    assert [tarfile.is_tarfile(file) for file in disk.iterdir()] == [False] * 3
    assert (desk.home / KEY_FILE).stat().st_mode & 0o777 == 0o600
    shutil.rmtree(desk.home)
    (tmp_path / "saved").write_text(key)
    assert desk.remit("restore", str(min(disk.iterdir())), "--identity", str(tmp_path / "saved")).code == 0


@pytest.mark.parametrize("typed", ["", "y", "QQQQQQ"])
def test_a_key_that_was_not_saved_is_not_used(desk, disk, monkeypatch, typed):
    done, _ = at_terminal(desk, monkeypatch, disk, answer=lambda key: typed)
    assert (done.code, list(disk.iterdir())) == (1, [])
    assert not load_config(desk.home).settings.backup.recipients


def test_a_script_is_refused_on_every_way_out(desk, disk):
    for words in ([str(disk)], [str(disk / "file")], [str(disk), "--daily"]):
        assert desk.remit("backup", *words).error == "backup_key_needed"
    assert desk.remit("backup", "--new-key").error == "usage"
    set_backup(desk, command=["cp", "{file}", str(disk)])
    assert desk.remit("backup").error == "backup_key_needed"
    set_backup(desk, command=[])
    shutil.rmtree(desk.home / "backups")
    (desk.home / "backups").symlink_to(disk)
    assert desk.remit("backup").error == "backup_key_needed"
    assert list(disk.iterdir()) == []


def test_a_script_that_encrypts_by_itself_says_so_once_for_the_daily_backups(desk, disk):
    assert desk.remit("backup", str(disk), "--daily", "--allow-unencrypted").code == 0
    assert desk.remit("backup", str(disk)).code == 0


def test_a_restore_over_the_home_uses_and_keeps_its_keys(desk, disk, monkeypatch):
    older = desk.remit("backup", str(disk), "--allow-unencrypted").document["file"]
    at_terminal(desk, monkeypatch, disk / "first")
    at_terminal(desk, monkeypatch, disk / "second", "--new-key")
    assert len(load_config(desk.home).settings.backup.recipients) == 2
    for file in (older, disk / "first"):
        assert desk.remit("restore", str(file), "--replace").code == 0


def test_an_earlier_home_is_never_asked_and_has_an_inbox_item_until_it_has_a_key(desk, disk, monkeypatch):
    (desk.home / REQUIRED_MARKER).unlink()
    done, key = at_terminal(desk, monkeypatch, disk)
    assert (done.code, key) == (0, None)
    running = load_config(desk.home)
    assert len(list(find_missing_key(running))) == 1
    at_terminal(desk, monkeypatch, "--new-key")
    assert list(find_missing_key(running)) == []
