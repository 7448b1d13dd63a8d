"""Loads `remit.toml` and the secrets it refers to. This is the only module that reads the environment.

Secrets are read from `*_file` or `*_env` only when needed, so a gateway can run on a machine that has none. Errors name
the file, the key and the fix.
"""

import difflib
import json
import os
import re
import shlex
import sys
import tomllib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Final, TypeGuard, get_args

from pydantic import BaseModel, ValidationError

from _remit import files, programs
from _remit import import_path as _import_path
from adapters.http.network import NetworkSettings, Proxy, tls_context
from capabilities.errors import KeyFileError
from capabilities.file_cache import cache_until_changed
from capabilities.keyfile import checked_script, is_script, read_private_file, read_secret
from server.configuration import isolation, known_homes, removed_people
from server.configuration.connectors import with_connectors
from server.configuration.listeners import ConfigSection
from server.configuration.private_files import describe_key_file_error
from server.configuration.sandbox_timings import without_sandbox_timings
from server.configuration.settings import (
    DatabaseSection,
    LogLevel,
    MonitoringSection,
    PublicationsSection,
    ServiceSection,
    Settings,
)
from server.configuration.validation import find_problems

_CLOSED_HOME_FIX: Final = (
    "An agent is kept from the home on purpose, and should use Remit's tools or ask the user. "
    "The home's owner can run this command in their own terminal."
)
CONFIG_NAME: Final = "remit.toml"
DATABASE_NAME: Final = "remit.db"
POSTGRESQL_MARKER: Final = "journal-in-postgresql"
JOURNAL_COPY_MARKER: Final = "journal-to-load"
DATABASE_URL_VARIABLE: Final = "REMIT_DATABASE_URL"
DATABASE_URL_FILE_VARIABLE: Final = "REMIT_DATABASE_URL_FILE"
BUS_URL_VARIABLE: Final = "REMIT_BUS_URL"
HOME_DEFAULT: Final = "remit-home"
HOME_VARIABLE: Final = "REMIT_HOME"
TOKEN_FILE_VARIABLE: Final = "REMIT_TOKEN_FILE"  # noqa: S105 (the name of a variable)
LOG_LEVEL_VARIABLE: Final = "REMIT_LOG_LEVEL"
_METRICS_ADDRESS_VARIABLE: Final = "REMIT_METRICS_ADDRESS"
OPERATOR_KEY_VARIABLE: Final = "REMIT_OPERATOR_KEY"
FILES_KEPT_MAX: Final = 4
CONFIG_BYTES_MAX: Final = 4 * 1024 * 1024
SECRET_BYTES_MAX: Final = 16_384
_HEADER_SECRETS: Final = ("token_file", "api_key_file")
"""Secrets that are sent as they are in an HTTP header, and must therefore be ASCII."""


class ConfigError(Exception):
    """The configuration is invalid. `where` is the file and key, and `fix` the remedy."""

    code = "config_invalid"

    def __init__(self, where: str, problem: str, fix: str) -> None:
        super().__init__(f"{where}: {problem}")
        self.where = where
        self.problem = problem
        self.fix = fix


class SecretScriptError(ConfigError):
    """A secret's script has no value, but may get one without any change to the configuration."""

    def __init__(self, where: str, path: Path, cause: Exception) -> None:
        fix = "Run it as Remit's user to see why. It must print the secret on one line, without asking for anything."
        super().__init__(where, f"the script {path} {cause}", fix)
        self.cause = cause


@dataclass(frozen=True, slots=True)
class ConfigSecret:
    """A secret that is hidden from logs, errors and `repr`."""

    value: str = field(repr=False)
    is_from_script: bool = field(default=False, repr=False, compare=False)

    def __str__(self) -> str:
        return "[secret]"


