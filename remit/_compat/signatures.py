"""Released functions and methods whose callers pass what today's have no use for."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from execution.catalog import Catalog
from execution.ports import Ports, Severity, Symptom
from execution.proposal import Proposal
from execution.views._waits.conditions import Condition
from server.agent_api._proposals.undo import UndoAuthorizer
from server.agent_api._requests import UndoCall
from server.agent_api.callers import Caller
from server.agent_api.gateway import AuthorizedProposal
from server.doctor import _connectors
from server.doctor.report import CheckResult, DoctorReport
from server.installation import Installation


async def authorize_undo(self: UndoAuthorizer, request: Proposal, caller: Caller) -> AuthorizedProposal:
    """Return the undo of the command that is the request's object, and withdraw nothing. Raises GatewayRefused."""
    call = UndoCall(command_id=request.object_id, wait_s=0)
    authorized = await replace(self, withdrawals=None).withdraw_or_authorize(call, caller)
    assert isinstance(authorized, AuthorizedProposal)
    proposal = replace(authorized.proposal, correlation_id=request.correlation_id, trace_id=request.trace_id)
    return replace(authorized, proposal=proposal)


async def check_connectors(
    at: Installation | Catalog | None = None,
    ports: Ports | None = None,
    recorded: Sequence[Condition] = (),
    *,
    catalog: Catalog | None = None,
) -> DoctorReport | list[CheckResult]:
    """Contact every connector. With a catalog in place of the installation, return only the results, as up to 0.6.0."""
    source = catalog or at
    if source is None or ports is None:
        raise TypeError("check_connectors() needs an installation or a catalog, and ports")
    if isinstance(source, Catalog):
        return await _connector_results(source, ports)
    return await _connectors.check_connectors(source, ports, recorded)


async def _connector_results(catalog: Catalog, ports: Ports) -> list[CheckResult]:
    results = []
    for name, server in catalog.servers.items():
        for place, target in server.targets.items():
            clients = ports.intents[f"propose_{name}"]
            finding = await clients.examine(place, contact=True)
            if finding is None:
                continue
            if finding.code:
                detail = f"{target} failed its check with {finding.code}. {finding.message}".strip()
                fix = f"Check that the system is running, and the settings under [intent.{name}] in remit.toml."
                symptom = Symptom(code="connector_unusable", severity=Severity.PROBLEM, detail=detail, fix=fix)
                results.append(CheckResult(name, symptom))
                continue
            results.append(CheckResult(name, Symptom(code="connector_works", detail=f"{target} responds")))
            for code, message in (*finding.warnings, *await clients.diagnose(place)):
                results.append(CheckResult(name, Symptom(code=code, severity=Severity.WARNING, detail=message)))
    return results
