"""Copies the files that one role needs from a home, so that a gateway host never receives a production credential."""

import json
import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from adapters.upstream import sign_ins
from capabilities.keyfile import PRIVATE_MODE, is_script, replace_file
from server.configuration.home_role import MANIFEST_NAME
from server.configuration.loader import CONFIG_NAME, POSTGRESQL_MARKER, Config
from server.configuration.urls import has_password
from server.exits import CommandFailed
from server.intents.cipher import former_key_files
from server.intents.declared.loader import HISTORY_FOLDER
from server.intents.loading import load_server
from server.intents.profiles.files import PROFILES_FOLDER
from server.intents.registry import build_catalog
from server.intents.sharing import ensure_key
from server.operations.access.tokens import connector_secret_file

COMMON_SECTIONS: Final = ("database", "bus")
ISSUER_SECTIONS: Final = ("issuer", "client")


@dataclass(frozen=True, slots=True)
class ExportedHome:
    """`to_provide` lists the files that the role needs, but that are missing or stored outside the home."""

    copied: list[str]
    removed: list[str]
    to_provide: list[str]
    warnings: list[str]


def export_home(config: Config, role: str, target: Path) -> ExportedHome:
    """Create or update the home of `role`. Files that its processes created are kept. Raises CommandFailed."""
    if not config.uses_postgresql:
        fix = "Move the journal to PostgreSQL first: see `remit move-to-postgresql --help`."
        raise CommandFailed("postgresql_required", "Separate homes cannot share a SQLite journal.", fix)
    if role != "worker" and (section := next(_sections_with_credentials(config), None)):
        problem = f"The url of [{section}] in {CONFIG_NAME} contains a credential, which the {role} must not receive."
        raise CommandFailed("secret_in_config", problem, "Save it in a file with mode 0600 and set url_file instead.")
    build_catalog(config)  # rejects invalid intents, and adds the current declarations to their history
    owner = {"installation": config.settings.installation.id, "role": role}
    previous = _previous_export(target, owner)
    needed = sorted({os.path.normpath(name) for name in _files_needed_by_role(config, role)})
    contents = {name: config.path(name).read_bytes() for name in needed if _is_file_in(config.home, name)}
    removed = [name for name in previous if name not in needed and _is_file_in(target, name)]

    target.mkdir(parents=True, exist_ok=True)
    target.chmod(0o700)
    for name in removed:
        if (target / name).parent.resolve().is_relative_to(target.resolve()):
            (target / name).unlink()
    _write_exported_file(target, MANIFEST_NAME, json.dumps({"owner": owner, "files": needed}, indent=2).encode())
    if config.settings.database is None:  # a forgotten variable must not start an empty SQLite journal
        _write_exported_file(target, POSTGRESQL_MARKER, b"")
    for name in sorted(contents, key=lambda name: name == CONFIG_NAME):  # last, because running processes reload it
        _write_exported_file(target, name, contents[name], is_executable=is_script(config.path(name)))
    warnings = [*_local_system_warnings(config), *_directory_warnings(config)] if role == "worker" else []
    if config.settings.sso is not None:
        warnings.append("Single sign-on works within one home. People who use it have no access in this copy.")
    return ExportedHome(list(contents), removed, [name for name in needed if name not in contents], warnings)


def _previous_export(target: Path, owner: Mapping[str, str]) -> list[str]:
    if not target.exists() or (target.is_dir() and not any(target.iterdir())):
        return []
    try:
        manifest = json.loads((target / MANIFEST_NAME).read_bytes())
    except OSError, ValueError:
        manifest = None
    match manifest:
        case {"owner": found, "files": list(files)} if found == owner:
            return [str(name) for name in files]
    problem = f"{target} already exists and is not this installation's {owner['role']} home."
    raise CommandFailed("home_exists", problem, "Nothing was changed. Choose a new or empty directory.")


def _files_needed_by_role(config: Config, role: str) -> Iterator[str]:
    settings = config.settings
    yield from (CONFIG_NAME, settings.gateway.jwks)
    for name, section in settings.model_dump(exclude={"gateway", "sso"}).items():
        if name in COMMON_SECTIONS or role == ("issuer" if name in ISSUER_SECTIONS else "worker"):
            yield from _file_settings(section)
    found = list(config.home.glob(f"{HISTORY_FOLDER}/*/*.toml"))
    found += config.home.glob(f"{PROFILES_FOLDER}/*.toml")
    if role == "worker":
        found += [ensure_key(config.home), *former_key_files(config.home)]
    if role == "issuer" and settings.issuer and settings.connectors.enabled:
        folder = Path(settings.issuer.key_file).parent
        yield str(folder / connector_secret_file(config.path(str(folder))).name)
    for file in (intent.file for intent in settings.intent.values() if intent.file):
        yield file
        if _is_file_in(config.home, file):  # with the modules that it may import or run
            folder = config.path(file).parent
            found += folder.glob("*.py" if folder == config.home else "**/*.py")
    yield from (str(path.relative_to(config.home)) for path in found)


def _file_settings(section: Any) -> Iterator[str]:
    for key, value in section.items() if isinstance(section, dict) else ():
        if key.endswith("_file") and isinstance(value, str) and value:
            yield value
        yield from _file_settings(value)


def _is_file_in(home: Path, name: str) -> bool:
    return not os.path.normpath(name).startswith(("/", "~", "../")) and (home / name).is_file()


def _write_exported_file(target: Path, name: str, content: bytes, *, is_executable: bool = False) -> None:
    for folder in reversed(Path(name).parents):
        (target / folder).mkdir(mode=0o700, exist_ok=True)
    replace_file(target / name, content, mode=0o700 if is_executable else PRIVATE_MODE)


def _sections_with_credentials(config: Config) -> Iterator[str]:
    """Find credentials in remit.toml itself, which every role gets. A Slack or Teams URL is one."""
    yield from (f"notify.{name}" for name, to in config.settings.notify.items() if to.url and to.format != "standard")
    yield from (name for name, url in _database_urls(config).items() if has_password(url))


def _database_urls(config: Config) -> dict[str, str]:
    settings = config.settings
    services = ((f"service.{name}", section) for name, section in settings.service.items())
    sections = (("publications", settings.publications), ("monitoring", settings.monitoring), *services)
    return {name: section.url for name, section in sections if section and section.url}


def _directory_warnings(config: Config) -> Iterator[str]:
    """A server's folder is part of its tools' versions, which all roles must share, so the export cannot change it."""
    for name in config.settings.intent:
        server = load_server(config, name)
        if server and server.file.directory and any(system.command for system in server.file.base.systems.values()):
            yield (
                f"{name} runs in the folder {server.file.directory}, which is not copied. Create it for the worker's "
                f"account, or change `directory` in {server.file.source} and export every role again. "
                "The systemd units hide /home, /root and /tmp."
            )


def _local_system_warnings(config: Config) -> Iterator[str]:
    """Warn about systems of which each worker would get its own copy."""
    if any(config.home.glob(f"{sign_ins.FOLDER}/*.json")):
        yield "Sign-ins are not copied, because a refresh token works once. Run `remit sign-in` in each worker's home."
    if config.settings.sandbox.start:
        yield "Each worker host would start its own sandbox. Configure real systems and set [sandbox] start = false."
    for name, url in _database_urls(config).items():
        if url.startswith("sqlite"):
            fix = "Give it a PostgreSQL URL, run `remit migrate` and export again."
            yield f"[{name}] is a SQLite file, which other hosts cannot reach. {fix}"
