"""Runs the files in examples/ in a home whose worker can be killed."""

import contextlib
import json
import signal
import time

from tests.repo.tree import ROOT
from tests.support.desk import furnish
from tests.system.e2e.world import REMIT, Home, agent, answer, environment
from tests.testbeds.fault_proxy import Armed, Fault, FaultProxy
from tests.testbeds.third_party import servers

EXAMPLES = ROOT / "examples"
COMMAND_MAX_S = 90


class Deployment:
    """A home whose worker is restarted whenever it has been killed."""

    def __init__(self, home, stack):
        self.desk, self.stack, self.worker, self.kills = (
            furnish(home, installation="test", url="", smtp_port=1),
            stack,
            None,
            0,
        )
        engine = "[engine]\nlease_s = 3\nrenew_s = 0.5\nsweep_s = 0.05\n"
        self.desk.settings.write_text(self.desk.settings.read_text().partition("[site.blog]")[0] + engine)
        self.desk.create_journal()

    def enable(self, example, **settings):
        file = EXAMPLES / example
        with self.desk.settings.open("a") as text:
            text.write(f'[intent.{file.stem}]\nfile = "{file}"\n[intent.{file.stem}.test]\n')
            text.writelines(f'{key} = "{value}"\n' for key, value in settings.items())

    def proxy_to(self, client):
        (self.desk.home / "secrets/api").touch(mode=0o600)
        (self.desk.home / "secrets/api").write_text(client.headers["Authorization"].split()[1])
        proxy = FaultProxy(str(client.base_url))
        proxy.start()
        self.stack.callback(proxy.stop)
        return proxy

    def kill(self):
        worker = self.worker
        worker.kill()
        self.kills += worker.wait() == -signal.SIGKILL

    def faults(self, proxy, kind, *requests):
        """Lose each response, or kill the worker while the request is in flight and then let it arrive."""
        for request in requests:
            fault = {"lost": Fault.DROP_AFTER, "killed": Fault.DELAY_BEFORE}[kind]
            proxy.arm(Armed(fault=fault, match=request, meanwhile=self.kill))

    @contextlib.asynccontextmanager
    async def serving(self, intents):
        home = Home(self.desk.home)
        limits = ("--uses", "20", "--open", "20", "--out", str(home.token))
        assert (await self.desk.asks("token", "issue", "--agent", "writer", "--intent", intents, *limits)).code == 0
        async with agent(home, "--no-worker") as self.agent:
            yield

    async def run(self, intent, **arguments):
        command = answer(await self.agent.call(f"propose_{intent}", **arguments, wait_seconds=0))["command_id"]
        approved = None
        deadline = time.monotonic() + COMMAND_MAX_S
        while time.monotonic() < deadline:
            if self.worker is None or self.worker.poll() == -signal.SIGKILL:
                words = [*REMIT, "worker", "--home", self.desk.home]
                self.worker = self.stack.enter_context(servers.running(words, env=environment()))
            status = answer(await self.agent.call("query_command_status", command_id=command, wait_seconds=1))
            if status["state"] in ("SUCCESS", "FAILED", "COMPENSATED"):
                return status
            if not approved and (shown := await self.desk.asks("approve", command, "--show")).code == 0:
                key = ("--operator-key", str(Home(self.desk.home).operator_key))
                approved = await self.desk.asks("approve", command, "--hash", shown.document["content_hash"], *key)
                assert approved.code == 0, approved.stdout
        raise AssertionError(status)

    async def fault_test(self, intent, arguments, *options):
        words = ("intent", "test", intent, "--place", "test", "--arguments", json.dumps(arguments), *options)
        report = (await self.desk.asks(*words)).document
        assert not report["not_run"], report
        return report["scenarios"]
