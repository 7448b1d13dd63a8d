"""Sends requests to one API server."""

import math
import ssl
import tempfile
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final
from urllib.parse import urlencode

from adapters.kubernetes.connection.client_credentials import WRAP_AGAIN, Credentials, Identity, login_failure
from adapters.kubernetes.objects.passwords import mask_error
from adapters.kubernetes.settings import Settings, authority_pem
from remit import (
    Bounds,
    ErrorCode,
    HttpSystem,
    NetworkSettings,
    NoReply,
    Proxy,
    Refused,
    Rejected,
    Reply,
    Unavailable,
    Unsent,
    client_tls_context,
    format_size,
)

Response = Reply
RESPONSE_BYTES_MAX: Final = 16 * 1024 * 1024
READ_S: Final = 35.0
"""Admission webhooks may take 30 seconds, also in a dry run."""
WRITE_S: Final = 45.0
PARALLEL_READS_MAX: Final = 48
_READ_CONNECTIONS_MAX: Final = PARALLEL_READS_MAX + 8
"""A preview that lists every kind leaves room for other reads."""
_JSON: Final = "application/json"
_CHECK_NETWORK: Final = (
    "Remit keeps trying. Check the network or VPN. If the cluster has moved, run `remit wrap NAME --kubernetes` again."
)
_FAILURES: Final = {
    "certificate_invalid": "its certificate is not valid for this address and certificate authority",
    "connect_failed": "the connection failed",
    "connect_timeout": "the connection timed out",
    "connection_lost": "the connection was lost",
    "no_answer_in_time": "it did not respond in time",
    "proxy_login_refused": "the proxy refused the login",
    "proxy_refused": "the proxy refused the connection",
    "proxy_unreachable": "the proxy is unreachable",
}


class OutcomeUnknown(Exception):
    """A write was sent, and no complete response arrived."""


