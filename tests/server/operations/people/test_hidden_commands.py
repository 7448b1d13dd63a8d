"""No page, download or phone gets anything of a command that its reader may not see.

People, limits and endings are drawn from a seed. The routes come from the console's router, and the alerts from the
worker's job, so a new one is covered.
"""

import asyncio
import contextlib
import json
import random
import re
import sqlite3
from dataclasses import dataclass, field
from functools import partial

import pytest
from starlette.routing import Router

from execution.ports.alerts import Alert
from server.console import app
from server.intents.ports import build_adapters
from server.jobs.alerts.delivery import AlertSender
from server.jobs.alerts.digest import claim_due_alerts
from tests.adapters.raw_server import answering, reply, serving
from tests.server.console.visitor import forms
from tests.server.operations.people.conftest import URL, editing, rename, running_team
from tests.server.setup.wrapping.console import Operator
from tests.support.access.people import ask_for_undo, ended, enroll
from tests.support.connectors import call
from tests.support.sampling import sampled

SYSTEMS = ("shop", "crm")
AGENTS = ("helper", "nightly")
MARK_PREFIX = "zqmark"
OLIVIA = ("--operator", "olivia")
MINUTE_MS = 60_000
ALERT_TIMES_MS = (MINUTE_MS, *range(4 * 60 * MINUTE_MS, 4 * 24 * 60 * MINUTE_MS, 4 * 60 * MINUTE_MS))
QUERY = "&".join(f"{name}={MARK_PREFIX}" for name in ("q", "name", "search"))


@dataclass
class Person:
    name: str
    section: dict
    systems: set
    ending: str = ""

    def may_see(self, planted):
        return not self.ending and planted.systems <= self.systems


@dataclass
class Planted:
    """A mark, with the commands that hold it and the systems that one needs in order to see them."""

    mark: str
    systems: set
    command_ids: list = field(default_factory=list)
    is_waiting: bool = False


def draw_people(rng):
    """Every home has an approver of each system, whose limit is stated in one of the possible ways."""
    people = [
        Person(f"only-{system}", {"roles": ["approve"], rng.choice(["systems", "intents"]): [system]}, {system})
        for system in SYSTEMS
    ]
    people.append(Person("user", {"roles": ["use"]}, set()))
    for ending in ("last day", "removal"):
        section = rng.choice([{"roles": ["approve"]}, {"roles": ["audit"]}, {"roles": ["approve"], "systems": ["crm"]}])
        people.append(Person(f"gone-{len(people)}", section, set(SYSTEMS), ending))
    return people


async def plant_commands(team, rng):
    agents = [await team.agent(name) for name in AGENTS]
    planted = []

    def plant(*systems):
        planted.append(Planted(f"{MARK_PREFIX}{len(planted):02}", set(systems)))
        return planted[-1]

    for system in SYSTEMS:
        for fate in ("undone", "failed", rng.choice(["reject", "cancel"]), "waiting"):
            each = plant(system)
            row = {"undone": 1, "failed": 2}.get(fate, 3)
            status = await rng.choice(agents).propose(f"{system}_sql", rename(each.mark, row))
            each.command_ids.append(status["command_id"])
            each.is_waiting = fate == "waiting"
            await meet_fate(team, each, status, fate)
    for systems in (SYSTEMS, *((each, each) for each in SYSTEMS)):
        each = plant(*systems)
        calls = [call(f"{system}_sql", **rename(each.mark, row)) for row, system in enumerate(systems, 2)]
        each.command_ids.append((await rng.choice(agents).plan(*calls))["command_id"])
        each.is_waiting = True
    for system in SYSTEMS:
        await rng.choice(agents).read(
            f"{system}_sql", sql=f"SELECT id FROM customer WHERE name = '{plant(system).mark}'"
        )
    return planted


