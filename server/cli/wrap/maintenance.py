"""`remit wrap NAME --maintenance` and `--maintainer LOGIN`: add the systems that maintain a PostgreSQL database."""

from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.database.postgresql.maintenance import setup
from adapters.database.postgresql.maintenance.settings import MaintenanceSettings
from adapters.database.setup.plan import Request, SetupError
from server.cli.wrap.connector import confirm_setup
from server.cli.wrap.database_question import describe_sql, without_passwords
from server.configuration.loader import Config, ConfigError, load_config
from server.configuration.system_limits import known_systems, require_unused_name
from server.exits import CommandFailed
from server.intents.places import validated_places
from server.setup.wrapping.install import install_connector
from server.setup.wrapping.source import required_variable

_STEM_CHARS_MAX: Final = 19
"""A system's name has at most 31 characters."""


@dataclass(frozen=True)
class Added:
    """The systems that were added, sentences for the operator, and the SQL."""

    systems: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    statements: list[str] = field(default_factory=list, repr=False)


def add_maintenance(
    name: str, target: str, request: Request, maintainer: str | None, *, home: Path | None, yes: bool
) -> Added:
    """Install the functions and save the systems. `request.saved` has the database's settings. Raises SetupError."""
    database = request.saved
    assert database is not None
    config = load_config(home)
    is_first = not database.companion("maintenance")
    systems = {"maintenance": _system_name(config, name, "maintenance", database.companion("maintenance"))}
    password = None if is_first else _saved_password(config, systems["maintenance"])
    with setup.planned(target, request, password or request.new_password()) as plan:
        accounts = {"maintenance": (plan.login, plan.password)}
        notes = list(plan.notes)
        if maintainer is not None:
            systems["maintainer"] = _system_name(config, name, "maintainer", database.companion("maintainer"))
            accounts["maintainer"] = _maintainer_account(maintainer, plan.owner, database.login_suffix, request)
            notes.append(setup.check_maintainer(database, *accounts["maintainer"]))
        if not request.is_for_administrator:
            lines = [f"Maintenance of the {database.describe()}:", *notes, "", describe_sql(plan.statements)]
            confirm_setup(lines, "Turn it on?", yes=yes)
        try:
            if not request.is_for_administrator:
                plan.run()
            for connector, (login, secret) in accounts.items():
                keys = {"for_system": name, "login": login}
                install_connector(config.home, systems[connector], connector, keys, {"password": secret})
        except CommandFailed, ConfigError, OSError, SetupError:
            if is_first and not request.is_for_administrator and not load_config(home).settings.companions(name):
                plan.take_back()
            raise
    notes.append(
        f"Maintenance is in {' and '.join(systems.values())}. The agent of `remit up` gets its tools. Other agents, "
        "bots and tokens get them only when you give them access."
    )
    statements = plan.statements if request.is_for_administrator else without_passwords(plan.statements)
    return Added(list(systems.values()), notes, statements)


def maintenance_removal_sql(config: Config, name: str) -> list[str]:
    """Return the lines that tell the operator how to remove the functions and their login."""
    with suppress(ConfigError):  # broken settings must not keep the operator from unwrapping
        settings = _settings(config, name)
        statements = setup.removal_statements(settings.marker_schema)
        heading = f"To remove maintenance from the {settings.describe()}, run this as its owner:"
        return [heading, *(f"  {statement};" for statement in statements)]
    return []


def _settings(config: Config, name: str) -> MaintenanceSettings:
    settings: MaintenanceSettings = validated_places(config, name, MaintenanceSettings)["default"].settings
    return settings


def _saved_password(config: Config, name: str) -> str | None:
    with suppress(ConfigError):
        return _settings(config, name).password.get()
    return None


def _system_name(config: Config, database: str, connector: str, existing: str) -> str:
    if existing:
        return existing
    name = f"{database[:_STEM_CHARS_MAX]}_{connector}"
    require_unused_name(name, known_systems(config.settings), "Unwrap that system first.")
    return name


def _maintainer_account(option: str, owner: tuple[str, str], suffix: str, request: Request) -> tuple[str, str]:
    login, _, variable = option.partition("=")
    login = login.removesuffix(suffix)
    if variable:
        return login, required_variable(variable)
    password = owner[1] if login == owner[0] else request.ask_password(login)
    if not password:
        fix = f"Put it in an environment variable, and write --maintainer {login}=VARIABLE."
        raise CommandFailed(ErrorCode.USAGE, f'Remit needs the password of "{login}".', fix)
    return login, password
