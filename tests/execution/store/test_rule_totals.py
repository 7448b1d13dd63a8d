"""The running totals of a rule always equal a recount of its approvals, on SQLite and PostgreSQL."""

import random
from contextlib import suppress
from decimal import Decimal
from functools import partial

import pytest
from sqlalchemy import func, select

from execution.core.states import State
from execution.store import migrate, opening, schema
from execution.store.approvals import rule_totals, rule_usage
from execution.store.commands.units import apply_unit
from execution.store.drivers.engine import database_url, writer_engine
from execution.store.opening import open_store
from tests.execution.store.building import NOW, draft_of
from tests.support.engine.rule_totals import AMOUNTS, RULES, approve, change, fill
from tests.support.sampling import sampled


def assert_exact(conn, rule, since_ms):
    found = rule_usage.reservations(conn, rule, since_ms)
    recount = len(found), sum(Decimal(each.subject) for each in found)
    reserved = sum(Decimal(each.subject) for each in found if each.unsettled)
    read = rule_totals.read_usage(conn, rule, since_ms, Decimal)
    assert (read.commands, read.amount, read.reserved) == (*recount, reserved)
    assert rule_totals.budget_used(conn, rule, since_ms, Decimal) == recount
    return recount


def rows(conn, table):
    return conn.scalar(select(func.count()).select_from(table))


@pytest.mark.parametrize(("seed", "corrections_max"), [(1, 0), (2, 3), (3, rule_totals.CORRECTIONS_MAX)])
def test_totals_survive_late_changes_rollbacks_and_a_clock_that_jumps(engine, monkeypatch, seed, corrections_max):
    monkeypatch.setattr(rule_totals, "CORRECTIONS_MAX", corrections_max)
    chance, sagas = random.Random(seed), {}
    with engine.begin() as conn:
        opening.prepare_schema(conn)
    rounds = 250 if engine.dialect.name == "sqlite" else sampled(100, full=250)  # a recount is slow on PostgreSQL
    for number in range(rounds):
        with suppress(InterruptedError), engine.begin() as conn:
            if sagas and chance.random() < 0.8:
                saga = change(conn, chance.choice(list(sagas.values())), chance)
            else:
                saga = approve(conn, number, chance.choice(RULES), chance.choice(AMOUNTS))
            assert_exact(conn, chance.choice(RULES), NOW + chance.randrange(-1, 21))
            if chance.random() < 0.2:
                raise InterruptedError
            sagas[saga.root.command_id] = saga
    with engine.begin() as conn:
        assert rows(conn, schema.RULE_TOTALS) == len(RULES)


@pytest.mark.parametrize("version", ["0013", "0014"])
async def test_a_migration_keeps_what_was_spent(engine, target, monkeypatch, version):
    monkeypatch.setattr(rule_totals, "STORED_APPROVALS_MAX", 15)
    with engine.begin() as conn:
        migrate.upgrade(conn, version)
        fill(conn, 40)
    assert migrate.migrate(target) == (version, opening.HEAD)
    store = open_store(target)
    check = partial(assert_exact, rule=RULES[0], since_ms=NOW + 5)
    (spent,) = {await store.transact(check) for _ in range(3)}
    assert spent[0] > 20
    assert await store.hot(partial(rows, table=schema.RULE_CHANGES)) < rule_totals.CORRECTIONS_MAX
    saga = await store.transact(partial(approve, number=99, rule=RULES[0], amount="1"))
    assert await store.transact(check) == (spent[0] + 1, spent[1] + 1)
    draft = draft_of(saga)
    draft.set(saga.root.command_id, state=State.FAILED, completed_at_ms=NOW + 9)
    monkeypatch.setattr(rule_totals, "CORRECTIONS_MAX", 0)
    await store.transact(check)
    await store.commit(draft.unit())
    assert await store.transact(check) == spent
    await store.close()


def test_a_migration_adds_the_amounts_that_a_rule_without_a_total_did_not_keep(engine, target, monkeypatch):
    monkeypatch.setattr(rule_totals, "CORRECTIONS_MAX", 0)
    with engine.begin() as conn:
        migrate.upgrade(conn, "0015")
        fill(conn, 10)
        what = '{"amount":"amount","count":99,"total":null}'
        act = {"verb": "rule add", "subject": "s", "by": "operator:o", "signature": "", "at_ms": 1}
        conn.execute(schema.ACTS.insert().values(act_id=RULES[0], what=what, **act))
        assert rule_totals.budget_used(conn, RULES[0], NOW, None)[1] == 0
    migrate.migrate(target)
    with engine.begin() as conn:
        assert assert_exact(conn, RULES[0], NOW)[1] > 0


def test_overlapping_checks_neither_wait_nor_lose_a_change(postgres_url, monkeypatch):
    monkeypatch.setattr(rule_totals, "CORRECTIONS_MAX", 0)
    one, other = (writer_engine(database_url(postgres_url)) for _ in range(2))
    with one.begin() as conn:
        opening.prepare_schema(conn)
        assert_exact(conn, RULES[0], NOW)
        first = approve(conn, 1, RULES[0], "1")
        assert_exact(conn, RULES[0], NOW)
        approve(conn, 2, RULES[0], "10")
    with one.begin() as storing:
        assert assert_exact(storing, RULES[0], NOW) == (2, 11)
        with other.begin() as conn:
            draft = draft_of(first)
            draft.set(first.root.command_id, state=State.FAILED, completed_at_ms=NOW + 1)
            apply_unit(conn, draft.unit())
            approve(conn, 3, RULES[0], "100")
            assert assert_exact(conn, RULES[0], NOW) == (2, 110)
    with other.begin() as conn:
        assert assert_exact(conn, RULES[0], NOW) == (2, 110)
    one.dispose()
    other.dispose()


async def test_a_move_to_postgresql_keeps_what_was_spent(database, postgres_url):
    from execution.store import incarnation
    from execution.store.maintenance.transfer import open_transfer

    store, check = open_store(database), partial(assert_exact, rule=RULES[0], since_ms=NOW + 5)
    await incarnation.establish_identity(store, installation="inst_1", incarnation="inc_1", now_ms=NOW)
    await store.transact(partial(fill, count=40))
    count, amount = await store.transact(check)
    await store.transact(partial(approve, number=98, rule=RULES[0], amount="1"))
    await store.close()
    with open_transfer(database, postgres_url) as transfer:
        for _ in range(2):  # as after an interruption
            transfer.stage("move_1", NOW, lambda done, total: None)
        transfer.retire()
        transfer.activate()
    store = open_store(postgres_url)
    await store.transact(partial(approve, number=99, rule=RULES[0], amount="1"))
    assert await store.transact(check) == (count + 2, amount + 2)
    await store.close()
