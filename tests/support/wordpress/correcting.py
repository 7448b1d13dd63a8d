"""A site whose articles are archived, announced and copied to WeChat, and whose editors correct the waiting drafts."""

import asyncio
import contextlib
import json

from execution.outcome_events.events import build_event, outcome_of
from server.console.app import console_app
from server.jobs.presence import report_presence
from server.machine import SystemClock
from server.simulation.sandbox import github, webhooks
from server.simulation.sandbox.running import Sandbox
from tests.server.console.visitor import Visitor
from tests.support.added_steps import write_secret
from tests.support.operators import key_of
from tests.support.wechat_copies import copying

SYSTEMS = """
[github]
url = "{url}/github"
owner = "remit"
repo = "archive"
token_file = "secrets/github"
pull_request = true
stale_s = 0
[notify.hook]
url = "{url}/webhooks/hook"
secret_file = "secrets/hook"
"""


def approver(name):
    return f'[operator.{name}]\nkey = "{key_of(name).public_key().encode()}"\nroles = ["approve"]\n'


@contextlib.asynccontextmanager
async def correcting(home, wordpress=None):
    """Yield a `Chain`. Its `others` has the archive and the webhook, and `sections` its settings."""
    others = Sandbox(home / "others.db", lambda: SystemClock().now_ms() / 1000)
    await others.start()
    try:
        async with copying(home, wordpress) as chain:
            write_secret(home, "github", github.TOKEN)
            write_secret(home, "hook", webhooks.SECRET)
            chain.others = others
            chain.sections = (chain.system, chain.steps, SYSTEMS.format(url=others.url), approver("erin"))
            await restart(chain)
            yield chain
    finally:
        await others.stop()


async def restart(chain):
    await chain.restart(*chain.sections)
    await report_worker(chain.room)


async def need_two_approvers(chain):
    chain.base = chain.base.replace("[site.blog]", '[site.blog]\nrisk = "high"')
    chain.sections = (*chain.sections, approver("pat"), "[policy]\napprovals = 2")
    await restart(chain)
    await chain.room.token("--site blog")


async def report_worker(room):
    """Send the worker's heartbeats until it stops. The console asks for a draft only if a worker is listed."""
    is_listed = asyncio.Event()
    task = asyncio.create_task(report_presence(room.at, room.worker, asyncio.Event(), is_listed.set))
    room.stack.push_async_callback(asyncio.wait, {task})
    room.stack.callback(task.cancel)
    await is_listed.wait()


async def console_of(chain, name="erin"):
    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in(name)
    return visitor


def archived(chain, branch):
    """Return the files of a version's branch by their names, or None if there is no such branch."""
    for each in chain.others.effects()["branches"]:
        if each["name"] == f"remit/blog/{branch}":
            return {path.rpartition("/")[2]: text for path, text in each["files"].items() if path.startswith("remit/")}
    return None


def announced(chain):
    return [json.loads(each["body"])["data"] for each in chain.others.effects()["webhooks"]]


async def outcome_event(chain, status):
    view = await chain.until(status, lambda view: view.done)
    event = await chain.room.at.store.read(lambda conn: build_event(conn, view, outcome_of(view), lambda *_: "", None))
    return event.message.data


async def requests_of(chain, status):
    """Return the state and the number of signatures of each of the command's approval requests."""
    saga = await chain.room.at.status.saga(status["command_id"])
    return [(each.state, len(each.given)) for each in saga.approvals]
