"""Long-running commands: `remit serve`, `connect`, `worker`, `issuer`, `console` and `sandbox`."""

import asyncio
import errno
import os
import shlex
import socket
import sys
from logging import getLogger
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from _remit.error_codes import ErrorCode
from server.cli.options import HomeOption, JsonOption, OperatorOption
from server.cli.output import Output
from server.cli.version import installed_version
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.configuration.loader import Config
    from server.endpoints.connect.stdio_proxy import RenewingTokens
    from server.endpoints.mcp_stdio import ProtocolStreams

"""A bot has no token file, and no tool list can be saved next to this path."""
TokenFile = Annotated[
    Path | None,
    typer.Option("--token-file", help="Agent token file, reread on every call (default: REMIT_TOKEN_FILE)."),
]


def register(app: typer.Typer) -> None:
    app.command("serve")(serve)
    app.command("connect")(connect)
    app.command("worker")(worker)
    app.command("issuer")(issuer)
    app.command("console")(console)
    app.command("login")(login)
    app.command("sandbox")(sandbox)


def serve(
    home: HomeOption = None,
    no_worker: Annotated[
        bool, typer.Option("--no-worker", help="Run only the gateway. Start `remit worker` separately.")
    ] = False,
    http: Annotated[
        bool | None,
        typer.Option(
            "--http/--stdio", help="MCP transport (default: HTTP if [http] enabled is true, otherwise stdio)."
        ),
    ] = None,
    host: Annotated[str | None, typer.Option("--host", help="Address to listen on (default: [http] host).")] = None,
    port: Annotated[
        int | None, typer.Option("--port", min=0, max=65535, help="Port to listen on (default: [http] port).")
    ] = None,
    token_file: TokenFile = None,
    as_json: JsonOption = False,
) -> None:
    """Run the MCP gateway and a worker."""
    from server.configuration.loader import load_config
    from server.hosting.processes.processes import GRACE_EMBEDDED_S, http_transport, run_gateway, stdio_transport
    from server.observability.logs import start_logging

    config = load_config(home, token_file=token_file, http_host=host, http_port=port)
    section = config.settings.http
    if http is None:
        http = section.enabled
    if not http and (host, port) != (None, None):
        raise CommandFailed(
            ErrorCode.USAGE, "--host and --port require the HTTP transport.", "Add --http.", ExitCode.USAGE
        )
    if http and token_file is not None:
        fix = "Remove --token-file. Over HTTP, each request carries its own token."
        raise CommandFailed(ErrorCode.USAGE, "--token-file requires the stdio transport.", fix, ExitCode.USAGE)
    endpoint: socket.socket | ProtocolStreams
    metrics: socket.socket | None = None
    if http:
        figures = config.settings.metrics
        metrics = bind_listener(figures.host, figures.port, "[metrics] port in remit.toml") if figures.enabled else None
        endpoint = listener = bind_listener(section.host, section.port, "--port")
        front = http_transport(listener, installed_version(), with_worker=not no_worker, metrics=metrics)
        if sys.stdout.isatty() and not as_json:
            _print_next_steps(config, listener.getsockname()[1])
    else:
        from server.endpoints.mcp_stdio import take_protocol_streams

        if sys.stdin.isatty():
            Output(as_json).note("Waiting for MCP messages on stdin. To serve over HTTP, run `remit serve --http`.")
        endpoint = take_protocol_streams()
        front = stdio_transport(endpoint, installed_version())
    formatter = start_logging(config.log_level)
    grace_s = config.settings.engine.drain_s if http else GRACE_EMBEDDED_S  # MCP hosts kill a slow stdio server
    asyncio.run(
        run_gateway(
            config, front, formatter, with_worker=not no_worker, grace_s=grace_s, endpoint=endpoint, metrics=metrics
        )
    )