class KubeClient:
    """A client that makes no connection and runs no credential plugin before its first request."""

    def __init__(self, settings: Settings, *, show_plugin_errors: bool = False) -> None:
        self.settings = settings
        self._credentials = Credentials(settings, show_plugin_errors=show_plugin_errors)
        self._system: HttpSystem | None = None
        self._route = ("", "")

    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        body: bytes | None = None,
        content_type: str = _JSON,
        accept: str = _JSON,
        is_write: bool = False,
        unless_etag: str = "",
    ) -> Response:
        """Send a request to `path`, which is already quoted. Return the response, whatever its status except 401.

        A write is sent at most once, on a connection of its own.

        Raises:
            Unavailable: A read failed, a write was certainly not sent, or the credential was refused.
            Rejected: The response to a read is too large.
            OutcomeUnknown: A write may or may not have been applied.
        """
        if {".", ".."} & set(path.split("/")):  # the URL would be normalized into the path of another object
            raise Rejected("invalid_name", 'A name cannot be "." or "..".')
        target = f"{path}?{urlencode(query)}" if query else path
        headers = {"Accept": accept} | ({"Content-Type": content_type} if body else {})
        if unless_etag:
            headers["If-None-Match"] = unless_etag
        send = self._write if is_write else self._read
        identity = await self._credentials.current()
        response = await send(identity, method, target, body or b"", headers)
        if response.status == 401 and self._credentials.forget(identity):
            if is_write:
                raise Unavailable(message=f"{self.settings.server} refused the credential, so Remit gets a new one.")
            response = await send(await self._credentials.current(), method, target, body or b"", headers)
        if response.status == 401:
            raise self._credentials.record_refusal()
        self._credentials.record_acceptance()
        if response.status >= 400 and self.settings.mask_credentials:  # an error can quote the stored object
            return replace(response, body=mask_error(response.body))
        return response

    async def connect_for_write(self) -> None:
        """Open the connection of the next write now."""
        system, _ = await self._authenticated(await self._credentials.current())
        await system.open_ahead()

    async def aclose(self) -> None:
        if self._system is not None:
            await self._system.aclose()

    async def _read(
        self, identity: Identity, method: str, target: str, body: bytes, headers: dict[str, str]
    ) -> Response:
        system, authorization = await self._authenticated(identity)
        reply = await system.read(method, target, body, headers | authorization)
        if isinstance(reply, Reply):
            return reply
        if reply.code == ErrorCode.ANSWER_TOO_LARGE:
            raise Rejected(
                ErrorCode.TOO_LARGE, f"The response exceeds {format_size(RESPONSE_BYTES_MAX)}. Ask for less."
            )
        raise self._unreachable(reply.code)

    async def _write(
        self, identity: Identity, method: str, target: str, body: bytes, headers: dict[str, str]
    ) -> Response:
        system, authorization = await self._authenticated(identity)
        planned = system.plan(method, target, body, headers=headers | authorization)
        connection = await system.open()
        if isinstance(connection, Unsent | Refused):
            raise self._unreachable(connection.code)
        try:
            if connection.closed_by_peer:
                raise self._unreachable(ErrorCode.CONNECTION_LOST)
            connection.abortive()  # so that the kernel does not deliver an abandoned request later
            reply = await system.exchange(planned, connection, lambda: None, WRITE_S, math.inf)
            if isinstance(reply, NoReply):
                raise OutcomeUnknown(reply.code)
            connection.graceful()
            return reply
        finally:
            await connection.release()

    async def _authenticated(self, identity: Identity) -> tuple[HttpSystem, dict[str, str]]:
        system = self._system
        route = (identity.certificate, self.settings.proxy.get() if self.settings.proxy else "")
        if system is None or route != self._route:
            previous = system
            system = self._system = _http_system(self.settings, *route)
            self._route = route
            if previous is not None:
                await previous.aclose()
        return system, {"Authorization": f"Bearer {identity.token}"} if identity.token else {}

    def _unreachable(self, code: str) -> Unavailable:
        cause = f"Cannot reach {self.settings.server}: {_FAILURES.get(code, code)}."
        if code == ErrorCode.CERTIFICATE_INVALID:
            return Unavailable(condition="changed", cause=cause, fix=WRAP_AGAIN)
        if code == ErrorCode.PROXY_LOGIN_REFUSED:
            return login_failure(cause, WRAP_AGAIN)
        if code == ErrorCode.NO_ANSWER_IN_TIME:
            return Unavailable(cause=cause)
        return Unavailable(condition="unreachable", cause=cause, fix=_CHECK_NETWORK)


def _http_system(settings: Settings, certificate: str, proxy: str) -> HttpSystem:
    try:
        network = NetworkSettings(proxy=Proxy.parse(proxy), no_proxy=()) if proxy else NetworkSettings()
    except ValueError as error:
        raise Unavailable(message=f"Cannot reach {settings.server}: {error}.") from None
    return HttpSystem(
        settings.server,
        bounds=Bounds(),
        headers={},
        read_s=READ_S,
        body_bytes_max=RESPONSE_BYTES_MAX,
        network=network,
        tls=_tls_context(settings, certificate),
        tls_name=settings.tls_server_name,
        reads_max=_READ_CONNECTIONS_MAX,
    )


def _tls_context(settings: Settings, certificate: str) -> ssl.SSLContext:
    authority = authority_pem(settings.certificate_authority_data)
    context = client_tls_context(ca_pem=authority, verify=not settings.insecure_skip_tls_verify)
    if certificate:
        with tempfile.TemporaryDirectory() as private:  # ssl loads keys only from files
            file = Path(private, "client.pem")
            file.write_text(certificate, encoding="utf-8")
            try:
                context.load_cert_chain(file, password="")
            except ssl.SSLError:
                raise login_failure("The client certificate or its key is missing or invalid.", WRAP_AGAIN) from None
    return context
