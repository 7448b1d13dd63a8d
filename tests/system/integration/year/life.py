"""What the agent and the person do during the year, and what they can see."""

import asyncio
import inspect
import io
import itertools
import json
import re
import shlex
from contextlib import AsyncExitStack
from unittest import mock

import pytest

from capabilities.keys import load_operator_key
from server.configuration.loader import load_config
from server.endpoints.connect.stdio_proxy import open_remote_gateway
from tests.server.console.visitor import forms, text
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.console import operating
from tests.support.backups import set_backup
from tests.system.integration.year.clock import DAY, MovableClock
from tests.system.integration.year.running import RunningRemit
from tests.testbeds.flags_mcp import DIFF_AND_UNDO, Flags

WAIT_S = 90
POLL_S = 0.1
STEP_S = 20
"""How far the clock moves each time that the person looks in vain while Remit is idle."""
ACCESS_S = 30 * DAY
WARNED_S = 6 * DAY
CREDIT = "UPDATE customer SET credit = credit + 1 WHERE id = 1"
RESTOCK = "UPDATE product SET stock = stock + 1 WHERE id = 1"


class Life:
    """`approved` has every command that the person approved, and `announced_failures` those that they saw fail."""

    def __init__(self, folder, shop, monkeypatch):
        self.folder = folder
        self.shop = shop
        self.flags = Flags(folder / "flags")
        self.desk = WrapDesk(folder / "home")
        self.clock = MovableClock(monkeypatch)
        self.remit = RunningRemit(self.desk, monkeypatch)
        self.approved = set()
        self.succeeded = set()
        self.announced_failures = set()
        self.access_ends_s = ACCESS_S
        self._numbers = itertools.count(1)
        self._connections = AsyncExitStack()
        self._console = AsyncExitStack()
        self._last_seen = None

    async def set_up(self):
        self.flags.install()
        await self.run("wrap", "shop", "--database", self.shop.owner_url, "--yes")
        await self.desk.wrapped("flags", command=self.flags.command)
        self.desk.edit("flags", "set_flag", **DIFF_AND_UNDO)
        set_backup(self.desk, daily=False)  # another process makes them, in which the clock does not move
        await self.remit.start()
        url = load_config(self.desk.home).settings.http.url()
        client = open_remote_gateway(url, self.desk.home / "tokens/writer", "test")
        self._client = await self._connections.enter_async_context(client)
        await self._open_console()

    async def aclose(self):
        await self._connections.aclose()
        await self._console.aclose()
        await self.remit.stop()

    async def until(self, look, *, step_s=STEP_S):
        """Return the first true result of `look`. Time passes meanwhile, but never in the middle of a write."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + WAIT_S
        has_waited = False
        while True:
            result = look()
            if inspect.isawaitable(result):
                result = await result
            if result:
                return result
            if loop.time() > deadline:
                pytest.fail(f"Last seen: {self._last_seen}\nNotifications: {self.remit.notifications}")
            if has_waited and step_s and self._is_idle():
                self._advance(step_s)
            await asyncio.sleep(POLL_S)
            has_waited = True

    async def idle(self):
        await self.until(self._is_idle, step_s=0)

    def _is_idle(self):
        """A token that is issued across a jump of the clock would have expired before it is written."""
        return not self.remit.is_working and self.clock.is_pausing("up")

    async def skip(self, seconds):
        await self.idle()
        self._advance(seconds)
        await self.idle()

    async def live(self, seconds):
        """Let time pass, and renew the agent's access whenever the desktop says that it is about to end."""
        end_s = self.clock.skipped_s + seconds
        while self.access_ends_s - WARNED_S <= end_s:
            await self.live_until_reminded()
            await self.renew_access()
        await self.skip(max(end_s - self.clock.skipped_s, 0))

    async def live_until_reminded(self):
        await self.skip(max(self.access_ends_s - WARNED_S - self.clock.skipped_s, 0))
        await self.notified("access of agent writer")

    def _advance(self, seconds):
        self.clock.advance(seconds)
        self.remit.end_pause_of_checks()

    # The agent

    async def call(self, tool, **arguments):
        self._last_seen = (await self._client.call(tool, arguments)).structured_content
        return self._last_seen

    async def query(self, sql):
        return await self.call("query_shop_sql", arguments={"sql": sql})

    async def rows(self, sql):
        return (await self.query(sql)).get("untrusted", {}).get("rows")

    async def reads_fail_with(self, advice):
        async def is_told():
            return advice in str(await self.query("SELECT id FROM product"))

        await self.until(is_told)

    def change(self, sql):
        """Return a call that differs from every earlier one."""
        number = next(self._numbers)
        statement = {"sql": f"{sql} AND id <> -{number}", "rows": 1}
        return "propose_shop_sql", {"title": f"Change {number}", "statements": [statement]}

    def flag(self):
        return "propose_flags_set_flag", {"name": "beta", "value": f"v{next(self._numbers)}"}

    async def send(self, call):
        tool, arguments = call
        return await self.call(tool, arguments=arguments, wait_seconds=20)

    async def propose(self, call):
        return await self.reaches(await self.send(call), "AWAITING_APPROVAL")

    async def propose_undo(self, status):
        return await self.reaches(await self.call("propose_undo", command_id=status["command_id"]), "AWAITING_APPROVAL")

    async def status(self, status):
        assert "command_id" in status, status
        return await self.call("query_command_status", command_id=status["command_id"], wait_seconds=0)

    async def reaches(self, status, state):
        async def has_state():
            current = await self.status(status)
            assert current.get("state") not in {"SUCCESS", "FAILED"} - {state}, current
            return current if current.get("state") == state else None

        if status.get("state") != state:
            status = await self.until(has_state)
        if state == "SUCCESS":
            self.succeeded.add(status["command_id"])
        return status

    async def agent_hears(self, status, pattern):
        async def is_told():
            return re.search(pattern, json.dumps(await self.status(status)))

        await self.until(is_told)

    # The person

    async def run(self, *words):
        done = await self.desk.asks(*words)
        assert done.code == 0, done.stdout + done.stderr
        return done.document

    async def take_step(self, advice):
        """Run the commands in Remit's advice as they are written, and accept what they propose."""
        commands = re.findall("`remit ([^`]+)`", advice)
        assert commands, advice
        for command in commands:
            words = [self.shop.owner_url if re.search("^URL$|OWNER@", word) else word for word in shlex.split(command)]
            with mock.patch("sys.stdin", io.StringIO("y\n" * 10)):
                done = await self.desk.asks(*words, as_json=False)
            assert done.code == 0, done.stdout + done.stderr
        if "`remit up" in done.stdout and words[0] == "wrap":
            loaded = await self.desk.asks("up")
            assert loaded.code == 0 or loaded.error == "already_running", loaded.stdout
        await self._open_console()

    async def notified(self, pattern):
        """Wait for such a notification on the desktop, and dismiss it."""
        notifications = self.remit.notifications
        notice = await self.until(lambda: next((each for each in notifications if re.search(pattern, each, re.S)), ""))
        notifications.remove(notice)
        return notice

    async def page(self, path):
        page = await self._browser.get(path)
        if page.status_code != 200:
            await self._browser.logs_in(key=load_operator_key(next(self.desk.home.glob("operators/*.pem"))))
            page = await self._browser.get(path)
        self._last_seen = text(page)
        return page

    async def inbox_shows(self, pattern, *, is_shown=True):
        async def is_as_expected():
            return bool(re.search(pattern, text(await self.page("/")))) == is_shown

        await self.until(is_as_expected)

    async def approve(self, status):
        path = f"/approvals/{status['command_id']}"
        response = await self._browser.submit(await self.page(path), path)
        assert response.status_code == 200, response.text
        self.approved.add(status["command_id"])

    async def renew_access(self):
        page = await self.page("/access")
        (renewal,) = (form for form in forms(page) if form.action.startswith("/access/"))
        assert (await self._browser.submit(page, renewal.action)).status_code == 200
        self.access_ends_s = self.clock.skipped_s + ACCESS_S

    async def _open_console(self):
        await self._console.aclose()
        self._browser = await self._console.enter_async_context(operating(self.desk))

    # Both

    async def finish(self, status):
        await self.approve(status)
        return await self.reaches(status, "SUCCESS")

    async def resumes_after_setup(self, status):
        """Running setup again can change the system's settings, and an earlier approval does not cover those."""

        async def has_left_the_outage():
            return (await self.status(status)).get("state") in ("SUCCESS", "AWAITING_AUTHORIZATION")

        await self.until(has_left_the_outage)
        if (await self.status(status))["state"] != "SUCCESS":
            await self.notified(f"new authorization.*{status['command_id']}")
            await self.take_step(json.dumps((await self.run("ls"))["notices"]))
            await self.approve(await self.reaches(await self.status(status), "AWAITING_APPROVAL"))
        await self.reaches(status, "SUCCESS")

    async def write(self, call):
        return await self.finish(await self.propose(call))

    async def undo(self, status):
        return await self.finish(await self.propose_undo(status))
