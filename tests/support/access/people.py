"""Enrolls people on a shared server, acts as them, and reads the audit trail, alerts and sign-on checks."""

import asyncio
import contextlib
import csv
import io

from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.doctor.sso import check_sso
from server.endpoints.http_server import bind, serve
from server.jobs.alerts.digest import claim_due_alerts
from tests.server.console.passkeys import Device
from tests.server.operations.people.conftest import URL, editing, in_both, rename
from tests.support.availability import require_services
from tests.support.browser import browser, missing_browser
from tests.system.integration.plans.screens import Phone
from tests.testbeds.shared_server import TlsProxy


async def due_alerts(team, kind):
    alerts = await claim_due_alerts(team.at, team.at.clock.now_ms() + 60_000)
    return [alert for alert in alerts if alert.kind == kind]


def parsed(content):
    rows = list(csv.DictReader(io.StringIO(content.removeprefix("\ufeff"), newline="")))
    return [row for row in rows if row["event"] != "note"], " ".join(r["details"] for r in rows if r["event"] == "note")


async def export(team, *options):
    return parsed((await team.run("history", "--csv", *options, as_json=False)).stdout)


async def trail(desk):
    """Return the changes of access, oldest first."""
    acts = reversed((await desk.asks("acts")).document["acts"])
    wanted = (each for each in acts if each["verb"].split()[0] in ("people", "passkey", "settings"))
    return [(each["by"], each["verb"], each["subject"], each["what"].get("details")) for each in wanted]


def invitation_words(name, *options):
    """Invite someone who only approves, unless the options say otherwise."""
    role = ("--approve",) if {"--role", "--add-device", "--replace"}.isdisjoint(options) else ()
    return "people", "invite", name, *role, *options


def invitation_url(document):
    return document.get("invitations", [document])[0]["url"]


async def enroll(team, name, *options):
    device = Device(console_app(team.at), address=URL)
    await device.joins(invitation_url((await team.run(*invitation_words(name, *options))).document))
    await team.run("people", "confirm", name, device.code)
    return device


async def finished_change(team, *, as_plan=False):
    agent = await team.agent("ann.codex")
    status = await (agent.plan(*in_both("x")) if as_plan else agent.propose("shop_sql", rename("x")))
    assert await team.approve("ben", status) is None
    await agent.ended(status)
    return agent, status


@contextlib.asynccontextmanager
async def logged_in(team, folder, name):
    require_services(missing=missing_browser())
    proxy, stop = TlsProxy(folder), asyncio.Event()
    with editing(team.desk) as settings:
        settings["team"]["url"] = proxy.url
        settings["console"] = {"port": proxy.listen_port}
    with (
        bind("127.0.0.1", proxy.listen_port) as listener,
        proxy.proxying(),
        browser(folder / "profile", "--ignore-certificate-errors") as chromium,
    ):
        async with open_installation(load_config(team.desk.home)) as at:
            serving = asyncio.create_task(serve(console_app(at), listener, stop))
            window = Phone(chromium)
            window.base = proxy.url
            try:
                await window.open(f"{proxy.url}/login")
                await window.write(
                    "#key-text", (team.desk.home / f"operators/{name}.pem").read_text().replace("\n", " ")
                )
                await window.click("#login button")
                await window.find("#count")
                yield window
                await window.open("about:blank")
            finally:
                stop.set()
                await serving


async def symptoms(server):
    return {each.code for each in await check_sso(load_config(server.desk.home), offline=False)}


async def saga_when(team, command_id, condition):
    """Wait in the journal, because a revoked agent cannot ask for a status."""
    async with asyncio.timeout(90):
        while not condition(saga := await team.at.status.saga(command_id)):  # noqa: ASYNC110 (no event exists)
            await asyncio.sleep(0.02)
    return saga


async def ended(team, status):
    saga = await saga_when(team, status["command_id"], lambda saga: saga.root.is_terminal)
    return saga.root


async def previewed(team, command_id):
    await saga_when(team, command_id, lambda saga: saga.approvals or saga.root.is_terminal)
    return {"command_id": command_id}


async def ask_for_undo(team, status, name="olivia"):
    asked = await team.run("undo", status["command_id"], "--operator", name)
    return await previewed(team, asked.document["command_id"])


async def revoke(team, kind, name):
    return (await team.run("revoke", kind, name, "--operator", "olivia")).document
