"""The sign-in that `remit join` saves on a person's computer, from which `remit connect` renews its tokens."""

from contextlib import suppress
from pathlib import Path
from urllib.parse import urlencode

from _remit.error_codes import ErrorCode
from _remit.urls import origin_of
from adapters.http.network import DIRECT, NetworkSettings, Proxy
from adapters.http.system import HttpSystem
from adapters.http.unjournaled import send_unjournaled
from adapters.upstream.calls import SIGN_IN_NEEDED
from adapters.upstream.sign_ins import SignIn, StoredSignIn
from capabilities.errors import KeyFileError
from execution.core.outcomes import Landed, Receipt
from execution.core.quiescence import Bounds
from server.gateway.errors import GatewayRefused, standard_refusal


class JoinedSignIn(StoredSignIn):
    """One client's sign-in to a shared server. Any number of processes can use its file at the same time."""

    _how_to_repair = "Run `remit join` again."

    def __init__(self, file: Path, url: str, network: NetworkSettings) -> None:
        super().__init__(file.parent, "", url, network)
        self.file = file

    def read(self) -> SignIn:
        """Raises KeyFileError or ValueError, also if the tokens are for another server."""
        stored = super().read()
        if stored.url != self.url:
            raise ValueError("the sign-in is for another server")
        return stored

    def saved(self) -> SignIn | None:
        """Return the file's content, or None if it cannot be used."""
        with suppress(KeyFileError, ValueError):
            return self.read()
        return None

    async def token(self, *, instead_of: str | None = None) -> str:
        """Return a current access token. `instead_of` is one that the gateway refused. Raises GatewayRefused."""
        if instead_of == self._current:
            self.discard()
        found = await self.get()
        if isinstance(found, str):
            return found
        if found.code == SIGN_IN_NEEDED:
            raise self.ended_error()
        fix = (
            "The Remit server could not be reached to renew the token, so nothing was sent. The user is still signed "
            "in. Retry later, or ask them to check their network and the server's certificate."
        )
        raise GatewayRefused(standard_refusal(ErrorCode.GATEWAY_UNREACHABLE, fix=fix))

    def ended_error(self) -> GatewayRefused:
        """Return the refusal that tells the agent how its user signs in again."""
        stored = self.saved()
        command = (stored and stored.options.get("command")) or f"remit join {origin_of(self.url)} --for CLIENT"
        fix = (
            f"This computer is no longer signed in to Remit, so the call did nothing. Ask the user to run `{command}` "
            "in a terminal, then retry. If they cannot sign in, they must ask Remit's administrator for access."
        )
        return GatewayRefused(standard_refusal(ErrorCode.SIGN_IN_NEEDED, fix=fix))

    async def replace(self, sign_in: SignIn) -> None:
        """Save a new sign-in, and ask the server to end the previous one. Raises KeyFileError or OSError."""
        previous = self.saved()
        await self.save(sign_in)
        if previous is None:
            return
        issuer = HttpSystem(origin_of(previous.token_url), bounds=Bounds(), headers={}, network=self._network)
        request = issuer.write(
            "POST",
            "/revoke",
            urlencode({**previous.form, "token": previous.refresh_token}).encode(),
            judge=lambda reply: Landed(receipt=Receipt(resource_id="revocation")),
            content_type="application/x-www-form-urlencoded",
        )
        await send_unjournaled(request)

    def _write_sign_in_file(self, sign_in: SignIn) -> None:
        """Keep a refused refresh token. It works again once a revocation is lifted or a membership is restored."""
        if sign_in.refresh_token:
            super()._write_sign_in_file(sign_in)


def open_sign_in(file: Path, url: str, ca: Path | None, proxy: Proxy | None) -> tuple[JoinedSignIn, Proxy | None]:
    """Return the sign-in and its proxy. The proxy of `remit join` is in the file, because it can have a password."""
    stored = JoinedSignIn(file, url, DIRECT).saved()
    if proxy is None and stored and stored.options.get("proxy"):
        proxy = Proxy.parse(stored.options["proxy"])
    return JoinedSignIn(file, url, NetworkSettings(proxy=proxy, ca_file=str(ca) if ca else None)), proxy
