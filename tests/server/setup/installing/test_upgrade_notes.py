"""The file of upgrade notes is sound, `remit upgrade` selects from it, and a migration says how to read it."""

import json
import re
import sqlite3
import tomllib
from contextlib import closing

import pytest

from execution.store import opening
from execution.store.drivers.engine import writer_engine
from execution.store.migrate import upgrade
from execution.store.opening import HEAD, REVISIONS
from execution.store.reads.reads import RECHECK
from server.cli.main import run
from server.configuration.loader import load_config
from server.setup.installing.upgrade_notes.announcement import LOG_NAME
from server.setup.installing.upgrade_notes.notes import (
    FILE,
    FOR_EVERY_HOME,
    Note,
    Section,
    System,
    UpgradeNotes,
    load_notes,
)
from tests.repo.tree import ROOT, anchors
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.desk import furnish
from tests.support.upgrade_notes import announced_releases
from tests.testbeds.tools_mcp import Upstream, tool

WRITTEN = tomllib.loads(FILE.read_text(encoding="utf-8"))
RELEASES = WRITTEN.pop("releases")
NOTES = [note for section in WRITTEN.values() for note in section["notes"]]
TEXTS = [" ".join(note["text"].split()) for note in NOTES]


def home_with_schema(folder, schema):
    """Return a home with a WordPress site."""
    folder.mkdir(exist_ok=True)
    desk = furnish(folder, installation="test", url="http://127.0.0.1:1", smtp_port=1)
    engine = writer_engine(opening.database_url(folder / "remit.db"))
    with engine.begin() as conn:
        upgrade(conn, schema)
    engine.dispose()
    return desk


def systems_in(said):
    """Return the systems that got a note of their own. Those on wrapped servers also concern custom intents."""
    assert said.code == 0, said.stdout
    return {note["systems"][0] for note in said.document["notes"] if len(note["systems"]) == 1}


def add_read(journal, intent):
    with closing(sqlite3.connect(journal)) as conn, conn:
        columns = conn.execute('SELECT name, type FROM pragma_table_info("reads") WHERE "notnull"').fetchall()
        row = {name: 0 if "INT" in kind else intent for name, kind in columns} | {"state": "SUCCESS"}
        conn.execute("PRAGMA ignore_check_constraints = ON")
        conn.execute(f"INSERT INTO reads ({', '.join(row)}) VALUES ({', '.join('?' * len(row))})", list(row.values()))


@pytest.fixture
def no_home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("REMIT_HOME", raising=False)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


def test_the_last_release_in_the_file_has_the_current_schema_to_itself():
    *earlier, current = RELEASES.values()
    assert (current, earlier) == (HEAD, sorted(earlier)), "Add the coming release to [releases] in notes.toml."
    assert set(earlier) <= set(REVISIONS[:-1])


def test_each_note_concerns_an_earlier_release_and_is_plain_text():
    earlier = [None, *list(RELEASES)[:-1]]
    assert [note for note in NOTES if note.get("up_to") not in earlier] == []
    assert [text for text in TEXTS if re.search(r"\]\(|\*\*", text)] == [], "Put links in `see`."
    assert len(set(TEXTS)) == len(TEXTS)


def test_each_link_leads_to_a_page_and_section_of_the_manual():
    broken = []
    for link in (link for note in NOTES for link in note.get("see", [])):
        page, _, anchor = link.partition("#")
        if not (ROOT / page).is_file() or (anchor and anchor not in anchors(ROOT / page)):
            broken.append(link)
    assert broken == []


@pytest.mark.parametrize("name", FOR_EVERY_HOME)
def test_a_note_on_secrets_or_access_reaches_a_home_without_its_system(name):
    note = Note(subject="Databases", text="Replace it.", systems=(System.DATABASE,))
    sections = tuple(Section(name=each, title=each, notes=(note,)) for each in (name, "check"))
    selected = UpgradeNotes({"1": "0001", "2": "0002"}, sections).select("1", {System.WORDPRESS})
    assert [section.name for section in selected] == [name]
    assert name in WRITTEN


@pytest.mark.parametrize(
    ("schema", "releases"),
    [("0016", ["0.3.0", "0.4.0", "0.5.0"]), ("0020", ["0.9.0"]), ("0014", ["0.1.0"]), ("0002", ["0.1.0"])],
)
def test_a_schema_stands_for_every_release_that_could_have_it(schema, releases):
    assert load_notes().releases_with(schema) == releases


@pytest.mark.parametrize("words", [["--all"], ["--check", "--all"], ["--check", "--from", "0.1.0"]])
def test_every_note_is_printed_without_a_home(no_home, capsys, words):
    assert run(["upgrade", *words, "--json"]) == 0
    assert [note["text"] for note in json.loads(capsys.readouterr().out)["notes"]] == TEXTS
    assert run(["upgrade", *words]) == 0
    printed = capsys.readouterr().out
    links = [link for note in NOTES for link in note.get("see", [])]
    assert [text for text in (*TEXTS, *links) if text not in printed] == []


def test_a_check_still_fails_without_its_home(no_home, tmp_path):
    assert run(["upgrade", "--check"]) != 0
    assert run(["upgrade", "--check", "--all", "--home", str(tmp_path / "mistyped")]) != 0


def test_an_unknown_release_is_refused_with_the_known_ones(desk):
    refused = desk.remit("upgrade", "--from", "0.5")
    assert (refused.error, "0.5.0" in refused.document["error"]["fix"]) == ("usage", True)


