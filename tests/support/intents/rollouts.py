"""A home with the manual's rolling upgrade in TOML, and a cluster that it reaches over HTTP."""

import contextlib
import json
import re
import time

import pytest

from server.gateway.tools import IncomingToolCall
from server.machine import SystemClock
from tests.repo.tree import ROOT
from tests.support.desk import furnish
from tests.support.intents.wallet import Shop
from tests.system.e2e.world import Home

_PAGE = (ROOT / "docs/guides/saga-recipes.md").read_text()
[_RECIPE] = re.findall(r'(?s)```toml title="rollout.toml"\n(.*?)```', _PAGE)
ROLLOUT = _RECIPE.replace("systems.cluster.url", "systems.cluster.lag_s = 0\nsystems.cluster.url")
PATHS = ("/drains", "/upgrades", "/restores")


def applied(api):
    """Return each write that the cluster has accepted, such as "drains a"."""
    posts = (request for request in api.requests if request.line.startswith("POST"))
    return [f"{request.line.removeprefix('POST /')} {json.loads(request.body)['node']}" for request in posts]


class Rollouts(Shop):
    """Its worker runs only when asked."""

    async def call(self, **arguments):
        given = {"version": "2", "nodes": list("abcde"), "wait_seconds": 0, **arguments}
        call = IncomingToolCall(name="propose_rollout", arguments=given, caller=self.at.token_file(), envelope=given)
        return (await self.tools.call(call)).result

    async def started(self, **arguments):
        """Propose and approve a rollout, and run it as far as it gets."""
        command_id = (await self.call(**arguments)).command_id
        await self.run(command_id)
        await self.approve(command_id)
        return command_id

    async def paused_after_second_node(self):
        restore = self.api.routes["POST /restores"]

        def restore_and_pause(request):
            if json.loads(request.body)["node"] == "b":
                assert self.desk.remit("hold", "2").code == 0
            return restore(request)

        self.api.routes["POST /restores"] = restore_and_pause
        command_id = await self.started()
        self.api.routes["POST /restores"] = restore
        return command_id


@pytest.fixture
async def rollouts(tmp_path, monkeypatch, api):
    for path in PATHS:
        api.collection(path)
    desk = furnish(tmp_path, installation="test", url="", smtp_port=1)
    sections = f'[intent.rollout]\nfile = "rollout.toml"\n[intent.rollout.test]\nurl = "{api.url}"\n'
    desk.settings.write_text(desk.settings.read_text().partition("[site.blog]")[0] + sections)
    (tmp_path / "rollout.toml").write_text(ROLLOUT)
    made = Rollouts(desk)
    made.api = api
    monkeypatch.setenv("REMIT_OPERATOR_KEY", str(Home(tmp_path).operator_key))
    monkeypatch.setattr(SystemClock, "now_ms", lambda _: int((time.time() + made.skipped_s) * 1000))
    for name in ("awake_s", "boot_s"):
        monkeypatch.setattr(SystemClock, name, lambda _: time.monotonic() + made.skipped_s)
    desk.create_journal()
    await made.token("--intent rollout --repeat --allow-rules")
    async with contextlib.AsyncExitStack() as made.stack:
        await made.start()
        yield made