@dataclass(frozen=True, slots=True, kw_only=True)
class Config:
    """Settings with the folder they belong to. Relative paths in the file are relative to the home."""

    home: Path
    settings: Settings
    log_level: LogLevel
    token_file: Path | None
    ignored_timings: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Sandbox timings that were left in sections for real systems and are not in force, by section."""
    database_override: DatabaseSection | None = None
    """The environment's replacement for `[database]`."""
    has_journal_copy: bool = False
    """The home was restored, and its SQLite file waits to be loaded into PostgreSQL. No other journal is opened."""

    @property
    def database(self) -> Path:
        """The path of the SQLite journal. Use `journal` to open the database in use."""
        return self.home / DATABASE_NAME

    @property
    def uses_postgresql(self) -> bool:
        """Whether the journal is configured to be in PostgreSQL."""
        return not self.has_journal_copy and (self.database_override or self.settings.database) is not None

    @property
    def journal(self) -> str | Path:
        """The journal's SQLite file, or its PostgreSQL URL, which may contain a password. Raises ConfigError."""
        if (url := self.journal_url()) is not None:
            return url.value
        if not self.has_journal_copy and (self.home / POSTGRESQL_MARKER).exists():
            fix = f"Export {DATABASE_URL_VARIABLE}, or set url_file under [database] in {CONFIG_NAME}."
            raise ConfigError(str(self.home), "the journal of this home is in PostgreSQL, but no URL is set", fix)
        return self.database

    def journal_url(self) -> ConfigSecret | None:
        """Return the URL of a PostgreSQL journal. Raises ConfigError."""
        if self.has_journal_copy:
            return None
        if self.database_override is not None:
            return read_database_url(self.database_override, self.home)
        section = self.settings.database
        if section is None:
            return None
        return read_database_url(section, self.home, f"{self.home / CONFIG_NAME}, [database]")

    def bus_url(self) -> ConfigSecret | None:
        """Return the URL of the bus, if one is set. Raises ConfigError."""
        if self.has_journal_copy:  # the bus may be the live journal's database
            return None
        if url := os.environ.get(BUS_URL_VARIABLE, "").strip():
            return ConfigSecret(url)
        section = self.settings.bus
        if section.url_file is None:
            return ConfigSecret(section.url) if section.url else None
        if section.url or ":/" in section.url_file:
            fix = "Set either url, or url_file with the name of a file that contains the URL."
            raise ConfigError(f"{self.home / CONFIG_NAME}, [bus]", "url_file is a URL or is set together with url", fix)
        return self.secret("bus", "url", section.url_file, None)

    def path(self, text: str) -> Path:
        """Resolve a configured path relative to the home."""
        return self.home / Path(text).expanduser()

    def site_password(self, name: str) -> ConfigSecret:
        """The application password of one site."""
        site = self.settings.site[name]
        return self.secret(f"site.{name}", "password", site.password_file, site.password_env)

    def github_token(self) -> ConfigSecret:
        """The repository's token."""
        section = self.settings.github
        assert section is not None, "called only when the section is configured"
        return self.secret("github", "token", section.token_file, section.token_env)

    def cloudflare_token(self, name: str) -> ConfigSecret:
        """The API token of the cache in front of one site."""
        section = self.settings.site[name].cloudflare
        assert section is not None, "called only when the section is configured"
        return self.secret(f"site.{name}.cloudflare", "token", section.token_file, section.token_env)

    def publications_url(self) -> ConfigSecret:
        """The URL of the publications database."""
        section = self.settings.publications
        assert section is not None, "called only when the section is configured"
        return self._database_url("publications", section)

    def service_url(self, name: str) -> ConfigSecret:
        """The URL of one service's database."""
        return self._database_url(f"service.{name}", self.settings.service[name])

    def monitoring_url(self) -> ConfigSecret:
        """The URL of the database of checks, or the address of the service."""
        section = self.settings.monitoring
        assert section is not None, "called only when the section is configured"
        return self._database_url("monitoring", section)

    def monitoring_key(self) -> ConfigSecret | None:
        """The API key of the monitoring service, when there is one."""
        section = self.settings.monitoring
        if section is None or section.kind != "healthchecks":
            return None
        return self.secret("monitoring", "api_key", section.api_key_file, section.api_key_env)

    def webhook_secret(self, name: str) -> ConfigSecret:
        """Return a webhook's signing secret. It is empty for a Slack or Teams list that has none."""
        found = self.settings.notify[name]
        if found.format != "standard" and found.secret_file is None and found.secret_env is None:
            return ConfigSecret("")
        return self.secret(f"notify.{name}", "secret", found.secret_file, found.secret_env)

    def webhook_url(self, name: str) -> ConfigSecret:
        """Return a webhook's URL, which may itself be a credential."""
        found = self.settings.notify[name]
        if found.url is not None:
            return ConfigSecret(found.url)
        return self.secret(f"notify.{name}", "url", found.url_file, found.url_env)

    def mail_password(self) -> ConfigSecret | None:
        """The relay's password, when it wants one."""
        section = self.settings.mail
        if section is None or section.user is None:
            return None
        return self.secret("mail", "password", section.password_file, section.password_env)

    def proxy_password(self) -> ConfigSecret | None:
        """Return the password for the outbound proxy, if it needs one."""
        section = self.settings.network
        if section.proxy_user is None:
            return None
        return self.secret("network", "proxy_password", section.proxy_password_file, section.proxy_password_env)

    def network(self) -> NetworkSettings:
        """Return the outbound HTTP settings. Raises ConfigError if the password or the CA file cannot be read."""
        section, password = self.settings.network, self.proxy_password()
        ca_file = str(self.path(section.ca_file)) if section.ca_file else None
        if ca_file is not None:
            try:
                tls_context(also=ca_file)
            except OSError:
                where, fix = f"{self.home / CONFIG_NAME}, [network].ca_file", "Use a readable PEM certificate file."
                raise ConfigError(where, f"cannot load certificates from {ca_file}", fix) from None
        login = None if password is None else (section.proxy_user or "", password.value)
        proxy = Proxy(url=Proxy.parse(section.proxy).url, login=login) if section.proxy else None
        return NetworkSettings(proxy=proxy, no_proxy=section.no_proxy, ca_file=ca_file)

    def secret_readers(self) -> Iterator[Callable[[], ConfigSecret | None]]:
        """Yield a reader for each configured secret. A reader raises ConfigError if this user cannot read it."""
        settings = self.settings
        yield from (partial(self.site_password, name) for name in settings.site)
        yield from (partial(self.cloudflare_token, name) for name, site in settings.site.items() if site.cloudflare)
        for name in (name for name, found in settings.notify.items() if found.is_webhook):
            yield from (partial(self.webhook_secret, name), partial(self.webhook_url, name))
        yield from (partial(self.service_url, name) for name, found in settings.service.items() if found.url is None)
        yield from (self.journal_url, self.bus_url, self.proxy_password, self.mail_password, self.monitoring_key)
        if settings.sso is not None:
            yield partial(self.secret, "sso", "client_secret", settings.sso.client_secret_file, None)
        if settings.github is not None:
            yield self.github_token
        if settings.publications is not None and settings.publications.url is None:
            yield self.publications_url
        if settings.monitoring is not None and settings.monitoring.url is None:
            yield self.monitoring_url

    def credential_files(self) -> tuple[Path, ...]:
        """Return the files that hold production credentials, for the startup warning."""
        settings = self.settings
        named = [site.password_file for site in settings.site.values()]
        named += [settings.github.token_file] if settings.github else []
        named += [site.cloudflare.token_file for site in settings.site.values() if site.cloudflare]
        named += [settings.mail.password_file] if settings.mail else []
        named += [settings.publications.url_file] if settings.publications else []
        named += [settings.monitoring.url_file, settings.monitoring.api_key_file] if settings.monitoring else []
        named += [file for found in settings.notify.values() for file in (found.secret_file, found.url_file)]
        for hook in settings.webhook.values():
            named += [hook.url_file, hook.secret_file, hook.old_secret_file, hook.header_file]
        named += [found.url_file for found in settings.service.values()]
        named += [settings.network.proxy_password_file]
        named += [settings.sso.client_secret_file] if settings.sso else []
        named += [settings.issuer.key_file] if settings.issuer else []
        keys = sorted((self.home / "operators").glob("*.pem")) if (self.home / "operators").is_dir() else []
        return (*(self.path(name) for name in named if name is not None), *keys)

    def _database_url(
        self, name: str, section: PublicationsSection | MonitoringSection | ServiceSection
    ) -> ConfigSecret:
        where = f"{self.home / CONFIG_NAME}, [{name}]"
        if section.url is not None and (section.url_file or section.url_env):
            raise ConfigError(where, "the URL is set more than once", "Keep one of url, url_file and url_env.")
        if section.url is None:
            found = self.secret(name, "url", section.url_file, section.url_env)
        else:
            if "{home}" in section.url and set("?%#") & set(str(self.home)):
                fix = "Move the home to a path without ?, % and #, or write the full database path."
                raise ConfigError(
                    f"{where}.url", "{home} cannot be used because the home's path contains ?, % or #", fix
                )
            found = ConfigSecret(section.url.replace("{home}", str(self.home)))
        return found

    def secret(self, section: str, key: str, file: str | None, variable: str | None) -> ConfigSecret:
        """Read the secret that a section sets with `KEY_file` or `KEY_env`. Raises ConfigError."""
        where = f"{self.home / CONFIG_NAME}, [{section}]"
        if (file is None) == (variable is None):
            fix = f"Set exactly one of {key}_file (a file with mode 0600) and {key}_env (an environment variable)."
            raise ConfigError(where, f"the {key} is missing or set twice", fix)
        if variable is not None:
            return _secret_from_environment(where, f"{key}_env", variable)
        path = self.path(file or "")
        if section.startswith("intent.") and (document := _key_document(path)):
            return ConfigSecret(document)
        return _secret_from_file(where, f"{key}_file", path, self.home, section)


