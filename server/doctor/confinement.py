"""Reports what the settings of Claude Code and Codex do to keep the agent from the home.

A client's flags can switch all of it off, and they cannot be seen from here. No finding therefore says "protected".
"""

from collections.abc import Iterator, Sequence
from pathlib import Path

from execution.ports import Severity, Symptom
from server.configuration.isolation import isolated_home
from server.configuration.loader import Config
from server.doctor.bypasses import client_projects, known_client_files
from server.setup.clients.edits import is_present
from server.setup.clients.servers import ClientFile
from server.setup.wrapping.confinement import launcher
from server.setup.wrapping.confinement.changes import CONFINERS, FILE_ERRORS, sandbox_paths
from server.setup.wrapping.confinement.model import Confiner


def check_confinement(config: Config) -> Iterator[Symptom]:
    """Check each of those clients that has an entry for this home."""
    if isolated_home(config.home):
        return
    connected = [file for file, is_connected in known_client_files(config) if is_connected]
    for client, confiner in CONFINERS.items():
        if files := [file for file in connected if file.client is client]:
            projects = [folder for folder, owner in client_projects(files) if owner is client]
            yield from _check_client(config, confiner, projects)


def _check_client(config: Config, confiner: Confiner, projects: Sequence[Path]) -> Iterator[Symptom]:
    title, path = confiner.title, confiner.settings_file()
    confine = f"Run `remit up --for {confiner.client} --install --confine`."
    try:
        file = ClientFile(path, confiner.client)
    except FILE_ERRORS:
        yield _overridden(f"{path} cannot be read, so no setting in it keeps {title} from the home", "Correct it.")
        return
    rules = [*confiner.command_rules(), *confiner.path_rules(config.home)]
    sandbox = [*rules, *confiner.switches(), *confiner.sandbox_paths(config.home, [])]
    has_rules = bool(rules) and all(is_present(file, each) for each in rules)
    has_sandbox = all(is_present(file, each) for each in sandbox)
    if not has_rules and not has_sandbox:
        detail = f"{path} does not keep {title} from the home"
        yield Symptom(code="client_unconfined", severity=Severity.NOTE, detail=detail, fix=confine)
    elif problem := confiner.why_ignored(file):
        yield _overridden(problem, "Remove them.")
    elif overrides := list(confiner.overrides(config.home, projects, has_sandbox=has_sandbox)):
        for source, key in overrides:
            yield _overridden(f"{key} in {source} overrides what keeps {title} from the home", "Remove it there.")
    elif has_sandbox:
        detail = f"{path} hides the home from the commands of {title}, unless a flag switches that off"
        lacks_database = not all(is_present(file, each) for each in sandbox_paths(config, confiner))
        fix = f"A wrapped SQLite file is not protected yet. {confine}" if lacks_database else ""
        yield Symptom(code="sandbox_configured", severity=Severity.NOTE, detail=detail, fix=fix)
    elif is_present(file, launcher.setting()) and launcher.knows(config.home):
        yield _check_launcher(config, file)
    else:
        detail = f"{path} keeps the file tools of {title} from the home, but a script can still read it"
        yield Symptom(code="rules_only", severity=Severity.NOTE, detail=detail, fix=confine)


def _check_launcher(config: Config, file: ClientFile) -> Symptom:
    if not launcher.Launcher(config.home).method:
        detail = "Claude Code can run no command, because this system no longer lets its launcher hide the home"
        fix = "Allow user namespaces again, or run `remit up --for claude-code --install --no-confine`."
        return Symptom(code="launcher_unsupported", severity=Severity.PROBLEM, detail=detail, fix=fix)
    detail = f"{file.path} hides the home from the commands of Claude Code, unless a flag switches that off"
    return Symptom(code="shell_confined", severity=Severity.NOTE, detail=detail, fix="")


def _overridden(detail: str, fix: str) -> Symptom:
    return Symptom(code="confinement_overridden", severity=Severity.WARNING, detail=detail, fix=fix)
