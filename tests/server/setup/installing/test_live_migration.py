"""A migration beside running processes: `remit migrate` names the workers, and a process takes no more work."""

import io
import time

import pytest

from execution.core.states import AttemptSettlement
from execution.engine.orchestrator import run_saga
from execution.store import opening
from execution.store.drivers.engine import writer_engine
from execution.store.errors import StoreUnavailable
from execution.store.fleet import workers
from execution.store.migrate import upgrade
from execution.store.opening import HEAD, REVISIONS, VERSION_TABLE, stored_version
from server.cli import output
from tests.support.desk import furnish
from tests.system.integration.world import proposal

PREVIOUS = REVISIONS[-2]


def in_journal(home, work):
    """Run the function as another process would."""
    engine = writer_engine(opening.database_url(home / "remit.db"))
    try:
        with engine.begin() as conn:
            return work(conn)
    finally:
        engine.dispose()


def set_schema(home, version):
    in_journal(home, lambda conn: conn.execute(VERSION_TABLE.update().values(version_num=version)))


@pytest.fixture
def older_home(tmp_path):
    desk = furnish(tmp_path, installation="test", url="http://127.0.0.1:1", smtp_port=1)
    in_journal(desk.home, lambda conn: upgrade(conn, PREVIOUS))
    return desk


def add_worker(desk, silent_ms=0):
    heartbeat = workers.Heartbeat(
        id="worker-1",
        host="berlin-2",
        pid=4711,
        version="0.8.0",
        running=0,
        slots=8,
        draining=False,
        configuration={},
        started_at_ms=0,
        seen_at_ms=int(time.time() * 1000) - silent_ms,
    )
    in_journal(desk.home, lambda conn: workers.record(conn, heartbeat))


def migrate_in_terminal(desk, monkeypatch, typed):
    monkeypatch.setattr(output, "on_terminal", lambda: True)
    monkeypatch.setattr("sys.stdin", io.StringIO(typed))
    return desk.remit("migrate")


def test_migrate_names_a_running_worker_and_asks_in_a_terminal(older_home, monkeypatch):
    add_worker(older_home)
    declined = migrate_in_terminal(older_home, monkeypatch, "\n")
    assert in_journal(older_home.home, stored_version) == PREVIOUS
    assert declined.error == "not_confirmed"
    assert all(text in declined.stderr for text in ("berlin-2", "4711", "0.8.0"))

    assert migrate_in_terminal(older_home, monkeypatch, "y\n").code == 0
    assert in_journal(older_home.home, stored_version) == HEAD
    up_to_date = migrate_in_terminal(older_home, monkeypatch, "")
    assert (up_to_date.code, "berlin-2" in up_to_date.stderr) == (0, False)


def test_a_script_is_warned_and_still_migrates(older_home):
    add_worker(older_home)
    done = older_home.remit("migrate")
    assert (done.code, "berlin-2" in done.stderr) == (0, True)
    assert in_journal(older_home.home, stored_version) == HEAD


def test_a_worker_that_died_earlier_needs_no_question(older_home, monkeypatch):
    add_worker(older_home, silent_ms=2 * workers.LIVE_MS)
    assert migrate_in_terminal(older_home, monkeypatch, "").code == 0


async def test_a_process_takes_no_work_while_the_journal_has_another_schema(world):
    command_id = await world.until_approval()
    await world.approve(command_id)
    approved = await world.saga(command_id)
    set_schema(world.path, "9999")

    with pytest.raises(StoreUnavailable, match="9999"):
        await run_saga(world.first.worker.env, command_id)
    with pytest.raises(StoreUnavailable, match="9999"):
        await world.propose(proposal(article="article-new", slug="new"))
    assert await world.saga(command_id) == approved
    assert [post["status"] for post in world.sandbox.effects()["posts"]] == ["draft"]

    set_schema(world.path, HEAD)
    assert (await world.settle(command_id)).live


async def test_a_process_records_the_response_to_a_write_that_it_had_sent(world, monkeypatch):
    command_id = await world.until_approval()
    await world.approve(command_id)
    commit = world.store.commit

    def migrate_before_a_response(unit):
        if unit.attempts:
            set_schema(world.path, "9999")
        return commit(unit)

    earlier = (await world.saga(command_id)).attempts
    monkeypatch.setattr(world.store, "commit", migrate_before_a_response)
    with pytest.raises(StoreUnavailable, match="9999"):
        await run_saga(world.first.worker.env, command_id)
    (sent,) = set((await world.saga(command_id)).attempts) - set(earlier)
    assert sent.settlement is not AttemptSettlement.OPEN