def _print_next_steps(config: Config, port: int) -> None:
    """Print the URLs and next commands for a terminal. Log collectors expect only JSON, so they do not get this."""
    http, web = config.settings.http.model_copy(update={"port": port}), config.settings.console
    home = f"--home {shlex.quote(str(config.home))}"
    url = "" if http.url() == config.settings.http.url() else f" --url {http.url()}"
    print(f"MCP endpoint: {http.url() or f'{http.path} on {http.host} port {port}'}")
    if config.settings.issuer is not None and http.url():
        print("To connect an agent, run in another terminal:")
        print(f"  remit token issue --agent writer --uses 10 --open 5 --for claude-code --watch{url} {home}")
    if web.enabled:
        print(f"To approve proposals at {web.url(web.port)}, run in another terminal:\n  remit console {home}")
    sys.stdout.flush()


def bind_listener(host: str, port: int, setting: str) -> socket.socket:
    """Bind a listening socket. `setting` tells the user where to change the port."""
    from server.endpoints.http_server import bind

    try:
        return bind(host, port)
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        fix = f"Stop the other process, or choose another port with {setting}."
        raise CommandFailed("address_in_use", f"Port {port} on {host} is in use.", fix) from None


def connect(
    url: Annotated[str, typer.Argument(help="Gateway URL, e.g. https://remit.example.org/mcp.")],
    token_file: Annotated[
        Path | None, typer.Option("--token-file", help="Agent token file, reread on every call.")
    ] = None,
    ca: Annotated[
        Path | None, typer.Option("--ca", help="Certificates to trust instead of the system's (PEM).")
    ] = None,
    as_json: JsonOption = False,
    proxy: Annotated[
        str | None,
        typer.Option("--proxy", envvar="REMIT_PROXY", help="HTTP proxy, e.g. http://user:password@proxy:3128."),
    ] = None,
    brief: Annotated[
        bool,
        typer.Option(
            "--brief",
            help="Give the model only a short status and each tool's own result, which uses less of its context.",
        ),
    ] = False,
    sign_in: Annotated[
        Path | None, typer.Option("--sign-in", help="Renew tokens from this file, which `remit join` writes.")
    ] = None,
    bot: Annotated[
        str | None, typer.Option("--bot", help="Sign in as this bot, with its key in REMIT_BOT_KEY or --key-file.")
    ] = None,
    key_file: Annotated[Path | None, typer.Option("--key-file", help="With --bot: the file with its key.")] = None,
) -> None:
    """Connect a stdio MCP client to an HTTP gateway."""
    from adapters.http.network import Proxy
    from server.configuration.urls import is_safe_url
    from server.endpoints.connect.process import run_connect
    from server.endpoints.connect.stdio_proxy import NO_TOKEN_FILE
    from server.endpoints.mcp_stdio import take_protocol_streams
    from server.observability.logs import start_logging

    if not is_safe_url(url):
        fix = "Use an https:// URL without a query or password. http:// is allowed only for 127.0.0.1 and localhost."
        raise CommandFailed(ErrorCode.USAGE, "The gateway URL is not safe for sending a token.", fix, ExitCode.USAGE)
    if sum(map(bool, (token_file, sign_in, bot))) != 1 or (key_file and not bot):
        fix = "For a team's server, `remit join` sets up the client."
        raise CommandFailed(ErrorCode.USAGE, "Pass either --token-file, --sign-in or --bot.", fix, ExitCode.USAGE)
    file = (token_file or sign_in or NO_TOKEN_FILE).expanduser().absolute()
    try:
        via = Proxy.parse(proxy) if proxy else None
    except ValueError:
        raise CommandFailed(
            ErrorCode.USAGE, "The proxy URL is invalid.", "Use --proxy http://HOST:PORT.", ExitCode.USAGE
        ) from None
    joined: RenewingTokens | None = None
    if sign_in:
        from server.endpoints.connect.joined import open_sign_in

        joined, via = open_sign_in(file, url, ca, via)
    if not url.lower().startswith("https:"):
        via = None  # the gateway is on this machine, and a proxy could read the token
    if bot:
        from server.endpoints.connect.bot_sign_in import BotSignIn, load_bot_key

        joined = BotSignIn(url, bot, load_bot_key(key_file), ca, via)
    wire = take_protocol_streams()
    start_logging("info")
    if token_file and not file.exists():
        getLogger("remit.server").warning(
            "token file %s does not exist; calls will fail until `remit token issue` creates it", file
        )
    asyncio.run(run_connect(url, file, wire, installed_version(), ca, via, brief=brief, sign_in=joined))


