"""Chooses the roots of a moved server. Many clients offer the open project as a root, which replaces its folders."""

import os
from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from typing import Final

from server.configuration.loader import Config
from server.exits import CommandFailed
from server.setup.clients.moved_entries import wrapped_systems
from server.setup.wrapping.containers import runs_container
from server.setup.wrapping.directory import contains_home
from server.setup.wrapping.source import ToolSource, literal_template

NO_ROOT: Final = "It no longer gets the open project as its root."


def with_roots(source: ToolSource, command: Sequence[str], project: Path, home: Path | None) -> ToolSource:
    """Save the project as the root, unless that would give the server a folder that its entry does not name.

    `home` is None if the server may reach it. Raises CommandFailed.
    """
    folders = _served_folders(command, asks_at_start=source.asks_for_roots)
    is_within = any(project.resolve().is_relative_to(folder) for folder in folders)
    exposes_home = home is not None and (contains_home(project, home) or project.is_relative_to(home))
    advice = "To choose its folders, set `roots` in its file."
    if (is_within or not folders) and not exposes_home and not runs_container(command):
        note = f"The client gave it the open project as its root. It now gets {project} in every project. {advice}"
        system = {**source.system, "roots": [literal_template(str(project))]}
        if not source.asks_for_roots:  # it may still ask during a call
            system["wait_for_roots"] = False
        return replace(source, system=system, notes=[note, *source.notes])
    if not source.asks_for_roots:
        return replace(source, notes=[f"{NO_ROOT} {advice}", *source.notes])
    needs_folder = any(tool.name == "list_allowed_directories" for tool in source.tools)
    if needs_folder and not folders and not runs_container(command):
        problem = f"It gets its folder from the client as a root, but {project} cannot be one: it holds Remit's keys."
        fix = "Run this in the project that it should serve, or add a folder to its arguments."
        raise CommandFailed("client_entry_unusable", problem, fix)
    kept = f"serves {', '.join(map(str, folders))}, as its arguments say" if folders else "gets none"
    note = f"The client gave it the open project as its root. Roots are not passed on, so it now {kept}. {advice}"
    return replace(source, notes=[note, *source.notes])


def shared_root_notes(config: Config, name: str, project: Path | None) -> list[str]:
    """Say so if an entry joins a server that was wrapped with other roots than the entry's project."""
    roots = next(system.get("roots", []) for each, _, system in wrapped_systems(config) if each == name)
    if project is None or literal_template(str(project)) in roots:
        return []
    return [f"Its root stays {', '.join(roots)}, also in {project}." if roots else NO_ROOT]


def _served_folders(command: Sequence[str], *, asks_at_start: bool) -> list[Path]:
    """Return the folders among the arguments that a root might replace.

    A server whose roots decide what it serves asks for them at its start. For any other, an option's value is left
    out, because that is usually a folder for its code, cache or output.
    """
    words = [word for before, word in pairwise(command) if asks_at_start or not before.startswith("--")]
    return [Path(path).resolve() for path in map(os.path.expanduser, words) if os.path.isdir(path)]
