"""Restores and failovers of real PostgreSQL servers, judged by the posts and e-mails that were sent."""

import asyncio
import shutil
import subprocess

import pytest

from execution.core.unit_of_work import UnitOfWork
from execution.engine.orchestrator import run_saga
from execution.store import incarnation
from execution.store.drivers import history
from execution.store.errors import Stale, StoreUnavailable
from server.jobs.journal import restore_check
from tests.support.engine.postgresql import base_backup, dump, needs_review, replicate, restore, url_of
from tests.support.services import wait_until
from tests.system.integration.world import proposal
from tests.testbeds.pgbouncer import pgbouncer
from tests.testbeds.postgres_cluster import program

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("recovery")]


async def test_a_running_worker_behind_pgbouncer_notices_a_restored_dump(pg, hosts, monkeypatch):
    monkeypatch.setattr(restore_check, "CHECK_S", 0.1)
    (pg.folder / ".s.PGSQL.5432").symlink_to(f".s.PGSQL.{pg.port}")
    with pgbouncer(f"postgresql://remit@/journal?host={pg.folder}") as pooled:
        await hosts.install(pooled)
        async with hosts.running("a") as a:
            command_id = await a.approved()
            await asyncio.to_thread(dump, pg)
            await a.world.settle(command_id)
            await asyncio.to_thread(restore, pg)
            await asyncio.to_thread(wait_until, lambda: pg.sql("TABLE restrictions", "journal"), timeout_s=120)
            assert await needs_review(a, command_id)
            assert hosts.sent() == (1, 1)
            assert (await a.world.settle(await a.approved("next"))).state == "SUCCESS"


async def test_a_restored_dump_accepts_no_write_until_it_is_complete_and_recovered(pg, hosts):
    await hosts.install(url_of(pg))
    a = await hosts.start("a")
    command_id = await a.approved()
    dump(pg)
    lost = UnitOfWork(await a.world.saga(command_id), actor="a", now_ms=1)
    lost.set(command_id, next_check_at_ms=1)
    await a.at.store.commit(lost.unit())
    await a.world.settle(command_id)
    pg.sql("DROP OWNED BY app", "journal")
    restore(pg, "--section=pre-data", "--section=data")
    with pytest.raises(StoreUnavailable, match="partly restored"):
        await a.check()
    restore(pg, "--section=post-data")
    with pytest.raises(StoreUnavailable, match="out of date"):
        await run_saga(a.world.first.worker.env, command_id)
    with pytest.raises(StoreUnavailable, match="out of date"):
        await a.world.accepted(proposal(article="other"))

    new = await hosts.start("empty-disk")
    in_memory = UnitOfWork(lost.committed(), actor="a", now_ms=2)  # one commit past the dump, as the recovery is
    in_memory.set(command_id, next_check_at_ms=2)
    with pytest.raises(Stale):
        await a.at.store.commit(in_memory.unit())
    await a.check()
    assert (await new.desk.asks("confirm-move")).error == "history_lost"
    assert await needs_review(new, command_id)
    assert hosts.sent() == (1, 1)


async def test_data_only_reload_is_detected_as_a_restore(pg, hosts):
    await hosts.install(url_of(pg))
    await hosts.start("a")
    dump(pg)
    ((tables,),) = pg.sql("SELECT string_agg(tablename, ',') FROM pg_tables WHERE tableowner = 'app'", "journal")
    pg.sql(f"TRUNCATE {tables}", "journal")
    restore(pg, "--data-only")
    assert await (await hosts.start("empty-disk")).is_frozen()


@pytest.mark.parametrize("opened", [False, True])
async def test_a_planned_move_to_another_cluster_is_confirmed(pg, hosts, postgres_url, opened):
    await hosts.install(url_of(pg))
    async with hosts.running("a") as a:
        command_id = await a.approved()
        await a.check()
    dump(pg)
    target = postgres_url.replace("+psycopg", "")
    await asyncio.to_thread(
        subprocess.run, [program("pg_restore"), "--no-owner", "-d", target, pg.folder / "dump"], check=True
    )
    a.desk.rewrite(hosts.url, target)
    assert "history_changed" in (await a.desk.asks("doctor", "--offline")).stdout
    if opened:
        assert (await a.desk.asks("freeze", "ls")).document["restrictions"]
    result = (await a.desk.asks("confirm-move")).document
    assert (result["confirmed"], result["still"]) == (True, [])
    view = await (await hosts.start("a")).world.settle(command_id)
    assert (view.state, len(view.reviews), hosts.sent()) == ("SUCCESS", 0, (1, 1))


