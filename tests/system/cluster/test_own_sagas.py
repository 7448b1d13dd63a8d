"""Stops and exclusive targets on PostgreSQL, with two worker processes of which one is killed."""

import asyncio
import contextlib
import json
import threading

import psycopg
import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from tests.server.intents.declared.conftest import api as api
from tests.support.desk import furnish
from tests.support.intents.rollouts import PATHS, ROLLOUT, applied
from tests.support.services import wait_until
from tests.system.e2e.world import REMIT, Home, environment
from tests.testbeds.child import Child

pytestmark = pytest.mark.services
WAIT_MAX_S = 120
STEPS = ("drains", "upgrades", "restores")


class Fleet:
    def __init__(self, desk, at, sql, workers):
        self.desk, self.at, self.sql, self.workers = desk, at, sql, workers

    def remit(self, *words):
        done = self.desk.remit(*words)
        assert done.code == 0, done.stdout
        return done.document

    async def propose(self, version, nodes):
        given = {"service": "web", "version": version, "nodes": nodes, "wait_seconds": 0}
        call = IncomingToolCall(name="propose_rollout", arguments=given, caller=self.at.token_file(), envelope=given)
        return (await self.at.tools().call(call)).result.command_id

    def column(self, name, command_id):
        return self.sql.execute(f"SELECT {name} FROM commands WHERE command_id = %s", [command_id]).fetchone()[0]

    def approve(self, command_id):
        wait_until(lambda: "AWAITING_APPROVAL" in self.column("blockers", command_id), timeout_s=WAIT_MAX_S)
        content_hash = self.remit("approve", command_id, "--show")["content_hash"]
        self.remit(
            "approve", command_id, "--hash", content_hash, "--operator-key", str(Home(self.desk.home).operator_key)
        )

    def wait_for_end(self, command_id):
        wait_until(lambda: self.column("completed_at_ms", command_id), timeout_s=WAIT_MAX_S)

    def kill_worker(self, command_id, *, is_owner=True):
        owner = self.column("lease_owner", command_id)
        [worker] = (each for each in self.workers if (str(each.pid) in owner.split(":")) == is_owner)
        worker.kill()
        worker.wait()


@pytest.fixture
async def fleet(tmp_path, monkeypatch, api, postgres_url):
    for path in PATHS:
        api.collection(path)
    desk = furnish(tmp_path, installation="test", url="", smtp_port=1)
    desk.settings.write_text(
        desk.settings.read_text().partition("[site.blog]")[0]
        + f'[database]\nurl = "{postgres_url}"\n[engine]\nlease_s = 3\nrenew_s = 0.5\nsweep_s = 0.05\n'
        + f'[intent.rollout]\nfile = "rollout.toml"\n[intent.rollout.test]\nurl = "{api.url}"\n'
    )
    rollout = ROLLOUT.replace("[arguments]", '[arguments]\nservice = "string"')
    (tmp_path / "rollout.toml").write_text(f'target = "service"\nexclusive = true\n{rollout}')
    home = Home(tmp_path)
    monkeypatch.setenv("REMIT_OPERATOR_KEY", str(home.operator_key))
    assert (await desk.asks("migrate")).code == 0
    token = f"token issue --agent writer --intent rollout --uses 20 --open 20 --out {home.token}"
    assert (await desk.asks(*token.split())).code == 0
    async with contextlib.AsyncExitStack() as stack:
        command = [*REMIT, "worker", "--home", str(tmp_path)]
        workers = [Child(command, tmp_path / f"worker-{number}.log", env=environment()) for number in (1, 2)]
        for worker in workers:
            stack.callback(worker.stop)
        for worker in workers:
            worker.wait_for(lambda worker=worker: "worker is up" in worker.log.read_text())
        at = await stack.enter_async_context(open_installation(load_config(tmp_path, token_file=home.token)))
        yield Fleet(desk, at, stack.enter_context(psycopg.connect(postgres_url, autocommit=True)), workers)


def stall(api, line, is_wanted):
    """Keep one request waiting in the server. Return the events that it has arrived, and that release it."""
    route, arrived, release = api.routes[line], threading.Event(), threading.Event()

    def stalling(request):
        if not arrived.is_set() and is_wanted(request):
            arrived.set()
            release.wait(WAIT_MAX_S)
        return route(request) if callable(route) else route

    api.routes[line] = stalling
    return arrived, release


def is_for_node_b(request):
    return json.loads(request.body)["node"] == "b"


@pytest.mark.parametrize("kills_owner", [True, False], ids=["its worker is killed", "the other worker is killed"])
@pytest.mark.parametrize("moment", ["write in flight", "before the fence"])
async def test_a_stop_that_races_a_write_lets_nothing_more_pass(fleet, api, moment, kills_owner):
    if moment == "write in flight":
        arrived, release = stall(api, "POST /upgrades", is_for_node_b)
    else:
        arrived, release = stall(api, "GET /restores", lambda _: len(applied(api)) == 5)
    command_id = await fleet.propose("2", list("abcde"))

    def operate():
        fleet.approve(command_id)
        assert arrived.wait(WAIT_MAX_S)
        fleet.remit("hold", command_id)
        fleet.remit("cancel", command_id, "--keep-done")
        fleet.remit("resume", command_id)  # so that only the stop keeps the next write back
        fleet.kill_worker(command_id, is_owner=kills_owner)
        release.set()
        fleet.wait_for_end(command_id)

    await asyncio.to_thread(operate)
    assert applied(api) == [f"{step} {node}" for node in "ab" for step in STEPS][:5]
    view = await fleet.at.status.view(command_id)
    assert (view.state, view.error_code) == ("PARTLY_DONE", "stopped_early")
    assert "Item 2 of nodes (b) is half done" in view.say_to_user


async def test_rollouts_of_one_service_never_overlap_and_an_unapproved_one_holds_up_nobody(fleet, api):
    unapproved = await fleet.propose("0", ["z"])
    command_ids = [await fleet.propose(node, [node]) for node in "abcdef"]
    arrived, release = stall(api, "POST /upgrades", is_for_node_b)

    def operate():
        fleet.remit("freeze", "on", "--all")  # so that both workers start them at the same moment
        for command_id in command_ids:
            fleet.approve(command_id)
        fleet.remit("freeze", "off", "--all")
        assert arrived.wait(WAIT_MAX_S)
        fleet.kill_worker(command_ids[1])
        release.set()
        for command_id in command_ids:
            fleet.wait_for_end(command_id)

    await asyncio.to_thread(operate)
    order = [write[-1] for write in applied(api)[::3]]
    assert sorted(order) == list("abcdef")
    assert applied(api) == [f"{step} {node}" for node in order for step in STEPS]
    assert (await fleet.at.status.view(unapproved)).state == "AWAITING_APPROVAL"
