"""Runs earlier releases on a home, and compares their saga definitions with the current ones."""

import asyncio
import contextlib
import functools
import json
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from tests.repo.tree import ROOT
from tests.server.console.passkeys import Device
from tests.server.console.visitor import Visitor
from tests.support.desk import Finished
from tests.support.services import wait_until
from tests.system.e2e.world import COMMAND_MAX_S, REMIT, Home, answer, environment
from tests.upgrades.conftest import printed_json, run_with

RELEASED = (sys.executable, "-P", "-m", "server")
STATUS_POLLS_MAX = 120


@dataclass(frozen=True)
class ReleasedHome(Home):
    source: Path

    def remit(self, *arguments):
        command = [*RELEASED, *arguments, "--home", str(self.path), "--json"]
        done = subprocess.run(command, env=self.variables, capture_output=True, text=True, timeout=COMMAND_MAX_S)
        return Finished(done.returncode, done.stdout, done.stderr)

    @property
    def variables(self):
        return environment(PYTHONPATH=str(self.source))


@contextlib.contextmanager
def running_up(home, command=REMIT, variables=None):
    """Run `remit up`, and yield its MCP endpoint."""
    out = home.path.parent / "up.json"
    with out.open("w") as stdout:
        words = [*command, "up", "--allow-rules", "--home", str(home.path), "--json"]
        process = subprocess.Popen(words, stdout=stdout, env=variables or environment())
    try:
        wait_until(lambda: out.read_text().endswith("\n}\n") or process.poll() is not None, timeout_s=180)
        yield json.loads(out.read_text())["url"]
    finally:
        process.terminate()
        process.wait(timeout=COMMAND_MAX_S)


async def status_once(agent, command_id, condition):
    """Return the agent's status once the condition holds for it."""
    for _ in range(STATUS_POLLS_MAX):
        status = answer(await agent.call("query_command_status", command_id=command_id))
        if condition(status):
            return status
        await asyncio.sleep(1)
    raise AssertionError(status)


def rule_present(home):
    (review,) = home.remit("review", "ls").document["reviews"]
    assert home.remit("review", "rule", review["review_id"], "present", "--reason", "it has arrived").code == 0


def add_documented_refund(home, url):
    manual = subprocess.check_output(["git", "show", "f4ef66b:docs/declared-intents.md"], cwd=ROOT, text=True)
    (home.path / "refund.toml").write_text(re.search(r'title="refund.toml"\n(.*?)```', manual, re.DOTALL)[1])
    (home.path / "secrets/shop").touch(mode=0o600)
    (home.path / "secrets/shop").write_text("the-shop-secret\n")
    with (home.path / "remit.toml").open("a") as settings:
        settings.write(f'\n[intent.refund]\nfile = "refund.toml"\nurl = "{url}"\napi_key_file = "secrets/shop"\n')


class Browser(Device):
    """A passkey for a console that listens."""

    def __init__(self, address):
        super().__init__(None)
        Visitor.__init__(self, None, address)

    def _data(self, challenge, flags, rp_id=None, **client):
        return super()._data(challenge, flags, rp_id, **{"origin": self.address} | client)


def wrap_with(old, name, upstream):
    command = [*RELEASED, "wrap", name, "--yes", "--home", old.path, "--", *upstream.command]
    subprocess.run(command, env=old.variables, check=True, capture_output=True)


@functools.cache
def definitions_of(source, *home):
    return printed_json(run_with(source, "definitions", *home))


def changes(released, current):
    return {path: (value, current.get(path)) for path, value in released.items() if current.get(path) != value}
