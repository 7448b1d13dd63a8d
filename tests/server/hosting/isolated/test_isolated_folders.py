"""What an isolated service does with its folders. No account or system service is involved."""

from unittest import mock

import pytest

from server.cli.options import with_home
from server.configuration.isolation import MARKER
from server.exits import CommandFailed
from server.hosting.isolated import service
from server.setup.wrapping.directory import separate_directory


@pytest.fixture
def isolated(tmp_path, monkeypatch):
    monkeypatch.setattr(service, "ROOT", tmp_path)
    found = service.IsolatedService(tmp_path / "anna/home")
    for home in (found.origin, found._home):
        home.mkdir(parents=True)
        (home / "remit.db").write_text("journal")
    found._record.touch()
    return found


def test_a_journal_in_the_persons_folder_does_not_undo_a_completed_installation(isolated):
    assert not isolated.is_installed
    isolated._completed.touch()
    assert isolated.is_installed


def test_installing_again_keeps_the_journal_of_an_unfinished_installation(isolated, monkeypatch):
    monkeypatch.setattr(isolated, "_check_origin", lambda: service._Account("anna", isolated._code))
    monkeypatch.setattr(service, "copy_code", mock.Mock(side_effect=CommandFailed("isolation_failed", "No space.")))
    with pytest.raises(CommandFailed):
        isolated.install("writer", [])
    (kept,) = isolated.set_aside
    assert (kept / "private/home/remit.db").read_text() == "journal"
    assert (kept.stat().st_mode & 0o777, isolated._state.exists()) == (0o700, False)


def test_each_server_of_an_isolated_home_gets_its_own_folder(isolated, monkeypatch):
    monkeypatch.chdir(isolated.origin)
    assert separate_directory(isolated._home, "notes") is None
    (isolated._home / MARKER).write_text(isolated._isolation("anna").model_dump_json())
    assert separate_directory(isolated._home, "notes") == isolated._servers / "notes"


def test_advice_for_an_isolated_home_names_commands_that_the_person_can_run(isolated):
    isolation = isolated._isolation("anna")
    (isolated.home / MARKER).write_text(isolation.model_dump_json())
    assert with_home("`remit doctor`", isolated.home) == f"`sudo {isolation.admin} doctor`"
    assert with_home("`remit service stop`", isolated.home).endswith(f" service stop --home {isolated.origin}`")


@pytest.mark.parametrize(("schemas", "kept"), [(["1", "1"], "earlier"), (["1", "2"], "new")])
def test_a_failed_update_keeps_the_release_that_can_open_the_journal(isolated, monkeypatch, schemas, kept):
    record = service._Record(person="anna", directories={}, agent="writer", operator="anna", options=[])
    isolated._record.write_text(record.model_dump_json())
    (isolated._code / "earlier").mkdir(parents=True)
    monkeypatch.setattr(service, "_run_service_manager", mock.Mock())
    monkeypatch.setattr(service, "copy_code", lambda code: (code / "new").mkdir(parents=True))
    monkeypatch.setattr(isolated, "_write_admin_program", mock.Mock())
    monkeypatch.setattr(isolated, "_journal_schema", mock.Mock(side_effect=schemas))
    monkeypatch.setattr(isolated, "_start", mock.Mock(side_effect=[CommandFailed("address_in_use", "Taken."), None]))
    with pytest.raises(CommandFailed):
        isolated.update("writer", [])
    assert list(isolated._code.parent.glob("*/*")) == [isolated._code / kept]
