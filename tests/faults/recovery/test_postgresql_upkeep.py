"""Archives, checkpoints and diagnostics on PostgreSQL, with hosts that share no disk."""

import asyncio
import tarfile
from dataclasses import replace

import pytest
from sqlalchemy import create_engine

from execution.integrity.checkpoint import JournalHasher
from execution.store.commands import journal
from execution.store.errors import StoreUnavailable
from server.jobs import lease
from server.jobs.journal import archive
from tests.system.integration.world import proposal

pytestmark = pytest.mark.services


async def test_a_host_without_the_archive_deduplicates_and_erases(hosts, postgres_url):
    await hosts.install(postgres_url)
    a, b = await hosts.start("a"), await hosts.start("b")
    offer = proposal(content="Personal data.")
    old = await a.world.published(offer)
    await a.world.published(proposal(version=2))
    assert (await b.desk.asks("checkpoint")).code == 0
    done = await archive.archive_old_commands(a.at, -3600)
    assert done.commands == 1
    assert (await archive.archive_old_commands(b.at, -3600)).file.name != done.file.name
    assert (await a.desk.asks("archive", "--older-than", "1d", "--shrink")).code == 0

    assert await b.world.accepted(offer) == old
    assert (await b.desk.asks("status", old)).document["state"] == "SUCCESS"
    assert (await archive.load_saga_events(b.at, old)).absent == done.file.name
    assert [(await host.desk.asks("verify")).code for host in (a, b)] == [0, 0]
    digest = offer.arguments["content_sha256"]
    assert (await archive.load_content(a.at, digest)).content == offer.content
    copies = done.file.read_bytes().count(offer.content)
    assert (await b.desk.asks("artifact", "erase", f"artifact://sha256/{digest}", "--yes")).code == 0
    await a.check()
    assert done.file.read_bytes().count(offer.content) < copies
    assert (await a.desk.asks("archive", "restore", old)).document["restored"]
    assert (await b.desk.asks("checkpoint", "prove", old)).code == 0


async def test_a_lease_has_one_holder_until_it_expires(hosts, postgres_url, monkeypatch):
    monkeypatch.setattr(lease, "LEASE_MS", 600_000)
    await hosts.install(postgres_url)
    a, b = await hosts.start("a"), await hosts.start("b")

    async def compete():
        with pytest.raises(StoreUnavailable, match="another process is archiving"):
            await archive.archive_old_commands(b.at, 0)
        b.world.clock.move_on(700)
        return await archive.archive_old_commands(replace(b.at, clock=b.world.clock), 0)

    assert (await lease.while_leased(a.at, "archiving", compete)).commands == 0
    assert (await archive.archive_old_commands(b.at, 0)).commands == 0


async def test_a_checkpoint_waits_for_a_slow_commit_without_blocking_writers(hosts, postgres_url):
    await hosts.install(postgres_url)
    a = await hosts.start("a")
    first, ledger, engine = await a.world.accepted(), JournalHasher(a.at.store), create_engine(a.at.store.engine.url)
    with engine.begin() as slow:
        slow.exec_driver_sql(
            "INSERT INTO events VALUES (DEFAULT, %s, 99, 'FINDINGS', 'x', 1, '{}', '', 'ab')", (first,)
        )
        await a.world.accepted(proposal(article="second"))
        reading = asyncio.create_task(ledger.advance())
        await a.world.until_approval(proposal(article="third", slug="third"))
        assert not reading.done()
    engine.dispose()
    await reading
    await ledger.advance()
    assert ledger.size == await a.at.store.read(journal.count_events)


async def test_doctor_and_bundle_describe_the_server_without_its_password(hosts, postgres_url, tmp_path, monkeypatch):
    await hosts.install(postgres_url)
    monkeypatch.setenv("REMIT_DATABASE_URL", f"{postgres_url}&password=correct-horse")
    a = await hosts.start("a")
    command_id, file = await a.world.accepted(), tmp_path / "bundle.tar.gz"
    assert (await a.desk.asks("status", command_id, "--bundle", str(file))).code == 0
    with tarfile.open(file) as bundle:
        text = "".join(bundle.extractfile(member).read().decode() for member in bundle)
    assert all(code in text for code in ("database_readable", "history_unbroken", "failover_needs_operator"))
    assert not any(word in text for word in ("correct-horse", "database_missing", "open_permissions"))
