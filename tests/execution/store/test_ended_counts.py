"""The counts of commands by state always equal a recount, on SQLite and PostgreSQL."""

import random
from collections import Counter
from contextlib import suppress

import pytest
from sqlalchemy import func, select

from execution.core.states import State
from execution.store import incarnation, migrate, opening, schema
from execution.store.commands import registry
from execution.store.commands.units import apply_unit
from execution.store.drivers.engine import database_url, writer_engine
from execution.store.opening import open_store
from tests.execution.store.building import NOW, draft_of
from tests.support.engine.rule_totals import RULES, approve, change, fill
from tests.support.sampling import sampled

C = schema.COMMANDS.c


def assert_exact(conn):
    recount = Counter(map(State, conn.scalars(select(C.state).where(registry.ROOTS))))
    assert registry.counts_by_state(conn) == recount
    assert registry.counts_by_state(conn, conn.scalar(select(C.tenant).limit(1))) == recount
    assert registry.counts_by_state(conn, "another") == {}
    return recount


def end(conn, saga, state):
    draft = draft_of(saga)
    draft.set(saga.root.command_id, state=state, completed_at_ms=NOW)
    apply_unit(conn, draft.unit())


@pytest.mark.parametrize("version", [None, "0013", "0015"])
def test_counts_survive_a_migration_reopened_commands_and_rollbacks(engine, target, version):
    chance = random.Random(1)
    with engine.begin() as conn:
        migrate.upgrade(conn, version) if version else opening.prepare_schema(conn)
        sagas = [change(conn, approve(conn, number, RULES[0], "1"), chance) for number in range(12)]
    assert migrate.migrate(target) == (version or opening.HEAD, opening.HEAD)
    for turn in range(sampled(24, full=48)):
        with suppress(InterruptedError), engine.begin() as conn:
            saga = change(conn, sagas[turn % 12], chance)
            assert_exact(conn)
            if chance.random() < 0.2:
                raise InterruptedError
            sagas[turn % 12] = saga
    with engine.begin() as conn:
        row = dict(conn.execute(select(schema.COMMANDS).where(registry.ROOTS)).first()._mapping)
        ids = dict.fromkeys(("command_id", "root_id", "idempotency_key"), "cmd_ended")
        conn.execute(schema.COMMANDS.insert().values(row | ids | {"state": State.FAILED}))
        assert len(assert_exact(conn)) > 3
        assert conn.scalar(select(func.count()).select_from(schema.ENDED_COUNTS)) == 3


def test_overlapping_commits_do_not_wait_for_a_count(postgres_url):
    one, other = (writer_engine(database_url(postgres_url)) for _ in range(2))
    with one.begin() as conn:
        opening.prepare_schema(conn)
        sagas = [approve(conn, number, RULES[0], "1") for number in range(10)]
        end(conn, sagas.pop(), State.SUCCESS)
        end(conn, sagas.pop(), State.FAILED)
    while sagas:
        with one.begin() as first, other.begin() as second:  # in one thread, so a wait would end in a lock timeout
            end(first, sagas.pop(), State.SUCCESS)
            end(second, sagas.pop(), State.FAILED)
            end(first, sagas.pop(), State.FAILED)
            end(second, sagas.pop(), State.SUCCESS)
    with one.begin() as conn:
        assert assert_exact(conn) == {State.SUCCESS: 5, State.FAILED: 5}
        assert conn.scalar(select(func.count()).select_from(schema.ENDED_COUNTS)) == 4
    one.dispose()
    other.dispose()


async def test_a_move_to_postgresql_keeps_the_counts_and_goes_on_counting(database, postgres_url):
    from execution.store.maintenance.transfer import open_transfer

    store = open_store(database)
    await incarnation.establish_identity(store, installation="inst_1", incarnation="inc_1", now_ms=NOW)
    await store.transact(lambda conn: fill(conn, 12))
    before = await store.transact(assert_exact)
    await store.close()
    with open_transfer(database, postgres_url) as transfer:
        transfer.stage("move_1", NOW, lambda done, total: None)
        transfer.retire()
        transfer.activate()
    store = open_store(postgres_url)
    await store.transact(lambda conn: end(conn, approve(conn, 99, RULES[0], "1"), State.SUCCESS))
    assert await store.transact(assert_exact) == before + Counter([State.SUCCESS])
    triggers = "SELECT DISTINCT tgenabled::text FROM pg_trigger"
    assert await store.transact(lambda conn: conn.exec_driver_sql(triggers).scalars().all()) == ["O"]
    await store.close()