def find_home(option: Path | None) -> Path:
    """`--home`, else REMIT_HOME, else ./remit-home."""
    return (option or Path(os.environ.get(HOME_VARIABLE) or HOME_DEFAULT)).absolute()


def existing_home(option: Path | None) -> Path:
    """Like `find_home`, but without a ./remit-home, use the user's only home, or else `personal_home`.

    Raises ConfigError if the user has several.
    """
    home = find_home(option)
    if option or environment_variable(HOME_VARIABLE) or os.path.lexists(home):
        return home
    known = known_homes.existing_homes(state_folder(), CONFIG_NAME)
    if len(known) > 1:
        fix = f"Choose one with --home DIR or {HOME_VARIABLE}: {', '.join(map(str, known))}."
        raise ConfigError(str(home.parent), "this folder has no home, and you have several elsewhere", fix)
    if found := known or known_homes.hidden_homes(state_folder(), CONFIG_NAME):
        return found[0]
    _refuse_copy_of_snap()
    return personal_home() or home


def _refuse_copy_of_snap() -> None:
    """The remembered home was deleted with its revision, and this copy lacks what happened since the snap's update."""
    from server.configuration import snap_folders

    user = folder_from_environment("HOME") or Path(os.devnull)
    copy = (folder_from_environment("XDG_DATA_HOME") or user / ".local/share") / "remit/home"
    lasting = personal_home()
    has_copy = snap_folders.revision_folder(copy) and os.path.exists(copy / CONFIG_NAME)
    if has_copy and lasting and not os.path.exists(lasting / CONFIG_NAME):
        problem = "this home is in the folder of a snap's revision, so it may be an older copy from an update"
        fix = f"Move it to {lasting} and run `remit confirm-move`, or restore a newer backup there."
        raise ConfigError(str(copy), problem, fix)


