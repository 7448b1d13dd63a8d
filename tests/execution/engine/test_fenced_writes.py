"""Every request that an adapter sends has its own committed attempt, whichever code sends it.

Only the moves of an article's pictures share an attempt, with the write of their post.
"""

import contextlib
import sqlite3
import sys
from collections import Counter
from contextvars import ContextVar

import pytest

from adapters.http.chained_write import ChainedWrite
from adapters.http.system import HttpSystem
from execution.core.quiescence import Bounds
from execution.core.request import WrappedRequest
from execution.engine.performer import Performer
from server.simulation.sandbox.faults import FaultKind
from tests.support.intents.built_in import applied, opening
from tests.support.pictures import png
from tests.system.integration.world import proposal, world_at

pytestmark = pytest.mark.behaviour("incident.64")
WRAPPED_DIGEST = ContextVar("wrapped_digest", default=None)


class SendLog:
    """Checks each send against the journal on a separate connection, which sees only committed rows."""

    def __init__(self, database):
        self.database = database
        self.sent = Counter()
        self.unfenced = []
        self.beside_a_write = 0

    def attempts(self, digest):
        with contextlib.closing(sqlite3.connect(self.database)) as conn:
            [(attempts,)] = conn.execute("SELECT count(*) FROM attempts WHERE request_digest = ?", (digest,))
        return attempts

    def wrap_wrapper(self, send):
        """A wrapper has the digest of its write, whose attempt must be committed and unused before anything leaves."""

        async def checked(request, deadline_s):
            if self.sent[request.request_digest] >= self.attempts(request.request_digest):
                self.unfenced.append(request)
            outer = WRAPPED_DIGEST.set(request.request_digest)
            try:
                return await send(request, deadline_s)
            finally:
                WRAPPED_DIGEST.reset(outer)

        return checked

    def wrap(self, send):
        async def checked(request, deadline_s):
            digest = request.request_digest
            self.sent[digest] += 1
            if WRAPPED_DIGEST.get() not in (None, digest):
                self.beside_a_write += 1
            elif self.sent[digest] > self.attempts(digest):
                self.unfenced.append(request)
            return await send(request, deadline_s)

        return checked


def request_classes():
    """Every adapter class that implements `Prepared`."""
    modules = [module for name, module in list(sys.modules.items()) if name.startswith("adapters.")]
    classes = {value for module in modules for value in vars(module).values() if isinstance(value, type)}
    return [
        cls for cls in classes if cls.__module__.startswith("adapters.") and {"send", "connect"} <= vars(cls).keys()
    ]


@pytest.fixture
async def world(tmp_path):
    async with world_at(tmp_path, purge=("{url}",), archive=True, pull_request=True, monitoring=True) as made:
        yield made


@pytest.fixture
def sends(world, monkeypatch):
    log = SendLog(world.database)
    for cls in request_classes():
        wrap = log.wrap_wrapper if issubclass(cls, WrappedRequest) else log.wrap
        monkeypatch.setattr(cls, "send", wrap(cls.send))
    return log


async def test_publishing_updating_and_withdrawing_send_only_fenced_requests(world, sends):
    world.arm("POST /wp-json/wp/v2/posts", FaultKind.DROP_BEFORE)
    await world.published(proposal(notify=["team"], featured_image=await world.stored(png(1))))
    withdrawal = await world.withdrawal(await world.published(proposal(version=2, content="Updated.")))
    await world.settle(withdrawal)
    await world.approve(withdrawal, "operator:pat")
    assert (await world.settle(withdrawal)).state == "SUCCESS"
    assert sends.sent
    assert (sends.unfenced, sends.beside_a_write) == ([], 2)  # the cover is attached, and detached


def test_the_digest_of_a_chained_write_covers_both_requests():
    system = HttpSystem("https://blog.example", bounds=Bounds(), headers={})
    one, two, three = (system.write("DELETE", f"/{number}", b"", judge=None) for number in range(3))
    chains = [ChainedWrite(*pair, should_continue=bool) for pair in ((one, two), (one, three), (three, two))]
    assert len({write.request_digest for write in (one, *chains)}) == 4


async def test_compensation_sends_only_fenced_requests(world, sends):
    command_id = await world.until_approval(proposal(featured_image=await world.stored(png(1))))
    forward = sends.sent.total()
    await world.operations.cancel(command_id, operator="operator:olivia", reason="not needed")
    assert (await world.settle(command_id)).state == "COMPENSATED"
    assert sends.sent.total() > forward
    assert (sends.unfenced, sends.beside_a_write) == ([], 1)


async def test_provisioning_sends_only_fenced_requests(world, sends):
    applied(world)
    await world.published(opening())
    assert (sends.sent.total(), sends.unfenced) == (3, [])


async def test_checker_detects_a_deliberately_unfenced_send(world, sends, monkeypatch):
    prepare = Performer.prepare

    async def prepare_and_send(self, forward, context):
        monkeypatch.setattr(Performer, "prepare", prepare)
        request = await prepare(self, forward, context)
        await request.connect()
        await request.send(5)
        await request.close()
        return await prepare(self, forward, context)

    monkeypatch.setattr(Performer, "prepare", prepare_and_send)
    applied(world)
    await world.turn(await world.accepted(opening()))
    assert sends.unfenced
