"""The response to a write, or the end of a run, is recorded in one round trip with the guards of any other commit."""

import asyncio
import json
from dataclasses import replace

import psycopg
import pytest

from execution.store import incarnation
from execution.store.batches import postgresql_writer
from execution.store.errors import StoreUnavailable, UnknownCommit
from execution.store.opening import HEAD, open_store
from tests.execution.store.building import (
    NOW,
    accept,
    draft_of,
    end_of_run,
    fenced,
    leased_saga,
    noted,
    outcomes,
    stored,
    together,
)


@pytest.fixture
async def store(journal_url):
    opened = await asyncio.to_thread(open_store, journal_url)
    await incarnation.establish_identity(opened, installation="inst_1", incarnation="inc_1", now_ms=NOW)
    yield opened
    await opened.close()


@pytest.fixture
def admin(journal_url):
    with psycopg.connect(journal_url, autocommit=True) as conn:
        yield conn


async def sent_saga(store, root_id):
    await store.commit(fenced(await accept(store, root_id)))
    return await stored(store, root_id)


def response(saga):
    draft = draft_of(saga)
    draft.put_attempt(replace(saga.attempts[0], code="responded"))
    return draft.unit()


def recorded(admin):
    return [root_id for (root_id,) in admin.execute("SELECT root_id FROM attempts WHERE code = 'responded'")]


async def test_a_stale_response_fails_alone(store, admin):
    stale = await sent_saga(store, "cmd_a")
    current = await sent_saga(store, "cmd_b")
    await store.commit(noted(stale)[0])
    assert outcomes(await together(store.commit(response(stale)), store.commit(response(current)))) == ["Stale", None]
    assert recorded(admin) == ["cmd_b"]


async def test_a_response_is_recorded_although_the_connection_broke_during_the_write(store, admin):
    saga = await sent_saga(store, "cmd_a")
    ours = "datname = current_database() AND application_name = 'remit'"
    assert admin.execute(f"SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE {ours}").fetchall()
    await store.commit(response(saga))
    assert recorded(admin) == ["cmd_a"]


async def test_a_response_whose_commit_was_not_confirmed_is_written_once_and_stays_unknown(store, admin, monkeypatch):
    saga = await sent_saga(store, "cmd_a")
    send_together = postgresql_writer.send_together

    def lose_the_confirmation(conn, statements):
        send_together(conn, statements)
        raise ConnectionResetError

    monkeypatch.setattr(postgresql_writer, "send_together", lose_the_confirmation)
    with pytest.raises(UnknownCommit):
        await store.commit(response(saga))
    assert recorded(admin) == ["cmd_a"]
    assert (await stored(store, "cmd_a")).root.version == saga.root.version + 1


async def test_a_journal_that_lost_commits_takes_no_response(store, admin):
    saga = await sent_saga(store, "cmd_a")
    ((witness,),) = admin.execute("SELECT witness FROM store_meta")
    admin.execute("UPDATE store_meta SET witness = %s", [json.dumps({**json.loads(witness), "lost": "restored"})])
    for _ in range(2):  # the first refusal also clears what the process knew about the server
        with pytest.raises(StoreUnavailable, match="out of date"):
            await store.commit(response(saga))
    assert recorded(admin) == []


async def test_a_migrated_journal_takes_a_response_but_not_the_end_of_a_run(store, admin):
    sent = await sent_saga(store, "cmd_a")
    leased = await leased_saga(store, "cmd_b")
    admin.execute("UPDATE alembic_version SET version_num = '9999'")
    try:
        with pytest.raises(StoreUnavailable, match="schema changed"):
            await store.commit(end_of_run(leased))
        jobs = await together(store.commit(response(sent)), store.commit(end_of_run(leased)))
    finally:  # later tests use this database
        admin.execute("UPDATE alembic_version SET version_num = %s", [HEAD])
    assert outcomes(jobs) == [None, "StoreUnavailable"]
    assert recorded(admin) == ["cmd_a"]
    assert await stored(store, "cmd_b") == leased


async def test_a_stale_worker_cannot_end_a_run(store):
    stale = await leased_saga(store, "cmd_a")
    unit, current = noted(stale)
    await store.commit(unit)
    assert outcomes(await together(store.commit(end_of_run(stale)))) == ["Stale"]
    assert await stored(store, "cmd_a") == current