def personal_home() -> Path | None:
    """Return where a new home with a real system goes, which is outside every project."""
    from server.configuration import snap_folders

    data = folder_from_environment("XDG_DATA_HOME")
    if data and not snap_folders.revision_folder(data):
        return data / "remit/home"
    user = folder_from_environment("HOME" if os.name == "posix" else "USERPROFILE")
    return snap_folders.lasting_user_folder(user) / ".local/share/remit/home" if user else None


def _refuse_if_joined() -> None:
    """Name the team's server, so that someone who has joined one is not told to create a home."""
    from server.configuration.sign_in_files import saved_urls

    if servers := sorted({url.removesuffix("/mcp") for url in saved_urls(state_folder()).values() if url}):
        fix = (
            f"Open {' or '.join(servers)} in a browser, or run this command on the server. "
            "`remit doctor` checks your sign-in."
        )
        raise ConfigError("No Remit home", "this computer only connects to your team's server", fix)


def _remember_home(home: Path) -> None:
    known_homes.remember_home(state_folder(), home)


def state_folder() -> Path:
    try:
        return folder_from_environment("XDG_STATE_HOME") or Path.home() / ".local/state"
    except RuntimeError:  # the account has no home directory, as in some containers
        return Path(os.devnull)


def load_config(
    option: Path | None = None,
    *,
    token_file: Path | None = None,
    http_host: str | None = None,
    http_port: int | None = None,
) -> Config:
    """Load the home's configuration and apply command-line overrides. Raises ConfigError."""
    home = existing_home(option)
    if not (option or environment_variable(HOME_VARIABLE) or os.path.lexists(home)):
        _refuse_if_joined()
    if moved := isolation.former_home(home):
        fix = f"Use its console, or put `sudo {moved.admin}` in place of `remit` and leave out --home."
        raise ConfigError(str(home), f"this home was moved to the account {moved.account}", fix)
    settings, ignored_timings = _load_settings(home / CONFIG_NAME)
    settings = removed_people.without_removed(settings, home)
    if any(person.sso for person in settings.operator.values()):
        from server.configuration.sso.access import with_current_access

        settings = with_current_access(settings, home)
    if any(person.until for person in settings.operator.values()):
        from server.configuration.end_dates import without_ended_access

        settings = without_ended_access(settings)
    instead = {name: value for name, value in (("host", http_host), ("port", http_port)) if value is not None}
    if instead:
        settings = settings.model_copy(update={"http": settings.http.model_copy(update=instead)})
        _check_settings(settings, home / CONFIG_NAME)
    if address := os.environ.get(_METRICS_ADDRESS_VARIABLE):
        settings = _with_metrics_at(settings, address)
    named, own = token_file or os.environ.get(TOKEN_FILE_VARIABLE), settings.gateway.token_file
    override = database_from_environment()
    return Config(
        home=home,
        settings=settings,
        ignored_timings=ignored_timings,
        database_override=override,
        has_journal_copy=_has_journal_copy(home, is_database_set=(override or settings.database) is not None),
        log_level=_log_level(settings),
        token_file=_absolute_path(named) if named else None if own is None else home / own,
    )


