"""Sign-ins in progress. Each is kept in memory, expires, and can be continued only by the browser that began it."""

import hmac
import re
from collections import OrderedDict
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from execution.ports import Clock
from server.exits import CommandFailed
from server.machine import new_secret

COOKIE: Final = "__Host-remit-sso"
STEP_S: Final = 600
STEPS_MAX: Final = 5_000


def browser_of(request: Request) -> str:
    """Return the random value that identifies this browser, or a new one."""
    value = request.cookies.get(COOKIE, "")
    return value if re.fullmatch("[A-Za-z0-9_-]{32,64}", value) else new_secret()


def remember_browser(response: Response, browser: str) -> None:
    """Set the cookie. It is Lax, because a browser would omit a Strict one when it returns from the provider."""
    response.set_cookie(COOKIE, browser, secure=True, httponly=True, samesite="lax")


class Steps[T]:
    """One step of all sign-ins, by random ID."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._steps: OrderedDict[str, tuple[str, float, T]] = OrderedDict()

    def add(self, browser: str, step: T) -> str:
        """Store a step and return its ID."""
        step_id = new_secret()
        self._steps[step_id] = browser, self._clock.boot_s() + STEP_S, step
        if len(self._steps) > STEPS_MAX:
            self._steps.popitem(last=False)
        return step_id

    def find(self, request: Request, step_id: str) -> T:
        """Return this browser's step. Raises CommandFailed."""
        if step_id in self._steps:
            browser, until_s, step = self._steps[step_id]
            if self._clock.boot_s() < until_s and hmac.compare_digest(browser, browser_of(request)):
                return step
        message = "This sign-in has expired, was already used, or began in another browser."
        raise CommandFailed("sso_wrong_state", message, "Sign in again.")

    def take(self, request: Request, step_id: str) -> T:
        """Like `find`, but the step cannot be used again."""
        step = self.find(request, step_id)
        del self._steps[step_id]
        return step
