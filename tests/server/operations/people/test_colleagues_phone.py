"""A colleague's phone gets alerts from a worker that started before `add-phone`, for as long as she has access."""

import asyncio
import contextlib
import json
from dataclasses import dataclass
from functools import partial
from types import SimpleNamespace

import pytest

from execution.bundled.notifications import WebhookEvent, webhook_step
from execution.core.outcomes import Unprepared
from execution.engine.scheduling.throttle import Throttle
from execution.ports.alerts import Alert
from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.hosting.processes.processes import _background_jobs
from server.intents.ports import build_adapters
from server.jobs.alerts import delivery
from server.jobs.alerts.digest import claim_due_alerts
from tests.adapters.raw_server import reply, serving
from tests.server.console.passkeys import Device
from tests.server.console.visitor import text
from tests.server.operations.people.conftest import URL, Team, editing, rename, running_team
from tests.support.access.administrators import administrator
from tests.support.waiting import until

HANG = None
NEWS = Alert(kind="test", summary="news")


class Ntfy:
    """Gives each topic the statuses in its `script`, and then accepts its messages."""

    def __init__(self):
        self.script = {}
        self.attempts = []
        self.accepted = []

    async def behave(self, server, reader, writer):
        while True:
            message = json.loads((await server.request(reader)).partition(b"\r\n\r\n")[2])
            self.attempts.append(message)
            status = (self.script.get(message["topic"]) or [200]).pop(0)
            if status is HANG:
                await reader.read()
                return
            if status == 200:
                self.accepted.append(message)
            writer.write(reply(status))

    def on(self, topic):
        return [each for each in self.accepted if each["topic"] == topic]


@dataclass
class Home:
    team: Team
    ntfy: Ntfy
    sender: delivery.AlertSender

    async def invite(self, *options):
        """Return the invitation's link and the phone's topic."""
        words = ("people", "add-phone", "eve", "--approve", *options, "--url", URL, "--ntfy", self.ntfy.url)
        added = (await self.team.run(*words)).document
        return added["url"], added["ntfy_url"].rpartition("/")[2]

    async def add_phone(self, *options):
        link, topic = await self.invite(*options)
        self.phone = Device(console_app(self.team.at), address=URL)
        await self.phone.joins(link)
        await self.team.run("people", "confirm", "eve", self.phone.code)
        return topic

    async def send_due_alerts(self):
        for alert in await claim_due_alerts(self.team.at, self.team.at.clock.now_ms() + 60_000):
            await self.sender.alert(alert)

    async def finish_retries(self):
        retrying = asyncio.create_task(self.sender.retry_unsent())
        await asyncio.wait_for(self.sender.unsent.join(), 120)
        retrying.cancel()
        await asyncio.wait({retrying})


def lone_owner(ntfy_url, desk, settings):
    for name in set(settings["operator"]) - {"olivia"}:
        del settings["operator"][name]
        (desk.home / f"operators/{name}.pem").unlink()
    settings["console"] = {"enabled": True, "public_url": URL}
    settings["notify"] = {"phone-desk": {"format": "ntfy", "url": f"{ntfy_url}/desk"}}
    settings["alerts"] = {"notify": ["phone-desk"]}


@pytest.fixture
async def home(tmp_path, monkeypatch):
    """The owner has set up one list for everyone, whose name only looks like that of a person's phone."""
    monkeypatch.setattr(delivery, "RETRY_DELAYS_S", (0,) * 5)
    ntfy = Ntfy()
    async with (
        serving(ntfy.behave) as server,
        running_team(tmp_path, shared=False, configure=partial(lone_owner, server.url)) as team,
        contextlib.aclosing(build_adapters(team.at)) as outside,
    ):
        ntfy.url = server.url
        jobs = _background_jobs(team.at, outside.ports, Throttle(team.at.clock))
        yield Home(team, ntfy, jobs["alert retries"].__self__)


async def test_her_first_alerts_have_only_her_system_and_need_no_terminal(home):
    topic = await home.add_phone("--system", "shop")
    agent = await home.team.agent("helper")
    await agent.propose("crm_sql", rename("Salary"))
    hers = await agent.propose("shop_sql", rename("Jam"))
    await home.send_due_alerts()

    waiting, added = home.ntfy.on(topic)
    assert waiting["title"] == "Remit: 1 approval or review waiting, 1 new"
    assert waiting["click"] == f"{URL}/approvals/{hers['command_id']}"
    assert "Jam" in waiting["message"]
    assert not any(word in waiting["message"] for word in ("Salary", "crm", "remit approve"))
    assert "Salary" in home.ntfy.on("desk")[0]["message"]
    await home.phone.logs_in()
    for notice in (added["message"], text(await home.phone.get("/"))):
        assert "If you did not expect this" in notice


