"""Remit on simulated macOS and Windows, and in a working directory that has packages with Remit's names.

A system is simulated by removing the names it lacks. That finds missing calls, not differences in behaviour.
"""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from mcp import StdioServerParameters
from mcp.client.client import Client
from mcp.client.stdio import stdio_client

from tests.system.e2e.http_world import reachable
from tests.system.e2e.world import ARTICLE, Agent, environment, served

pytestmark = pytest.mark.slow
MACOS = """
import os, pathlib, socket, time
del time.CLOCK_BOOTTIME, os.fdatasync, socket.TCP_INFO, socket.TCP_USER_TIMEOUT
from _remit import platform
platform._libc_function = lambda name: None
platform.BOOT_ID = platform.MOUNTS = platform.PROCESSES = pathlib.Path("/nonexistent")
"""
WINDOWS = """
import asyncio, os, signal, sys, time
import mcp.server.stdio  # it selects its imports by sys.platform, which stays "linux" here
sys.modules.update(dict.fromkeys(["fcntl", "pwd", "grp", "resource"]))
del os.O_NOFOLLOW, os.O_CLOEXEC, os.O_NONBLOCK, os.O_DIRECTORY, os.geteuid, os.fchmod, os.fdatasync, os.set_blocking
del time.CLOCK_BOOTTIME, time.clock_gettime, signal.SIGHUP, signal.SIGKILL
for name in ("add_signal_handler", "add_reader", "add_writer", "connect_read_pipe"):
    setattr(asyncio.SelectorEventLoop, name, getattr(asyncio.AbstractEventLoop, name))
"""


def on(system, *words):
    return [sys.executable, "-c", f"{system}\nfrom remit.__main__ import main\nmain()", *map(str, words)]


def run(command):
    return subprocess.run(command, capture_output=True, text=True, env=environment(), timeout=120)


async def published_by(command, home, **process):
    home.issue()
    words = [*command[1:], "serve", "--home", str(home.path), "--token-file", str(home.token)]
    async with Client(stdio_client(StdioServerParameters(command=command[0], args=words, **process))) as client:
        writer = Agent(client)
        command_id = (await writer.propose())["command_id"]
        await writer.settled(command_id)
        assert home.approve(command_id).code == 0
        return (await writer.settled(command_id))["state"]


async def test_an_article_is_published_on_macos(home):
    assert await published_by(on(MACOS), home, env=environment()) == "SUCCESS"
    doctor = run(on(MACOS, "doctor", "--home", home.path))
    assert doctor.returncode == 0, doctor.stdout + doctor.stderr


async def test_nothing_is_imported_from_the_working_directory(home, tmp_path):
    for name in ("server", "adapters", "execution", "capabilities", "typer", "sqlite3"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "__init__.py").write_text("raise SystemExit('imported from the working directory')")
    variables = environment(PYTHONPATH=f".:{tmp_path}:{Path(__file__).parents[3]}")
    assert await published_by([sys.executable, "-m", "remit"], home, env=variables, cwd=tmp_path) == "SUCCESS"


def test_help_works_on_windows():
    earlier = "from server.cli.main import run\nfor words in ('--version', '--help', 'connect --help'):\n"
    done = run(on(f"{WINDOWS}{earlier}    assert run(words.split()) == 0", "token", "issue", "--help"))
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.count("Usage: remit") == 3


def test_other_commands_on_windows_point_to_wsl(tmp_path):
    done = run(on(WINDOWS, "init", "--home", tmp_path / "home", "--json"))
    error = json.loads(done.stdout)["error"]
    assert (done.returncode, error["code"], list(tmp_path.iterdir())) == (1, "unsupported_platform", [])
    assert "WSL" in error["message"]


def test_connect_on_windows_forwards_a_proposal_and_stops_on_a_signal(home):
    home.issue()
    home.token.write_bytes(home.token.read_text().encode("utf-16"))
    home.token.chmod(0o666)  # the mode that Windows reports for every writable file
    with (
        reachable(home, "--no-worker") as gateway,
        served(home, command=on(WINDOWS, "connect", f"{gateway.url}/mcp", "--token-file", home.token)) as proxy,
    ):
        proxy.handshake()
        result = proxy.call(1, "propose_publish", **ARTICLE, wait_seconds=0)
        assert not result.get("isError"), result["structuredContent"]
        command_id = result["structuredContent"]["command_id"]
        target = ("--url", gateway.url, "--token-file", home.token)
        assert command_id in run(on(WINDOWS, "call", "query_command_status", *target)).stdout
        proxy.process.terminate()
        assert proxy.ended(60)[0] == 0
    assert command_id in home.remit("status", command_id).stdout