async def meet_fate(team, planted, status, fate):
    if fate == "waiting":
        return
    if fate in ("reject", "cancel"):
        await team.run(fate, status["command_id"], "--reason", planted.mark, *OLIVIA)
    else:
        if fate == "failed":
            await change_row(team, *planted.systems)
        assert await team.approve("ben", status) is None
    await ended(team, status)
    if fate == "undone":
        planted.command_ids.append((await ask_for_undo(team, status))["command_id"])


async def change_row(team, system):
    def edit():
        with contextlib.closing(sqlite3.connect(team.desk.home.parent / f"{system}.db", timeout=60)) as db:
            db.executescript("UPDATE customer SET name = 'changed' WHERE id = 2")

    await asyncio.to_thread(edit)


def leaks(person, planted, received, asked=""):
    """Return what the person has received but may not see. An ID that they have sent may be repeated."""
    hidden = [each for each in planted if not person.may_see(each)]
    secrets = [secret for each in hidden for secret in (each.mark, *each.command_ids)]
    return [secret for secret in secrets if secret in received and secret not in asked]


def paths_of(route, planted):
    values = {"command_id": [each for one in planted for each in one.command_ids], "agent": AGENTS}
    paths = [route.path_format]
    for name in route.param_convertors:
        paths = [path.replace(f"{{{name}}}", value) for path in paths for value in values.get(name, ["unknown"])]
    return paths


async def check_console(visitor, routes, person, planted):
    hidden = [each for each in planted if not person.may_see(each)]
    asked_for = planted if len(hidden) < len(planted) else planted[:1]  # all are alike to someone who sees none
    seen = ""
    for route in (each for each in routes if "GET" in each.methods):
        for path in paths_of(route, asked_for):
            for address in (path,) if route.param_convertors else (path, f"{path}?{QUERY}"):
                page = await visitor.get(address)
                assert page.status_code < 500, address
                assert not leaks(person, planted, f"{page.headers} {page.text}", address), (person, address)
                seen += page.text
    for each in planted:
        assert (each.mark in seen) == person.may_see(each), (person, each)
    if person.ending:
        return
    csrf = next(form.fields["csrf"] for form in forms(await visitor.get("/passkeys")) if "csrf" in form.fields)
    for route in (each for each in routes if "POST" in each.methods and each.path != "/logout"):
        for each in (each for each in hidden if each.is_waiting):
            command_id = each.command_ids[0]
            fields = {"csrf": csrf, "verb": "cancel", "subject": command_id, f"approve-{command_id}": "on"}
            for path in paths_of(route, [each]):
                response = await visitor.post(path, fields)
                received = response.text
                if next_page := re.search(r'"go": ?"(/[^"]*)"', received):
                    received += (await visitor.get(next_page[1])).text
                assert not leaks(person, planted, received, command_id), (person, path)


async def send_all_alerts(team, planted, lists):
    """Return the kinds that were sent. The last one stands for a kind that does not say who may see it."""
    at = team.at
    alerts = [each for later_ms in ALERT_TIMES_MS for each in await claim_due_alerts(at, at.clock.now_ms() + later_ms)]
    alerts.append(Alert(kind="new", summary="news", lines=tuple(each.mark for each in planted)))
    async with contextlib.aclosing(build_adapters(at)) as outside:
        sender = AlertSender(ports=outside.ports, ids=at.ids, config=at.config, names=lists)
        for alert in alerts:
            await sender.alert(alert)
    return {each.kind for each in alerts}


def received_by_topic(server):
    received = {}
    for request in server.requests:
        body = request.partition(b"\r\n\r\n")[2].decode()
        topic = json.loads(body)["topic"]
        received[topic] = received.get(topic, "") + body
    return received


