"""The manual's steps for each disaster and each journal, from an encrypted backup that a command carried away."""

import shutil
import sqlite3
import uuid
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest
import tomlkit

from server.app import open_installation
from server.configuration.loader import load_config
from server.jobs.backups.daily import back_up_if_due
from server.jobs.backups.status import daily_backups
from server.jobs.journal.archive import archive_old_commands
from server.runtime.connections.journal import mark_postgresql
from tests.execution.store.postgres import drop_database, fresh_database
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.backups import Alerts, new_identity, set_backup, write_script
from tests.support.conditions import status_saying
from tests.support.desk import Desk
from tests.support.operators import key_of
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.slow
on_both_journals = pytest.mark.parametrize(
    "site", ["sqlite", pytest.param("postgresql", marks=pytest.mark.services)], indirect=True
)
on_postgresql = pytest.mark.parametrize("site", [pytest.param("postgresql", marks=pytest.mark.services)], indirect=True)


@dataclass
class Site:
    """A team's home with a wrapped server, and a folder that stands for another machine."""

    desk: WrapDesk
    upstream: Upstream
    remote: Path
    key: Path
    new_database: object
    url: str | None = None

    async def run(self, *words, desk=None):
        done = await (desk or self.desk).asks(*map(str, words))
        assert done.code == 0, done.stdout
        return done.document

    async def back_up(self):
        return self.remote / Path((await self.run("backup"))["file"]).name

    async def restore(self, file, *options, desk=None):
        return await self.run("restore", file, "--identity", self.key, *options, desk=desk)

    async def work_after_a_backup(self):
        """Return the backup, and a command that was approved and waited in it. Ann is removed afterwards."""
        async with self.desk.serving("--uses", "9", "--open", "9") as agent:
            assert (await agent.run("notes_save", {"text": "before"}))["state"] == "SUCCESS"
            waiting = await agent.propose("notes_save", {"text": "waited"})
            await self.run("hold", waiting["command_id"])
            await self.desk.approve(waiting)
            file = await self.back_up()
            await self.run("resume", waiting["command_id"])
            await status_saying(agent, waiting, "SUCCESS")
        await self.run("people", "remove", "ann")
        assert self.saved() == ["before", "waited"]
        return file, waiting

    def lose_journal(self):
        for file in self.desk.home.glob("remit.db*"):
            if file.name in ("remit.db", "remit.db-wal", "remit.db-shm"):
                file.unlink()
        if self.url:
            with psycopg.connect(self.url, autocommit=True) as conn:
                conn.execute("DROP SCHEMA public CASCADE")

    async def load(self):
        if self.url:
            assert (await self.desk.asks("ls")).error == "store_unusable"
            self.url = self.new_database()
            await self.run("move-to-postgresql", self.url)
            assert not (self.desk.home / "remit.db").exists()

    async def settle(self, waiting):
        """Rule that the write happened, as its system shows, and see that new work runs."""
        assert (await self.desk.asks("freeze", "ls")).document
        await self.run("checkpoint", "--restart")
        await self.run("resume", waiting["command_id"])
        await self.run("freeze", "off")  # too early, but even that must not repeat the write
        async with self.desk.serving("--uses", "9", "--open", "9") as agent:
            assert (await agent.run("notes_save", {"text": "after"}))["state"] == "SUCCESS"
        assert self.saved() == ["before", "waited", "after"]
        status = await self.desk.asks("status", waiting["command_id"])
        assert status.code in (5, 7), status.stdout  # it needs a review, or its outcome is unknown
        await self.run("verify")

    def saved(self):
        return [call["arguments"]["text"] for call in self.upstream.received()]

    async def people(self):
        return {each["name"] for each in (await self.run("people", "confirm-restore", "--yes"))["people"]}


@pytest.fixture
async def site(request, tmp_path):
    def new_database():
        server, name = request.getfixturevalue("postgres"), f"t{uuid.uuid4().hex}"
        request.addfinalizer(lambda: drop_database(server, name))
        return fresh_database(server, name)

    (remote := tmp_path / "remote").mkdir()
    upstream = Upstream(tmp_path / "server", tool("save"))
    site = Site(WrapDesk(tmp_path / "home"), upstream, remote, tmp_path / "key.txt", new_database)
    await site.desk.wrapped("notes", command=upstream.command)
    with site.desk.settings.open("a") as settings:
        settings.write(f'\n[operator.ann]\nkey = "{key_of("ann").public_key().encode()}"\nroles = ["approve"]\n')
    set_backup(site.desk, recipients=[new_identity(site.key)], command=["cp", "{file}", str(remote)])
    await site.run("ls")
    if request.param == "postgresql":
        site.url = new_database()
        await site.run("move-to-postgresql", site.url)
    return site


