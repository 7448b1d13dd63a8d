"""Checks a wrapped server's file for a missing profile or pairs, and for reads that return credentials or switch it."""

import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from execution.ports import Severity, Symptom
from server.configuration.loader import Config, ConfigError
from server.intents.loading import load_server, server_text
from server.intents.profiles.applying import ServerOrigin, matching_profile
from server.intents.profiles.files import is_described, known_profiles
from server.setup.wrapping.openapi.former_watches import looks_former
from server.setup.wrapping.openapi.missing_ids import seems_to_lack_ids
from server.setup.wrapping.pairing.changes import pair_changes
from server.setup.wrapping.pairing.notes import mode_advice
from server.setup.wrapping.pairing.unoffered import tables_for_pairing
from server.setup.wrapping.source import name_list
from server.setup.wrapping.switches import candidate_warnings
from server.setup.wrapping.warnings import credential_warnings, switch_warnings


def check_server_file(config: Config, name: str) -> Iterator[Symptom]:
    """Report on a server whose file loads."""
    server = load_server(config, name)
    assert server is not None, "the caller has loaded it"
    path = Path(server.file.source)
    text = server_text(config, name, path) or ""
    file = tomllib.loads(text)
    for detail, fix in credential_warnings(name, file):
        yield Symptom(code="read_may_reveal_credentials", severity=Severity.NOTE, detail=detail, fix=fix)
    for detail, fix in switch_warnings(name, file):
        yield Symptom(code="read_switches_context", severity=Severity.WARNING, detail=detail, fix=fix)
    for detail, fix in candidate_warnings(name, file.get("tools", {})):
        yield Symptom(code="switch_not_marked", severity=Severity.WARNING, detail=detail, fix=fix)
    yield from _check_pairs(name, tables_for_pairing(file))
    yield from _check_undos(name, file.get("tools", {}))
    yield from _check_nested_ids(name, file.get("tools", {}))
    url = getattr(next(iter(config.settings.intent[name].places().values())), "url", "")
    yield from _check_profile(config, name, text, ServerOrigin.of(file, path.parent, str(url or "")))


def _check_pairs(name: str, tables: Mapping[str, Any]) -> Iterator[Symptom]:
    if unpaired := [tool for tool, change in pair_changes(tables).items() if change.added]:
        detail = f"{name} can pair {name_list(unpaired)} with a read, to show what a call changes and to undo updates"
        fix = f"Run `remit wrap {name} --yes`. It keeps your approval rules, and names the tools that have one."
        yield Symptom(code="pairs_available", severity=Severity.NOTE, detail=detail, fix=fix)
    for detail, fix in mode_advice(name, tables):
        yield Symptom(code="pair_needs_read", severity=Severity.NOTE, detail=detail, fix=fix)


def _check_undos(name: str, tables: Mapping[str, Any]) -> Iterator[Symptom]:
    if outdated := [tool for tool, table in tables.items() if table["mode"] == "ask" and looks_former(table)]:
        detail = f"the undo of {name_list(outdated)} on {name} may delete an item after someone has edited it"
        fix = f"Run `remit wrap {name} --openapi FILE_OR_URL --undo {','.join(outdated)}` with the API's description."
        yield Symptom(code="undo_ignores_fields", severity=Severity.WARNING, detail=detail, fix=fix)


def _check_nested_ids(name: str, tables: Mapping[str, Any]) -> Iterator[Symptom]:
    if lacking := [tool for tool, table in tables.items() if table["mode"] == "ask" and seems_to_lack_ids(table)]:
        detail = f"the schema of {name_list(lacking)} on {name} seems to lack the ID of an object that it refers to"
        fix = f"Run `remit wrap {name} --openapi FILE_OR_URL` with the API's description."
        yield Symptom(code="schema_lacks_ids", severity=Severity.NOTE, detail=detail, fix=fix)


def _check_profile(config: Config, name: str, text: str, origin: ServerOrigin) -> Iterator[Symptom]:
    try:
        match = matching_profile(text, known_profiles(config.home), origin)
    except ConfigError as error:
        yield Symptom(code="profile_invalid", severity=Severity.WARNING, detail=str(error), fix=error.fix)
        return
    if match is None or match.doubt:
        return
    if not match.is_applied and any(map(is_described, match.profile.tools.values())):
        detail = f"{name} does not use the {match.profile.name} profile, which adds {match.profile.adds}"
        fix = f"Run `remit wrap {name} --profile`."
        yield Symptom(code="profile_available", severity=Severity.NOTE, detail=detail, fix=fix)
    if match.version and match.profile.older:
        detail = f"{name} runs release {match.version} of {match.profile.packages[0]}. {match.problems}"
        fix = f"Upgrade the server, then run `remit wrap {name}`."
        yield Symptom(code="server_outdated", severity=Severity.WARNING, detail=detail, fix=fix)
