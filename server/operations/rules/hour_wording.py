"""Tells an approver what "Allow for an hour" allows, in the console and in a terminal."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from execution.core.calls.risk_kinds import RiskKind
from server.operations.rules.confinement import Unconfined
from server.operations.rules.hour_rules import HOUR_CALLS, HourOffer, ServerOffer
from server.operations.rules.tool_risks import tool_risks
from server.runtime.installation import Installation

_WHY: Final = {
    Unconfined.RUNS_CODE: "can run code",
    Unconfined.DELETES: "can delete without an undo",
    Unconfined.SWITCHES_CONTEXT: "can switch where later calls go",
    Unconfined.UNREADABLE_PAGE: "may act on any page",
    Unconfined.REACHES_OUTSIDE: "can reach something else",
}


@dataclass(frozen=True, kw_only=True)
class HourWording:
    """Three lines, each with its label, and the `cautions` that apply to these tools."""

    lines: list[tuple[str, str]]
    cautions: list[str]


def describe_hour(at: Installation, hour: HourOffer, folders: Mapping[str, str]) -> HourWording:
    """Describe the rules. `folders` has the choice for each server, unless the person is still choosing."""
    lines = [
        ("Runs without asking", _what_runs(hour, folders)),
        ("Still asks", _what_asks(hour)),
        ("Cannot be undone", _what_is_final(at, hour)),
    ]
    return HourWording(lines=lines, cautions=list(_cautions(hour)))


def _what_runs(hour: HourOffer, folders: Mapping[str, str]) -> str:
    each = " to each system" if len(hour.servers) > 1 else ""
    sentences = [f"Up to {HOUR_CALLS} calls by {hour.agent}{each} in the next hour, alone or in plans."]
    for offer in hour.servers:
        places = " or ".join(_places(offer, folders.get(offer.server, "the chosen folder")))
        sentences.append(f"{offer.server}, {places}: {', '.join(offer.running)}.")
    return " ".join(sentences)


def _places(offer: ServerOffer, folder: str) -> Iterator[str]:
    if offer.folders:
        yield f"inside {folder}"
    if offer.repository:
        yield f"in the repository {offer.repository}"
    if offer.site:
        yield f"on {offer.site}"


def _what_asks(hour: HourOffer) -> str:
    elsewhere = []
    if any(offer.folders for offer in hour.servers):
        elsewhere += ["other folders", "hidden files"]
    if any(offer.repository for offer in hour.servers):
        elsewhere.append("other repositories")
    if any(offer.site for offer in hour.servers):
        elsewhere.append("other sites")
    listed = ", ".join([*elsewhere, *hour.other_systems, "undos", "repeats of an earlier change"])
    sentences = [
        f"{listed[0].upper()}{listed[1:]}, and calls that shorten a text by much or may destroy something unseen."
    ]
    for reason, why in _WHY.items():
        tools = [tool for offer in hour.servers for tool, own in offer.uncovered.items() if own is reason]
        if tools:
            sentences.append(f"{', '.join(tools)} {why}.")
    for offer in hour.servers:
        sentences += (
            f"{tool} asks until a person approves one of its calls, because one was rejected."
            for tool in offer.suspended
        )
    return " ".join(sentences)


def _what_is_final(at: Installation, hour: HourOffer) -> str:
    sentences = []
    for offer in hour.servers:
        risks = tool_risks(at, [f"{offer.server}.{tool}" for tool in offer.covered])
        final = [name.partition(".")[2] for name, kinds in risks.items() if RiskKind.NO_UNDO in kinds]
        if final:
            tools = "all of these calls" if len(final) == len(offer.covered) else ", ".join(final)
            sentences.append(f"{offer.server}: {tools}.")
    return " ".join([*sentences, "If a later plan stops, its finished calls are not rolled back."])


def _cautions(hour: HourOffer) -> Iterator[str]:
    covered = [confinement for offer in hour.servers for confinement in offer.covered.values()]
    if any(each.is_in_browser for each in covered):
        yield "A click can lead to another site."
    elif any(each.site_fields for each in covered):
        yield "A redirect can lead to another site."
    if any(each.folder_fields for each in covered):
        yield "Edited files can run as code, and on a remote server a symbolic link can lead out of the folder."
    if any(each.takes_any_file for each in covered):
        yield "Staging covers any file of the repository, including hidden ones."