def _has_journal_copy(home: Path, *, is_database_set: bool) -> bool:
    """A restored SQLite home counts only while the environment names a PostgreSQL database."""
    return os.path.exists(home / JOURNAL_COPY_MARKER) and (is_database_set or (home / POSTGRESQL_MARKER).exists())


def _with_metrics_at(settings: Settings, address: str) -> Settings:
    """Serve the metrics at an address that is known only at the start, such as a pod's, and allow it as a Host."""
    import ipaddress

    host, _, port = address.rpartition(":")
    try:
        ip = ipaddress.ip_address(host.removeprefix("[").removesuffix("]"))
        is_valid = not ip.is_unspecified and 0 < int(port) < 2**16
    except ValueError:
        is_valid = False
    if not is_valid:
        fix = "Set it to the IP address that Prometheus connects to and a port, such as 10.0.0.5:9464."
        raise ConfigError(f"environment, {_METRICS_ADDRESS_VARIABLE}", "not one IP address with a port", fix)
    host_header = f"[{ip}]:{int(port)}" if isinstance(ip, ipaddress.IPv6Address) else f"{ip}:{int(port)}"
    allowed_hosts = (*settings.metrics.allowed_hosts, host_header)
    changes = {"enabled": True, "host": str(ip), "port": int(port), "allowed_hosts": allowed_hosts}
    return settings.model_copy(update={"metrics": settings.metrics.model_copy(update=changes)})


