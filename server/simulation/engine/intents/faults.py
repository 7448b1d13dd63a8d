"""An unreliable network between workers and an intent's systems. Requests outlive the worker that sent them."""

import asyncio
from collections.abc import Awaitable, Callable
from random import Random
from typing import Final

from execution.core.outcomes import CannotTell, Landed, LookupResult, WriteOutcome
from execution.core.request import Prepared
from execution.intents.calls import AnyContext, Hooks
from execution.intents.faults import CONNECTION_LOST, InjectedFault, InterceptedRequest
from server.simulation.engine.loop import VirtualLoop

_FAULTS: Final = (InjectedFault.LOST_REQUEST, InjectedFault.LOST_RESPONSE, InjectedFault.LATE_COMMIT)


class FaultyNetwork(Hooks):
    """Disturbs a share `rate` of calls. `landed` has the command ID and step of each write that took effect."""

    threads = False

    def __init__(self, loop: VirtualLoop, rng: Random, on_send: Callable[[AnyContext, str], None]) -> None:
        self._loop, self._rng, self._on_send = loop, rng, on_send
        self.rate = rng.choice((0.05, 0.2, 0.4))
        self.in_flight = 0
        self.landed: set[tuple[str, str]] = set()

    def write(self, ctx: AnyContext, prepared: Prepared) -> Prepared:
        return _RequestInTransit(prepared, lambda _, deadline_s: self.send(ctx, prepared, deadline_s))

    async def lookup(self, ctx: AnyContext, read: Callable[[], Awaitable[LookupResult]]) -> LookupResult:
        found = CannotTell(code="connection_lost") if self._rng.random() < self.rate / 3 else await read()
        await asyncio.sleep(self._rng.random() * 0.2)
        return found

    async def send(self, ctx: AnyContext, request: Prepared, deadline_s: float) -> WriteOutcome:
        """Deliver the request promptly, late but within its declared bounds, or never."""
        self._on_send(ctx, request.request_digest)
        fault = self._rng.choice(_FAULTS) if self._rng.random() < self.rate else InjectedFault.NONE
        if fault is not InjectedFault.LOST_REQUEST:
            bounds = request.bounds
            delay_max_s = bounds.transit_s + (bounds.max_run_s or 0) if fault is InjectedFault.LATE_COMMIT else 0.2
            self.in_flight += 1
            delivery = self._deliver_request_after_delay(ctx, request, self._rng.random() * delay_max_s, deadline_s)
            task = self._loop.spawn(self._loop.world, delivery)
            if fault is InjectedFault.NONE:
                return await asyncio.shield(task)
        await asyncio.sleep(0.2 + self._rng.random())
        return CONNECTION_LOST

    async def _deliver_request_after_delay(
        self, ctx: AnyContext, request: Prepared, delay_s: float, deadline_s: float
    ) -> WriteOutcome:
        await asyncio.sleep(delay_s)
        answer = await request.send(deadline_s)
        self.in_flight -= 1
        if isinstance(answer, Landed):
            self.landed.add((ctx.command_id, ctx.step))
        return answer


class _RequestInTransit(InterceptedRequest):
    async def close(self) -> None:
        """Leave the request open, because it may still be in transit."""
