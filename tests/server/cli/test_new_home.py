"""A new home is never created silently inside a Git checkout."""

import sqlite3
from contextlib import closing

import pytest

from server.cli.main import run
from server.configuration.loader import load_config

WRAP = ["wrap", "shop", "--database", "../shop.db", "--yes"]


@pytest.fixture
def clone(tmp_path, monkeypatch):
    for name in ("XDG_STATE_HOME", "XDG_DATA_HOME", "REMIT_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    with closing(sqlite3.connect(tmp_path / "shop.db")) as database:
        database.execute("CREATE TABLE note (id integer PRIMARY KEY)")
    (tmp_path / "clone/.git").mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "clone")
    return tmp_path / "clone"


def test_a_persons_first_home_goes_to_the_data_folder_and_is_found_from_the_clone(clone, monkeypatch, capsys):
    monkeypatch.setattr("server.cli.setup.new_home.on_terminal", lambda: True)
    assert run(WRAP) == 0
    assert load_config().home == clone.parent / ".local/share/remit/home"
    assert str(load_config().home) in capsys.readouterr().err
    assert [each.name for each in clone.iterdir()] == [".git"]


@pytest.mark.parametrize("words", [WRAP, ["init", "--json"]])
def test_a_script_keeps_its_folder_and_is_warned_once(clone, monkeypatch, capsys, words):
    assert run(words) == 0
    assert f"inside the Git checkout {clone}" in capsys.readouterr().err
    monkeypatch.setattr("server.cli.setup.new_home.on_terminal", lambda: True)
    assert run(WRAP) == 0
    assert "Git checkout" not in capsys.readouterr().err
    assert (load_config().home, "shop" in load_config().settings.intent) == (clone / "remit-home", True)


@pytest.mark.parametrize(
    ("first", "folder", "is_warned"), [(["init"], "new", True), (["init"], "first", False), (WRAP, "new", False)]
)
def test_a_person_is_warned_before_a_system_goes_into_another_folders_sandbox(
    clone, monkeypatch, capsys, first, folder, is_warned
):
    for name in ("first", "new"):
        clone.with_name(name).mkdir()
    monkeypatch.chdir("../first")
    assert run(first) == 0
    monkeypatch.chdir(f"../{folder}")
    monkeypatch.setattr("server.cli.setup.new_home.on_terminal", lambda: True)
    capsys.readouterr()
    assert run(WRAP) == 0
    assert ("--home remit-home" in capsys.readouterr().err) == is_warned