def database_from_environment() -> DatabaseSection | None:
    """Return the database that REMIT_DATABASE_URL or REMIT_DATABASE_URL_FILE selects. Raises ConfigError."""
    url, file = os.environ.get(DATABASE_URL_VARIABLE), _absolute_path(os.environ.get(DATABASE_URL_FILE_VARIABLE))
    if url and file:
        problem = f"both {DATABASE_URL_VARIABLE} and {DATABASE_URL_FILE_VARIABLE} are set"
        raise ConfigError("environment", problem, "Unset one of them.")
    if file:
        return DatabaseSection(url_file=str(file))
    return DatabaseSection(url_env=DATABASE_URL_VARIABLE) if url else None


def read_database_url(section: DatabaseSection, home: Path, where: str = "environment") -> ConfigSecret:
    """Read the journal's URL from the place that the section names. Raises ConfigError."""
    match section.url, section.url_file, section.url_env:
        case str(text), None, None:
            url = ConfigSecret(text)
        case None, str(file), None:
            if ":/" in file:  # the error for a missing file would show the password
                raise ConfigError(where, "a URL is set where a file name is expected", "Name a file that contains it.")
            url = _secret_from_file(where, "url_file", home / Path(file).expanduser(), home, "database")
        case None, None, str(variable) if variable.isidentifier():
            url = _secret_from_environment(where, "url_env", variable)
        case _:
            fix = "Set exactly one of url, url_file (a file name) and url_env (a variable name)."
            raise ConfigError(where, "the database URL is missing or set more than once", fix)
    if not re.match(r"\s*postgres(ql)?(\+\w+)?://", url.value, re.IGNORECASE):
        fix = f"Use the form postgresql://USER@HOST/DATABASE. For SQLite, unset {DATABASE_URL_VARIABLE} and [database]."
        raise ConfigError(where, "the database URL does not start with postgresql://", fix)
    return url


def operator_key_from_environment() -> Path | None:
    """REMIT_OPERATOR_KEY: the path of an operator's key file."""
    return _absolute_path(os.environ.get(OPERATOR_KEY_VARIABLE))


def _watchdog_address() -> str | None:
    """Return the socket of systemd's watchdog, if it is watching this process."""
    address = os.environ.get("NOTIFY_SOCKET")
    if not address or os.environ.get("WATCHDOG_PID") != str(os.getpid()):
        return None
    return f"\0{address[1:]}" if address.startswith("@") else address


def folder_from_environment(variable: str) -> Path | None:
    """Return the folder that a variable such as XDG_CONFIG_HOME names."""
    return _absolute_path(os.environ.get(variable))


def service_environment(config: Config, *, credentials: bool) -> dict[str, str]:
    """Return the environment of a child of `remit up`. Without `credentials`, those of external systems are removed."""
    external = config.settings.model_dump(exclude={"database", "bus"})
    removed = {OPERATOR_KEY_VARIABLE, "PYTHONPATH"}
    if not credentials:
        removed.update(_secret_variables(external))
        if not config.uses_postgresql:  # otherwise the journal's login may need them too
            removed.update(config.settings.backup.variables)
    kept = {name: value for name, value in os.environ.items() if name not in removed}
    return child_environment(kept | {LOG_LEVEL_VARIABLE: "debug" if config.log_level == "debug" else "info"})


def _secret_variables(table: Mapping[str, Any]) -> Iterator[str]:
    for key, value in table.items():
        if isinstance(value, dict):
            yield from _secret_variables(value)
        elif key.endswith("_env") and isinstance(value, str):
            yield value


def own_command() -> tuple[str, ...]:
    """Return the command that runs this installation, independent of the working directory and PATH."""
    script = Path(sys.executable).with_name("remit")
    return (str(script),) if script.exists() else (*_import_path.RUN_MODULE, "remit")


def child_environment(extra: Mapping[str, str] | None = None) -> dict[str, str]:
    """What a process of our own inherits: enough to find Python and its packages, no token and no secret."""
    kept = ("PATH", "HOME", "LANG", "LC_ALL", "TMPDIR", "VIRTUAL_ENV", "TZ")
    inherited = {name: os.environ[name] for name in kept if name in os.environ}
    if import_path := _import_path.for_child(os.environ.get("PYTHONPATH", "")):
        inherited["PYTHONPATH"] = import_path
    return inherited | dict(extra or {})


