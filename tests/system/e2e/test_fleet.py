"""Gateways and workers with separate homes and one PostgreSQL journal."""

import asyncio
import shutil
import signal
import threading
from contextlib import ExitStack
from unittest.mock import patch

import pytest

from adapters.upstream.calls import text_digest
from execution.core.events import FactType
from execution.store.fleet import intent_files
from execution.store.fleet.intent_files import IntentFile
from execution.store.rate_limits import Rate
from server.app import open_installation
from server.cli.main import main
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from server.intents import sharing
from tests.server.intents.declared.conftest import api as api
from tests.stage.processes import Forked, wait_until
from tests.support.administration import approve, issue
from tests.support.desk import furnish
from tests.support.intents.http import REFUND
from tests.support.intents.http import shop as shop
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import Home, answer

pytestmark = pytest.mark.services
EDITED = REFUND.replace("/refunds", "/credits")


@pytest.fixture
def desk(tmp_path, shop, postgres_url):
    (tmp_path / "operator").mkdir()
    made = furnish(tmp_path / "operator", installation="test", url="", smtp_port=1)
    made.settings.write_text(
        made.settings.read_text().partition("[site.blog]")[0]
        + f'[database]\nurl = "{postgres_url}"\n'
        + "[engine]\nlease_s = 3600\ndrain_s = 600\n"  # no test can pass by waiting for a lease to expire
        + f'[intent.refund]\nfile = "refund.toml"\nurl = "{shop.url}"\napi_key_file = "secrets/shop"\n'
        + "per_minute = 6000\n"
    )
    (made.home / "refund.toml").write_text(REFUND)
    (made.home / "secrets/shop").touch(mode=0o600)
    (made.home / "secrets/shop").write_text("the-shop-secret\n")
    sharing.ensure_key(made.home)
    assert made.remit("migrate").code == 0
    return made


def host(desk, name, *files, declaration=REFUND):
    home = desk.home.with_name(name)
    for folder in ("", "keys", "secrets"):
        (home / folder).mkdir(mode=0o700)
    for file in ("remit.toml", "keys/jwks.json", *files):
        shutil.copy(desk.home / file, home / file)
    (home / "refund.toml").write_text(declaration)
    return Home(home)


def run_worker(home):
    with patch("execution.worker.RELEASE_S", 50):  # for an overloaded machine
        main(["worker", "--home", str(home)])


@pytest.fixture
def start_worker(desk):
    with ExitStack() as stack:

        def start(name, declaration=REFUND):
            home = host(desk, name, "secrets/shop", sharing.KEY_FILE, declaration=declaration)
            worker = Forked(run_worker, home.path, log=home.path / "log")
            stack.callback(worker.end)
            return worker

        yield start


async def listed(desk, condition):
    async with asyncio.timeout(120):
        while not condition(workers := (await desk.asks("workers")).document["workers"]):  # noqa: ASYNC110 (no event exists)
            await asyncio.sleep(0.2)
    return workers


@pytest.mark.parametrize("in_time", [True, False])
async def test_a_new_host_finishes_the_command_of_a_drained_worker_on_its_definition(desk, shop, start_worker, in_time):
    arrived, respond, pay = threading.Event(), threading.Event(), shop.routes["POST /refunds"]

    def pay_slowly(request):
        response = pay(request)
        arrived.set()
        respond.wait(120)
        return response

    shop.routes["POST /refunds"] = pay_slowly
    desk.rewrite("drain_s = 600", f"drain_s = {600 * in_time}")
    await issue(desk, "--intent", "refund")
    token, old = (desk.home / "tokens/writer").read_text().strip(), start_worker("old")
    with reachable(host(desk, "g1"), "--no-worker") as gateway:
        async with http_agent(gateway.mcp, token) as client:
            command = answer(await client.call("propose_refund", order_id="Ab.1", amount=5))["command_id"]
            await client.settled(command)
    await approve(desk, command)
    assert await asyncio.to_thread(arrived.wait, 120)
    old.send(signal.SIGTERM)
    if in_time:
        await listed(desk, lambda workers: all(worker["draining"] for worker in workers))
        respond.set()
    assert old.ended() == 0
    respond.set()
    assert not shop.sent("POST /messages")
    await listed(desk, lambda workers: not workers)

    start_worker("new", EDITED)
    with reachable(host(desk, "g2", declaration=EDITED), "--no-worker") as gateway:
        async with http_agent(gateway.mcp, token) as client:
            assert (await client.settled(command))["state"] == "SUCCESS"
    assert (len(shop.holds), len(shop.refunds), len(shop.sent("POST /messages"))) == (1, 1, 1)
    assert (FactType.TAKEN_OVER in (await desk.asks("journal", command)).stdout) != in_time


