"""Codex: a permission profile applies to every command that it runs. It has no rules without its sandbox."""

import os
from collections.abc import Iterator, Sequence
from copy import deepcopy
from pathlib import Path
from typing import Any, Final

from server.setup.clients.documents import Table, list_at, table_at
from server.setup.clients.edits import AddedSetting, is_present
from server.setup.clients.files import config_file_of
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientFile
from server.setup.wrapping.client_settings import codex
from server.setup.wrapping.confinement.model import allows, documents, escape_brackets, is_hidden, why_no_path

_NAME: Final = "remit"
_PROFILE: Final = ("permissions", _NAME)
_PATHS: Final = (*_PROFILE, "filesystem")


class Codex:
    client = McpHost.CODEX
    title = "Codex"
    costs = (
        "Codex's permission profiles are in beta, and this one affects every project. Projects that you have not "
        "trusted become writable, and Codex may be unable to commit."
    )
    lost_settings = "Codex ignores your sandbox_workspace_write settings, because Remit has selected its own profile."

    def settings_file(self) -> Path:
        return config_file_of(self.client)

    def command_rules(self) -> list[AddedSetting]:
        return []

    def path_rules(self, home: Path) -> list[AddedSetting]:
        return []

    def switches(self) -> list[AddedSetting]:
        return [self._setting(("default_permissions",), _NAME), self._setting((*_PROFILE, "extends"), ":workspace")]

    def sandbox_paths(self, home: Path, databases: Sequence[Path]) -> list[AddedSetting]:
        """A path with brackets is a pattern. A pattern hides only the files that exist, and cannot be read-only."""
        folder = home.resolve()
        denied = f"{escape_brackets(folder)}/**" if _has_brackets(folder) else str(folder)
        named = [path for path in databases if not _has_brackets(path) and not why_no_path(path)]
        settings = [self._setting((*_PATHS, str(path)), "deny" if is_hidden(path) else "read") for path in named]
        # As a pattern, the log gets no placeholder while it is missing, which SQLite could not open.
        settings += [self._setting((*_PATHS, f"{path}-wa[l]"), "deny") for path in filter(is_hidden, named)]
        return [self._setting((*_PATHS, denied), "deny"), *settings]

    def kept_settings(self, home: Path, file: ClientFile) -> list[AddedSetting]:
        """A profile replaces the table `sandbox_workspace_write`."""
        former: dict[str, Any] = {}
        for _, document in documents(self._user_files(), self.client):
            former |= table_at(document, ("sandbox_workspace_write",))
        kept = [self._setting((*_PROFILE, "network", "enabled"), True)] if former.get("network_access") is True else []
        for written in list_at(former, ("writable_roots",)):
            path = file.path.parent / os.path.expanduser(str(written))
            if not why_no_path(path) and not _has_brackets(path) and not path.resolve().is_relative_to(home.resolve()):
                kept.append(self._setting((*_PATHS, str(path)), "write"))
        return [each for each in kept if allows(file, each)]

    def sandbox_obstacle(self, file: ClientFile) -> str | None:
        for path, key in self._other_choices([]):
            return f"{path} sets {key}, and Remit does not replace your choice. Remove that key, and run this again."
        return None

    def shared_switches(self, file: ClientFile, removed: Sequence[AddedSetting]) -> list[AddedSetting]:
        """Codex does not start if the file has a profile but no `default_permissions`."""
        document = deepcopy(file.document)
        for setting in (each for each in removed if is_present(file, each)):
            del table_at(document, setting.keys[:-1])[setting.keys[-1]]
        profile = table_at(document, _PROFILE)
        profile.pop("extends", None)
        has_other_profiles = bool(table_at(file.document, ("permissions",)).keys() - {_NAME})
        is_selected = file.document.get("default_permissions") == _NAME
        return self.switches() if is_selected and (any(profile.values()) or has_other_profiles) else []

    def why_ignored(self, file: ClientFile) -> str | None:
        return None

    def overrides(self, home: Path, projects: Sequence[Path], *, has_sandbox: bool) -> Iterator[tuple[Path, str]]:
        if not has_sandbox:
            return
        own = [path for project in projects for path in codex.project_settings(project)]
        own += sorted(self.settings_file().parent.glob("*.config.toml"))  # each is used with --profile NAME
        yield from self._other_choices(own)
        for path, document in documents(own, self.client):
            if path != self.settings_file() and table_at(document, _PROFILE):
                yield path, ".".join(_PROFILE)

    def _user_files(self) -> list[Path]:
        return [codex.SYSTEM_FOLDER / "config.toml", self.settings_file(), codex.SYSTEM_FOLDER / "managed_config.toml"]

    def _other_choices(self, other_files: Sequence[Path]) -> Iterator[tuple[Path, str]]:
        for path, document in documents([*self._user_files(), *other_files], self.client):
            if "sandbox_mode" in document:
                yield path, "sandbox_mode"
            if document.get("default_permissions", _NAME) != _NAME:
                yield path, "default_permissions"

    def _setting(self, keys: Table, value: str | bool) -> AddedSetting:
        return AddedSetting(client=self.client, file=self.settings_file(), purpose="sandbox", keys=keys, value=value)


def _has_brackets(path: Path) -> bool:
    return escape_brackets(path) != str(path)
