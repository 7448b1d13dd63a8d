"""Turns an error that no handler expects into a page with a reference to the log."""

import logging

from starlette.requests import ClientDisconnect
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from _remit.error_codes import ErrorCode
from execution.store.errors import StoreError
from server.console.rendering import render_page
from server.endpoints.http_guard import HttpRefused, json_response
from server.machine import UlidGenerator

log = logging.getLogger("remit.console")


def with_error_page(app: ASGIApp, ids: UlidGenerator) -> ASGIApp:
    """Wrap the routes. The response has nothing of the error itself, whose text may hold stored values."""

    async def asgi_app(scope: Scope, receive: Receive, send: Send) -> None:
        has_started = False

        async def send_and_note(message: Message) -> None:
            nonlocal has_started
            has_started = True
            await send(message)

        try:
            await app(scope, receive, send_and_note)
        except HttpRefused, StoreError, ClientDisconnect:
            raise
        except Exception as error:
            if has_started:
                raise
            reference = ids.new("err")
            log.error("%s %s failed, reference %s", scope["method"], scope["path"], reference, exc_info=error)
            if scope["method"] == "GET":
                response = render_page("failure.html", None, 500, reference=reference)
            else:
                said = (
                    "Remit had an unexpected error. Reload the page to see whether your action was recorded. "
                    f"An administrator finds the cause in the console's log under {reference}."
                )
                response = json_response(500, {"error": ErrorCode.UNAVAILABLE, "say": said})
            await response(scope, receive, send)

    return asgi_app