async def test_workers_are_listed_and_doctor_names_what_differs(desk, start_worker):
    same = {start_worker("a").pid, start_worker("b").pid}
    workers = await listed(desk, lambda workers: {worker["pid"] for worker in workers} == same)
    assert len({worker["config_digest"] for worker in workers}) == 1
    desk.rewrite("[engine]", "[limits]\nopen_commands = 7\n[engine]")
    start_worker("c")
    await listed(desk, lambda workers: len(workers) == 3)
    symptoms = {each["code"]: each["detail"] for each in (await desk.asks("doctor")).document["symptoms"]}
    assert symptoms["worker_configurations_differ"].endswith("differ in [limits]")
    assert "bus_connected" in symptoms
    assert workers[0]["config_digest"] in (await desk.asks("workers", as_json=False)).stdout


async def test_draining_gateway_fails_readiness_but_still_serves_requests(desk):
    desk.rewrite("[engine]", "[http]\ndrain_s = 300\n[engine]")
    await issue(desk, "--intent", "refund")
    with reachable(host(desk, "gateway"), "--no-worker") as gateway:
        wait_until(lambda: gateway.get("/readyz").status == 200, "ready")
        gateway.process.terminate()
        wait_until(lambda: gateway.get("/readyz").document.get("process") == "ending", "draining")
        assert gateway.get("/readyz").status == 503
        async with http_agent(gateway.mcp, (desk.home / "tokens/writer").read_text().strip()) as client:
            assert answer(await client.call("propose_refund", order_id="Ab.1", amount=5))["state"] == "QUEUED"
        gateway.process.kill()


async def test_status_calls_are_counted_for_all_gateways(desk, monkeypatch):
    monkeypatch.setattr("server.rate_limit.WINDOW_S", 1e9)
    monkeypatch.setattr("execution.store.rate_limits.WAIT_MAX_S", 120)
    await issue(desk, "--intent", "refund")
    async with open_installation(load_config(desk.home, token_file=desk.home / "tokens/writer")) as at:
        call = IncomingToolCall(name="query_command_status", arguments={}, caller=at.token_file(), envelope={})
        await at.rates().take(f"token:{call.caller().claims.jti}", Rate(interval_s=1e6, burst=2))  # leaves one call
        assert not (await at.tools().call(call)).refused
        assert (await at.tools().call(call)).result.code == "rate_limited"


async def test_only_authenticated_intent_files_are_downloaded_from_the_journal(desk):
    forged = REFUND.replace("/refunds", "/elsewhere")
    async with open_installation(load_config(desk.home)) as at:
        await sharing.upload_intent_files(at.config, at.store)
        (real,) = await at.store.read(intent_files.load)
        path = f"refund/{text_digest(forged)}.toml"
        rows = [IntentFile(real.signature, path, forged), IntentFile("é", path, forged), IntentFile("", "../x", forged)]
        await at.store.transact(lambda conn: intent_files.save(conn, rows))
        new = load_config(host(desk, "new", sharing.KEY_FILE).path)
        assert await sharing.download_intent_files(new, at.store) == [path]
        assert not (new.home / sharing.FOLDER).exists()

        await sharing.upload_intent_files(at.config, at.store)
        stranger = load_config(sharing.ensure_key(host(desk, "stranger").path).parents[1])
        for config, expected in ((new, [real.path]), (stranger, [])):
            await sharing.download_intent_files(config, at.store)
            assert sharing.local_files(config.home) == expected
