"""A gateway, workers and the CLI wake each other, and polling takes over when a wake-up is lost.

Each has its own installation, journal connections and bus, as separate processes do.
"""

import asyncio
import json
from contextlib import AsyncExitStack
from dataclasses import replace

import pytest

from execution.bus import network, signals
from server.app import open_installation
from server.configuration.loader import load_config
from server.hosting.processes.processes import _bus_with_signals, _run_worker_and_jobs
from server.observability.logs import JsonFormatter
from server.runtime.connections import wakeups
from tests.benchmarks.governed import INTENT, OPENAPI, notes_api
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.administration import issue
from tests.support.waiting import until
from tests.system.e2e.agent_home import Session

NEVER_S = 3_600.0
BUSES = ["file", *(pytest.param(name, marks=pytest.mark.services) for name in ("postgresql", "nats"))]


@pytest.fixture
def api():
    with notes_api() as server:
        yield server


@pytest.fixture
def desk(request, tmp_path, api, monkeypatch):
    if request.param == "nats":
        monkeypatch.setenv("REMIT_BUS_URL", request.getfixturevalue("broker").url)
    if request.param == "postgresql":
        monkeypatch.setenv("REMIT_DATABASE_URL", request.getfixturevalue("postgres_url"))
    desk = WrapDesk(tmp_path / ("long" * 50) / "home")  # longer than the path of a socket may be
    desk.home.parent.mkdir()
    assert desk.remit("init", "--operator", "olivia").code == 0
    desk.rewrite("start = true", "start = false")
    (tmp_path / "notes.json").write_text(json.dumps(OPENAPI))
    desk.modes("notes", "--openapi", str(tmp_path / "notes.json"), "--url", api.url, "--read", "get")
    (desk.home / "note.toml").write_text(INTENT)
    with desk.settings.open("a") as settings:
        settings.write(f'\n[intent.note]\nfile = "note.toml"\nurl = "{api.url}"\n')
    return desk


async def started(stack, desk, **timers):
    """Start two workers and a gateway, and return the gateway's agent."""
    await issue(desk, "--intent", "note,notes")
    config, stop = load_config(desk.home, token_file=desk.home / "tokens/writer"), asyncio.Event()
    for is_worker in (True, True, False):
        at = await stack.enter_async_context(open_installation(config))
        at = replace(at, engine=replace(at.engine, **timers))
        bus = await stack.enter_async_context(_bus_with_signals(at, consume=is_worker))
        await until(at.signals.is_connected)
        if is_worker:
            stack.push_async_callback(
                asyncio.wait, {asyncio.create_task(_run_worker_and_jobs(at, stop, JsonFormatter(), bus, 1))}
            )
            stack.callback(stop.set)
    agent = Session(desk, at)
    agent.tools = at.tools(wake=bus.offer)
    return agent


async def write_and_read(agent, api):
    """Return the final state, the number of writes, and whether a read found the note."""
    async with asyncio.timeout(100):
        done = await agent.run("propose_note", note_id="first")
        (stored,) = api.writes
        result = await agent.call("query_notes_get", arguments={"note_id": stored})
    return done["state"], api.writes[stored], stored in json.dumps(result["untrusted"])


@pytest.mark.parametrize("desk", BUSES, indirect=True)
async def test_a_proposal_an_approval_and_a_read_need_no_polling(desk, api, monkeypatch):
    wait = signals.Signals.wait
    monkeypatch.setattr(signals.Signals, "wait", lambda self, topic, mark, *_: wait(self, topic, mark, NEVER_S))
    monkeypatch.setattr(network, "IDLE_S", NEVER_S)
    monkeypatch.setattr(network, "TIMEOUT_S", NEVER_S)
    monkeypatch.setattr(wakeups, "SEND_MAX_S", 60)
    async with AsyncExitStack() as stack:
        agent = await started(stack, desk, sweep_s=NEVER_S, relay_s=NEVER_S)
        assert await write_and_read(agent, api) == ("SUCCESS", 1, True)


@pytest.mark.parametrize("desk", ["file"], indirect=True)
async def test_work_finishes_when_every_message_is_lost(desk, api, monkeypatch):
    monkeypatch.setattr(network, "decode_message", lambda line: None)
    async with AsyncExitStack() as stack:
        assert await write_and_read(await started(stack, desk), api) == ("SUCCESS", 1, True)


@pytest.mark.parametrize("desk", ["file"], indirect=True)
async def test_a_wake_up_approves_nothing(desk, api):
    async with AsyncExitStack() as stack:
        agent = await started(stack, desk)
        command_id = (await agent.call("propose_note", note_id="first"))["command_id"]
        mark = agent.at.signals.mark()
        with (desk.home / "remit.db.wake").open("a") as file:
            file.write(json.dumps([command_id, agent.at.tenant]) + "\n")
        assert await agent.at.signals.wait(command_id, mark, 90), "no worker looked at the command"
        status = await agent.call("query_command_status", command_id=command_id)
    assert (status["state"], api.writes) == ("AWAITING_APPROVAL", {})
