"""Reads a MySQL URL as providers and frameworks print it. No error repeats a part that could be a password."""

import os
import re
from dataclasses import dataclass, field, replace
from typing import Any, Final
from urllib.parse import unquote

from adapters.database.mysql.address import SSL_MODES, Address, parse_address
from adapters.database.setup.plan import SetupError
from adapters.database.setup.url import PASSWORD_PLACEHOLDER
from remit import ErrorCode

_NAMES: Final = {
    **dict.fromkeys(("user", "username"), "user"),
    **dict.fromkeys(("password", "passwd"), "password"),
    **dict.fromkeys(("socket", "unixsocket", "socketpath", "localsocket"), "socket"),
    **dict.fromkeys(("sslca", "sslrootcert", "serversslcert"), "ssl_ca"),
    "sslpin": "ssl_pin",
    "sslcert": "ssl_cert",
    "sslkey": "ssl_key",
    "loginhost": "login_host",
    "remitdatabase": "remit_database",
}
_ON: Final = ("true", "1", "yes")
_OFF: Final = ("false", "0", "no")
_MODE_WORDS: Final = {
    **dict.fromkeys((*_OFF, "disabled", "disable", "none"), "DISABLED"),
    **dict.fromkeys(("preferred", "prefer"), "PREFERRED"),
    **dict.fromkeys(("required", "require", "trust", "skipverify", "acceptinvalidcerts"), "REQUIRED"),
    "rejectunauthorizedfalse": "REQUIRED",
    "verifyca": "VERIFY_CA",
    **dict.fromkeys(("verifyidentity", "verifyfull", "strict", "rejectunauthorizedtrue"), "VERIFY_IDENTITY"),
}
# The parameters that take one of `_MODE_WORDS`, with the mode that `true` stands for.
_MODE_PARAMETERS: Final = {
    **dict.fromkeys(("sslmode", "usessl", "sslaccept"), "REQUIRED"),
    **dict.fromkeys(("ssl", "tls"), "VERIFY_IDENTITY"),
}
_MODE_FLAGS: Final = {
    **dict.fromkeys(("sslverifycert", "verifyservercertificate"), "VERIFY_CA"),
    **dict.fromkeys(("sslverifyidentity", "sslcheckhostname", "sslverifyservercert"), "VERIFY_IDENTITY"),
    "requiressl": "REQUIRED",
    "ssldisabled": "DISABLED",
}
# Remit sets these itself, or has no use for them.
_IGNORED: Final = re.compile(
    r"charset|(character)?encoding|(connection)?collation|useunicode|\w*timezone|loc|parsetime|\w*timeout|\w*pool\w*"
    r"|connectionlimit|(auto)?reconnect|serverversion|allowpublickeyretrieval|zerodatetimebehavior|\w*prepstmt\w*"
    r"|\w*statements|allowmultiqueries|trustservercertificate|interpolateparams|allownativepasswords"
    r"|(default)?characterset|connmaxage|connhealthchecks|uselegacydatetimecode|createdatabaseifnotexist|tinyint1isbit"
    r"|allowuservariables|convertzerodatetime|persistsecurityinfo|advisorylocks|reapingfrequency|maxallowedpacket"
    r"|connection(lifetime|reset)|keepalive|treattinyasboolean|allowzerodatetime|guidformat|oldguids|applicationname"
)
_FILES: Final = ("socket", "ssl_ca", "ssl_cert", "ssl_key")
_FIX: Final = "Use mysql://OWNER@HOST/DATABASE. Leave the password out, and type it at the prompt or set MYSQL_PWD."


@dataclass(frozen=True)
class OwnerLogin:
    """Where and as whom setup connects."""

    address: Address
    user: str
    password: str = field(repr=False)


