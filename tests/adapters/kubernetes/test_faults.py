"""A failure, a lost message and `kill -9` in a plan, while the controllers write the same objects.

By default they hit the last of its four calls. `make soak` sets KUBERNETES_POSITIONS=1,2,3,4.
"""

import asyncio
import contextlib
import json
import os
import queue
import socket
import ssl
import subprocess
import sys

import pytest

from server.agent_api.tools import IncomingToolCall
from server.app import open_installation
from server.configuration.loader import load_config
from tests.adapters.kubernetes.shop import config_map, deployment, scale
from tests.connectors import ConnectorAgent, call, message
from tests.e2e.test_custom_intents import issue
from tests.testbeds.fault_proxy import Armed, Fault, FaultProxy

POSITIONS = [int(each) for each in os.environ.get("KUBERNETES_POSITIONS", "4").split(",")]
DENIED = json.dumps({"kind": "Status", "message": "a policy denied it"}).encode()


class WriteProxy(FaultProxy):
    """Speaks TLS to the API server, and applies faults to the writes with given numbers."""

    def __init__(self, cluster):
        super().__init__(cluster.server)
        self._tls = ssl.create_default_context(cafile=cluster.ca_file)
        self.expect({})

    def expect(self, faults):
        self._writes = 0
        self._faults_by_write = faults
        self._seen.clear()

    def stored_writes(self):
        return sum(_is_write(each.line) and each.status == 200 for each in self.seen)

    def _take(self, line):
        self._writes += _is_write(line)
        return self._faults_by_write.get(self._writes) if _is_write(line) else None

    def _forward(self, request):
        head, _, body = request.partition(b"\r\n\r\n")
        kept = [line for line in head.split(b"\r\n") if not line.lower().startswith(b"connection:")]
        with self._tls.wrap_socket(socket.create_connection(self._upstream), server_hostname="127.0.0.1") as server:
            server.sendall(b"\r\n".join([*kept, b"Connection: close", b"", body]))
            return b"".join(iter(lambda: server.recv(65_536), b""))


def _is_write(line):
    return not line.startswith("GET") and "dryRun" not in line


class Worker:
    def __init__(self, home):
        self._command = [sys.executable, "-m", "server", "worker", "--home", str(home)]
        self._killed = queue.Queue()
        self.start()

    def start(self):
        self._process = subprocess.Popen(self._command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def kill(self):
        self._process.kill()
        self._killed.put(self._process.wait())

    async def restart_once_killed(self):
        assert await asyncio.to_thread(self._killed.get, timeout=60) == -9
        self.start()


@pytest.fixture
def proxy(cluster):
    proxy = WriteProxy(cluster)
    proxy.start()
    yield proxy
    proxy.stop()


@pytest.fixture
def desk(shop, tmp_path, limited_token, proxy):
    shop.apply(deployment(replicas=2, image="web:0"), manager="helm")  # so that each call takes one request
    shop.create(config_map(round="0"))
    desk = shop.home(tmp_path / "home", limited_token, server=proxy.url)
    desk.rewrite("[engine]", "[engine]\nlease_s = 2.0\nrenew_s = 0.5")
    return desk


@pytest.fixture
def worker(desk):
    worker = Worker(desk.home)
    yield worker
    worker.kill()


@contextlib.asynccontextmanager
async def gateway(desk):
    await issue(desk, "--intent", "prod", "--uses", "200")
    async with open_installation(load_config(desk.home, token_file=desk.home / "tokens/writer")) as installation:
        tools = installation.tools()

        async def send(name, given):
            incoming = IncomingToolCall(name=name, arguments=given, caller=installation.token_file(), envelope=given)
            return (await tools.call(incoming)).result.model_dump(mode="json", exclude_none=True)

        yield ConnectorAgent(desk, send, {})


async def approve_plan(agent, label):
    waiting = await agent.plan(
        call("prod_patch", **scale(0)),
        call("prod_patch", kind="cm", name="settings", patch={"data": {"round": label}}),
        call("prod_apply", manifest=deployment(replicas=None, image=f"web:{label}")),
        call("prod_patch", **scale(2)),
    )
    await agent.desk.approve(waiting)
    return waiting


def state(shop):
    return shop.replicas(), shop.container()["image"], shop.data()["round"]


async def test_a_failure_is_rolled_back(desk, shop, proxy, worker):
    async with gateway(desk) as agent:
        for position in POSITIONS:
            proxy.expect({position: Armed(fault=Fault.ANSWER_BEFORE, match="", status=403, body=DENIED)})
            ended = await agent.settled(await approve_plan(agent, str(position)))
            assert (ended["state"], "a policy denied it" in message(ended)) == ("FAILED", True)
            assert state(shop) == (2, "web:0", "0")


async def test_a_lost_message_needs_no_person(desk, shop, proxy, worker):
    async with gateway(desk) as agent:
        for position in POSITIONS:
            label = str(position)
            answered = position + 1 if position >= 3 else position  # the third request is lost and sent again
            proxy.expect(
                {3: Armed(fault=Fault.RESET_BEFORE, match=""), answered: Armed(fault=Fault.DROP_AFTER, match="")}
            )
            assert (await agent.settled(await approve_plan(agent, label)))["state"] == "SUCCESS"
            assert (state(shop), proxy.stored_writes()) == ((2, f"web:{label}", label), 4)
            assert {each.fault for each in proxy.seen} >= {Fault.RESET_BEFORE, Fault.DROP_AFTER}


async def test_a_worker_killed_during_a_write_finishes_the_plan(desk, shop, proxy, worker):
    async with gateway(desk) as agent:
        for position in POSITIONS:
            proxy.expect({position: Armed(fault=Fault.DELAY_BEFORE, match="", meanwhile=worker.kill)})
            running = await approve_plan(agent, str(position))
            await worker.restart_once_killed()
            ended = await agent.settled(running)
            assert ended["state"] == "SUCCESS", json.dumps(ended)
            assert (state(shop), proxy.stored_writes()) == ((2, f"web:{position}", str(position)), 4)
