"""A real Prometheus scrapes a gateway through each incident, and the shipped rule for it fires."""

import asyncio
import base64
import os
import time
from contextlib import ExitStack

import httpx
import pytest
import yaml

from server.jobs.alerts.digest import claim_due_alerts
from tests.support.diagnostics import measuring
from tests.support.engine.postgresql import replicate, url_of
from tests.system.cluster.deployment import configure
from tests.system.e2e.http_world import http_agent, reachable, token_of
from tests.system.e2e.world import REMIT, Home
from tests.testbeds.child import Child
from tests.testbeds.prometheus import RULES, prometheus

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("recovery")]
GROWTH_BYTES = 4_000_000


def shortened_rules(journal_bytes):
    """Shorten each wait, and lower the two limits. A busy machine can fail one scrape, which must raise no alert."""
    text = RULES.read_text()
    assert text.count("> 86400") == text.count("> 2.5e9") == 1
    rules = yaml.safe_load(text.replace("> 86400", "> 1").replace("> 2.5e9", f"> {journal_bytes}"))
    for rule in rules["groups"][0]["rules"]:
        if "for" in rule:
            rule["for"] = "15s" if rule["alert"] == "RemitJournalUnreachable" else "2s"
    return rules


def scrape(url):
    lines = httpx.get(url, timeout=60, trust_env=False).raise_for_status().text.splitlines()
    samples = [line.rsplit(" ", 1) for line in lines if not line.startswith("#")]
    return {name: float(value) for name, value in samples}


async def propose(writer, name, **changes):
    return (await writer.propose(article_id=name, title=name, wait_seconds=0, **changes))["command_id"]


async def check_ordinary_work(home, writer, monitor):
    began_s = time.time()
    command_id = await propose(writer, "ordinary")
    await writer.settled(command_id)
    assert home.approve(command_id).code == 0
    assert (await writer.settled(command_id))["state"] == "SUCCESS"
    # A rule's wait must have passed since the last of that work was scraped.
    monitor.process.wait_for(lambda: monitor.query('remit_commands{state="SUCCESS"} offset 4s == 1'))
    since = f"{time.time() - began_s:.0f}s"
    assert monitor.query(f'count_over_time(ALERTS{{alertstate="firing"}}[{since}])') == []


async def check_failing_site(home, writer, monitor, url):
    home.sandbox.arm(match="GET /wp-json", kind="status_before", status=503, times=0)
    await propose(writer, "during-the-outage")
    alert = monitor.wait_for_alerts("RemitSystemFailing")["RemitSystemFailing"]
    assert alert["annotations"]["summary"] == "Remit cannot use wordpress/blog"
    monitor.process.wait_for(lambda: scrape(url).get('remit_system_waiting_steps{system="wordpress/blog"}'))
    home.sandbox.clear()
    monitor.wait_for_alerts()

    password = home.path / "secrets/blog.password"
    valid = password.read_text()
    approved = await propose(writer, "with-a-revoked-password")
    await writer.settled(approved)
    password.write_text("revoked\n")
    assert home.approve(approved).code == 0
    monitor.wait_for_alerts("RemitCredentialRefused")
    monitor.process.wait_for(lambda: scrape(url)["remit_commands_retrying"] == 1)
    password.write_text(valid)
    monitor.wait_for_alerts()


async def check_review_and_size(home, writer, monitor):
    in_review = await propose(writer, "in-review", notify=["team"])
    await writer.settled(in_review)
    home.sandbox.arm(match="SMTP DATA", kind="drop_after")  # nothing can tell whether that e-mail was sent
    assert home.approve(in_review).code == 0
    monitor.wait_for_alerts("RemitReviewOld")

    for number in range(6):
        home.stored(f"{number}.md", base64.b64encode(os.urandom(GROWTH_BYTES // 6)))
    monitor.wait_for_alerts("RemitReviewOld", "RemitJournalLarge")


async def test_each_incident_fires_its_rule_and_ordinary_work_fires_none(pg, tmp_path, monkeypatch):
    with monkeypatch.context() as patched:
        patched.setenv("REMIT_DATABASE_URL", url_of(pg))
        home = await asyncio.to_thread(Home.made, tmp_path / "home")
    configure(home.path, database={"url": url_of(pg)})
    url, token = measuring(home), token_of(home, "--uses", "9", "--open", "9")
    with ExitStack() as stack:
        worker = Child([*REMIT, "worker", "--home", home.path], tmp_path / "worker.log", stop_signal="TERM")
        stack.callback(worker.stop)
        gateway = stack.enter_context(reachable(home, "--no-worker"))
        worker.wait_for(lambda: "worker is up" in worker.log.read_text())
        rules = shortened_rules(scrape(url)["remit_journal_bytes"] + GROWTH_BYTES)
        monitor = stack.enter_context(prometheus(tmp_path, rules, url.split("/")[2]))
        monitor.process.wait_for(lambda: monitor.query("remit:up == 1") and not monitor.query("ALERTS"))

        async with http_agent(gateway.mcp, token) as writer:
            await check_ordinary_work(home, writer, monitor)
            await check_failing_site(home, writer, monitor, url)
            await check_review_and_size(home, writer, monitor)
            replicate(pg, synchronous=False)
            pg.spare.lag()
            await writer.settled(await propose(writer, "lost-in-the-failover"))
        pg.crash()
        monitor.wait_for_alerts("RemitJournalUnreachable")

        pg.spare.promote()
        monitor.process.wait_for(lambda: {"RemitFrozenAfterRestore", "RemitJournalLarge"} <= set(monitor.firing()))
        assert not {"RemitJournalUnreachable", "RemitNoWorker"} & set(monitor.firing())

        worker.stop()
        monitor.process.wait_for(lambda: "RemitNoWorker" in monitor.firing())


@pytest.mark.parametrize("was_frozen", [False, True])
async def test_the_freeze_after_a_failover_is_alerted_once(pg, hosts, was_frozen):
    async def restore_alerts(host):
        alerts = await claim_due_alerts(host.at, host.at.clock.now_ms())
        return [alert for alert in alerts if alert.kind == "journal.restored"]

    await hosts.install(url_of(pg))
    async with hosts.running("a") as a:
        if was_frozen:
            assert (await a.desk.asks("freeze", "on", "--reason", "maintenance")).code == 0
        assert await restore_alerts(a) == []
        replicate(pg, synchronous=False)
        pg.spare.lag()
    pg.crash()
    pg.spare.promote()
    first, second = await hosts.start("b"), await hosts.start("c")
    [alert] = await restore_alerts(first)
    assert "remit freeze off" in " ".join(alert.lines)
    assert await restore_alerts(second) == []