def parse_owner_url(text: str, *, default_user: str = "") -> OwnerLogin:
    """Split a URL, whose password need not be escaped. Raises SetupError."""
    scheme = "mariadb" if text.lower().startswith("mariadb") else "mysql"
    start, *rest = re.split(r"\?(?=[\w-]+=)", text.partition("://")[2], maxsplit=1)
    login, _, place = start.rpartition("@")
    user, _, password = map(unquote, login.partition(":"))
    place = re.sub(r"^tcp\((.*?)\)", r"\1", place)  # the form of Go's driver
    try:
        address = parse_address(f"{scheme}://{place}")
    except ValueError as error:
        raise SetupError(ErrorCode.INVALID_URL, f"The URL{str(error).removeprefix('url')}.", _FIX) from None
    options: dict[str, Any] = _options("".join(rest), scheme)
    user = options.pop("user", user) or default_user
    password = options.pop("password", password)
    if not user:
        raise SetupError(ErrorCode.INVALID_URL, "The URL names no login.", _FIX)
    if not re.fullmatch(r"([\w:-]{1,63}(\.|$))+", address.host):
        raise SetupError(
            ErrorCode.INVALID_URL, "The URL must name one host.", f"{_FIX} For a socket, add ?socket=PATH."
        )
    if PASSWORD_PLACEHOLDER.fullmatch(password):
        password = ""
    if "ssl_pin" in options:
        options["ssl_pin"] = _plain(options["ssl_pin"])  # OpenSSL prints capitals and colons
    address = replace(address, **options)
    try:
        parse_address(address.url)
    except ValueError as error:
        raise SetupError(ErrorCode.INVALID_URL, f"The URL is not valid: {error}.", _FIX) from None
    return OwnerLogin(address, user, password)


def with_inherited_tls(given: Address, url: str) -> Address:
    """Add the TLS options of a stored URL, unless the new address names its own mode or a socket."""
    earlier = parse_address(url)
    if given.ssl_mode or given.ssl_pin or given.socket:
        return given
    if not given.ssl_cert:
        given = replace(given, ssl_cert=earlier.ssl_cert, ssl_key=earlier.ssl_key)
    if SSL_MODES.index(earlier.tls) <= SSL_MODES.index(given.tls):
        return given
    if given.ssl_ca:
        return replace(given, ssl_mode=earlier.ssl_mode)
    return replace(given, ssl_mode=earlier.ssl_mode, ssl_ca=earlier.ssl_ca, ssl_pin=earlier.ssl_pin)


def _options(query: str, scheme: str) -> dict[str, str]:
    """Return the login and the fields of `Address` that the parameters set. The strictest TLS mode wins."""
    options = {}
    modes = []
    for pair in filter(None, query.split("&")):
        key, _, value = map(unquote, pair.partition("="))
        name = _plain(key)
        word = _plain(value)
        if _NAMES.get(name) == "ssl_ca" and value == "system":
            modes.append("VERIFY_IDENTITY")
        elif name == "usessl" and word in _ON and scheme == "mariadb":  # unlike MySQL's, its Java driver then verifies
            modes.append("REQUIRED" if "trustservercertificate=true" in query.lower() else "VERIFY_IDENTITY")
        elif name in _NAMES:
            options[_NAMES[name]] = value
        elif name in _MODE_PARAMETERS and word in (*_ON, *_MODE_WORDS):
            modes.append(_MODE_WORDS.get(word, _MODE_PARAMETERS[name]))
        elif name in _MODE_FLAGS and word in _ON:
            modes.append(_MODE_FLAGS[name])
        elif not (_IGNORED.fullmatch(name) or (name in _MODE_FLAGS and word in _OFF)):
            raise _unknown_parameter(key, may_be_password="@" in query or "password" in options)
    if modes:
        options["ssl_mode"] = max(modes, key=SSL_MODES.index)
    if "sslcert=" in query and not options.keys() & {"ssl_key", "ssl_ca"}:  # Prisma's name for the server's authority
        options["ssl_ca"] = options.pop("ssl_cert", "")
    return options | {name: os.path.abspath(os.path.expanduser(options[name])) for name in _FILES if options.get(name)}


def _plain(text: str) -> str:
    return re.sub(r"[\W_]", "", text.lower())


def _unknown_parameter(key: str, *, may_be_password: bool) -> SetupError:
    if may_be_password:
        return SetupError(ErrorCode.INVALID_URL, "The URL has a parameter that Remit does not know.", _FIX)
    fix = f"Remove it. For TLS, use ssl-ca=FILE or ssl-mode with one of {', '.join(SSL_MODES)}."
    return SetupError(ErrorCode.INVALID_URL, f'Remit does not know the parameter "{key}", or its value.', fix)
