"""Opens connections, with TLS as the URL asks for it."""

import asyncio
import logging
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from functools import cached_property
from typing import Any, Final, cast

from asyncmy.connection import Connection
from asyncmy.constants import CLIENT, CR
from asyncmy.errors import MySQLError, OperationalError

from adapters.database.mysql.address import Address, parse_address
from adapters.database.mysql.certificates import ProbeFinished, fingerprint, probing, trusting
from adapters.database.settings import Settings
from remit import client_tls_context

_CONNECT_TIMEOUT_S: Final = 10
_COM_RESET_CONNECTION: Final = 0x1F

# The driver logs each of the server's warnings, and those quote the values of rows.
logging.getLogger("asyncmy").setLevel(logging.ERROR)


class _PromptlyClosed(ssl.SSLObject):
    """Closes without waiting for the server's reply, which a busy server delays and the driver does not await."""

    def unwrap(self) -> None:
        with suppress(ssl.SSLWantReadError):
            super().unwrap()


class Server:
    """A source of connections on which values are the server's own text."""

    def __init__(self, address: Address) -> None:
        self._address = address
        self._uses_tls = address.tls != "DISABLED"
        self._pinned = b""

    async def connect(self, user: str, password: str) -> Connection:
        """Log in. Raises the driver's errors."""
        if self._address.ssl_pin and not self._pinned:
            self._pinned = await self._fetch_pinned_certificate()
        async with _connect_timeout():
            return await self._negotiate(user, password)

    async def _fetch_pinned_certificate(self) -> bytes:
        """It is public, so this proves nothing. The handshake of the login is then checked against it."""
        pin = self._address.ssl_pin
        chain = await presented_chain(self._address, client_tls_context(verify=False))
        if not chain:
            raise _no_tls()
        pinned = next((each for each in chain if fingerprint(each) == pin), None)
        if pinned is None:
            problem = (
                f"The server's certificate is not from the pinned authority, but from ssl-pin={fingerprint(chain[-1])}"
            )
            raise OperationalError(CR.CR_SSL_CONNECTION_ERROR, problem)
        return pinned

    async def _negotiate(self, user: str, password: str) -> Connection:
        """The driver must be told about TLS before the server says whether it has any, so a wrong guess is repeated."""
        tried_tls = self._uses_tls
        connection = self._unopened(user, password)
        try:
            await connection.connect()
        except MySQLError:
            if not hasattr(connection, "server_capabilities") or self._choose_tls(connection) == tried_tls:
                raise
        else:
            if self._choose_tls(connection) == tried_tls:
                return connection
            connection.close()
        connection = self._unopened(user, password)
        await connection.connect()
        return connection

    def _choose_tls(self, greeted: Connection) -> bool:
        is_offered = bool(getattr(greeted, "server_capabilities", 0) & CLIENT.SSL)
        if self._address.tls == "PREFERRED":
            self._uses_tls = is_offered
        elif self._uses_tls and not is_offered:
            raise _no_tls()
        return self._uses_tls

    def _unopened(self, user: str, password: str) -> Connection:
        address = self._address
        return Connection(  # type: ignore[no-untyped-call]  # untyped stub
            host=address.host,
            port=address.port,
            unix_socket=address.socket or None,
            database=address.database,
            user=user,
            password=password.encode(errors="surrogateescape"),  # the driver would encode text as Latin-1
            ssl=self._tls_context if self._uses_tls else None,
            allow_public_key_retrieval=True,  # without TLS, MySQL 8 accepts a password only with its RSA key
            charset="utf8mb4",
            conv={},
            client_flag=CLIENT.FOUND_ROWS,
            autocommit=None,
            program_name="remit",
        )

    @cached_property
    def _tls_context(self) -> ssl.SSLContext:
        address = self._address
        check_hostname = address.tls == "VERIFY_IDENTITY"
        try:
            if address.ssl_pin:
                context = trusting(self._pinned, check_hostname=check_hostname)
            else:
                verify = bool(address.ssl_ca) or address.tls.startswith("VERIFY")
                context = client_tls_context(ca_file=address.ssl_ca, verify=verify, check_hostname=check_hostname)
            if address.ssl_cert:
                context.load_cert_chain(address.ssl_cert, address.ssl_key or None, password="")
        except OSError as error:
            files = ", ".join(filter(None, (address.ssl_ca, address.ssl_cert, address.ssl_key)))
            raise OperationalError(CR.CR_SSL_CONNECTION_ERROR, f"Cannot load {files}: {error.strerror}") from None
        context.sslobject_class = _PromptlyClosed
        return context


async def presented_chain(address: Address, context: ssl.SSLContext) -> list[bytes]:
    """Return the server's certificates, its own first, or none if it has no TLS. Raises the driver's errors."""
    chain: list[bytes] = []
    connection = Connection(  # type: ignore[no-untyped-call]  # untyped stub
        host=address.host,
        port=address.port,
        unix_socket=address.socket or None,
        user="remit",
        ssl=probing(context, chain),
    )
    try:
        async with _connect_timeout():
            await connection.connect()
    except MySQLError as error:
        has_no_tls = not getattr(connection, "server_capabilities", CLIENT.SSL) & CLIENT.SSL
        if not (has_no_tls or isinstance(error.__cause__, ProbeFinished)):
            raise
    return chain


@asynccontextmanager
async def _connect_timeout() -> AsyncIterator[None]:
    try:
        async with asyncio.timeout(_CONNECT_TIMEOUT_S):
            yield
    except TimeoutError:
        problem = f"The server did not respond within {_CONNECT_TIMEOUT_S} s"
        raise OperationalError(CR.CR_CONN_HOST_ERROR, problem) from None


def _no_tls() -> OperationalError:
    return OperationalError(CR.CR_SSL_CONNECTION_ERROR, "The URL requires TLS, but the server does not offer it")


def server_of(settings: Settings) -> Server:
    """Return the server that the settings name."""
    return Server(parse_address(settings.connection_url))


def login_of(settings: Settings, *, is_writer: bool) -> tuple[str, str]:
    """Return the name and the password of the reader or the writer."""
    name = settings.writer if is_writer else settings.reader
    password = settings.writer_password if is_writer else settings.reader_password
    return name + settings.login_suffix, password.get() if password else ""


def is_mariadb(connection: Connection) -> bool:
    """Return whether the server is MariaDB, whatever the URL's scheme says."""
    return "mariadb" in connection.get_server_info().lower()


async def send_reset(connection: Connection) -> None:
    """Have the server roll back and clear the session, without reading its response. The driver has no such method."""
    await cast("Any", connection)._execute_command(_COM_RESET_CONNECTION, b"")
