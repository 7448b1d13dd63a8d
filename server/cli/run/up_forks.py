"""Decides whether `remit up` forks its roles, and imports what they share.

These lists only affect speed and memory: a role imports whatever is missing from them when it needs it.
Importing a listed module must read no secret, start no thread and open no connection, because the fork comes later.
"""

import gc
from collections.abc import Iterator, Sequence
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Final

from capabilities.details import GrantAction
from server.configuration.loader import Config, ConfigError, load_config
from server.runtime.children import fork_server as _fork_server
from server.runtime.children.fork_server import ForkServer, Role

_EVERY_HOME: Final = (
    "server.cli.run.up",
    "server.cli.run.renewal",
    "server.cli.run.up_notices",
    "server.runtime.children.child_processes",
    "server.app",
    "server.hosting.processes.processes",
    "server.doctor",
    "server.intents.registry",
    "server.intents.sharing",
    "server.intents.ports",
    "server.endpoints.http_server",
    "server.endpoints.mcp_http",
    "server.gateway.preview",
    "server.gateway.records",
    "server.jobs.presence",
    "server.jobs.audit",
    "execution.intents.reads.runner",
    "execution.secrets.scan",
    "jwt",
)
"""Even a module of one role is cheaper here: importing it after the fork would copy many shared pages."""

_server: ForkServer | None = None


def fork_server() -> ForkServer | None:
    """Return this process's fork server, if it has one."""
    return _server


def prepare(arguments: Sequence[str], home: Path | None) -> Sequence[str]:
    """Start the fork server. Return the command to run: `arguments` in this process, and its own in a forked role.

    Call this first thing in a new process, because every role inherits what the process holds at this moment.
    """
    global _server
    gc.disable()  # imports leave little garbage, and the gaps that it would leave in shared pages cause copies
    try:
        with suppress(ConfigError, OSError):  # the command reports a broken home, and works without forks
            match _split(load_config(home)):
                case Role() as role:
                    return role.arguments
                case server:
                    _server = server
        return arguments
    finally:
        gc.enable()


def _split(config: Config) -> ForkServer | Role | None:
    from server.cli.run.up_servers import is_up_running

    if is_up_running(config.home) or not _fork_server.can_fork():
        return None
    for module in (*_EVERY_HOME, *_configured_modules(config)):
        import_module(module)
    _fill_caches(config)
    return _fork_server.split() if _fork_server.can_fork() else None


def _configured_modules(config: Config) -> Iterator[str]:
    """Users' own code is left out, because importing it may read secrets or start threads."""
    from server.intents.loading import connector_name

    settings = config.settings
    if settings.console.enabled:
        yield "server.console.app"
    if settings.intent:
        yield from ("server.intents.wrapped.compiler", "adapters.upstream.mcp_upstream", "jsonschema")
    if any(connector_name(config, name) == "database" for name in settings.intent):
        yield "adapters.database.implementation"
    if GrantAction.PUBLISH in settings.grants():
        yield from ("execution.articles.publishing.saga", "execution.articles.withdrawal.saga")
    if settings.site:
        yield "adapters.wordpress"
    if not config.uses_postgresql:
        yield "aiosqlite"


def _fill_caches(config: Config) -> None:
    """Build what every role would otherwise build first: the journal's SQL and the servers' parsed files."""
    from execution.store.sql.statements import compile_for_sqlite
    from server.intents.loading import parse_server, server_text

    if not config.uses_postgresql:
        compile_for_sqlite()
    for name, section in config.settings.intent.items():
        with suppress(ConfigError):  # `remit up` reports it when it loads the intents
            if section.file and (text := server_text(config, name, config.path(section.file))):
                parse_server(text, config.path(section.file))
