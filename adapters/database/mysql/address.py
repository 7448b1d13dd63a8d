"""The URL of a MySQL or MariaDB database, as remit.toml stores it."""

import re
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Final
from urllib.parse import parse_qsl, quote, unquote, urlencode, urlsplit

from adapters.database.connection.hosts import is_local_host

DEFAULT_PORT: Final = 3306
SSL_MODES: Final = ("DISABLED", "PREFERRED", "REQUIRED", "VERIFY_CA", "VERIFY_IDENTITY")
_OPTIONS: Final = ("socket", "ssl-mode", "ssl-ca", "ssl-pin", "ssl-cert", "ssl-key", "login-host", "remit-database")


@dataclass(frozen=True, kw_only=True)
class Address:
    """A server and one of its databases. The TLS options mean what they mean to the `mysql` client.

    Attributes:
        ssl_pin: In place of `ssl_ca`, the SHA-256 of the authority among the certificates that the server presents.
        login_host: The host part of the reader's and the writer's accounts, if it is not `%`.
        remit_database: The database with the catalog procedure and the masking views. If empty, it is `database`.
    """

    scheme: str
    host: str
    port: int
    database: str
    socket: str = ""
    ssl_mode: str = ""
    ssl_ca: str = ""
    ssl_pin: str = ""
    ssl_cert: str = ""
    ssl_key: str = ""
    login_host: str = ""
    remit_database: str = ""

    @property
    def url(self) -> str:
        """The text from which `parse_address` makes this address."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        port = "" if self.port == DEFAULT_PORT else f":{self.port}"
        options = {name: value for name in _OPTIONS if (value := getattr(self, name.replace("-", "_")))}
        query = urlencode(options, quote_via=quote, safe="/")
        return f"{self.scheme}://{host}{port}/{quote(self.database, safe='')}?{query}".removesuffix("?")

    @property
    def tls(self) -> str:
        """The one of `SSL_MODES` that applies."""
        if self.ssl_mode:
            return self.ssl_mode
        if self.ssl_ca or self.ssl_pin:
            return "VERIFY_CA"
        return "DISABLED" if self.socket else "PREFERRED"

    @property
    def is_remote_without_mode(self) -> bool:
        """Whether the connection leaves this machine, and the URL does not say how to protect it."""
        return not (self.ssl_mode or self.ssl_ca or self.ssl_pin or self.socket or is_local_host(self.host))

    @property
    def is_remote_and_only_encrypted(self) -> bool:
        """Whether the URL has `ssl-mode=REQUIRED`, as providers print it, and no other choice about the server."""
        return self.ssl_mode == "REQUIRED" and replace(self, ssl_mode="").is_remote_without_mode


@lru_cache
def parse_address(url: str) -> Address:
    """Read a stored URL. Raises ValueError, with a message that repeats nothing of it."""
    try:
        parts = urlsplit(url)
        port = parts.port or DEFAULT_PORT
    except ValueError:
        raise ValueError("url has an invalid host or port") from None
    options = dict(parse_qsl(parts.query))
    database = unquote(parts.path.removeprefix("/"))
    if not database:
        raise ValueError("url names no database")
    if not set(options) <= set(_OPTIONS):
        raise ValueError(f"url may only have the parameters {', '.join(_OPTIONS)}")
    if options.get("ssl-mode", "PREFERRED") not in SSL_MODES:
        raise ValueError(f"ssl-mode must be one of {', '.join(SSL_MODES)}")
    if pin := options.get("ssl-pin"):
        if not re.fullmatch(r"[0-9a-f]{64}", pin):
            raise ValueError("ssl-pin must be a SHA-256 fingerprint of 64 hexadecimal digits")
        if "ssl-ca" in options or not options.get("ssl-mode", "VERIFY_CA").startswith("VERIFY"):
            raise ValueError("ssl-pin replaces ssl-ca, and needs the ssl-mode VERIFY_CA or VERIFY_IDENTITY")
    fields = {name.replace("-", "_"): value for name, value in options.items()}
    return Address(scheme=parts.scheme, host=parts.hostname or "localhost", port=port, database=database, **fields)
