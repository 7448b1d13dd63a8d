"""A home that a release made gets the upgrade notes for that release and its systems."""

import re
import sqlite3
import subprocess
import tomllib
from contextlib import closing

import pytest

from server.setup.installing.upgrade_notes.notes import FILE
from tests.repo.tree import ROOT
from tests.support.desk import Desk
from tests.support.releases import running_up
from tests.support.upgrade_notes import announced_releases
from tests.system.e2e.world import Home
from tests.upgrades.conftest import RELEASES
from tests.upgrades.connector_history import wrapped_home

pytestmark = pytest.mark.xdist_group(__name__)
WRITTEN = tomllib.loads(FILE.read_text(encoding="utf-8"))
SCHEMAS = WRITTEN.pop("releases")


def number(release):
    return tuple(map(int, release.split(".")))


def notes_for(release, systems, desk):
    """A home needs no note on a setting that it has, nor on one for single sign-on or PostgreSQL without those."""
    needless = {"sign_in_every_s", "limit_functions", *re.findall(r"(?m)^(\w+) = ", desk.settings.read_text())}
    texts = []
    for section in WRITTEN.values():
        for note in section["notes"]:
            is_recent = number(note.get("up_to", release)) >= number(release)
            if is_recent and note.get("setting") not in needless and systems.intersection(note.get("systems", systems)):
                texts.append(" ".join(note["text"].split()))
    return texts


def printed_notes(desk, *words):
    said = desk.remit("upgrade", "--check", *words)
    assert said.code == 0, said.stdout
    return [note["text"] for note in said.document["notes"]]


@pytest.mark.parametrize("commit", RELEASES)
def test_the_notes_know_the_schema_of_each_release(commit):
    project = tomllib.loads(subprocess.check_output(["git", "show", f"{commit}:pyproject.toml"], cwd=ROOT, text=True))
    listing = ["git", "ls-tree", "--name-only", f"{commit}:execution/store/migrations/versions"]
    files = subprocess.check_output(listing, cwd=ROOT, text=True).split()
    assert SCHEMAS[project["project"]["version"]] == max(name[:4] for name in files if name[0].isdigit())


@pytest.mark.parametrize(
    ("release", "version", "oldest_with_its_schema", "known_fault"),
    [
        ("3df89e54", "0.5.0", "0.3.0", "Setup broke `pg_dump`"),
        ("22eabc42", "0.10.0", "0.10.0", "On SQLite, text in double quotes"),
    ],
    indirect=["release"],
)
def test_a_released_home_gets_every_note_that_applies(
    release, version, oldest_with_its_schema, known_fault, tmp_path, capfd
):
    with closing(sqlite3.connect(tmp_path / "shop.db")) as shop:
        shop.execute("CREATE TABLE fee (id integer PRIMARY KEY)")
    desk = Desk(wrapped_home(release, tmp_path, "shop", "--database", tmp_path / "shop.db").path)
    systems = {"wordpress", "database"}  # `remit init` adds a sandbox site

    printed = printed_notes(desk)
    assert printed == notes_for(oldest_with_its_schema, systems, desk)
    assert set(printed) >= set(notes_for(version, systems, desk))
    assert any(known_fault in text for text in printed)
    assert any("make it private" in text for text in printed)
    assert not any("StatefulSets" in text or "remit wrap wechat" in text for text in printed)

    with running_up(Home(desk.home)):
        assert announced_releases(desk.home, capfd.readouterr().err) == [oldest_with_its_schema]
    assert printed_notes(desk) == []
    assert printed_notes(desk, "--from", oldest_with_its_schema) == printed
    assert printed_notes(desk, "--from", version) == notes_for(version, systems, desk)
