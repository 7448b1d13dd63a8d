"""Runs a table of jobs on one server, with four checks for each: shown, guarded, recovered and undone.

To try another server, fill a `System` as `redis.py` does for MCP or `gitea.py` for HTTP, and print `await survey(...)`.
"""

import contextlib
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from html import unescape

import httpx

from execution.core.calls.shown_values import ON_REQUEST
from tests.adapters.database.distance import DISTANCE_S
from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating
from tests.server.setup.wrapping.profiled import approved, losing, serving, undo
from tests.testbeds.delay_proxy import delay_proxy
from tests.testbeds.fault_proxy import Armed, Fault, FaultProxy

SERVER = "system"


@dataclass(frozen=True)
class Job:
    """`create` makes a new object, and the other functions get what it returned.

    calls: each tool with its arguments. Several are proposed as a plan.
    state: reads the object from the system itself. It is None for a deleted one.
    is_done: tests such a state. edit: a colleague changes what the job replaces.
    named: the words that name the object. replaced: a text among the removed lines of the diff.
    lacks: the checks that the server's tools cannot support.
    """

    name: str
    create: Callable
    state: Callable
    named: str
    calls: Callable
    is_done: Callable
    edit: Callable
    replaced: str
    lacks: Sequence[str] = ()


@dataclass(frozen=True, kw_only=True)
class System:
    """What `remit wrap` gets. An API is reached through `proxy`, and an MCP server is started with `command`."""

    jobs: Sequence[Job]
    options: Sequence[str] = ()
    command: Sequence[str] = ()
    proxy: FaultProxy | None = None


@dataclass
class Findings:
    """`failed` has the evidence for each check that failed. `untrue` has what Remit said against the system's state."""

    failed: dict = field(default_factory=dict)
    untrue: list = field(default_factory=list)

    def check(self, name, holds, evidence):
        if not holds:
            self.failed[name] = evidence


@contextlib.contextmanager
def proxy_to(url):
    with contextlib.ExitStack() as stack:
        url = httpx.URL(str(url))
        if DISTANCE_S:
            url = url.copy_with(port=stack.enter_context(delay_proxy(url.port, DISTANCE_S)).port)
        proxy = FaultProxy(str(url))
        proxy.start()
        stack.callback(proxy.stop)
        yield proxy


def is_gone(state):
    return state is None


async def survey(desk, system, only=None):
    """Return the findings by the name of the job. `only` names the jobs to run."""
    async with wrapped(desk, system) as trial:
        return {job.name: await trial.run(job) for job in system.jobs if only is None or job.name in only}


@contextlib.asynccontextmanager
async def wrapped(desk, system, terminal=None):
    """Without a `terminal` that answers its questions, setup gets `--yes`."""
    folder = desk.home.parent / "relay"
    folder.mkdir()
    (folder / "delay").write_text(str(DISTANCE_S))
    command = losing(folder, "-", *system.command) if system.command else ()
    if terminal:
        await terminal.wrap(desk.home, command)
    else:
        await desk.wrapped(SERVER, *system.options, command=command)
    async with serving(desk) as agent, operating(desk) as operator:
        yield Trial(system, folder, agent, operator)


@dataclass
class Trial:
    system: System
    folder: object
    agent: object
    operator: object

    async def run(self, job):
        findings = Findings()
        await self._check_page_and_guard(job, findings)
        await self._check_recovery_and_undo(job, findings, is_lost=True)
        if "recovered" in findings.failed:
            await self._check_recovery_and_undo(job, findings, is_lost=False)
        return findings

    async def propose(self, *calls):
        listed = [{"tool": f"propose_{SERVER}_{tool}", "arguments": arguments} for tool, arguments in calls]
        if len(calls) == 1:
            status = await self.agent.propose(f"{SERVER}_{calls[0][0]}", calls[0][1])
        else:
            status = await self.agent.send("propose_plan", {"title": "Several", "calls": listed})
        if status.get("next_action") == "wait":
            status = await self.agent.settled(status)
        assert status.get("state") == "AWAITING_APPROVAL", status
        return status

    async def _check_page_and_guard(self, job, findings):
        target = job.create()
        status = await self.propose(*job.calls(target))
        page = await self.operator.proposal(status)
        headings = _contents(r'<h1.*?</h1>|<h3><span class="number">.*?</h3>', page)
        removed = _contents(r'<span class="del">.*?</span>', page)
        findings.check("shown", job.named in headings and job.replaced in removed, (headings, removed))
        if job.is_done is is_gone:
            link = re.search(r'href="([^"]*/deleted[^"]*)"', page.text)
            findings.check("shown", link and job.replaced in (await self.operator.get(link[1])).text, "no download")
        before = job.state(target)
        job.edit(target)
        edited = job.state(target)
        assert edited != before, f"the colleague's edit of {job.name} changed nothing"
        ended = await approved(self.agent, status)
        has_survived = job.state(target) == edited
        findings.check("guarded", has_survived, ended["say_to_user"])
        if has_survived == (ended["state"] == "SUCCESS"):
            findings.untrue.append(ended["say_to_user"])

    async def _check_recovery_and_undo(self, job, findings, *, is_lost):
        target = job.create()
        before = job.state(target)
        calls = job.calls(target)
        status = await self.propose(*calls)
        page = text(await self.operator.proposal(status))
        with self._losing_response(calls[0][0]) if is_lost else contextlib.nullcontext():
            done = await approved(self.agent, status)
        has_succeeded = done["state"] == "SUCCESS"
        if done["done"] and has_succeeded != bool(job.is_done(job.state(target))):
            findings.untrue.append(done["say_to_user"])
        findings.check("recovered" if is_lost else "undone", has_succeeded, done["say_to_user"])
        if not has_succeeded:
            return
        undone = await undo(self.agent, done)
        is_restored = job.state(target) == before
        findings.check("undone", is_restored, undone.get("say_to_user", undone))
        is_promised = re.search("(?i)(?<!none )can be undone", page) or ON_REQUEST in page
        if not is_restored and (undone.get("verified") or (is_promised and undone.get("state") != "SUCCESS")):
            findings.untrue.append(f"an undo was promised or reported: {undone.get('say_to_user', undone)}")

    @contextlib.contextmanager
    def _losing_response(self, tool):
        """The system makes the next write, and the connection closes before its response."""
        if proxy := self.system.proxy:
            armed = Armed(fault=Fault.DROP_AFTER, match=("POST", "PUT", "PATCH", "DELETE"))
            proxy.arm(armed)
            yield
            assert not armed.times, f"{tool} was never sent"
        else:
            order = self.folder / "lose"
            order.write_text(tool)
            yield
            assert not order.exists(), f"{tool} was never sent"


def _contents(pattern, page):
    return unescape(re.sub("<[^>]*>", "", "\n".join(re.findall(pattern, page.text, re.DOTALL))))