@pytest.mark.behaviour("failover.synchronous")
async def test_vacuum_restart_and_synchronous_failover_need_no_operator(pg, hosts, monkeypatch):
    await hosts.install(url_of(pg))
    a = await hosts.start("a")
    first, second = await a.approved("first"), await a.approved("second")
    pg.sql("VACUUM (FULL, FREEZE) host_marks, store_meta, events, commands", "journal")
    pg.restart()
    assert (await a.world.settle(first)).state == "SUCCESS"
    await a.check()
    replicate(pg, synchronous=True)
    await a.check()  # only the standbys have changed
    pg.crash()
    pg.spare.promote()
    monkeypatch.setattr(history, "ROLL_CALL_MS", 500)  # `a` never answers
    new = await hosts.start("empty-disk")
    assert (await new.world.settle(second)).state == "SUCCESS"
    await a.check()
    assert (await a.is_frozen(), hosts.sent()) == (False, (2, 2))


async def test_a_new_worker_notices_a_promoted_lagging_standby(pg, hosts):
    await hosts.install(url_of(pg))
    async with hosts.running("a") as a:
        command_id = await a.approved()
        replicate(pg, synchronous=False)
        pg.spare.lag()
        await a.world.settle(command_id)
    pg.crash()
    pg.spare.promote()
    assert await needs_review(await hosts.start("empty-disk"), command_id)
    assert hosts.sent() == (1, 1)


async def test_archive_recovery_of_a_synchronous_cluster_is_detected_as_a_restore(pg, hosts):
    await hosts.install(url_of(pg))
    standby = pg.standby(synchronous=True)
    await hosts.start("a")
    base_backup(pg)
    pg.crash()
    standby.crash()
    (pg.spare.folder / "data/recovery.signal").touch(mode=0o644)
    shutil.chown(pg.spare.folder / "data/recovery.signal", pg.spare.folder.owner())
    (pg.spare.folder / "data/postgresql.auto.conf").write_text("restore_command = 'false'")
    pg.spare.start()
    pg.spare._wait_for("SELECT NOT pg_is_in_recovery()")
    assert await (await hosts.start("empty-disk")).is_frozen()


async def test_failover_with_mixed_standbys_freezes_if_a_worker_does_not_report(pg, hosts, monkeypatch):
    await hosts.install(url_of(pg))
    other = pg.standby()
    replicate(pg, synchronous=True)
    await hosts.start("silent")
    pg.spare.catch_up(pg)
    other.crash()
    pg.crash()
    pg.spare.promote()
    monkeypatch.setattr(history, "ROLL_CALL_MS", 0)
    assert await (await hosts.start("empty-disk")).is_frozen()


async def test_after_failover_workers_wait_until_a_lost_commit_is_reported(pg, hosts, monkeypatch):
    monkeypatch.setattr(history, "ROLL_CALL_MS", 600_000)
    await hosts.install(url_of(pg))
    async with hosts.running("a") as a:
        command_id = await a.approved()
        shutil.copytree(a.desk.home, a.desk.home.with_name("clone"))
        base_backup(pg)
        await a.world.settle(command_id)
    ((position,),) = pg.sql("SELECT max(position) FROM events", "journal")
    pg.crash()
    pg.spare.start()

    clone = await hosts.start("clone")
    driving = asyncio.create_task(run_saga(clone.world.first.worker.env, command_id))
    for number in range(position):  # overtake both the lost position and the lost counter
        await incarnation.record_position(clone.at.store)
        if number % 3 == 0:
            await clone.world.accepted(proposal(article=f"new-{number}"))
    assert pg.spare.sql("SELECT max(position) FROM events", "journal")[0][0] > position
    assert (driving.done(), await clone.is_frozen()) == (False, False)
    await hosts.start("a")
    await asyncio.gather(driving, return_exceptions=True)
    assert await needs_review(clone, command_id)
    assert hosts.sent() == (1, 1)


async def test_role_with_pg_stat_file_detects_a_restored_base_backup_on_a_new_host(pg, hosts):
    pg.sql("GRANT EXECUTE ON FUNCTION pg_stat_file(text, boolean) TO app", "journal")
    await hosts.install(url_of(pg))
    await hosts.start("a")
    base_backup(pg)
    pg.crash()
    pg.spare.start()
    assert await (await hosts.start("empty-disk")).is_frozen()


async def test_erasures_and_checkpoint_restarts_reach_other_hosts(pg, hosts):
    await hosts.install(url_of(pg))
    a, b = await hosts.start("a"), await hosts.start("b")
    ref = await a.world.stored(b"personal data")
    dump(pg)
    await a.world.accepted()
    assert (await hosts.desk("laptop").asks("artifact", "erase", ref, "--yes")).code == 0
    assert (await a.desk.asks("checkpoint")).code == 0
    for folder in ("secrets", "checkpoints"):
        shutil.copytree(a.desk.home / folder, b.desk.home / folder, dirs_exist_ok=True)
    restore(pg)
    await a.check()
    assert pg.sql("SELECT content FROM artifacts", "journal") == [(None,)]
    assert (await b.desk.asks("verify")).code == 1
    assert (await a.desk.asks("checkpoint", "--restart")).code == 0
    assert [(await b.desk.asks(verb)).code for verb in ("verify", "checkpoint", "verify")] == [0, 0, 0]
