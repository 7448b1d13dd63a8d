"""`remit router`: the process that serves a shared server on one port."""

import asyncio

import typer

from _remit.error_codes import ErrorCode
from server.cli.options import HomeOption, JsonOption
from server.cli.run.processes import bind_listener
from server.exits import CommandFailed, ExitCode


def register(app: typer.Typer) -> None:
    """Add this command."""
    app.command("router")(router)


def router(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Serve the gateway, sign-in and the console on one port.

    `remit up` starts this on a shared server. Run it yourself only if you start the other processes separately.
    """
    from server.configuration.loader import load_config
    from server.endpoints.http_server import serve
    from server.endpoints.router import Router
    from server.hosting.processes.processes import stop_on_signals
    from server.observability.logs import start_logging

    config = load_config(home)
    settings = config.settings
    if not settings.team.is_shared:
        raise CommandFailed(
            ErrorCode.USAGE, "This server is not shared.", "Run `remit up --url URL` first.", ExitCode.USAGE
        )
    listener = bind_listener(settings.team.host, settings.team.port, "[team] port in remit.toml")
    start_logging(config.log_level)

    async def serve_until_signal() -> None:
        await serve(Router(settings), listener, stop_on_signals(), linger_s=settings.http.drain_s)

    asyncio.run(serve_until_signal())
