"""What the test harness, `remit intent test` and the simulation share to inject faults into a write."""

from collections.abc import Awaitable, Callable
from enum import StrEnum
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.outcomes import Lost, WriteOutcome
from execution.core.request import Prepared, WrappedRequest

CONNECTION_LOST: Final = Lost(code=ErrorCode.CONNECTION_LOST)
Send = Callable[[float], Awaitable[WriteOutcome]]
"""Sends a request within a number of seconds."""


class InjectedFault(StrEnum):
    """What can happen to one write. The values name the scenarios of `remit intent test`."""

    NONE = "no-fault"
    REJECTED = "rejected"
    LOST_REQUEST = "lost-request"
    LOST_RESPONSE = "lost-response"
    LATE_COMMIT = "late-commit"
    KILL_BEFORE = "kill-before"
    KILL_AFTER = "kill-after"
    SENT_TWICE = "sent-twice"


class InterceptedRequest(WrappedRequest):
    """A request that calls `intercept(send, deadline_s)` in place of sending. That decides whether to call `send`."""

    def __init__(self, inner: Prepared, intercept: Callable[[Send, float], Awaitable[WriteOutcome]]) -> None:
        super().__init__(inner)
        self._intercept = intercept

    async def send(self, deadline_s: float) -> WriteOutcome:
        return await self._intercept(super().send, deadline_s)
