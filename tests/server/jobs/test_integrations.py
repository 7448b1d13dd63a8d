"""Page checks, chat notifications and secret rotation, with the adapters that a worker builds from remit.toml."""

import asyncio
import json
import logging
import time
from contextlib import aclosing, asynccontextmanager
from dataclasses import replace
from email import message_from_string
from email.utils import parsedate_to_datetime

import pytest

from execution.bundled import notifications
from execution.core.decisions.outage import RETRY_WINDOW_S
from execution.ports import Listing, Severity, SupportsProbe
from server.app import open_installation
from server.configuration.loader import load_config
from server.doctor.support_bundle import redacted_configuration, secret_redactor
from server.hosting.processes import processes
from server.intents.ports import build_adapters
from server.intents.registry import publish_settings
from server.jobs.page_checks import check_pages
from server.observability.logs import JsonFormatter
from server.simulation.sandbox import cloudflare, github, healthchecks
from server.simulation.sandbox.faults import FaultKind
from tests.adapters.raw_server import answering, reply, serving
from tests.support.administration import configure
from tests.support.sampling import sampled
from tests.system.integration.world import SETTINGS, eventually, person, proposal, world_at

DEFAULT_WINDOW = replace(SETTINGS, retry_window_s=RETRY_WINDOW_S)


class Inbox(list):
    async def alert(self, alert):
        self.append(alert)


@pytest.fixture
async def world(tmp_path):
    async with world_at(tmp_path, settings=DEFAULT_WINDOW, monitoring=True) as made:
        yield made


def secret(office, name, value):
    path = office.home / "secrets" / name
    path.touch(mode=0o600)
    path.write_text(value)


@asynccontextmanager
async def configured(world, office, more=""):
    """Switch the world's engine to adapters built from the configuration. `more` continues [monitoring]."""
    secret(office, "hc.key", healthchecks.API_KEY)
    url = f"{world.sandbox.url}/healthchecks"
    configure(office, f'[monitoring]\nkind = "healthchecks"\nurl = "{url}"\napi_key_file = "secrets/hc.key"\n{more}')
    async with open_installation(load_config(office.home)) as at, aclosing(build_adapters(at)) as outside:
        worker = world.first.worker
        worker.env = replace(worker.env, performer=replace(worker.env.performer, ports=outside.ports))
        yield at, outside.ports, Inbox()


async def publish(world, *names):
    return [await world.published(proposal(article=name, title=name)) for name in names]


async def set_status(world, command_id, status):
    post_id = (await world.step(command_id, "PUBLISH_WORDPRESS_POST")).external_resource_id
    await person(world.sandbox.url, int(post_id), {"status": status})


def checks(world, field="status"):
    return {check["name"].partition(":")[0]: check.get(field) for check in world.sandbox.effects()["checks"]}


async def test_a_dead_page_alerts_even_beyond_the_check_limit(world, office, monkeypatch):
    monkeypatch.setattr(healthchecks, "CHECKS_MAX", 2)
    async with configured(world, office) as (at, ports, inbox):
        await check_pages(at, ports, inbox)
        first, beyond = await publish(world, "first", "beyond")
        await check_pages(at, ports, inbox)
        assert (checks(world), inbox) == ({"Remit": "up", "first": "up"}, [])
        assert set(checks(world, "channels").values()) == {healthchecks.CHANNEL}
        assert checks(world, "timeout")["Remit"] == 900
        assert (await office.asks("audit", "--pace", "0")).document["findings"] == []

        await set_status(world, beyond, "draft")
        for _ in range(2):
            await check_pages(at, ports, inbox)
        assert checks(world) == {"Remit": "down", "first": "up"}
        assert "/beyond/" in checks(world, "last_ping_body")["Remit"]
        assert [alert.kind for alert in inbox] == ["pages.failing"]

        await set_status(world, beyond, "publish")
        await set_status(world, first, "draft")
        await check_pages(at, ports, inbox)
        assert checks(world) == {"Remit": "up", "first": "down"}
        assert [alert.kind for alert in inbox[1:]] == ["pages.failing", "pages.recovered"]


async def test_page_checks_cover_all_pages_despite_check_and_page_limits(world, office, monkeypatch):
    monkeypatch.setattr(healthchecks, "CHECKS_MAX", 1)
    async with configured(world, office, "pages_max = 1") as (at, ports, inbox):
        for command_id in (await publish(world, "first", "second", "third"))[1:]:
            await set_status(world, command_id, "draft")
        for _ in range(3):
            await check_pages(at, ports, inbox)
    assert checks(world) == {"first": "down"}
    assert sorted(alert.lines[0].split()[0] for alert in inbox) == ["second", "third"]


