"""Checks what starts Remit: the clients' entries and the service. Both name its program by an absolute path."""

import os
import re
import shlex
import shutil
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final
from urllib.parse import urlsplit
from xml.parsers.expat import ExpatError

from execution.ports import Severity, Symptom
from server.configuration.home_role import exported_role
from server.configuration.isolation import isolated_home
from server.configuration.loader import Config
from server.doctor.bypasses import known_client_files
from server.doctor.report import CLIENT_BROKEN
from server.exits import CommandFailed
from server.setup.clients.files import config_file_of
from server.setup.clients.installed import installed_files, record_of
from server.setup.clients.servers import ClientEntry, ClientFile
from server.setup.installing.user_service import service_for

_FIRST_LINE_BYTES_MAX: Final = 1_024


def check_client_entries(config: Config) -> Iterator[Symptom]:
    """Report the entries for this home that cannot work, and those that `--install` wrote but are gone."""
    if isolated_home(config.home):  # its account cannot read the clients' files
        return
    installed = installed_files(config.home)
    has_systems = bool(config.settings.intent or config.settings.site)
    for file, _ in known_client_files(config):
        entries = [each for each in file.entries() if each.is_remit]
        fix = f"Quit the client, run `{_install_command(file)}`, and start the client again."
        if not entries and has_systems and file.path in installed:
            detail = f"Remit's entry is gone from {file.path}; a running client can overwrite that file"
            fix += f" If you removed the entry yourself, delete {record_of(config.home, installed[file.path])}."
            yield Symptom(code=CLIENT_BROKEN, severity=Severity.WARNING, detail=detail, fix=fix)
        for entry in entries:
            if not (entry.is_enabled and _is_for_home(entry, config)):
                continue
            if problem := _program_problem(entry.command) or _port_problem(entry.command, config):
                detail = f'"{entry.name}" in {file.path} {problem}'
                yield Symptom(code=CLIENT_BROKEN, severity=Severity.WARNING, detail=detail, fix=fix)
            else:
                yield Symptom(code="client_entry_usable", detail=str(file.path))


def check_service(config: Config) -> Iterator[Symptom]:
    """A server may be started by something that Remit does not know, so only a personal home can lack a service."""
    if isolated_home(config.home) or exported_role(config.home) or config.settings.sandbox.start:
        return
    try:
        command = service_for(config.home).command()
    except OSError, RuntimeError, ValueError, KeyError, ExpatError:  # there is no file that starts anything
        if not (config.settings.team.is_shared or config.uses_postgresql):
            detail = "Remit does not start by itself after a reboot"
            fix = "Stop `remit up`, and run `remit service install`."
            yield Symptom(code="service_missing", severity=Severity.NOTE, detail=detail, fix=fix)
        return
    if problem := _program_problem(command):
        fix = "Run `remit service restart`, which switches it to this installation."
        yield Symptom(code="service_broken", severity=Severity.WARNING, detail=f"the service {problem}", fix=fix)
    else:
        yield Symptom(code="service_installed")


def _is_for_home(entry: ClientEntry, config: Config) -> bool:
    return any(f"{word}/".startswith(f"{config.home}/") for word in entry.command)


def _program_problem(command: Sequence[str]) -> str:
    """A relative name is not judged, because its caller has another PATH."""
    if not command or not os.path.isabs(command[0]):
        return ""
    program = command[0]
    if not shutil.which(program):
        return f"runs {program}, which is missing or not executable"
    with suppress(OSError), open(program, "rb") as script:
        interpreter = re.match(rb"#!\s*(/\S+)", script.readline(_FIRST_LINE_BYTES_MAX))
        if interpreter and not os.path.exists(interpreter[1]):
            return f"runs {program}, whose interpreter {os.fsdecode(interpreter[1])} is missing"
    return ""


def _port_problem(command: Sequence[str], config: Config) -> str:
    port = config.settings.http.port
    for word in command:
        with suppress(ValueError):
            url = urlsplit(word)
            if port and url.hostname == "127.0.0.1" and url.port != port and word != config.settings.http.url():
                return f"connects to port {url.port}, but Remit listens on {port}"
    return ""


def _install_command(file: ClientFile) -> str:
    command = f"remit up --for {file.client.value}"
    with suppress(CommandFailed, RuntimeError):
        if config_file_of(file.client).resolve() == file.path.resolve():
            return f"{command} --install"
    return f"{command} --install-in {shlex.quote(str(file.path))}"