def set_up(people, ntfy_url, desk, settings):
    lists = ["everyone", *(f"phone-{each.name}" for each in people)]
    settings["notify"] = {name: {"format": "ntfy", "url": f"{ntfy_url}/{name}"} for name in lists}
    settings["alerts"] = {"notify": lists}
    settings["console"] = {"enabled": True, "public_url": URL}
    for each in people:
        settings["operator"][each.name] = {"key": desk.staffed(each.name), **each.section}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(sampled(1, full=10)))
@pytest.mark.parametrize("home", ["shared", "unshared"])
async def test_no_mark_reaches_someone_who_may_not_see_it(tmp_path, monkeypatch, home, seed):
    rng = random.Random(f"{home} {seed}")
    people = draw_people(rng)
    routers = []
    monkeypatch.setattr(app, "Router", lambda *given, **named: routers.append(Router(*given, **named)) or routers[-1])
    async with (
        serving(answering(*[reply()] * 100)) as ntfy,
        running_team(tmp_path, shared=home == "shared", configure=partial(set_up, people, ntfy.url)) as team,
    ):
        planted = await plant_commands(team, rng)
        visitors = {each.name: Operator(app.console_app(team.at), URL) for each in people}
        for person in people:
            assert (await visitors[person.name].logs_in(person.name)).status_code == 200
            if person.ending == "removal":
                await team.run("people", "remove", person.name)
            elif person.ending:
                with editing(team.desk) as settings:
                    settings["operator"][person.name]["until"] = "2020-01-01T00:00:00Z"
        for person in people:
            await check_console(visitors[person.name], routers[0].routes, person, planted)
        kinds = await send_all_alerts(team, planted, team.at.config.settings.alerts.notify)

    assert kinds >= {"questions.open", "commands.failed", "proposals.expiring"}
    received = received_by_topic(ntfy)
    assert all(each.mark in received["everyone"] for each in planted)
    for person in people:
        on_phone = received.get(f"phone-{person.name}", "")
        assert not leaks(person, planted, on_phone), person
        assert not (person.ending and on_phone), person
        assert all(each.command_ids[0] in on_phone for each in planted if each.is_waiting and person.may_see(each)), (
            person
        )


@pytest.mark.parametrize("shared", [True, False])
async def test_a_limited_approver_approves_the_changes_plans_and_undos_of_her_system(tmp_path, shared):
    async with running_team(tmp_path, shared=shared, configure=partial(set_up, [], "http://127.0.0.1:9")) as team:
        agent = await team.agent("helper")
        carla = await team.console("carla")
        change = await agent.propose("crm_sql", rename("x"))
        plan = await agent.plan(*(call("crm_sql", **rename("y", row)) for row in (2, 3)))
        for status in (change, plan):
            assert "error" not in await carla.approves(status)
            await ended(team, status)
        assert team.names("crm") == ["x", "y", "y"]
        for status in (change, plan):
            undo = await ask_for_undo(team, status)
            assert undo["command_id"] in (await carla.get("/")).text
            assert "error" not in await carla.approves(undo)
            await ended(team, undo)
        assert team.names("crm") == ["a", "b", "c"]


async def test_a_new_person_does_not_see_the_work_of_a_removed_one_with_her_name(team):
    agent = await team.agent("helper")
    earlier = await agent.propose("shop_sql", rename("Private"))
    await agent.read("shop_sql", sql="SELECT id FROM customer WHERE name = 'Private'")
    assert (await (await team.console("dan")).command(earlier)).status_code == 200
    await team.run("people", "remove", "dan")

    dan = await enroll(team, "dan", "--role", "use")
    await dan.logs_in()
    with editing(team.desk) as settings:
        settings["operator"]["dan"]["aliases"] = ["codex"]
    later = await (await team.agent("codex")).propose("shop_sql", rename("Own"))
    pages = [await dan.get(f"/commands/{each['command_id']}") for each in (earlier, later)]
    assert [each.status_code for each in pages] == [404, 200]
    for path in ("/history", "/commands", "/acts", "/history.csv", "/agents/helper"):
        assert "Private" not in (await dan.get(path)).text