def test_a_check_gives_the_notes_of_the_schema_and_the_same_ones_after_the_migration(tmp_path):
    desk = home_with_schema(tmp_path, "0020")
    before = desk.remit("upgrade", "--check")
    assert (before.document["from"], systems_in(before)) == ("0.9.0", {"wordpress"})
    assert {note["up_to"] for note in before.document["notes"]}.isdisjoint(list(RELEASES)[:8])
    printed = desk.remit("upgrade", "--check", as_json=False).stdout
    assert [note for note in before.document["notes"] if note["text"] not in printed] == []
    assert desk.remit("upgrade", "--check", "--all").document["from"] == "0.1.0"
    assert systems_in(desk.remit("upgrade", "--from", "0.1.0", "--all")) == set(System)

    assert announced_releases(desk.home, desk.remit("migrate").stderr) == ["0.9.0"]
    assert desk.remit("upgrade", "--check").document["notes"] == []
    assert desk.remit("upgrade", "--check", "--from", "0.9.0").document["notes"] == before.document["notes"]
    assert desk.remit("migrate").stderr == ""
    assert len((desk.home / LOG_NAME).read_text().splitlines()) == 1


def test_a_new_journal_is_not_announced_as_an_upgrade(tmp_path):
    desk = furnish(tmp_path, installation="test", url="http://127.0.0.1:1", smtp_port=1)
    assert desk.remit("upgrade", "--check").document["notes"] == []
    created = desk.remit("migrate")
    assert (created.code, announced_releases(desk.home, created.stderr)) == (0, [])


def test_a_migration_is_announced_even_if_its_log_cannot_be_written(tmp_path):
    desk = home_with_schema(tmp_path, "0020")
    (desk.home / LOG_NAME).mkdir()
    migrated = desk.remit("migrate")
    assert (migrated.code, "--from 0.9.0" in migrated.stderr) == (0, True)


@pytest.mark.parametrize("journal", ["remit.db", "archives/remit.db"])
def test_a_removed_system_in_the_journal_or_an_archive_gets_the_notes_of_every_kind(tmp_path, journal):
    desk = home_with_schema(tmp_path, "0016")
    home_with_schema(tmp_path / "archives", "0016")
    add_read(desk.home / journal, "publish")
    add_read(desk.home / journal, RECHECK[0])
    assert systems_in(desk.remit("upgrade", "--check")) == {"wordpress"}
    add_read(desk.home / journal, "shop")
    assert systems_in(desk.remit("upgrade", "--check")) == set(System)


@pytest.mark.parametrize("file", ["remit.toml", "remit.db"])
def test_a_home_that_cannot_be_read_gets_the_notes_of_every_kind(tmp_path, file):
    desk = home_with_schema(tmp_path, "0016")
    (desk.home / file).write_text("damaged\n" * 1000)
    assert {"database", "kubernetes"} <= systems_in(desk.remit("upgrade", "--from", "0.5.0"))
    failed = desk.remit("upgrade", "--check", as_json=False)
    assert (failed.code != 0, "--from RELEASE" in failed.stderr) == (True, True)


@pytest.mark.parametrize(
    ("section", "system"),
    [
        ('connector = "kubernetes"', "kubernetes"),
        ('connector = "database"', "database"),
        ('file = "own.py"', "custom"),
        ('file = "server.toml"', "wrapped"),
    ],
)
def test_a_configured_system_gets_the_notes_of_its_kind(tmp_path, section, system):
    desk = home_with_schema(tmp_path, "0016")
    (desk.home / "server.toml").write_text("[tools.save]\n")
    desk.settings.write_text(f"{desk.settings.read_text()}\n[intent.other]\n{section}\n")
    printed = [note["text"] for note in desk.remit("upgrade", "--from", "0.1.0").document["notes"]]
    kinds = [{"wordpress", system}.intersection(note.get("systems", [system])) for note in NOTES]
    expected = [text for text, shared in zip(TEXTS, kinds, strict=True) if shared]
    assert printed == [text for text in expected if "`sign_in_every_s =" not in text]


def test_a_home_is_told_to_add_only_the_settings_that_it_lacks(tmp_path):
    def recommended():
        notes = desk.remit("upgrade", "--from", "0.12.0").document["notes"]
        return {note["setting"] for note in notes} - {None}

    desk = WrapDesk(tmp_path / "home")
    desk.modes("notes", command=Upstream(tmp_path / "server", tool("save")).command)
    with closing(sqlite3.connect(tmp_path / "shop.db")) as shop:
        shop.execute("CREATE TABLE item (id integer PRIMARY KEY)")
    assert desk.remit("wrap", "shop", "--database", str(tmp_path / "shop.db"), "--yes").code == 0
    for key in ("mask_credentials", "mask_identifiers", "read_arguments_days"):
        assert key not in recommended()
        desk.rewrite(f"\n{key} =", f"\n# {key} =")
        assert key in recommended()


def test_only_a_home_with_single_sign_on_is_told_to_limit_its_sign_ins(tmp_path):
    desk = home_with_schema(tmp_path, "0016")
    assert "sign_in_every_s" not in desk.remit("upgrade", "--from", "0.1.0").stdout
    with desk.settings.open("a") as settings:
        settings.write('\n[sso]\nissuer = "https://login.example.org"\nclient_id = "remit"\n')
    assert load_config(desk.home).settings.sso
    assert "sign_in_every_s" in desk.remit("upgrade", "--from", "0.1.0").stdout