@on_both_journals
async def test_everything_is_lost(site):
    file, waiting = await site.work_after_a_backup()
    site.lose_journal()
    shutil.rmtree(site.desk.home)

    await site.restore(file)
    await site.load()
    assert (await site.desk.asks("ls")).error == "people_unconfirmed"
    assert "ann" in (await site.desk.asks("people", "confirm-restore", "--yes", as_json=False)).stdout
    await site.run("people", "remove", "ann")
    await site.settle(waiting)


@on_both_journals
async def test_only_the_journal_is_lost(site):
    file, waiting = await site.work_after_a_backup()
    site.lose_journal()

    assert (await site.restore(file, "--replace"))["removed_people"] == ["ann"]
    await site.load()
    assert "ann" not in await site.people()
    assert (await site.desk.asks("confirm-move")).error == "history_lost"
    await site.settle(waiting)


@on_both_journals
async def test_only_the_home_is_lost(site):
    file, waiting = await site.work_after_a_backup()
    for path in site.desk.home.iterdir():
        if site.url or not path.name.startswith("remit.db"):
            shutil.rmtree(path) if path.is_dir() else path.unlink()

    await site.restore(file, "--home-only", "--replace")
    assert "ann" not in await site.people()
    if not site.url:
        assert (await site.run("confirm-move"))["still"] == []
    assert (await site.run("status", waiting["command_id"]))["state"] == "SUCCESS"
    async with site.desk.serving("--uses", "9", "--open", "9") as agent:
        assert (await agent.run("notes_save", {"text": "after"}))["state"] == "SUCCESS"
    assert site.saved() == ["before", "waited", "after"]
    await site.run("verify")


@on_postgresql
async def test_a_journal_that_did_not_run_after_its_backup_continues_after_confirm_move(site):
    async with site.desk.serving("--uses", "9", "--open", "9") as agent:
        waiting = await agent.propose("notes_save", {"text": "waited"})
    file = await site.back_up()
    site.lose_journal()
    await site.restore(file, "--replace")
    assert (await site.desk.asks("confirm-move")).error == "store_unusable"
    await site.load()
    await site.people()
    assert (await site.run("confirm-move"))["still"] == []
    async with site.desk.serving(token=False) as agent:
        await site.desk.approve(waiting)
        assert (await agent.settled(waiting))["state"] == "SUCCESS"


@on_both_journals
async def test_a_restore_and_its_drill_never_open_the_live_journal(site, tmp_path, monkeypatch):
    file, drill = await site.back_up(), Desk(tmp_path / "drill")
    monkeypatch.setenv("REMIT_DATABASE_URL", site.url or "postgresql://127.0.0.1:1/journal")
    attempts = []
    monkeypatch.setattr("execution.store.drivers.postgresql.connection_parameters", attempts.append)
    assert (await site.restore(file, desk=drill))["needs_loading"]
    await site.run("verify", desk=drill)
    assert (await drill.asks("ls")).error == "store_unusable"
    assert (await drill.asks("backup")).error == "store_unusable"
    assert not (await drill.asks("doctor", "--offline")).document["ok"]
    await site.restore(file, "--replace")
    await site.restore(file, "--replace", "--home-only")
    assert attempts == []


@on_postgresql
async def test_a_running_home_is_not_replaced_and_a_living_journal_is_not_overwritten(site, tmp_path):
    file = await site.back_up()
    async with open_installation(load_config(site.desk.home)):
        refused = await site.desk.asks("restore", str(file), "--identity", str(site.key), "--replace")
    assert refused.error == "already_running"
    await site.restore(file, desk=(drill := Desk(tmp_path / "drill")))
    assert "is not empty" in (await drill.asks("move-to-postgresql")).stdout


