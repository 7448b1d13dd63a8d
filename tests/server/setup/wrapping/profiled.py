"""Helpers for tests on the reference filesystem, memory and Git servers."""

import asyncio
import contextlib
import io
import json
import subprocess
import sys
from functools import partial

import tomlkit

from server.app import open_installation
from server.configuration.loader import load_config
from tests.server.setup.wrapping.conftest import Agent, QuickApprover
from tests.support.services import wait_until
from tests.testbeds.third_party.servers import HERE, installed

FILES = partial(installed, "mcp-servers", "mcp-server-filesystem")


@contextlib.asynccontextmanager
async def serving(desk, *options):
    """Yield an agent. Its worker notices approvals at once, like one that has a message bus."""
    config = tomlkit.parse(desk.settings.read_text())
    config.setdefault("engine", {})["sweep_s"] = 0.05
    desk.settings.write_text(tomlkit.dumps(config))
    async with (
        desk.serving("--uses", "900", "--open", "50", *options) as agent,
        open_installation(load_config(desk.home)) as at,
    ):
        yield Agent(QuickApprover(desk, at), agent.send, agent.tools)


def write(file, content):
    return "files_write_file", {"path": str(file), "content": content}


def edit(file, old, new):
    return "files_edit_file", {"path": str(file), "edits": [{"oldText": old, "newText": new}]}


def move(source, destination):
    return "files_move_file", {"source": str(source), "destination": str(destination)}


def losing(folder, tool, *command):
    return [sys.executable, HERE / "stdio_relay.py", folder, tool, *command]


def answer_prompts(monkeypatch, typed):
    monkeypatch.setattr(sys, "stdin", io.StringIO(typed))


async def approved(agent, status):
    """Approve the proposal if it gets as far as that, and return how it ends."""
    if status.get("next_action") == "wait":
        status = await agent.settled(status)
    if status.get("state") != "AWAITING_APPROVAL":
        return status
    await agent.desk.approve(status)
    return await agent.settled(status)


async def undo(agent, done):
    return await approved(agent, await agent.send("propose_undo", {"command_id": done["command_id"]}))


async def plan(agent, title, calls):
    listed = [{"tool": f"propose_{tool}", "arguments": arguments} for tool, arguments in calls]
    return await approved(agent, await agent.send("propose_plan", {"title": title, "calls": listed}))


def graph(file):
    """Return the memory server's items, whatever their order. The order of an entity's observations counts."""
    items = (json.loads(line) for line in file.read_text().splitlines())
    return sorted(json.dumps(item, sort_keys=True) for item in items)


def git(repository, *words):
    return subprocess.check_output(["git", "-C", repository, *words], text=True).splitlines()


def new_repository(folder):
    folder.mkdir()
    (folder / "app.ini").write_text("workers = 2\n")
    for words in (
        "init -q",
        "config user.name Test",
        "config user.email test@example.org",
        "add .",
        "commit -qm Start",
    ):
        git(folder, *words.split())
    return folder


async def until(condition):
    await asyncio.to_thread(wait_until, condition, timeout_s=180)