def load_settings_as_written(home: Path) -> Settings:
    """Return the settings without the roles that single sign-on gives or takes. Raises ConfigError."""
    return _load_settings(home / CONFIG_NAME)[0]


@cache_until_changed(files_max=FILES_KEPT_MAX)
def _load_settings(file: Path) -> tuple[Settings, Mapping[str, tuple[str, ...]]]:
    return without_sandbox_timings(parse_settings(_read_config_file(file), file))


def parse_settings(text: str, file: Path) -> Settings:
    """Check the file's text. Raises ConfigError about the first thing that is wrong."""
    try:
        document = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        at = re.search(r"\(at line (\d+), column (\d+)\)$", str(error))
        fix = files.syntax_fix(text, int(at[1]), int(at[2])) if at else "Complete the last value or table."
        raise ConfigError(str(file), f"not valid TOML: {error}", fix) from None
    except RecursionError, ValueError:
        raise ConfigError(str(file), "a value is too long or nested too deeply", "Correct that value.") from None
    try:
        settings = with_connectors(Settings.model_validate_json(json.dumps(document, default=str)))
    except ValidationError as error:
        raise _explain_validation_error(error, file, text) from None
    _check_settings(settings, file, text)
    if any(person.systems is not None for person in settings.operator.values()):
        from server.configuration.system_limits import with_implied_limits

        return with_implied_limits(settings)
    return settings


def _check_settings(settings: Settings, file: Path, text: str = "") -> None:
    for found in find_problems(settings):
        raise ConfigError(_locate_key(file, found.where, text), found.problem, found.fix)


def _locate_key(file: Path, where: str, text: str) -> str:
    """Locate a key in the file. For a repeated table, give the line of that occurrence."""
    table, _, rest = where.partition(".")
    number, _, key = rest.partition(".")
    heads = [line for line, said in enumerate(text.splitlines(), 1) if said.replace(" ", "").startswith(f"[[{table}]]")]
    if not number.isdigit() or int(number) >= len(heads):
        return f"{file}, {where}"
    return f"{file}, line {heads[int(number)]}, {'.'.join(filter(None, (table, key)))}"


def _read_config_file(file: Path) -> str:
    try:
        return files.read_text(file, bytes_max=CONFIG_BYTES_MAX)
    except PermissionError as error:
        raise ConfigError(str(file), error.strerror or "unreadable", _CLOSED_HOME_FIX) from None
    except FileNotFoundError:
        if file.parent.resolve() in known_homes.hidden_homes(state_folder(), CONFIG_NAME):
            raise ConfigError(str(file), "the home is hidden from this process", _CLOSED_HOME_FIX) from None
        option = "" if file.parent == personal_home() else f" --home {shlex.quote(str(file.parent))}"
        fix = (
            f"If you already have a home, pass --home DIR or set {HOME_VARIABLE}. To create one, run "
            f"`remit init{option}`, adding --wordpress URL for your own site."
        )
        raise ConfigError(str(file), "the file does not exist", fix) from None
    except files.FileError as error:
        raise ConfigError(str(file), f"the file {error.problem}", error.fix) from None
    except OSError as error:
        raise ConfigError(str(file), error.strerror or "unreadable", "Check the path and its disk.") from None


def _log_level(settings: Settings) -> LogLevel:
    named = os.environ.get(LOG_LEVEL_VARIABLE)
    if not named:
        return settings.log.level
    level = next((level for level in get_args(LogLevel) if level == named.lower()), None)
    if level is None:
        fix = f"Use one of {', '.join(get_args(LogLevel))}."
        raise ConfigError(f"environment, {LOG_LEVEL_VARIABLE}", "unknown log level", fix)
    found: LogLevel = level
    return found


def _absolute_path(named: str | Path | None) -> Path | None:
    return None if not named else Path(named).expanduser().absolute()


def environment_variable(name: str) -> str:
    """Return a variable that the operator named, or an empty string."""
    return os.environ.get(name, "").strip("\ufeff\r\n")  # left by `$(cat FILE)` and env files


