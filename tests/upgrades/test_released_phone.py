"""A colleague whose phone a release has added gets its alerts and approves on it, for her own system only."""

import json
from contextlib import aclosing

import httpx
import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.intents.ports import build_adapters
from server.jobs.alerts import digest
from server.jobs.alerts.delivery import AlertSender
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.writing import arguments
from tests.adapters.raw_server import answering, reply, serving
from tests.server.console.passkeys import Device
from tests.server.console.visitor import Visitor
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected
from tests.support.releases import RELEASED, running_up, wrap_with
from tests.support.wrapping.rules import TEXT
from tests.testbeds.tools_mcp import Upstream, tool
from tests.upgrades.conftest import releases_since
from tests.upgrades.connector_history import wrapped_home, write_history

pytestmark = pytest.mark.slow
HOST = "remit.example.org"
ORIGIN = f"https://{HOST}"


def credit(amount):
    return "shop_sql", arguments(f"UPDATE account SET credit = {amount} WHERE id = {amount}")


async def add_phone(old, ntfy_url):
    """Return Ann's phone and the URL of its topic. The phone reaches the console as a reverse proxy does."""
    options = ("--approve", "--system", "shop", "--url", ORIGIN, "--ntfy", ntfy_url)
    added = old.remit("people", "add-phone", "ann", *options).document
    phone = Device(None, address=ORIGIN)
    console = f"http://127.0.0.1:{load_config(old.path).settings.console.port}"
    with running_up(old, RELEASED, old.variables):
        async with httpx.AsyncClient(
            base_url=console, headers={"Host": HOST}, trust_env=False, timeout=60
        ) as phone._http:
            await phone.joins(added["url"])
    assert old.remit("people", "confirm", "ann", phone.code).code == 0
    return phone, added["ntfy_url"]


async def send_due_alerts(at):
    names = at.config.settings.alerts.notify
    async with aclosing(build_adapters(at)) as outside:
        sender = AlertSender(ports=outside.ports, ids=at.ids, config=at.config, names=names)
        for alert in await digest.claim_due_alerts(at, at.clock.now_ms() + digest.WRITTEN_WITHIN_MS):
            await sender.alert(alert)


@pytest.mark.parametrize("release", releases_since("03cae0452"), indirect=True)
async def test_a_colleagues_phone_keeps_working_for_her_system(release, lite, tmp_path):
    lite.sql("CREATE TABLE account (id integer PRIMARY KEY, credit integer); INSERT INTO account VALUES (1, 0), (2, 0)")
    old = wrapped_home(release, tmp_path, "shop", "--database", lite.path)
    wrap_with(old, "payroll", Upstream(tmp_path / "server", tool("pay", {"to": TEXT})))
    old.issue("--intent", "shop,payroll", "--uses", "50", "--open", "50")
    ids = await write_history(old, {"waiting": credit(1), "waiting elsewhere": ("payroll_pay", {"to": "Ben"})})
    async with serving(answering(reply(200, b"{}"))) as ntfy:
        phone, topic_url = await add_phone(old, ntfy.url)

        desk = WrapDesk(old.path)
        assert (await desk.asks("migrate")).code == 0
        async with connected(desk) as agent, open_installation(load_config(desk.home)) as at:
            Visitor.__init__(phone, console_app(at), ORIGIN)
            assert (await phone.logs_in()).json() == {"go": "/"}
            assert "go" in await phone.approves(ids["waiting"])
            assert (await agent.settled({"command_id": ids["waiting"]}))["state"] == "SUCCESS"
            assert "Ben" not in (await phone.get(f"/approvals/{ids['waiting elsewhere']}")).text

            ntfy.requests.clear()
            later = await agent.propose(*credit(2))
            await send_due_alerts(at)
    messages = [json.loads(request.partition(b"\r\n\r\n")[2]) for request in ntfy.requests]
    (message,) = (each for each in messages if "To approve" in each["message"])
    assert topic_url.endswith(message["topic"])
    assert message["click"] == f"{ORIGIN}/approvals/{later['command_id']}"
    assert "payroll" not in str(message)
    assert lite.sql("SELECT credit FROM account ORDER BY id") == [(1,), (0,)]
