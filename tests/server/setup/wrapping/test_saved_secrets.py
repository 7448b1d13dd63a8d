"""A secret that a wrapped tool replaces is saved only in encrypted form. The server is the reference filesystem one."""

import contextlib
import json
import shutil
import sys

import psycopg
import pytest

from execution.core.calls.readings import Reading
from execution.core.calls.undo import KEY_UNAVAILABLE
from execution.core.outcomes import Unprepared
from execution.secrets.credentials import NEW_VALUE_MASK
from server.app import open_installation
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from server.intents.cipher import HomeCipher
from server.intents.sharing import KEY_FILE, ensure_key
from tests.server.setup.wrapping.conftest import Agent, WrapDesk
from tests.server.setup.wrapping.profiled import FILES, approved, edit, losing, move, plan, serving, undo, write
from tests.support.connectors import message
from tests.support.leaks import files_with
from tests.support.wrapping.restores import back_up, reaches, restored
from tests.testbeds.child import Child

pytestmark = [pytest.mark.slow, pytest.mark.services]
SECRET = "the-0ld-passw0rd"
OLD = f"NAME=café\nDB_PASSWORD={SECRET}\nWORKERS=2\n"
NEW = OLD.replace(SECRET, "an0ther-one")


@pytest.fixture
def file(tmp_path):
    (tmp_path / "app").mkdir()
    (made := tmp_path / "app/.env").write_text(OLD)
    return made


@pytest.fixture
async def desk(desk, file):
    await desk.wrapped("files", command=[FILES(), file.parent])
    return desk


async def run(desk, *words):
    done = await desk.asks(*map(str, words))
    assert done.code == 0, done.stdout
    return done.document


async def test_after_a_change_and_its_undo_the_old_secret_is_in_no_file_of_the_home(desk, file, caplog):
    caplog.set_level("DEBUG", "remit")
    told = []
    async with serving(desk) as agent:
        for call in (write(file, NEW), edit(file, "WORKERS=2", "WORKERS=3")):
            waiting = await agent.propose(*call)
            page = await run(desk, "approve", waiting["command_id"], "--show")
            done = await approved(agent, waiting)
            assert (done["verified"], file.read_text() != OLD) == (True, True)
            undone = await undo(agent, done)
            assert (undone["verified"], file.read_text()) == (True, OLD)
            assert SECRET not in json.dumps(page)
            told += [waiting, done, undone, list(agent.desk.shown.diff(whole=True))]
        (desk.home / "backups").mkdir(exist_ok=True)
        await run(desk, "backup", desk.home / "backups/all.tar.gz")
        assert {"all.tar.gz", "remit.db-wal"} <= set(files_with("an0ther-one", desk.home))
        assert files_with(SECRET, desk.home) == []
    assert files_with(SECRET, desk.home) == []
    assert SECRET not in json.dumps(told) + caplog.text
    assert Reading.of(OLD).digest not in json.dumps(told)  # an agent could test guesses against it


async def test_a_plan_that_changes_the_file_twice_is_undone_and_a_failed_one_rolls_back(desk, file):
    calls = [edit(file, "WORKERS=2", "WORKERS=3"), write(file, NEW)]
    async with serving(desk) as agent:
        done = await plan(agent, "Change the password", calls)
        assert file.read_text() == NEW
        waiting = await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]}))
        page = json.dumps(await run(desk, "approve", waiting["command_id"], "--show"))
        assert [text in page for text in (NEW_VALUE_MASK, "+WORKERS=2", SECRET)] == [True, True, False]
        assert ((await approved(agent, waiting))["state"], file.read_text()) == ("SUCCESS", OLD)
        failed = await plan(agent, "Fail", [*calls, move(file.with_name("missing"), file.with_name("moved"))])
        assert (failed["calls"], file.read_text()) == ({"UNDONE": "1-2", "FAILED": "3"}, OLD)
    assert files_with(SECRET, desk.home) == []


async def test_a_waiting_edit_follows_the_agents_earlier_edit_of_the_same_line(desk, file):
    async with serving(desk) as agent:
        waiting = [await agent.propose(*edit(file, *texts)) for texts in (("WORKERS", "THREADS"), ("=2", "=3"))]
        assert [(await approved(agent, each))["state"] for each in waiting] == ["SUCCESS"] * 2
    assert file.read_text() == OLD.replace("WORKERS=2", "THREADS=3")


async def test_a_lost_response_is_resolved_with_the_encrypted_value(file, tmp_path):
    (relay := tmp_path / "relay").mkdir()
    desk = WrapDesk(tmp_path / "home")
    await desk.wrapped("files", command=losing(relay, "edit_file", FILES(), file.parent))
    async with serving(desk) as agent:
        done = await agent.run(*edit(file, "=2", "=22"))
        assert (done["state"], file.read_text()) == ("SUCCESS", OLD.replace("=2", "=22"))
        assert ((await undo(agent, done))["state"], file.read_text()) == ("SUCCESS", OLD)
    assert files_with(SECRET, desk.home) == []


