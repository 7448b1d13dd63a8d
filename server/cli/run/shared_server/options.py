"""Declares and parses --url, --listen and --slack."""

import getpass
import ipaddress
import re
import sys
from pathlib import Path
from typing import Annotated, Final

import typer

from _remit import files
from _remit.error_codes import ErrorCode
from server.exits import CommandFailed, ExitCode

UrlOption = Annotated[
    str | None,
    typer.Option(
        "--url",
        metavar="URL",
        help="Share this server with a team, at the HTTPS URL of your reverse proxy. The URL is saved.",
    ),
]
ListenOption = Annotated[
    str | None,
    typer.Option(
        "--listen",
        metavar="[IP:]PORT",
        help="The address to which your proxy forwards requests. It is saved. Default: 127.0.0.1:8780.",
    ),
]
SlackOption = Annotated[
    str | None,
    typer.Option(
        "--slack",
        metavar="FILE",
        help="Send alerts to the Slack webhook whose URL is in this file. Use - to paste the URL. It is saved.",
    ),
]

PORTS: Final = range(1, 65_536)
WEBHOOK_BYTES_MAX: Final = 4_096
_ORIGIN: Final = re.compile(r"https://(?P<host>([a-z0-9-]+\.)*[a-z][a-z0-9-]*)(:(?P<port>[0-9]{1,5}))?")


def parse_url(text: str) -> str:
    """Return the URL in the form in which browsers report an origin. Raises CommandFailed."""
    url = text.strip().rstrip("/").lower()
    example = "Write it like https://remit.example.org."
    if not url.startswith("https://"):
        raise _usage_error("--url must start with https://, because passkeys and tokens need TLS.", example)
    if set(url.removeprefix("https://")) & set("/?#@"):
        raise _usage_error("--url cannot have a path, a query or a login. Remit needs its own host name.", example)
    match = _ORIGIN.fullmatch(url)
    if match is None:
        raise _usage_error("--url needs a host name in ASCII. Passkeys do not work at an IP address.", example)
    port = int(match["port"] or 443)
    if port not in PORTS:
        raise _usage_error("The port in --url must be between 1 and 65535.", example)
    return f"https://{match['host']}:{port}".removesuffix(":443")


def parse_listen_address(text: str) -> tuple[str, int]:
    """Return the IP address and the port. A port alone listens on loopback. Raises CommandFailed."""
    host, colon, port = text.strip().rpartition(":")
    if not colon or host == "localhost":
        host = "127.0.0.1"
    invalid = _usage_error(
        "--listen is not an IP address and a port.", "Write it like 8780, 0.0.0.0:8780 or [::]:8780."
    )
    try:
        address = ipaddress.ip_address(host.removeprefix("[").removesuffix("]"))
        number = int(port)
    except ValueError:
        raise invalid from None
    if number not in PORTS:
        raise invalid
    return str(address), number


def read_webhook_url(source: str) -> str:
    """Read the URL from a file, or for `-` from the terminal or stdin. Raises CommandFailed, without the URL."""
    from server.configuration.urls import is_safe_url

    if "://" in source or source.startswith("hooks.slack.com"):
        problem = "The webhook URL is a secret, and other accounts can read the command line of a running server."
        raise _usage_error(problem, "Use `--slack -` and paste it, or name a file that contains it.")
    url = _read_source(source).strip("\ufeff \t\r\n")
    if not is_safe_url(url):
        fix = "Create an incoming webhook in Slack. Its URL starts with https://hooks.slack.com/."
        raise _usage_error("--slack did not get the HTTPS URL of a webhook.", fix)
    return url


def _read_source(source: str) -> str:
    try:
        if source != "-":
            return files.read_text(Path(source).expanduser(), bytes_max=WEBHOOK_BYTES_MAX)
        if sys.stdin.isatty():
            return getpass.getpass("Slack webhook URL (hidden): ")
        return sys.stdin.readline(WEBHOOK_BYTES_MAX)
    except EOFError, UnicodeDecodeError:
        return ""


def _usage_error(problem: str, fix: str) -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)
