"""`remit join`: connects an MCP client on a person's computer to a shared server. It needs no home."""

import asyncio
import hashlib
import re
import shlex
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final
from urllib.parse import urlsplit

import typer

from _remit.error_codes import ErrorCode
from _remit.platform import POSIX
from server.cli.options import JsonOption
from server.cli.output import Output
from server.exits import CommandFailed, ExitCode
from server.setup.clients.config import format_configuration, stdio_configuration
from server.setup.clients.profiles import McpHost

if TYPE_CHECKING:
    from adapters.http.network import NetworkSettings

_CONSOLE_PAGE: Final = re.compile(r"/(login|queue|history|people|passkeys|(approvals|commands)/cmd_\w+)")
"""Pages whose address someone may copy from the browser as the server's URL."""


def register(app: typer.Typer) -> None:
    app.command("join")(join)


def join(
    link: Annotated[str, typer.Argument(help="Your invitation link or, once you can log in, the server's URL.")],
    host: Annotated[McpHost, typer.Option("--for", help="The MCP client to connect.", metavar="CLIENT")],
    install: Annotated[bool, typer.Option(help="Add Remit to the client's configuration, or print the entry.")] = True,
    install_in: Annotated[
        Path | None, typer.Option(help="Write the entry to this file, such as a project's .mcp.json.")
    ] = None,
    ca: Annotated[Path | None, typer.Option(help="Certificate of the server's private authority (PEM).")] = None,
    proxy: Annotated[
        str | None, typer.Option(envvar="REMIT_PROXY", help="HTTP proxy, e.g. http://user:password@proxy:3128.")
    ] = None,
    as_json: JsonOption = False,
) -> None:
    """Connect your MCP client to your team's server.

    You sign in through the browser. The client then renews its own tokens for 90 days.
    """
    from _remit.urls import origin_of
    from server.configuration.loader import own_command, state_folder
    from server.endpoints.connect.joined import JoinedSignIn
    from server.setup.clients import files as client_files
    from server.setup.wrapping.join import is_invitation_refused, sign_in_to_remit

    if install_in and not install:
        raise CommandFailed(
            ErrorCode.USAGE, "--install-in and --no-install cannot be combined.", "Remove one.", ExitCode.USAGE
        )
    url, invitation = _parse_link(link)
    network = _network_settings(ca, proxy)
    target = (install_in or client_files.config_file_of(host)) if install else None
    stored = JoinedSignIn(_sign_in_file(url, host), url, network)
    trust = ("--ca", network.ca_file) if network.ca_file else ()
    again = ["remit", "join", url.removesuffix("/mcp"), "--for", host.value, *trust]
    if invitation and asyncio.run(is_invitation_refused(url, invitation, network)):
        fix = (
            "If you created your passkey with it, wait until your code is confirmed, then run this command with "
            f"{origin_of(url)} in place of the link. Otherwise, ask your administrator for a new invitation."
        )
        message = "This invitation was already used, has expired or was not copied completely."
        raise CommandFailed(ErrorCode.INVITATION_EXPIRED, message, fix, ExitCode.AUTH)
    if install_in or not install:
        again.append("--no-install")  # the entry stays the same

    signed_in = asyncio.run(sign_in_to_remit(url, invitation, host.value, network))
    agent = _agent_of(signed_in.access_token)
    quote = shlex.join if POSIX else subprocess.list2cmdline
    options = {"command": quote(again), "proxy": proxy or "", "ca": network.ca_file or ""}
    asyncio.run(stored.replace(signed_in.model_copy(update={"options": options})))

    connect = (*own_command(), "connect", url, "--sign-in", str(stored.file), *trust, "--brief")
    entry = stdio_configuration(host, connect)
    by_hand = f"Add this to the client's configuration, unless it is there:\n{format_configuration(host, entry)}"
    try:
        installed = client_files.install(host, entry, target, state_folder() / "remit") if target else None
    except CommandFailed as error:
        error.fix = f"You are signed in, but the file was not changed. {by_hand}"
        raise
    if as_json:
        files = {"sign_in_file": stored.file, "installed": installed and installed.file}
        Output(as_json).show({"url": url, "agent": agent, "configuration": entry, **files})
        return
    print(f"Signed in. Your agent is {agent}, and its proposals appear at {origin_of(url)}")
    print(installed.summary() if installed else by_hand)


def _parse_link(link: str) -> tuple[str, str]:
    """Return the MCP endpoint, and the invitation's secret if there is one."""
    from server.configuration.urls import is_safe_url

    address, _, secret = link.strip().partition("#")
    if "://" not in address:
        address = f"https://{address}"
    if not is_safe_url(address):
        fix = "Pass your invitation link, or the server's URL, such as https://remit.example.org."
        raise CommandFailed(
            ErrorCode.USAGE, "The URL must use HTTPS, without a query or password.", fix, ExitCode.USAGE
        )
    parts = urlsplit(address)
    origin = f"{parts.scheme}://{parts.netloc.lower().removesuffix(':443')}"
    path = parts.path.rstrip("/")
    if _CONSOLE_PAGE.fullmatch(path):
        return f"{origin}/mcp", ""
    if path != "/join":
        return origin + (path or "/mcp"), ""
    if not re.fullmatch(r"[\w-]+", secret, re.ASCII):
        fix = "Copy the whole link, including the part after #, and put it in quotes."
        raise CommandFailed(ErrorCode.USAGE, "The invitation link is incomplete.", fix, ExitCode.USAGE)
    return f"{origin}/mcp", secret


def _network_settings(ca: Path | None, proxy: str | None) -> NetworkSettings:
    from adapters.http.network import NetworkSettings, Proxy, tls_context

    ca_file = str(ca.expanduser().absolute()) if ca else None
    try:
        tls_context(also=ca_file)
        return NetworkSettings(ca_file=ca_file, proxy=Proxy.parse(proxy) if proxy else None)
    except OSError:
        problem, fix = f"Cannot read a certificate from {ca_file}.", "Pass a PEM file to --ca."
    except ValueError:
        problem, fix = "The proxy URL is invalid.", "Use --proxy http://HOST:PORT."
    raise CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)


def _sign_in_file(url: str, host: McpHost) -> Path:
    """Return the file for this server and client, after creating its folder."""
    from server.configuration.loader import state_folder
    from server.configuration.sign_in_files import SIGN_INS_FOLDER

    folder = state_folder() / SIGN_INS_FOLDER
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    return folder / f"{host.value}-{hashlib.sha256(url.encode()).hexdigest()[:12]}.json"


def _agent_of(token: str) -> str:
    """Read the agent's name for display. Only the gateway verifies tokens."""
    import jwt

    from execution.text.invisible_chars import escape_invisible

    try:
        subject = jwt.decode(token, options={"verify_signature": False})["sub"]
    except jwt.InvalidTokenError, KeyError:
        raise CommandFailed(ErrorCode.NOT_AUTHENTICATED, "That server is not Remit.", "Check the URL.") from None
    return escape_invisible(str(subject).removeprefix("agent:"))
