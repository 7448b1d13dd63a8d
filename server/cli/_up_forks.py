"""Decides whether `remit up` forks its roles, and imports what they share.

These lists only affect speed and memory: a role imports whatever is missing from them when it needs it.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Final

from capabilities.details import GrantAction
from server import _fork_server
from server._fork_server import ForkServer, Role
from server.configuration.loader import Config, ConfigError, load_config

_EVERY_PROCESS: Final = (
    "server.cli.up",
    "server.app",
    "server.processes",
    "server.doctor",
    "server.intents.registry",
    "server.intents.sharing",
    "server.cli.renewal",
    "server.jobs.waiting",
)
_SEVERAL_ROLES: Final = (
    "server.transport.http_server",
    "server.transport.http_guard",
    "server.transport.forms",
    "server.admin.connectors",
    "server.jobs.digest",
    "execution.admission.intake",
    "anyio.streams.tls",
    "jsonschema",
)
"""`remit up` itself does not need these, so the fork server imports them while it opens the journal."""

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
    from server.cli._up_servers import is_up_running

    if is_up_running(config.home) or not _fork_server.can_fork():
        return None
    _import_all((*_EVERY_PROCESS, *_configured_modules(config)))
    return _fork_server.split(partial(_import_all, _SEVERAL_ROLES)) if _fork_server.can_fork() else None


def _configured_modules(config: Config) -> Iterator[str]:
    """Users' own code is left out, because importing it may read secrets or start threads."""
    if config.settings.intent:
        yield "server.intents._wrapped.compiler"
    if GrantAction.PUBLISH in config.settings.grants():
        yield from ("execution.sagas.publishing.saga", "execution.sagas.withdrawal.saga")
    if not config.uses_postgresql:
        yield "aiosqlite"


def _import_all(modules: Sequence[str]) -> None:
    for module in modules:
        import_module(module)