async def test_an_edit_that_a_restored_journal_lacks_is_found_with_the_encrypted_value(desk, file):
    async with serving(desk) as agent:
        waiting = await agent.propose(*edit(file, "=2", "=22"))
        back_up(desk)
        await approved(agent, waiting)
    async with restored(desk) as agent:
        await run(desk, "freeze", "off", "--all")
        await reaches(agent, waiting, "SUCCESS")
    assert (file.read_text(), files_with(SECRET, desk.home)) == (OLD.replace("=2", "=22"), [])


async def test_an_undo_names_a_missing_key_and_works_with_a_former_one(desk, file, tmp_path):
    key = desk.home / KEY_FILE
    async with serving(desk) as agent:
        done = await agent.run(*write(file, NEW))
        former = key.rename(tmp_path / "former")
        ensure_key(desk.home)
        refused = await undo(agent, done)
        assert (refused["error_code"], file.read_text()) == (KEY_UNAVAILABLE, NEW)
        assert KEY_FILE in message(refused)
        former.rename(f"{key}.old")
        assert ((await undo(agent, done))["state"], file.read_text()) == ("SUCCESS", OLD)


async def test_without_a_usable_key_only_a_write_over_a_secret_is_refused(desk, file):
    (desk.home / KEY_FILE).write_text("")
    (plain := file.with_name("notes.md")).write_text("old")
    async with serving(desk) as agent:
        refused = await agent.run(*write(file, NEW))
        assert (refused["error_code"], file.read_text()) == (KEY_UNAVAILABLE, OLD)
        assert KEY_FILE in message(refused)
        done = await agent.run(*write(plain, "new"))
        assert ((await undo(agent, done))["state"], plain.read_text()) == ("SUCCESS", "old")
    assert files_with(SECRET, desk.home) == []


async def test_the_undo_survives_a_restore_and_new_token_keys_and_erasure_removes_the_copy(desk, file, tmp_path):
    async with serving(desk) as agent:
        done = await agent.run(*write(file, NEW))
    await run(desk, "backup", tmp_path / "all.tar.gz", "--allow-unencrypted")
    shutil.rmtree(desk.home)
    await run(desk, "restore", tmp_path / "all.tar.gz")
    await run(desk, "freeze", "off", "--all")
    await run(desk, "keys", "rotate")
    async with serving(desk) as agent:
        assert ((await undo(agent, done))["state"], file.read_text()) == ("SUCCESS", OLD)
    assert "remit.db" in files_with('"ciphertext"', desk.home)
    key = ("--operator-key", next(desk.home.glob("operators/*.pem")))
    await run(desk, "artifact", "erase", done["command_id"], "--reason", "asked for", "--yes", *key)
    assert files_with('"ciphertext"', desk.home) == []


async def test_another_host_undoes_the_change_and_neither_the_journal_nor_a_gateway_has_the_key(
    desk, file, tmp_path, postgres_url
):
    await run(desk, "move-to-postgresql", postgres_url)
    async with serving(desk) as agent:
        done = await agent.run(*write(file, NEW))
    key = (desk.home / KEY_FILE).rename(desk.home / f"{KEY_FILE}.old").read_text().strip()
    for role in ("worker", "gateway"):
        await run(desk, "export-home", role, tmp_path / role)
    assert files_with(key, tmp_path / "gateway") == []
    async with serving_apart(desk, tmp_path / "gateway", tmp_path / "worker") as agent:
        assert ((await undo(agent, done))["state"], file.read_text()) == ("SUCCESS", OLD)
    with psycopg.connect(postgres_url.replace("+psycopg", "")) as journal:
        tables = journal.execute("SELECT relid::regclass::text FROM pg_stat_user_tables").fetchall()
        rows = str([journal.execute(f"SELECT * FROM {table}").fetchall() for (table,) in tables])
    assert [text in rows for text in ("an0ther-one", SECRET, key)] == [True, False, False]
    assert files_with(SECRET, tmp_path) == [file.name]


@contextlib.asynccontextmanager
async def serving_apart(desk, gateway, worker):
    """Yield an agent of the gateway's home. A process in the worker's home runs its calls."""
    process = Child(
        [sys.executable, "-m", "remit", "worker", "--home", str(worker)], worker / "log", stop_signal="TERM"
    )
    try:
        async with open_installation(load_config(gateway, token_file=desk.home / "tokens/writer")) as at:
            tools = at.tools()

            async def send(name, given):
                call = IncomingToolCall(name=name, arguments=given, caller=at.token_file(), envelope=given)
                return (await tools.call(call)).result.model_dump(mode="json", exclude_none=True)

            yield Agent(desk, send, {})
    finally:
        process.stop()


def test_a_value_decrypts_only_for_its_command_and_only_if_it_is_intact(tmp_path):
    cipher = HomeCipher(tmp_path)
    stored = cipher.encrypt(OLD, "cmd_1")
    assert cipher.decrypt(stored, "cmd_1") == OLD
    for ciphertext, command_id in ((stored, "cmd_2"), (stored[:-4], "cmd_1"), ("?", "cmd_1")):
        with pytest.raises(Unprepared):
            cipher.decrypt(ciphertext, command_id)
