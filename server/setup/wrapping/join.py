"""Signs a person's computer in to a shared Remit server, with the MCP SDK's OAuth client."""

import asyncio
import hashlib
import logging
from contextlib import aclosing
from typing import Final
from urllib.parse import quote

from mcp.client.auth import OAuthFlowError

from _remit.error_codes import ErrorCode
from _remit.urls import origin_of
from adapters.http.addresses import path_and_query
from adapters.http.network import NetworkSettings, is_certificate_error
from adapters.http.responses import NoReply, UnreadableResponse, parse_object
from adapters.http.system import HttpSystem
from adapters.upstream.sign_ins import SignIn
from capabilities import base64url
from execution.core.quiescence import Bounds
from server.exits import CommandFailed, ExitCode
from server.setup.wrapping.browser import BrowserSignIn
from server.setup.wrapping.sign_in import run_sign_in_flow

WAIT_S: Final = 86_400
"""A new person waits for the administrator to confirm their passkey."""


class _JoinBrowser(BrowserSignIn):
    """Opens the sign-in, by way of the invitation's page if there is an invitation."""

    def __init__(self, origin: str, invitation: str) -> None:
        super().__init__()
        self._origin = origin
        self._invitation = invitation
        self.has_opened = False

    def show(self, url: str, instruction: str) -> None:
        self.has_opened = True
        instruction = "Open this page, log in and connect your agent:"
        if self._invitation:
            url = f"{self._origin}/join?to={quote(path_and_query(url), safe='')}#{self._invitation}"
            instruction = (
                "Open this page and create a passkey. Send its code to the person who invited you.\n"
                "Leave this command running until they have confirmed it and you have connected your agent:"
            )
        super().show(url, instruction)


async def is_invitation_refused(url: str, invitation: str, network: NetworkSettings) -> bool:
    """Ask the server as the invitation's page does, without sending the secret. The sign-in reports other failures."""
    origin = origin_of(url)
    invitation_id = base64url.encode(hashlib.sha256(invitation.encode()).digest())
    headers = {"Origin": origin, "Sec-Fetch-Site": "same-origin", "Content-Type": "application/x-www-form-urlencoded"}
    async with aclosing(HttpSystem(origin, bounds=Bounds(), headers={}, network=network)) as console:
        reply = await console.read("POST", "/join", f"invitation={invitation_id}".encode(), headers)
    if isinstance(reply, NoReply):
        return False
    try:
        return parse_object(reply.body).get("error") == ErrorCode.INVITATION_EXPIRED
    except UnreadableResponse:
        return False


async def sign_in_to_remit(url: str, invitation: str, client_name: str, network: NetworkSettings) -> SignIn:
    """Run the flow for the MCP endpoint at `url`. `invitation` is a link's secret, or empty. Raises CommandFailed."""
    logging.getLogger("mcp.client.auth").setLevel(logging.CRITICAL)  # its tracebacks can quote a token response
    browser = _JoinBrowser(origin_of(url), invitation)
    try:
        async with asyncio.timeout(WAIT_S):
            return await run_sign_in_flow(url, network, None, None, {}, browser=browser, client_name=client_name)
    except (OAuthFlowError, OSError, ValueError) as error:
        cause, fix = _explain(error, origin_of(url), has_opened=browser.has_opened)
        raise CommandFailed(ErrorCode.NOT_AUTHENTICATED, f"The sign-in failed: {cause}.", fix, ExitCode.AUTH) from None


def _explain(error: Exception, origin: str, *, has_opened: bool) -> tuple[str, str]:
    """Return the cause and the advice. The error's own text can contain a token."""
    again = "Run the command again."
    if isinstance(error, TimeoutError):
        return "it was not completed within a day", again
    if is_certificate_error(error):
        return f"the certificate of {origin} is not trusted", "If a private authority issued it, add --ca FILE."
    if isinstance(error, OSError):
        return f"{origin} did not respond", "Check the URL and your network. If you need a proxy, add --proxy URL."
    if not has_opened:
        fix = f"Check the URL, and ask the administrator whether `remit up --url {origin}` is running."
        return f"{origin} did not respond like a shared Remit server", fix
    if str(error).startswith("access_denied"):
        return "it was cancelled in the browser", again
    return "the server issued no token", f"{again} If that fails too, the server's log has the reason."