@pytest.mark.parametrize("site", ["sqlite"], indirect=True)
async def test_home_only_needs_a_journal_of_the_same_installation(site, tmp_path):
    file, other = await site.back_up(), Desk(tmp_path / "other")
    words = ("restore", str(file), "--identity", str(site.key), "--home-only", "--replace")
    assert (await other.asks(*words)).error == "usage"
    await site.run("init", "--operator", "olivia", desk=other)
    other.settings.unlink()
    assert (await other.asks(*words)).error == "usage"


@on_postgresql
@pytest.mark.parametrize("was_archived_before", [False, True])
async def test_doctor_names_the_archives_that_were_lost_with_the_home(site, was_archived_before):
    async def archive_one(text):
        async with site.desk.serving("--uses", "9") as agent:
            await agent.run("notes_save", {"text": text})
            await agent.run("notes_save", {"text": f"{text}, since the newest command is never archived"})
            done = await archive_old_commands(agent.installation, -3600)
        assert done.commands
        return done.file.name

    if was_archived_before:
        await archive_one("in the backup")
    file = await site.back_up()
    archive = await archive_one("later")
    shutil.rmtree(site.desk.home)
    await site.restore(file, "--home-only")
    await site.people()
    report = (await site.desk.asks("doctor", "--offline")).document
    (symptom,) = [each for each in report["symptoms"] if each["code"] == "archives_absent"]
    assert (symptom["severity"], symptom["detail"]) == ("warning", archive)
    if not was_archived_before:
        assert (await site.run("backup"))["archives_left_out"] == [archive]


@on_postgresql
async def test_daily_backups_begin_on_request_and_run_only_in_the_complete_home(site, tmp_path):
    alerts, day_ms = Alerts(), 86_400_000
    async with open_installation(load_config(site.desk.home)) as at:
        await back_up_if_due(at, alerts, at.clock.now_ms())
    assert list(site.remote.iterdir()) == []

    await site.run("backup", "--daily")
    await site.run("export-home", "worker", tmp_path / "worker")
    assert (await Desk(tmp_path / "worker").asks("backup")).error == "usage"
    async with open_installation(load_config(tmp_path / "worker")) as at:
        await back_up_if_due(at, alerts, at.clock.now_ms() + day_ms)
        assert alerts == []
        await back_up_if_due(at, alerts, at.clock.now_ms() + 2 * day_ms)
    assert alerts.kinds == ["backup.late"]
    assert len(list(site.remote.iterdir())) == 1

    async with open_installation(load_config(site.desk.home)) as at:
        await back_up_if_due(at, alerts, at.clock.now_ms() + 2 * day_ms)
    assert len(daily_backups(at.config)) == len(list(site.remote.iterdir())) == 2


@on_postgresql
async def test_the_copy_has_one_count_for_each_state_and_names_other_databases(site, tmp_path):
    with psycopg.connect(site.url) as conn:
        conn.execute("INSERT INTO ended_counts (tenant, state, commands) VALUES ('t', 'FAILED', 2), ('t', 'FAILED', 3)")
    with site.desk.settings.open("a") as settings:
        settings.write('\n[publications]\nurl = "postgresql+psycopg://db.example.org/site"\n')
    assert (await site.run("backup"))["databases_left_out"] == ["publications"]
    await site.restore(next(site.remote.iterdir()), desk=Desk(tmp_path / "drill"))
    with closing(sqlite3.connect(tmp_path / "drill/remit.db")) as copy:
        assert copy.execute("SELECT commands FROM ended_counts WHERE tenant = 't'").fetchall() == [(5,)]


@on_postgresql
async def test_a_load_keeps_a_script_whose_url_has_changed_meanwhile(site, monkeypatch):
    file = await site.back_up()
    await site.restore(file, "--replace")
    url, script = site.new_database(), site.desk.home / "secrets/journal"
    write_script(script, f"echo '{url}&application_name=first'")
    document = tomlkit.parse(site.desk.settings.read_text())
    document["database"] = {"url_file": "secrets/journal"}
    site.desk.settings.write_text(tomlkit.dumps(document))

    def renew(home):
        mark_postgresql(home)
        write_script(script, f"echo '{url}&application_name=renewed'")

    monkeypatch.setattr("server.setup.backup.move_to_postgresql.mark_postgresql", renew)
    await site.run("move-to-postgresql")
    assert load_config(site.desk.home).settings.database.url_file == "secrets/journal"
    script.unlink()  # ends the script's thread
