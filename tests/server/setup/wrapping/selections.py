"""What an operator does to release several calls together."""

import asyncio
import contextlib

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from server.operations.approvals.selection import Selection
from tests.support.services import wait_until

MANY = ("--uses", "200", "--open", "50")


async def until(condition):
    await asyncio.to_thread(wait_until, condition, timeout_s=180)


def key_file(desk):
    return next(desk.home.glob("operators/*.pem"))


async def approve_together(desk, statuses):
    key = load_operator_key(key_file(desk))
    async with open_installation(load_config(desk.home)) as at:
        selection = Selection(at)
        for status in statuses:
            shown = await approvals.load_pending_approval(at, status["command_id"])
            signature = approvals.sign_with_local_key(shown, key)
            await selection.approve(shown, shown.approval.content_hash, key.name, signature)


@contextlib.asynccontextmanager
async def frozen(desk):
    async def freeze(*words):
        done = await desk.asks("freeze", *words, "--all", "--operator-key", str(key_file(desk)))
        assert done.code == 0, done.stdout

    await freeze("on", "--reason", "test")
    yield
    await freeze("off")
