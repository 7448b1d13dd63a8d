"""An unreliable network between workers and an intent's systems. Requests outlive the worker that sent them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from random import Random

from execution.api.calls import AnyContext, Hooks, WrappedRequest
from execution.core.outcomes import Answer, CannotTell, Landed, Lost, Sighting
from execution.core.request import Prepared
from execution.simulation.loop import VirtualLoop


class FaultyNetwork(Hooks):
    """Disturbs a share `rate` of calls. `landed` has the command ID and step of each write that took effect."""

    threads = False

    def __init__(self, loop: VirtualLoop, rng: Random, on_send: Callable[[AnyContext, str], None]) -> None:
        self._loop, self._rng, self._on_send = loop, rng, on_send
        self.rate = rng.choice((0.05, 0.2, 0.4))
        self.in_flight = 0
        self.landed: set[tuple[str, str]] = set()

    def write(self, ctx: AnyContext, prepared: Prepared) -> Prepared:
        return _Request(prepared, ctx, self)

    async def lookup(self, ctx: AnyContext, read: Callable[[], Awaitable[Sighting]]) -> Sighting:
        found = CannotTell(code="connection_lost") if self._rng.random() < self.rate / 3 else await read()
        await asyncio.sleep(self._rng.random() * 0.2)
        return found

    async def send(self, ctx: AnyContext, request: Prepared, deadline_s: float) -> Answer:
        """Deliver the request promptly, late but within its declared bounds, or never."""
        self._on_send(ctx, request.request_digest)
        fault = self._rng.choice(("request", "response", "late")) if self._rng.random() < self.rate else None
        if fault != "request":
            delay_max_s = request.bounds.transit_s + (request.bounds.max_run_s or 0) if fault == "late" else 0.2
            self.in_flight += 1
            delivery = self._deliver(ctx, request, self._rng.random() * delay_max_s, deadline_s)
            task = self._loop.spawn(self._loop.world, delivery)
            if fault is None:
                return await asyncio.shield(task)
        await asyncio.sleep(0.2 + self._rng.random())
        return Lost(code="connection_lost")

    async def _deliver(self, ctx: AnyContext, request: Prepared, delay_s: float, deadline_s: float) -> Answer:
        await asyncio.sleep(delay_s)
        answer = await request.send(deadline_s)
        self.in_flight -= 1
        if isinstance(answer, Landed):
            self.landed.add((ctx.command_id, ctx.step))
        return answer


class _Request(WrappedRequest):
    def __init__(self, inner: Prepared, ctx: AnyContext, network: FaultyNetwork) -> None:
        super().__init__(inner)
        self._ctx, self._network = ctx, network

    async def send(self, deadline_s: float) -> Answer:
        return await self._network.send(self._ctx, self.inner, deadline_s)

    async def close(self) -> None:
        """Leave the request open, because it may still be in transit."""
