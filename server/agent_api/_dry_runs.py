"""Adds to a preview what a connector's write would change. Only workers hold credentials, so that is a read."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any

from capabilities.token import Capability
from execution.catalog import Catalog
from execution.core._tools import dry_run_name
from execution.proposal import Proposal
from server.agent_api._reads import UNTRUSTED, ReadService
from server.agent_api.errors import GatewayRefused
from server.agent_api.preview import NOT_CHECKED
from server.agent_api.results import Preview


class CheckedPreview(Preview):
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


def dry_run_of(catalog: Catalog, proposal: Proposal, preview: Preview) -> DryRun | None:
    """Return None if the tool has no dry run, or if the proposal would only return an existing command."""
    grant, _, tool = proposal.intent.removeprefix("propose_").partition(".")
    name = dry_run_name(tool)
    server = catalog.servers.get(grant)
    if preview.command_id or server is None or name in server.tools or (grant, name) not in catalog.reads:
        return None
    return DryRun(grant, proposal.site, name, json.loads(proposal.content or b"{}")["arguments"])


async def checked_for_agent(reads: ReadService, capability: Capability, run: DryRun, preview: Preview) -> Preview:
    """Add the findings, or say why there are none. An agent that may not read the system gets none."""
    if run.place not in reads.allowed_places(capability, run.grant, run.name):
        return without_findings(preview, f"This agent may not read {run.grant}.")
    try:
        read = await reads.run(capability, run.grant, run.place, run.name, run.arguments)
    except GatewayRefused as error:
        return without_findings(preview, f"Reading {run.grant} failed with {error.refusal.code}. {error.refusal.fix}")
    return with_findings(preview, read.result)


def without_findings(preview: Preview, reason: str) -> Preview:
    """Say why the arguments were not checked against the system's data."""
    return preview.model_copy(update={"say_to_user": f"{preview.say_to_user} {reason}"})


def with_findings(preview: Preview, found: dict[str, Any]) -> CheckedPreview:
    """Add the result of the read."""
    if found.get("is_error"):
        code = found["code"]
        said = f"This is only a preview; nothing was proposed. A proposal would be refused with {code}."
        found = {"message": found["message"]}
    else:
        code = None
        said = preview.say_to_user.replace(NOT_CHECKED, f"If it ran now: {found['counts']}")
    return CheckedPreview(**dict(preview, say_to_user=said), refused_with=code, note=UNTRUSTED, untrusted=found)
