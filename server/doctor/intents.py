"""Checks that each custom intent loads and that its settings are valid. Its external systems are not contacted."""

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

from _remit.error_codes import ErrorCode
from adapters.upstream.calls import SIGN_IN_NEEDED
from adapters.upstream.folders import folder_problem
from adapters.upstream.programs import current_program
from execution.core.calls.tools import wrapped_tool_name
from execution.ports import Severity, Symptom
from server.configuration.home_role import has_role
from server.configuration.loader import Config, ConfigError
from server.doctor.report import UNTESTED
from server.doctor.wrapped_servers import check_server_file
from server.intents.accounts import sign_ins_of
from server.intents.loading import load_server
from server.intents.places import secret_sources
from server.intents.registry import load_custom_intent, load_wrapped_server


def check_intents(config: Config) -> Iterator[Symptom]:
    """Report on every intent, even if an earlier one is invalid."""
    for name in config.settings.intent:
        try:
            server = load_wrapped_server(config, name)
            intents = [each for each in server.intents if each.tool] if server else [load_custom_intent(config, name)]
            secrets = [source.read() for source in secret_sources(config, name) if has_role(config.home, "worker")]
            sign_ins = list(sign_ins_of(config, name)) if has_role(config.home, "worker") else []
        except ConfigError as error:
            yield Symptom(code=error.code, severity=Severity.PROBLEM, detail=str(error), fix=error.fix)
            continue
        loaded = f"{len(server.tools)} tools of {name}" if server else intents[0].name
        places = ", ".join(config.settings.intent[name].places())
        yield Symptom(code="intent_loaded", detail=f"{loaded} for {places}; not contacted")
        for place in (place for place, stored in sign_ins if not stored.is_usable()):
            detail, fix = f"the sign-in of {name} for {place} is missing or has ended", f"Run `remit sign-in {name}`."
            yield Symptom(code=SIGN_IN_NEEDED, severity=Severity.PROBLEM, detail=detail, fix=fix)
        is_wrapped = server is not None and not server.targets
        if is_wrapped and has_role(config.home, "worker"):
            yield from _check_programs(config, name)
        if is_wrapped:
            yield from check_server_file(config, name)
        if secrets and (server is None or is_wrapped):
            detail = f"the secrets of {name} are readable, but were not tested against its systems"
            fix = "Check `remit status` after the next proposal."
            yield Symptom(code=UNTESTED, severity=Severity.NOTE, detail=detail, fix=fix)
        actions = [(each.definition, action) for each in intents for action in each.definition.actions]
        if unverified := [
            each.name.lower() if wrapped_tool_name(each.name) else action.operation
            for each, action in actions
            if action.unverified
        ]:
            detail = f"no lookup for {', '.join(unverified)}, so success is accepted but not verified"
            fix = "Add a lookup if the system can report the effect."
            yield Symptom(code="step_unverified", severity=Severity.NOTE, detail=detail, fix=fix)


def _check_programs(config: Config, name: str) -> Iterator[Symptom]:
    """A stdio server's folder and program are outside the home, so a backup or an export does not bring them."""
    server = load_server(config, name)
    assert server is not None, "the caller has loaded it"
    file = server.file
    commands = [system.command for system in file.base.systems.values() if system.command]
    programs = [current_program(command[0], os.pathsep.join(os.get_exec_path())) for command in commands]
    folder = Path(file.source).parent / file.directory
    if programs and (problem := folder_problem(folder)):
        detail = f"the folder {folder}, in which {name} runs, {problem}"
        fix = f"Create or restore it, or correct `directory` in {file.source}."
        yield Symptom(code=ErrorCode.CONNECT_FOLDER_MISSING, severity=Severity.PROBLEM, detail=detail, fix=fix)
    for program in (each for each in programs if each.startswith("/") and "${" not in each and not shutil.which(each)):
        detail = f"the program {program}, which runs {name}, is missing or not executable"
        fix = f"Install it, or correct `command` in {file.source}."
        yield Symptom(code=ErrorCode.CONNECT_PROGRAM_MISSING, severity=Severity.PROBLEM, detail=detail, fix=fix)