@pytest.mark.parametrize("failure", [500, 504, 408, HANG])
async def test_an_alert_is_retried_after_a_failure_and_delays_no_other_list(home, monkeypatch, failure):
    topic = await home.add_phone()
    monkeypatch.setattr(delivery, "DEADLINE_S", 2.0)
    home.ntfy.script[topic] = [failure]
    first = asyncio.create_task(home.sender.alert(NEWS))
    await until(lambda: home.ntfy.on("desk"))
    await first
    await home.sender.alert(NEWS)
    assert (len(home.ntfy.on("desk")), len(home.ntfy.attempts)) == (2, 3)

    monkeypatch.setattr(delivery, "DEADLINE_S", 20.0)
    await home.finish_retries()
    assert (len(home.ntfy.on("desk")), len(home.ntfy.on(topic))) == (2, 2)


@pytest.mark.parametrize("change", ["--system crm", "end"])
async def test_a_retry_follows_the_access_that_she_has_then(home, change):
    topic = await home.add_phone()
    await home.send_due_alerts()
    await (await home.team.agent("helper")).propose("shop_sql", rename("Jam"))
    home.ntfy.script[topic] = [500]
    await home.send_due_alerts()
    if change == "end":
        await (await administrator(home.team, "olivia")).changes("end", "eve")
    else:
        await home.team.run("people", "set", "eve", *change.split())
    await home.finish_retries()
    assert "Jam" in str(home.ntfy.on("desk"))
    assert "Jam" not in str(home.ntfy.on(topic))


async def test_ending_her_access_ends_her_alerts_and_her_invitation(home):
    topic = await home.add_phone()
    await home.team.run("people", "invite", "eve", "--add-device")
    await (await administrator(home.team, "olivia")).changes("end", "eve")
    await home.sender.alert(NEWS)
    assert "Nothing was sent to phone-eve" in (await home.team.run("notify", "test", as_json=False)).stdout
    assert home.ntfy.on(topic) == []

    await home.team.run("people", "set", "eve", "--until", "never")
    await home.sender.alert(NEWS)
    assert len(home.ntfy.on(topic)) == 1
    assert (await home.team.desk.asks("people", "confirm", "eve", "0000")).error == "unknown_invitation"


@pytest.mark.parametrize("way", ["console", "terminal", "earlier release"])
async def test_a_phone_whose_invitation_was_cancelled_never_gets_an_alert(home, way):
    _, first_topic = await home.invite()
    await home.sender.alert(NEWS)
    if way == "console":
        await (await administrator(home.team, "olivia")).changes("cancel invitation", "eve")
    elif way == "terminal":
        await home.team.run("people", "remove", "eve")
    else:
        (home.team.desk.home / "invitations/eve.json").unlink()
    assert ("phone-eve" in load_config(home.team.desk.home).settings.alerts.notify) == (way == "earlier release")
    await home.sender.alert(NEWS)
    second_topic = await home.add_phone()
    await home.sender.alert(NEWS)
    assert [len(home.ntfy.on(each)) for each in (first_topic, second_topic, "desk")] == [0, 1, 3]


async def test_an_article_cannot_name_her_phone(home):
    await home.add_phone("--system", "shop")
    with editing(home.team.desk) as settings:
        settings["site"] = {"blog": {"url": home.ntfy.url, "user": "remit", "password_env": "BLOG"}}
    async with open_installation(load_config(home.team.desk.home)) as at:
        team = Team(home.team.desk, at)
        opened = await team.run("access", "open", "--agent", "writer", "--site", "blog", "--operator", "olivia")
        writer = await team.agent("writer", decision_id=opened.document["decision_id"])
        article = {
            "site": "blog",
            "article_id": "jam",
            "version": 1,
            "title": "Jam",
            "content": "<p>Jam</p>",
            "wait_seconds": 0,
        }
        refusal = await writer.send("propose_publish", {**article, "notify": ["phone-eve"]})
    assert refusal.get("code") == "unknown_list", refusal
    assert "phone-desk" in refusal["fix"]


@pytest.mark.parametrize("change", [("set", "eve", "--system", "shop"), ("remove", "eve")], ids=["limited", "removed"])
async def test_an_accepted_article_notifies_her_phone_only_while_she_sees_everything(home, change):
    await home.add_phone()
    event = WebhookEvent(event_id="evt_1", kind="test", data={"summary": "Jam", "lines": ""})
    step = webhook_step(name="send", operation="notify", event=lambda _: event, summary="notify")
    async with (
        open_installation(load_config(home.team.desk.home)) as at,
        contextlib.aclosing(build_adapters(at)) as outside,
    ):

        async def prepare(name):
            return await step.action.forward(outside.ports, SimpleNamespace(params={"webhook": name}))

        assert await prepare("phone-eve")
        await home.team.run("people", *change)
        with pytest.raises(Unprepared):
            await prepare("phone-eve")
        assert await prepare("phone-desk")
