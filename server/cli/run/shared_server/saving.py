"""Writes --url, --listen and --slack to the home, so that later starts need no options."""

from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import urlsplit

from _remit.error_codes import ErrorCode
from _remit.urls import LOOPBACK
from server.cli.run.processes import bind_listener
from server.cli.run.shared_server.options import parse_listen_address, parse_url, read_webhook_url
from server.configuration.loader import Config
from server.configuration.secret_files import save_secret
from server.configuration.settings import Settings
from server.exits import CommandFailed, ExitCode
from server.operations.people.operator_config import edit_config
from server.setup.installing import init_home

Sections = dict[str, dict[str, Any]]

SLACK_LIST: Final = "slack-alerts"
SLACK_FILE: Final = f"secrets/{SLACK_LIST}.url"
SHARED_READ_DAYS: Final = 400
"""A yearly audit looks back a year, and starts some weeks after that year ends."""
_NEW_HOME_READ_DAYS: Final = 30
"""What a new home has. Any other value is someone's choice, or an older home's."""


def save_options(config: Config, *, url: str | None, listen: str | None, slack: str | None, is_running: bool) -> None:
    """Check all three options, then save those that were given. Raises CommandFailed."""
    sections: Sections = {}
    if url is not None or listen is not None:
        sections |= _team_sections(config.settings, url, listen, is_running=is_running)
    if slack is not None:
        sections |= _save_webhook(config, read_webhook_url(slack))

    def edit_document(document: Any, settings: Settings) -> None:
        for name, keys in sections.items():
            document.setdefault(name, {})
            for key, value in keys.items():
                if document[name].get(key) != value:
                    document[name][key] = value

    edit_config(config.home, edit_document)


def check_listen_address(host: str, port: int) -> None:
    """Raise CommandFailed unless the router can listen there."""
    try:
        bind_listener(host, port, "--listen").close()
    except OSError as error:
        problem = f"Cannot listen on {host}, port {port}: {error.strerror}."
        fix = "Give --listen an address of this machine and a port above 1023."
        raise CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE) from None


def _team_sections(settings: Settings, url: str | None, listen: str | None, *, is_running: bool) -> Sections:
    team = settings.team
    public_url = team.url if url is None else parse_url(url)
    if public_url is None:
        raise CommandFailed(
            ErrorCode.USAGE, "--listen applies only to a shared server.", "Add --url URL.", ExitCode.USAGE
        )
    host, port = (team.host, team.port) if listen is None else parse_listen_address(listen)
    own_ports = _own_ports(settings)
    if port in own_ports:
        problem = f"Remit already uses port {port} for [{own_ports[port]}]."
        raise CommandFailed("address_in_use", problem, "Choose another port with --listen.")
    is_held_by_router = is_running and team.is_shared and port == team.port
    check_listen_address(host, 0 if is_held_by_router else port)

    sections: Sections = {"team": {"url": public_url, "host": host, "port": port}}
    if not team.is_shared and settings.retention.read_arguments_days == _NEW_HOME_READ_DAYS:
        sections["retention"] = {"read_arguments_days": SHARED_READ_DAYS}
    if not settings.token_endpoint.enabled and "port" not in settings.token_endpoint.model_fields_set:
        free_ports = set(init_home._free_ports(f"{settings.installation.id} issuer").values())
        sections["token_endpoint"] = {
            "port": min(free_ports - {port, *own_ports}, default=settings.token_endpoint.port)
        }
    return sections


def _own_ports(settings: Settings) -> Mapping[int, str]:
    """Return the section that names each of this home's other ports."""
    ports = {getattr(settings, name).port: name for name in ("http", "console", "token_endpoint", "metrics")}
    return ports | dict.fromkeys((settings.sandbox.http_port, settings.sandbox.smtp_port), "sandbox")


def _save_webhook(config: Config, webhook_url: str) -> Sections:
    """Store the URL in a private file, and return the settings that send alerts to it."""
    file = save_secret(config.home, ("notify", SLACK_LIST, "url_file"), SLACK_FILE, f"{webhook_url}\n".encode())
    keys: dict[str, Any] = {"format": "slack", "url_file": file}
    if urlsplit(webhook_url).hostname in LOOPBACK:
        keys["private"] = True
    lists = list(dict.fromkeys([*config.settings.alerts.notify, SLACK_LIST]))
    return {"notify": {SLACK_LIST: keys}, "alerts": {"notify": lists}}
