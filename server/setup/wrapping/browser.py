"""Sends the operator to an authorization page, and receives the browser's redirect on loopback or from the terminal."""

import asyncio
import hmac
import sys
import threading
import webbrowser
from contextlib import closing, suppress
from typing import Final
from urllib.parse import parse_qsl

from mcp.client.auth import OAuthFlowError
from mcp.shared.auth import AuthorizationCodeResult

from _remit.platform import POSIX
from adapters.upstream.mcp_http import require_https
from server.configuration.loader import environment_variable

_REQUEST_S: Final = 10.0


class BrowserSignIn:
    """The redirect and callback handlers of one OAuth flow."""

    def __init__(self) -> None:
        self._state = ""
        self._redirect: asyncio.Future[dict[str, str]] = asyncio.get_running_loop().create_future()

    async def open(self, url: str) -> None:
        require_https(url)
        self._state = _query_parameters(url)["state"]
        self.show(url, "Open this page and sign in with the account that Remit should use:")

    def show(self, url: str, instruction: str) -> None:
        """Print the URL, and open it if this computer has a browser."""
        sys.stderr.write(f"{instruction}\n\n{url}\n\n")
        has_display = any(map(environment_variable, ("BROWSER", "DISPLAY", "WAYLAND_DISPLAY")))
        if has_display or sys.platform in ("darwin", "win32"):
            threading.Thread(target=webbrowser.open, args=(url,), daemon=True).start()

    async def result(self) -> AuthorizationCodeResult:
        loop = asyncio.get_running_loop()
        interactive = POSIX and sys.stdin.isatty()  # Windows' event loop cannot watch a terminal
        if interactive:
            sys.stderr.write("A browser on another computer ends at a page that does not load. Paste its URL:\n")
            loop.add_reader(sys.stdin, self._read_pasted_redirect_url)
        try:
            query = await self._redirect
        finally:
            if interactive:
                loop.remove_reader(sys.stdin)
        if "error" in query:
            raise OAuthFlowError(f"{query['error']} {query.get('error_description', '')}".strip())
        return AuthorizationCodeResult(code=query["code"], state=query["state"], iss=query.get("iss"))

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Respond to one request. Any other than the expected redirect is refused and does not end the wait."""
        # A browser's unused connection is cancelled when the sign-in ends, which asyncio would print as a failure.
        with closing(writer), suppress(OSError, EOFError, asyncio.LimitOverrunError, asyncio.CancelledError):
            head = await asyncio.wait_for(reader.readuntil(b"\r\n\r\n"), _REQUEST_S)
            accepted = self._accept_redirect_url(head.decode("latin-1").partition(" ")[2].partition(" ")[0])
            status, text = ("200 OK", "Return to the terminal.") if accepted else ("404 Not Found", "Not found.")
            writer.write(f"HTTP/1.0 {status}\r\nContent-Type: text/plain\r\n\r\n{text}\n".encode())

    def _read_pasted_redirect_url(self) -> None:
        if not (pasted := sys.stdin.readline()):
            asyncio.get_running_loop().remove_reader(sys.stdin)
        elif not self._accept_redirect_url(pasted.strip()):
            sys.stderr.write("That is not the result of this sign-in. Paste the URL that contains code=:\n")

    def _accept_redirect_url(self, url: str) -> bool:
        query = _query_parameters(url)
        is_ours = self._state and hmac.compare_digest(query.get("state", "").encode(), self._state.encode())
        if not is_ours or not query.keys() & {"code", "error"} or self._redirect.done():
            return False
        self._redirect.set_result(query)
        return True


def _query_parameters(url: str) -> dict[str, str]:
    return dict(parse_qsl(url.partition("?")[2].partition("#")[0]))
