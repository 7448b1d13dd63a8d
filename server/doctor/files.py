"""Checks the owners and permissions of the journal, configuration, keys, tokens and secrets."""

import os
import platform
import shlex
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from _remit import platform as _platform
from _remit.error_codes import ErrorCode
from capabilities.errors import KeyFileError
from capabilities.keyfile import follow_links, is_mounted_secret
from execution.ports import Severity, Symptom
from execution.text.phrases import join_phrases
from execution.text.plurals import list_first
from server.configuration.home_role import exported_role
from server.configuration.isolation import isolated_home
from server.configuration.loader import CONFIG_NAME, DATABASE_NAME, Config, ConfigError, own_command
from server.doctor.advice import IsolationAdvice
from server.intents.places import known_secret_sources

_OTHERS: Final = 0o077
_OTHERS_WRITE: Final = 0o022
LISTED_MAX: Final = 5


def check_private_files(config: Config) -> Iterator[Symptom]:
    """Check the home's private files."""
    yield _check_home_owner(config.home)
    yield from _check_permissions(config)
    yield _check_readable_credentials(config)


def refuse_if_writable_by_others(config: Config) -> None:
    """Refuse to start a long-running process if others can write the journal, keys or configuration.

    Write access to any of them controls what is sent. Raises ConfigError with the command that fixes it.
    """
    if opened := _paths_writable_by_others(config):
        raise ConfigError(
            _format_paths(opened, config),
            "writable by other users, who could control what Remit sends",
            _chmod_command(opened),
        )


def _paths_writable_by_others(config: Config) -> list[Path]:
    home = config.home.resolve()
    own = (home, home / CONFIG_NAME, *home.glob(DATABASE_NAME + "*"), home / "keys", *home.glob("keys/*"))
    return [
        path for path in dict.fromkeys((*own, *_trusted_key_paths(config, home))) if _file_mode(path) & _OTHERS_WRITE
    ]


def _trusted_key_paths(config: Config, home: Path) -> Iterator[Path]:
    """Yield the trusted keys and the folders through which they could be replaced.

    These are the parents up to the home, or just the parent of a key stored elsewhere. Sticky folders are safe.
    """
    settings = config.settings
    named = [settings.gateway.jwks, *(client.public_key_file for client in settings.client.values())]
    named += [settings.issuer.key_file] if settings.issuer else []
    for file in map(config.path, filter(None, named)):
        folder = file.parent.resolve()
        yield folder / file.name
        above = (each for each in (folder, *folder.parents) if each == folder or each.is_relative_to(home))
        yield from (each for each in above if not _file_mode(each) & stat.S_ISVTX)


def _chmod_command(paths: list[Path]) -> str:
    return f"chmod go-w {shlex.join(map(str, paths))}"


def _check_home_owner(home: Path) -> Symptom:
    owner, me = home.stat().st_uid, os.geteuid()
    if owner == me:
        return Symptom(code="home_is_ours", detail=f"user {_user_name(me)}")
    detail = f"the home belongs to {_user_name(owner)}, but Remit is running as {_user_name(me)}"
    fix = f"Run Remit as {_user_name(owner)}, who cannot read files that another user creates."
    return Symptom(code="home_of_another_user", severity=Severity.WARNING, detail=detail, fix=fix)


def _check_permissions(config: Config) -> Iterator[Symptom]:
    statuses = {path: status for path in _private_paths(config) if (status := _status(path))}
    private = [path for path, status in statuses.items() if not is_mounted_secret(status)]
    opened = [path for path in private if _file_mode(path) & _OTHERS]
    linked = [path for path in _credential_files(config) if _is_unusable_link(path)]
    foreign = [path for path in private if statuses[path].st_uid != config.home.stat().st_uid]
    writable = [path for path in _paths_writable_by_others(config) if path not in opened]
    if opened:
        fix = f"chmod go= {' '.join(map(str, opened[:LISTED_MAX]))}"
        yield Symptom(code="open_permissions", severity=Severity.PROBLEM, detail=_format_paths(opened, config), fix=fix)
    if foreign:
        fix = "Use `chown` to give these files to the owner of the home."
        yield Symptom(code="foreign_owner", severity=Severity.PROBLEM, detail=_format_paths(foreign, config), fix=fix)
    if linked:
        fix = "The symbolic link is broken or belongs to another user. Create it again as this user."
        yield Symptom(code="secret_is_a_link", severity=Severity.PROBLEM, detail=_format_paths(linked, config), fix=fix)
    if writable:
        fix = f"Run `{_chmod_command(writable)}`. Anyone who can write to these paths controls what Remit sends."
        detail = _format_paths(writable, config)
        yield Symptom(code="configuration_writable", severity=Severity.PROBLEM, detail=detail, fix=fix)
    if not (opened or foreign or linked or writable):
        yield Symptom(code="files_private", detail=f"{len(private)} files and folders")