async def test_a_withdrawn_article_alerts_only_if_it_is_public_again(world, office):
    async with configured(world, office, "checks_max = 1") as (at, ports, inbox):
        await check_pages(at, ports, inbox)
        (command_id,) = await publish(world, "first")
        withdrawal = await world.withdrawal(command_id, "operator:otto")
        await world.settle(withdrawal)
        await world.approve(withdrawal)
        assert (await world.settle(withdrawal)).state == "SUCCESS"
        await check_pages(at, ports, inbox)
        assert (checks(world), inbox) == ({"Remit": "up"}, [])
        await set_status(world, command_id, "publish")
        await check_pages(at, ports, inbox)
        assert "withdrawn_but_public" in checks(world, "last_ping_body")["Remit"]
        await person(world.sandbox.url, 1, {"status": "draft", "slug": "retired"})
        await world.published(proposal(article="successor", title="first"))
        await check_pages(at, ports, inbox)
        assert checks(world) == {"Remit": "up"}


async def test_running_worker_reports_page_checks_automatically(world, office, monkeypatch):
    async def reported():
        return checks(world) == {"Remit": "up", "first": "down"}

    monkeypatch.setattr("server.jobs.page_checks.POLL_S", 0.01)
    stop = asyncio.Event()
    monkeypatch.setattr(processes, "stop_on_signals", lambda: stop)
    async with configured(world, office) as (at, _, _):
        await set_status(world, *await publish(world, "first"), "draft")
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(processes.run_worker(at.config, JsonFormatter()))
            await eventually(reported, "the pings")
            stop.set()
    assert "http_404" in checks(world, "last_ping_body")["first"]


@pytest.mark.slow
@pytest.mark.parametrize("statuses", [(502, 429, 503), *sampled((), full=[(429, 503, 502), (503, 502, 429)])], ids=str)
async def test_outages_of_the_other_systems_end_with_one_effect_each(tmp_path, statuses):
    async with world_at(tmp_path, settings=DEFAULT_WINDOW, monitoring=True, archive=True, purge=("{url}",)) as world:
        for path, status in (
            (f"/github/repos/{github.OWNER}/{github.REPO}/git/refs", statuses[0]),
            (f"/cloudflare/client/v4/zones/{cloudflare.ZONE}/purge_cache", statuses[1]),
            (healthchecks.PATH, statuses[2]),
        ):
            world.arm(f"POST {path}", FaultKind.STATUS_BEFORE, status=status, body="<html>", left=12)
        world.arm("SMTP RCPT", FaultKind.STATUS_BEFORE, status=451, left=12)
        saga = await world.saga(await world.published(proposal(notify=["team"])))
        effects = world.sandbox.effects()
    assert len(saga.attempts) > 4 * 12
    assert ([len(effects[name]) for name in ("purges", "checks", "messages")], saga.reviews) == ([1, 1, 1], ())


async def test_an_unknown_channel_is_reported_by_doctor_and_in_one_alert(world, office):
    async with configured(world, office, 'channels = ["typo"]') as (at, ports, inbox):
        assert [symptom.code for symptom in await ports.monitoring.probe()] == ["unknown_channel"]
        for _ in range(2):
            await check_pages(at, ports, inbox)
    assert [alert.kind for alert in inbox] == ["monitoring.not_reported"]


async def test_adapters_use_a_replaced_secret_and_survive_an_emptied_file(world, office):
    right = {
        "blog.password": "sandbox-editor1",
        "gh": github.TOKEN,
        "cf": cloudflare.TOKEN,
        "hc.key": healthchecks.API_KEY,
        "db": f"sqlite:///{office.home}/publications.db",
    }
    wrong = {name: value + "-old" for name, value in right.items()}
    for name, value in wrong.items():
        secret(office, name, value)
    office.rewrite(f'url = "{right["db"]}"', 'url_file = "secrets/db"')
    url = world.sandbox.url
    configure(office, f'[github]\nowner="{github.OWNER}"\nrepo="{github.REPO}"\nurl="{url}/github"')
    configure(office, 'token_file="secrets/gh"\n[site.blog.cloudflare]\ntoken_file="secrets/cf"')
    configure(office, f'zone="{cloudflare.ZONE}"\nurl="{url}/cloudflare"')
    async with configured(world, office) as (_, ports, _):
        site = (ports.wordpress["blog"], ports.caches["blog"])
        for values, works in [(wrong, False), (right, True), (dict.fromkeys(right, ""), True)] * 3:
            for name, value in values.items():
                secret(office, name, value)
            assert isinstance(await ports.media["blog"].marked(1), Listing) is works
            for adapter in (*site, ports.repository, ports.monitoring, ports.publications):
                assert isinstance(adapter, SupportsProbe)
                symptoms = await adapter.probe()
                assert all(symptom.severity is not Severity.PROBLEM for symptom in symptoms) is works, symptoms


