"""Adds to a preview what a connector's write would change. Only workers hold credentials, so that is a read."""

import json
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from capabilities.token import Capability
from execution.catalog import Catalog
from execution.core.calls.tools import PLAN_DRY_RUN, dry_run_name
from execution.proposal import GroupCall, Proposal
from server.gateway.errors import GatewayRefused
from server.gateway.preview import PreviewMessage, ToolPreview
from server.gateway.queries.reads import UNTRUSTED, ReadService
from server.gateway.results import Preview


class CheckedPreview(ToolPreview):
    """A preview with the system's findings. `refused_with` is the code with which a proposal would fail."""

    refused_with: str | None = None
    note: str
    untrusted: dict[str, Any]


@dataclass(frozen=True, slots=True)
class DryRun:
    """The read that previews a proposal."""

    grant: str
    place: str
    name: str
    arguments: dict[str, Any]


class NotRead(Exception):
    """A dry run has no result. The message is a sentence that says why."""


type Reader = Callable[[DryRun], Awaitable[dict[str, Any]]]


async def checked_preview(catalog: Catalog, proposal: Proposal, preview: Preview, read: Reader) -> Preview:
    """Add the systems' findings, or say why there are none. An existing command gets none."""
    if preview.command_id:
        return preview
    if proposal.calls:
        return await _checked_plan(catalog, proposal.calls, preview, read)
    run = _dry_run_of(catalog, proposal)
    if run is None:
        return preview
    try:
        found = await read(run)
    except NotRead as error:
        return _without_findings(preview, [str(error)])
    if found.get("is_error"):
        return _refused(preview, found)
    sentences = [f"If it ran now: {found['counts']}"]
    if found.get("irreversible"):
        sentences.append("It cannot be undone.")
    return _with_findings(preview, sentences, found)


async def read_for_agent(
    reads: ReadService, identify: Callable[[], Awaitable[Capability]], run: DryRun
) -> dict[str, Any]:
    """Return a dry run's result. Raises NotRead, also for an agent that may not read the system."""
    capability = await identify()
    if run.place not in reads.allowed_places(capability, run.grant, run.name):
        raise NotRead(f"This agent may not read {run.grant}.")
    try:
        read = await reads.run(capability, run.grant, run.place, run.name, run.arguments)
    except GatewayRefused as error:
        raise NotRead(f"Reading {run.grant} failed with {error.refusal.code}. {error.refusal.fix}") from None
    return read.result


async def _checked_plan(catalog: Catalog, calls: Sequence[GroupCall], preview: Preview, read: Reader) -> Preview:
    sentences = []
    reasons = []
    checked = {}
    for run in _dry_runs_of_plan(catalog, calls):
        try:
            found = await read(run)
        except NotRead as error:
            reasons.append(str(error))
            continue
        if found.get("is_error"):
            return _refused(preview, found)
        sentences.append(f"If it ran now, in {run.grant}: {found['counts']}")
        checked.update({each["call"]: each for each in found["calls"]})
    reasons = list(dict.fromkeys(reasons))
    if not checked:
        return _without_findings(preview, reasons)
    if final := _positions_with("irreversible", checked):
        sentences.append(f"These calls cannot be undone: {final}.")
    if provisional := _positions_with("provisional", checked):
        sentences.append(f"These calls may need another approval, depending on what earlier ones do: {provisional}.")
    if unchecked := [str(position) for position in range(1, len(calls) + 1) if position not in checked]:
        sentences.append(f"These calls were not checked against the data, and are not counted: {', '.join(unchecked)}.")
    found = {"calls": [checked[each] for each in sorted(checked)]}
    return _with_findings(preview, [*sentences, *reasons], found, may_ask_again=bool(provisional))


def _positions_with(flag: str, checked: dict[int, dict[str, Any]]) -> str:
    return ", ".join(str(position) for position in sorted(checked) if checked[position].get(flag))


def _dry_runs_of_plan(catalog: Catalog, calls: Sequence[GroupCall]) -> list[DryRun]:
    """Return one read for each system. It stops at a call that cannot be previewed, on which later ones may depend."""
    listed: dict[tuple[str, str], list[dict[str, Any]]] = {}
    stopped = set()
    for position, call in enumerate(calls, start=1):
        grant, tool = _system_and_tool(call.proposal)
        system = (grant, call.proposal.site)
        run = _dry_run_of(catalog, call.proposal)
        if run is None or call.uses:
            stopped.add(system)
        elif system not in stopped:
            listed.setdefault(system, []).append({"position": position, "tool": tool, "arguments": run.arguments})
    return [DryRun(grant, place, PLAN_DRY_RUN, {"calls": own}) for (grant, place), own in listed.items()]


def _dry_run_of(catalog: Catalog, proposal: Proposal) -> DryRun | None:
    grant, tool = _system_and_tool(proposal)
    name = dry_run_name(tool)
    server = catalog.servers.get(grant)
    if server is None or name in server.tools or (grant, name) not in catalog.reads:
        return None
    return DryRun(grant, proposal.site, name, json.loads(proposal.content or b"{}")["arguments"])


def _system_and_tool(proposal: Proposal) -> tuple[str, str]:
    grant, _, tool = proposal.intent.removeprefix("propose_").partition(".")
    return grant, tool


def _without_findings(preview: Preview, reasons: Sequence[str]) -> Preview:
    return preview.model_copy(update={"say_to_user": " ".join([preview.say_to_user, *reasons])})


def _message_of(preview: Preview) -> PreviewMessage:
    parts = preview.message_parts if isinstance(preview, ToolPreview) else None
    return parts or PreviewMessage(opening=(preview.say_to_user,))


def _with_findings(
    preview: Preview, sentences: Sequence[str], found: dict[str, Any], *, may_ask_again: bool = False
) -> CheckedPreview:
    said = replace(_message_of(preview), checks=tuple(sentences), may_ask_again=may_ask_again).text()
    fields: dict[str, Any] = dict(preview, say_to_user=said)
    return CheckedPreview(**fields, note=UNTRUSTED, untrusted=found)


def _refused(preview: Preview, error: dict[str, Any]) -> CheckedPreview:
    said = f"This is only a preview; nothing was proposed. A proposal would be refused with {error['code']}."
    found = {"message": error["message"]}
    fields: dict[str, Any] = dict(preview, say_to_user=said)
    return CheckedPreview(**fields, refused_with=error["code"], note=UNTRUSTED, untrusted=found)