def worker(
    home: HomeOption = None,
    as_json: JsonOption = False,
    health_port: Annotated[
        int | None,
        typer.Option(
            "--health-port",
            envvar="REMIT_HEALTH_PORT",
            min=0,
            max=65535,
            help="Serve /healthz on this port. It fails after 30 seconds without reaching the journal.",
        ),
    ] = None,
    health_host: Annotated[
        str, typer.Option("--health-host", envvar="REMIT_HEALTH_HOST", help="Address for --health-port.")
    ] = "127.0.0.1",
) -> None:
    """Run a worker that executes accepted commands."""
    from server.configuration.loader import load_config
    from server.hosting.processes.processes import run_worker
    from server.observability.logs import start_logging

    config = load_config(home)
    listener = None if health_port is None else bind_listener(health_host, health_port, "--health-port")
    asyncio.run(run_worker(config, start_logging(config.log_level), health_listener=listener))


def issuer(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Run the OAuth token endpoint for registered clients.

    Clients are registered as [client.NAME] in remit.toml and authenticate with their own key (OAuth 2.1 client
    credentials).
    """
    from server.configuration.loader import load_config
    from server.hosting.processes.processes import run_issuer
    from server.observability.logs import start_logging

    config = load_config(home)
    section = config.settings.token_endpoint
    if not section.enabled or config.settings.issuer is None:
        fix = "Set [token_endpoint] enabled = true and [issuer] key_file in remit.toml."
        raise CommandFailed("no_token_endpoint", "The token endpoint is disabled or has no issuer key.", fix)
    listener = bind_listener(section.host, section.port, "[token_endpoint] port in remit.toml")
    start_logging(config.log_level)
    asyncio.run(run_issuer(config, listener))


def console(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Run the web console for approvals and reviews.

    Operators log in and sign their actions with their own passkey or key file.
    """
    from server.cli.output import text_line
    from server.configuration.loader import load_config
    from server.hosting.processes.processes import run_console
    from server.observability.logs import start_logging

    config = load_config(home)
    section = config.settings.console
    if not section.enabled:
        fix = "Set [console] enabled = true in remit.toml."
        raise CommandFailed("no_console", "The console is disabled.", fix)
    listener = bind_listener(section.host, section.port, "[console] port in remit.toml")
    start_logging(config.log_level)
    address = section.url(listener.getsockname()[1])
    told = f"Open {address} in a browser and log in with your passkey or key file, or run `remit login`."
    Output(as_json).show({"url": address}, text_line(told))
    asyncio.run(run_console(config, listener))


def login(operator: OperatorOption = None, home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Print a single-use link that logs you in to the console.

    The console must run on this machine. Whoever opens the link first gets your operator key, so do not share it.
    """
    from server.configuration.loader import load_config
    from server.console.sign_in.login_link import LINK_S, login_link
    from server.permissions.operators import operator_with_key

    config, output = load_config(home), Output(as_json)
    key = operator_with_key(config, operator)
    url = login_link(config, key)
    if as_json:
        output.show({"url": url, "expires_in_s": LINK_S})
    else:
        print(
            f"This link logs you in as {key.name}. It works once, for {LINK_S // 60} minutes. Do not share it.\n{url}"
        )


def sandbox(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Run fake WordPress, mail and other services for testing."""

    from server.configuration.loader import child_environment, load_config
    from server.runtime.children.sandbox_process import is_listening, sandbox_command

    config = load_config(home)
    if is_listening(config):
        raise CommandFailed(
            "already_running", "The sandbox for this home is already running.", "You do not need to start it again."
        )
    words = sandbox_command(config)
    os.execve(words[0], words, child_environment())  # noqa: S606 (our own interpreter and module, no shell)