@pytest.mark.parametrize("revoked_first", [False, True])
async def test_a_password_rotated_during_approval_needs_no_restart(world, office, wordpress, revoked_first):
    passwords, slug = "/wp/v2/users/me/application-passwords", f"rotated-{time.time_ns()}"
    old, new = (wordpress.rest("POST", passwords, {"name": slug + n}, role="editor").body for n in "ab")
    office.rewrite(world.sandbox.url, wordpress.url)
    secret(office, "blog.password", old["password"])

    async def unchecked(command_id):  # the world compares each status with its own fake site
        return await world.view(command_id)

    world.check = unchecked
    async with configured(world, office):
        command_id = await world.until_approval(proposal(title=slug, site="shop"))
        assert wordpress.rest("DELETE", f"{passwords}/{old['uuid']}", role="editor").status == 200
        await world.approve(command_id)
        for _ in range(6 * revoked_first):
            await world.turn(command_id)
            world.clock.move_on(120)
        assert wordpress.count_posts(slug, status="publish") == 0
        secret(office, "blog.password", new["password"])
        assert (await world.settle(command_id)).state == "SUCCESS"
    assert wordpress.count_posts(slug, status="publish") == 1


async def test_a_notification_has_the_publications_date_and_a_marker_that_relays_keep(world):
    command_id = await world.until_approval(proposal(notify=["team"]))
    world.clock.move_on(3_600)
    await world.approve(command_id)
    await world.settle(command_id)
    (sent,) = (message_from_string(message["content"]) for message in world.sandbox.effects()["messages"])
    pivot = await world.step(command_id, "PUBLISH_WORDPRESS_POST")
    assert parsedate_to_datetime(sent["Date"]).timestamp() == pivot.completed_at_ms // 1000
    assert sent["X-Remit-Message-ID"] == sent["Message-ID"].strip()


@pytest.mark.parametrize("before_upgrade", [False, True])
async def test_a_deferred_email_is_retried_with_the_same_bytes(world, monkeypatch, before_upgrade):
    def without_headers(ports, context, message):
        monkeypatch.undo()
        return ports.mail.send(message)

    if before_upgrade:
        monkeypatch.setattr(notifications, "prepare_mail", without_headers)
    world.arm("SMTP DATA", FaultKind.STATUS_BEFORE, status=451)
    command_id = await world.published(proposal(notify=["team"]))
    step = await world.step(command_id, "SEND_NOTIFICATION")
    first, second = (await world.saga(command_id)).attempts_of(step.command_id)
    assert first.request_digest == second.request_digest
    assert len(world.sandbox.effects()["messages"]) == 1


async def test_a_test_message_reaches_slack_and_its_url_stays_out_of_debug_logs(office, monkeypatch):
    monkeypatch.setenv("REMIT_LOG_LEVEL", "debug")
    logging.getLogger("httpx").setLevel(logging.NOTSET)
    configure(office, '[notify.chat]\nformat = "slack"\nurl_file = "secrets/slack.url"')
    async with serving(answering(reply(200, b"ok"))) as slack:
        secret(office, "slack.url", f"{slack.url}/services/canary")
        done = await office.asks("notify", "test", "chat")
    (request,) = slack.requests
    assert done.document == {"list": "chat", "accepted": True}
    assert request.startswith(b"POST /services/canary ")
    assert "test message" in json.loads(request.partition(b"\r\n\r\n")[2])["text"]
    assert "canary" not in done.stderr
    assert publish_settings(load_config(office.home)).webhooks == {"chat"}


async def test_notify_test_reports_email_success_or_failure(world, office):
    assert (await office.asks("notify", "test", "typo")).error == "unknown_list"
    world.arm("SMTP DATA", FaultKind.STATUS_BEFORE, status=554)
    assert (await office.asks("notify", "test", "team")).error == "notification_failed"
    assert (await office.asks("notify", "test", "team")).code == 0
    (sent,) = world.sandbox.effects()["messages"]
    assert message_from_string(sent["content"])["Date"]


def test_a_support_bundle_shows_only_the_host_of_a_webhook(desk):
    url = "https://chat.test/canary?sig=canary"
    configure(desk, f'[notify.chat]\nformat = "teams"\nurl = "{url}"')
    config = load_config(desk.home)
    assert redacted_configuration(config)["notify"]["chat"]["url"] == "https://chat.test/[redacted:secret]"
    assert "canary" not in secret_redactor(config)(f"a reason with {url} pasted in")
