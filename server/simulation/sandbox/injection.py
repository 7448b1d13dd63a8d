"""Applies the faults of `server.simulation.sandbox.faults` to the requests of any fake HTTP service."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path
from typing import Final, Self

from server.simulation.sandbox.faults import ArmedFault, FaultKind, FaultRegistry
from server.simulation.sandbox.rest import RequestFaults
from server.simulation.sandbox.wire import DeliveryMode, Request, Response, SandboxHttpServer

Service = Callable[[Request, RequestFaults], Response | Awaitable[Response]]
REQUEST_MAX_S: Final = 30.0
_BEFORE: Final = (FaultKind.DROP_BEFORE, FaultKind.RESET_BEFORE, FaultKind.STATUS_BEFORE, FaultKind.HANG)
_AFTER: Final = {
    FaultKind.DROP_AFTER: DeliveryMode.DROP,
    FaultKind.RESET_AFTER: DeliveryMode.RESET,
    FaultKind.HANG_AFTER: DeliveryMode.HANG,
    FaultKind.STALL: DeliveryMode.STALL,
    FaultKind.TRUNCATE: DeliveryMode.TRUNCATE,
    FaultKind.ENDLESS: DeliveryMode.ENDLESS,
    FaultKind.STATUS_AFTER: DeliveryMode.WHOLE,
    FaultKind.DELAY: DeliveryMode.WHOLE,
    FaultKind.PAUSE_AFTER_COMMIT: DeliveryMode.WHOLE,
}


class FaultInjector:
    """Passes requests to a service, subject to the faults armed in `faults`."""

    def __init__(self, service: Service) -> None:
        self.faults = FaultRegistry()
        self._service = service

    async def handle(self, request: Request) -> Response:
        if fault := await self.faults.take(request.line, *_BEFORE):
            return _fault_response(fault)
        response = await self._handle_with_faults(request)
        if fault := await self.faults.take(request.line, *_AFTER):
            return await self._apply_response_fault(fault, response)
        return response

    async def _handle_with_faults(self, request: Request) -> Response:
        if fault := await self.faults.take(request.line, FaultKind.LATE_COMMIT):
            await asyncio.sleep(fault.seconds)
        stale = await self.faults.take(request.line, FaultKind.STALE)
        renamed = await self.faults.take(request.line, FaultKind.RENAME)
        ignored = await self.faults.take(request.line, FaultKind.IGNORE)
        dies = await self.faults.take(request.line, FaultKind.DIE)
        at = RequestFaults(
            stale_s=stale.seconds if stale else 0.0,
            rename=renamed is not None,
            ignore=ignored is not None,
            dies=dies is not None,
        )
        response = await self._call_service(request, at)
        if await self.faults.take(request.line, FaultKind.REPLAY):
            await self._call_service(request, at)
        return response

    async def _call_service(self, request: Request, at: RequestFaults) -> Response:
        response = self._service(request, at)
        return response if isinstance(response, Response) else await response

    async def _apply_response_fault(self, fault: ArmedFault, response: Response) -> Response:
        if fault.kind is FaultKind.STATUS_AFTER:
            return Response(status=fault.status, headers=fault.headers, body=fault.body.encode())
        if fault.kind is FaultKind.DELAY:
            await asyncio.sleep(fault.seconds)
        if fault.kind is FaultKind.PAUSE_AFTER_COMMIT:
            if fault.signal:
                await asyncio.to_thread(Path(fault.signal).touch)
            await self.faults.wait_until_cleared()
        return replace(response, manner=_AFTER[fault.kind])


class FakeServer(FaultInjector):
    """Serves one service on its own loopback port. Use it with `async with`."""

    async def __aenter__(self) -> Self:
        self._http = SandboxHttpServer(self.handle, incomplete_s=REQUEST_MAX_S, max_run_s=REQUEST_MAX_S)
        await self._http.start("127.0.0.1", 0)
        self.url = f"http://127.0.0.1:{self._http.port}"
        return self

    async def __aexit__(self, *error: object) -> None:
        await self._http.stop()


def _fault_response(fault: ArmedFault) -> Response:
    manner = {
        FaultKind.DROP_BEFORE: DeliveryMode.DROP,
        FaultKind.RESET_BEFORE: DeliveryMode.RESET,
        FaultKind.HANG: DeliveryMode.HANG,
    }
    return Response(
        status=fault.status,
        headers=fault.headers,
        body=fault.body.encode(),
        manner=manner.get(fault.kind, DeliveryMode.WHOLE),
    )