def _credential_files(config: Config) -> tuple[Path, ...]:
    custom = (config.path(source.file) for source in known_secret_sources(config) if source.file)
    return tuple(dict.fromkeys((*config.credential_files(), *custom)))


def _private_paths(config: Config) -> Iterator[Path]:
    """Yield the paths that only the home's owner may read. A private home protects everything inside it."""
    yield config.home
    outside = (path for path in _credential_files(config) if not path.is_relative_to(config.home))
    yield from (path for path in outside if path.exists())
    yield from config.home.glob(DATABASE_NAME + "*")
    for folder in ("keys", "operators", "secrets", "tokens", "invitations"):
        files = (config.home / folder).glob("*")  # names that start with ".." are a Kubernetes volume's directories
        yield from (path for path in files if path.name != "jwks.json" and not path.name.startswith(".."))


def _check_readable_credentials(config: Config) -> Symptom:
    """Report credentials that an agent running as this user could read. Sandbox credentials are harmless."""
    readable = [path for path in _credential_files(config) if os.access(path, os.R_OK)]
    if not readable:
        return Symptom(code="credentials_kept_away", detail="this user cannot read any credential or private key")
    if isolation := isolated_home(config.home):
        return Symptom(code="credentials_separated", detail=f"only the account {isolation.account} can read them")
    role, issuer = exported_role(config.home), config.settings.issuer
    issuer_keys = {config.path(issuer.key_file)} if issuer else set()
    signing_keys = issuer_keys | set(config.home.glob("operators/*.pem"))
    if (role == "worker" and signing_keys.isdisjoint(readable)) or (role == "issuer" and issuer_keys == set(readable)):
        return Symptom(code="credentials_separated", detail=f"this user can read only what the {role} needs")
    return Symptom(
        code=ErrorCode.CREDENTIALS_READABLE,
        severity=Severity.NOTE if config.settings.sandbox.start else Severity.WARNING,
        detail=f"{_format_paths(readable, config)}: an agent with a shell under this user could use them",
        fix=join_phrases(("If your agent can run commands or read files here,", _another_user(config))),
    )


def _another_user(config: Config) -> str:
    if config.uses_postgresql:
        return "give each role its own user and home with `remit export-home`."
    if platform.system() == "Linux":
        return IsolationAdvice(
            f"run `sudo {shlex.join(own_command())} service install --isolated --home {shlex.quote(str(config.home))}`."
        )
    return 'run Remit as another user, as the guide "Isolate Remit" describes.'


def _format_paths(paths: list[Path], config: Config) -> str:
    named = [str(path.relative_to(config.home)) if path.is_relative_to(config.home) else str(path) for path in paths]
    return list_first(named, LISTED_MAX)


def _file_mode(path: Path) -> int:
    """Return the permissions of a file or a link's target, or 0 if it does not exist."""
    status = _status(path)
    return stat.S_IMODE(status.st_mode) if status else 0


def _status(path: Path) -> os.stat_result | None:
    """Return None if the file does not exist. Another process may remove a temporary file at any moment."""
    try:
        return path.stat() if path.exists() else None
    except FileNotFoundError:
        return None


def _is_unusable_link(path: Path) -> bool:
    try:
        follow_links(path)
    except KeyFileError:
        return path.is_symlink()
    return False


def _user_name(uid: int) -> str:
    return _platform.user_name(uid) or str(uid)
