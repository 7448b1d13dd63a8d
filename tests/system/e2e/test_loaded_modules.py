"""Each process imports only what its home needs. These tests count modules, because times vary between machines."""

import asyncio
import json
import os
import re
import socket
import subprocess
import sys

import pytest
from mcp import Client
from mcp.client.stdio import StdioServerParameters, stdio_client

from tests.repo.tree import PRODUCT, ROOT
from tests.support.desk import Desk
from tests.system.e2e.world import REMIT
from tests.testbeds.child import Child

TOOL = "propose_notes_add_note"
ARGUMENTS = {"text": "Buy tea", "reference": "a1"}
ENGINE = (
    r"sqlalchemy|execution\.(engine|worker|plans|articles|bundled|admission|intents|secrets|views|catalog"
    r"|store\.(?!errors$))"
)
OTHER_PRODUCTS = r"execution\.articles\.(publishing|withdrawal)|adapters\.wordpress|server\.simulation"
NOT_FOR_STATUS = r"jwt|mcp|httpx|server\.(doctor|jobs\.journal\.archive|gateway\.results)"
UPGRADE_NOTES = r"server\.setup\.installing\.upgrade_notes"
POSTGRESQL_DIALECT = r"sqlalchemy\.dialects\.postgresql"
UNUSED_LIBRARIES = r"sqlalchemy\.(orm|ext\.asyncio)|email\.(message|utils)|opentelemetry"
CONNECT_MODULES_MAX = 90
LS_MODULES_MAX = 410
LIST_MODULES = """
import atexit, json, os, sys

@atexit.register
def report():
    with open(os.path.join(os.path.dirname(__file__), f"{os.getpid()}.json"), "w") as file:
        json.dump(list(sys.modules), file)
"""
CHECK_COMPILED_WRITES = """
import sys
from execution.store.sql import statements
from server.cli.main import run

assert run(["ls", "--home", sys.argv[1]]) == 0
sql = statements._COMPILED["sqlite"]
assert sql.shapes == {}
statements.compile_for_sqlite()
before_use = set(sql.shapes)
assert {sql.insert_command, sql.delete_locks, sql.guarded_update(frozenset()).text} <= before_use
"""


class Recorder:
    """An environment in which every Python process lists its modules when it exits."""

    def __init__(self, folder):
        self._folder = folder / "modules"
        self._folder.mkdir()
        (self._folder / "sitecustomize.py").write_text(LIST_MODULES)
        path = os.pathsep.join((str(self._folder), str(ROOT)))
        self.environment = {"PATH": os.defpath, "HOME": str(folder), "PYTHONPATH": path}

    def take(self):
        """Return the modules of the processes that have exited since the last call, by process ID."""
        found = {}
        for file in self._folder.glob("*.json"):
            found[int(file.stem)] = json.loads(file.read_text())
            file.unlink()
        return found

    def modules_of(self, *words):
        """Run one command, and return its modules."""
        subprocess.check_output([*REMIT, *words], env=self.environment)
        (modules,) = self.take().values()
        return modules

    def client(self, url, token_file):
        arguments = [*REMIT[1:], "connect", url, "--token-file", str(token_file)]
        return Client(stdio_client(StdioServerParameters(command=REMIT[0], args=arguments, env=self.environment)))


def matching(pattern, modules):
    return [name for name in modules if re.match(pattern, name)]


def own(modules):
    return [name for name in modules if name.partition(".")[0] in PRODUCT]


def assert_jsonschema_is_preloaded_and_not_used_to_approve(processes, up_pid):
    assert "jsonschema" in processes[up_pid]
    approving = [modules for modules in processes.values() if "server.cli.approvals.approve" in modules]
    assert [matching("jsonschema", modules) for modules in approving] == [[], []]


@pytest.fixture
def recorder(tmp_path):
    return Recorder(tmp_path)


async def test_connect_imports_no_engine_even_while_the_gateway_is_down(recorder, tmp_path):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{closed.getsockname()[1]}/mcp"
        async with recorder.client(url, tmp_path / "token") as client:
            assert (await client.list_tools()).tools
            assert (await client.call_tool("query_command_status", {})).is_error
    (modules,) = recorder.take().values()
    assert matching(ENGINE, modules) == []
    assert len(own(modules)) <= CONNECT_MODULES_MAX


def test_a_command_that_only_reads_compiles_no_write_and_the_forks_get_all(tmp_path):
    desk = Desk(tmp_path / "home")
    assert desk.remit("init").code == 0
    subprocess.run([sys.executable, "-c", CHECK_COMPILED_WRITES, desk.home], cwd=ROOT, check=True)


def test_a_home_without_wordpress_imports_no_publishing(recorder, tmp_path):
    desk = Desk(tmp_path / "home")
    notes = tmp_path / "notes.json"
    server = [sys.executable, str(ROOT / "tests/testbeds/notes_mcp.py"), str(notes)]
    wrap = [*REMIT, "wrap", "notes", "--yes", "--home", desk.home, "--", *server]
    unrecorded = recorder.environment | {"PYTHONPATH": str(ROOT)}
    subprocess.run(wrap, env=unrecorded, stdin=subprocess.DEVNULL, check=True)

    def remit(*words):
        command = [*REMIT, *words, "--json", "--home", desk.home]
        return json.loads(subprocess.check_output(command, env=recorder.environment))

    async def write_a_note(running):
        async with recorder.client(running["url"], running["token_file"]) as client:
            proposal = {"arguments": ARGUMENTS, "wait_seconds": 20}
            command_id = (await client.call_tool(TOOL, proposal)).structured_content["command_id"]
            await desk.asks("watch", command_id)
            shown = remit("approve", command_id, "--show")
            (key,) = desk.home.glob("operators/*.pem")
            remit("approve", command_id, "--hash", shown["content_hash"], "--operator-key", key)
            done = await client.call_tool("query_command_status", {"command_id": command_id, "until": "done"})
            assert done.structured_content["state"] == "SUCCESS"
            return command_id

    command = [*REMIT, "up", "--json", "--home", desk.home]
    up = Child(command, tmp_path / "log", env=recorder.environment, stop_signal="TERM")
    try:
        up.wait_for(lambda: "\n}\n" in up.log.read_text())
        log = up.log.read_text()
        running = json.loads(log[log.index("{\n") : log.index("\n}\n") + 2])
        command_id = asyncio.run(write_a_note(running))
        assert remit("call", "query_command_status", json.dumps({"command_id": command_id}))["state"] == "SUCCESS"
    finally:
        up.stop()
    processes = recorder.take()
    assert {up.pid, *running["processes"].values()} <= processes.keys()
    assert_jsonschema_is_preloaded_and_not_used_to_approve(processes, up.pid)
    assert [name for modules in processes.values() for name in matching(OTHER_PRODUCTS, modules)] == []
    assert [name for modules in processes.values() for name in matching(UPGRADE_NOTES, modules)] == []

    (of_call,) = (modules for modules in processes.values() if "server.cli.run.call_target" in modules)
    assert matching(f"jwt|{ENGINE}", of_call) == []

    assert matching(NOT_FOR_STATUS, recorder.modules_of("status", command_id, "--home", desk.home)) == []

    modules = recorder.modules_of("ls", "--json", "--home", desk.home)
    assert matching(f"{OTHER_PRODUCTS}|{UPGRADE_NOTES}|{POSTGRESQL_DIALECT}|{UNUSED_LIBRARIES}", modules) == []
    assert len(own(modules)) <= LS_MODULES_MAX
