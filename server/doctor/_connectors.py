"""Runs each connector's own check of its system."""

from __future__ import annotations

from execution.catalog import Catalog
from execution.ports import Ports, Severity, Symptom
from server.doctor.report import CheckResult


async def check_connectors(catalog: Catalog, ports: Ports) -> list[CheckResult]:
    """Contact every place of every connector that has a check."""
    results = []
    for name, server in catalog.servers.items():
        for place, target in server.targets.items():
            clients = ports.intents[f"propose_{name}"]
            finding = await clients.examine(place, contact=True)
            if finding is not None:
                results.append(CheckResult(name, _symptom(name, target, finding.code, finding.message)))
                diagnosed = () if finding.code else await clients.diagnose(place)
                for code, message in (*finding.warnings, *diagnosed):
                    results.append(CheckResult(name, Symptom(code=code, severity=Severity.WARNING, detail=message)))
    return results


def _symptom(name: str, target: str, code: str, message: str) -> Symptom:
    if not code:
        return Symptom(code="connector_works", detail=f"{target} responds")
    detail = f"{target} failed its check with {code}. {message}".strip()
    fix = f"Check that the system is running, and the settings under [intent.{name}] in remit.toml."
    return Symptom(code="connector_unusable", severity=Severity.PROBLEM, detail=detail, fix=fix)
