"""Codex: a permission profile applies to every command that it runs. It has no rules without its sandbox."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from copy import deepcopy
from pathlib import Path
from typing import Final

from server.setup.clients.documents import Table, table_at
from server.setup.clients.edits import AddedSetting
from server.setup.clients.files import config_file_of
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientFile
from server.setup.wrapping.client_settings import codex
from server.setup.wrapping.confinement.model import documents, escape_brackets, why_no_path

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
        read_only = [path for path in databases if not _has_brackets(path) and not why_no_path(path)]
        settings = [self._setting((*_PATHS, str(path)), "read") for path in read_only]
        return [self._setting((*_PATHS, denied), "deny"), *settings]

    def sandbox_obstacle(self, file: ClientFile) -> str | None:
        for path, key in self._other_choices([]):
            return f"{path} sets {key}, and Remit does not replace your choice. Remove that key, and run this again."
        return None

    def shared_switches(self, file: ClientFile, removed: Sequence[AddedSetting]) -> list[AddedSetting]:
        """Codex does not start if the file has a profile but no `default_permissions`."""
        profile = deepcopy(table_at(file.document, _PROFILE))
        profile.pop("extends", None)
        for setting in removed:
            if (
                setting.keys[:-1] == _PATHS
                and table_at(profile, ("filesystem",)).get(setting.keys[-1]) == setting.value
            ):
                del profile["filesystem"][setting.keys[-1]]
        has_other_profiles = bool(table_at(file.document, ("permissions",)).keys() - {_NAME})
        is_selected = file.document.get("default_permissions") == _NAME
        return self.switches() if is_selected and (any(profile.values()) or has_other_profiles) else []

    def why_ignored(self, file: ClientFile) -> str | None:
        return None

    def overrides(self, home: Path, projects: Sequence[Path], *, has_sandbox: bool) -> Iterator[tuple[Path, str]]:
        if not has_sandbox:
            return
        yield from self._other_choices(projects)
        own = [path for project in projects for path in codex.project_settings(project)]
        for path, document in documents(own, self.client):
            if path != self.settings_file() and table_at(document, _PROFILE):
                yield path, ".".join(_PROFILE)

    def _other_choices(self, projects: Sequence[Path]) -> Iterator[tuple[Path, str]]:
        paths = [codex.SYSTEM_FOLDER / "config.toml", self.settings_file(), codex.SYSTEM_FOLDER / "managed_config.toml"]
        paths += [path for project in projects for path in codex.project_settings(project)]
        for path, document in documents(paths, self.client):
            if "sandbox_mode" in document:
                yield path, "sandbox_mode"
            if document.get("default_permissions", _NAME) != _NAME:
                yield path, "default_permissions"

    def _setting(self, keys: Table, value: str) -> AddedSetting:
        return AddedSetting(client=self.client, file=self.settings_file(), purpose="sandbox", keys=keys, value=value)


def _has_brackets(path: Path) -> bool:
    return escape_brackets(path) != str(path)