def _variable_or_none(name: str) -> str | None:
    return environment_variable(name) if name in os.environ else None


def _lasting_folder(folder: str) -> str:
    return programs.lasting_folder(folder, environment_variable("XDG_RUNTIME_DIR"))


def _secret_from_environment(where: str, key: str, variable: str) -> ConfigSecret:
    value = environment_variable(variable)
    if not value:
        raise ConfigError(
            f"{where}, {key}", f"the variable {variable} is not set", f"Export {variable}, or use a file."
        )
    return ConfigSecret(value)


def _key_document(path: Path) -> str | None:
    """Return a private key in PEM or a service account in JSON. Vendors hand these out as files of several lines."""
    try:
        text = files.decode(read_private_file(path, bytes_max=SECRET_BYTES_MAX), path).strip()
    except KeyFileError, files.FileError:
        return None  # reading it as a single line explains the problem
    is_document = text.startswith(("{", "-----BEGIN ")) and text.endswith(("}", "-----"))
    return text if is_document and "PRIVATE KEY-----" in text else None


def _secret_from_script(where: str, path: Path, home: Path, section: str, *, ascii_only: bool) -> ConfigSecret:
    """The script gets the whole environment, from which a password manager takes its own settings."""
    from server.configuration.secret_scripts import Launch, ScriptFailed, script_value

    checked_script(path)
    try:
        value = script_value(Launch(path, home if home.is_dir() else path.parent, os.environ), section)
    except ScriptFailed as error:
        raise SecretScriptError(where, path, error) from None
    if ascii_only and not (value.isascii() and value.isprintable()):
        raise SecretScriptError(where, path, ScriptFailed("printed a character that an HTTP header cannot hold"))
    return ConfigSecret(value, is_from_script=True)


def _secret_from_file(where: str, key: str, path: Path, home: Path, section: str) -> ConfigSecret:
    try:
        if is_script(path):
            return _secret_from_script(f"{where}, {key}", path, home, section, ascii_only=key in _HEADER_SECRETS)
        return ConfigSecret(read_secret(path, ascii_only=key in _HEADER_SECRETS, bytes_max=SECRET_BYTES_MAX))
    except KeyFileError as error:
        raise ConfigError(f"{where}, {key}", *describe_key_file_error(error)) from None
    except files.FileError as error:
        raise ConfigError(f"{where}, {key}", str(error), error.fix) from None


def _explain_validation_error(error: ValidationError, file: Path, text: str) -> ConfigError:
    every = error.errors(include_input=False, include_url=False, include_context=True)
    # a misspelled key explains the other errors
    first = next((found for found in every if found["type"] == "extra_forbidden"), every[0])
    location = tuple(str(part) for part in first["loc"])
    where = _locate_key(file, ".".join(location), text)
    if first["type"] == "extra_forbidden":
        known = _allowed_keys_at(location[:-1])
        near = difflib.get_close_matches(location[-1], known, n=1, cutoff=0.5)
        fix = f"Did you mean `{near[0]}`?" if near else f"Valid keys: {', '.join(known)}."
        return ConfigError(where, "unknown key", fix)
    if first["type"] == "missing":
        return ConfigError(where, "this key is missing", f"Add `{location[-1]}` to the section.")
    return ConfigError(where, first["msg"], "Correct the value.")


def _allowed_keys_at(location: tuple[str, ...]) -> tuple[str, ...]:
    """The keys of the section at that place of the file."""
    model: type[BaseModel] = Settings
    path = iter(location)
    for part in path:
        annotation = model.model_fields[part].annotation
        if getattr(annotation, "__origin__", None) in (dict, tuple):
            next(path, None)  # skip the name or index in [site.NAME] or [[window]]
        model = next(section for section in (annotation, *get_args(annotation)) if _is_config_section_type(section))
    return tuple(sorted(known.alias or name for name, known in model.model_fields.items()))


def _is_config_section_type(annotation: Any) -> TypeGuard[type[ConfigSection]]:
    return isinstance(annotation, type) and issubclass(annotation, ConfigSection)
