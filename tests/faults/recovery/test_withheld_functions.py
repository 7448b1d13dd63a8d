"""Servers that refuse the WAL and control functions, as managed services do."""

import json

import pytest

from execution.store.drivers import history
from tests.support.engine.postgresql import base_backup, dump, needs_review, replicate, restore, url_of
from tests.support.sampling import sampled

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("withheld")]
FUNCTIONS = {
    "pg_current_wal_lsn": "() RETURNS pg_lsn",
    "pg_walfile_name": "(pg_lsn) RETURNS text",
    "pg_last_wal_receive_lsn": "() RETURNS pg_lsn",
    "pg_control_system": "(OUT system_identifier bigint)",
}
ALL = (*FUNCTIONS, "pg_stat_replication")
ABOUT_STANDBYS = ("pg_last_wal_receive_lsn", "pg_stat_replication")
REFUSALS = sampled(["55000"], full=["55000", "0A000"])


def withhold(pg, *names, sqlstate=None):
    """Revoke the privilege, or with `sqlstate` make the functions raise that error."""
    for name in names:
        statement = f"REVOKE ALL ON {'FUNCTION' * (name in FUNCTIONS)} {name} FROM PUBLIC"
        if sqlstate and name in FUNCTIONS:
            statement = f"""
                ALTER FUNCTION {name} RENAME TO original_{name};
                CREATE FUNCTION pg_catalog.{name} {FUNCTIONS[name]} LANGUAGE plpgsql
                AS $$ BEGIN RAISE 'not supported here' USING ERRCODE = '{sqlstate}'; END $$"""
        pg.sql(statement, "journal")


async def doctor(host):
    return (await host.desk.asks("doctor", "--offline")).stdout


async def assert_reported_and_not_retried(pg, host, names):
    report = await doctor(host)
    assert all(text in report for text in ("restore_detection_limited", "history_unbroken", *names))
    assert "standby_missing" not in report
    log = pg.folder / "postgres.log"
    errors = log.read_text().count("ERROR")
    await host.check()
    assert log.read_text().count("ERROR") == errors


@pytest.mark.parametrize(
    ("names", "sqlstate"),
    [*(([name], None) for name in ALL if name not in ABOUT_STANDBYS), *((ALL, code) for code in REFUSALS)],
    ids=str,
)
async def test_a_new_journal_works_and_doctor_names_what_is_refused(pg, hosts, names, sqlstate):
    withhold(pg, *names, sqlstate=sqlstate)
    await hosts.install(url_of(pg))
    a = await hosts.start("a")
    assert (await a.world.settle(await a.approved())).state == "SUCCESS"
    await assert_reported_and_not_retried(pg, a, names)
    assert hosts.sent() == (1, 1)


async def test_an_existing_journal_continues_when_functions_are_withheld_and_granted_again(pg, hosts):
    await hosts.install(url_of(pg))
    a = await hosts.start("a")
    first, second = await a.approved("first"), await a.approved("second")
    assert "restore_detection_limited" not in await doctor(a)
    withhold(pg, *ALL)
    assert "restore_detection_limited" in await doctor(a)
    pg.restart()
    assert (await a.world.settle(first)).state == "SUCCESS"
    pg.sql(f"GRANT EXECUTE ON FUNCTION {', '.join(FUNCTIONS)} TO PUBLIC", "journal")
    assert (await (await hosts.start("b")).world.settle(second)).state == "SUCCESS"
    await a.check()
    assert (await a.is_frozen(), hosts.sent()) == (False, (2, 2))


async def test_the_first_releases_record_of_the_server_is_still_accepted(pg, hosts):
    await hosts.install(url_of(pg))
    await hosts.start("a")
    known = json.loads(pg.sql("SELECT witness FROM store_meta", "journal")[0][0])
    pg.sql(f"UPDATE store_meta SET witness = '{known['origin'].split(':')[0]}:{known['timeline']}'", "journal")
    withhold(pg, *ALL)
    assert not await (await hosts.start("b")).is_frozen()
    pg.sql("UPDATE store_meta SET witness = ''", "journal")
    assert await (await hosts.start("c")).is_frozen()


async def test_a_restored_dump_is_still_detected(pg, hosts):
    withhold(pg, *ALL)
    await hosts.install(url_of(pg))
    await hosts.start("a")
    dump(pg)
    restore(pg)
    assert await (await hosts.start("empty-disk")).is_frozen()


@pytest.mark.parametrize(("names", "host"), [(ALL, "a"), (ALL, "empty-disk"), (["pg_walfile_name"], "empty-disk")])
async def test_a_promoted_lagging_standby_sends_nothing_twice(pg, hosts, monkeypatch, names, host):
    withhold(pg, *names, sqlstate="0A000")
    await hosts.install(url_of(pg))
    async with hosts.running("a") as a:
        command_id = await a.approved()
        replicate(pg, synchronous=False)
        pg.spare.lag()
        await a.world.settle(command_id)
    pg.crash()
    pg.spare.promote()
    monkeypatch.setattr(history, "ROLL_CALL_MS", 0)
    assert await needs_review(await hosts.start(host), command_id)
    assert hosts.sent() == (1, 1)


@pytest.mark.parametrize("names", [ALL, *([name] for name in ABOUT_STANDBYS)], ids=str)
async def test_a_failover_that_lost_nothing_continues_once_the_workers_answer(pg, hosts, names):
    withhold(pg, *names)
    await hosts.install(url_of(pg))
    replicate(pg, synchronous=True)
    a = await hosts.start("a")
    command_id = await a.approved()
    await assert_reported_and_not_retried(pg, a, names)
    pg.crash()
    pg.spare.promote()
    assert (await a.world.settle(command_id)).state == "SUCCESS"
    assert (await a.is_frozen(), hosts.sent()) == (False, (1, 1))


async def test_a_restored_base_backup_is_detected_by_a_missing_worker(pg, hosts, monkeypatch):
    withhold(pg, *ALL)
    await hosts.install(url_of(pg))
    await hosts.start("a")
    base_backup(pg)
    pg.crash()
    pg.spare.start()
    monkeypatch.setattr(history, "ROLL_CALL_MS", 0)
    assert await (await hosts.start("empty-disk")).is_frozen()
