"""Probes each adapter found in `Ports`, and reports its lookup guarantees and timing bounds."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, fields
from typing import Any, Final

from execution.articles.ports.sites import SitePorts
from execution.catalog import Catalog
from execution.core.definition import Action
from execution.core.quiescence import Bounds
from execution.core.states import ResendPolicy
from execution.engine.performer import Performer
from execution.ports import Ports, Severity, SupportsProbe, Symptom
from server.doctor.report import BoundReport, CheckResult, LookupReport

PROBE_S: Final = 20.0
_PERSON: Final = "an operator decides"


@dataclass(frozen=True, slots=True, kw_only=True)
class ExternalAdapter:
    """One adapter: `name` for people (`wordpress blog`), `system` as sagas call it."""

    name: str
    system: str
    adapter: Any

    @property
    def bounds(self) -> Bounds | None:
        declared = getattr(self.adapter, "bounds", None)
        return declared if isinstance(declared, Bounds) else None


def external_adapters(ports: Ports) -> tuple[ExternalAdapter, ...]:
    """Return this process's adapters with external effects, which are those that declare bounds."""
    found = [
        ExternalAdapter(name=name, system=str(getattr(adapter, "system", field)), adapter=adapter)
        for field, name, adapter in _adapters_in_ports(ports)
    ]
    return tuple(external for external in found if external.bounds is not None)


def _adapters_in_ports(ports: Ports) -> Iterator[tuple[str, str, Any]]:
    sites_first = sorted(fields(ports), key=lambda field: field.name not in SitePorts.__slots__)
    for field in sites_first:
        value = getattr(ports, field.name)
        if isinstance(value, Mapping):
            yield from ((field.name, f"{field.name} {key}", adapter) for key, adapter in value.items())
        elif value is not None:
            yield field.name, field.name, value


async def run_probes(ports: Ports) -> tuple[CheckResult, ...]:
    """Run each adapter's health probe."""
    performer = Performer(ports=ports, observe_deadline_s=PROBE_S)
    checked: list[CheckResult] = []
    for external in external_adapters(ports):
        adapter = external.adapter
        asked = await performer.probe(adapter) if isinstance(adapter, SupportsProbe) else (_CANNOT_BE_ASKED,)
        checked += [CheckResult(external.name, symptom) for symptom in asked]
    return tuple(checked)


_CANNOT_BE_ASKED: Final = Symptom(code="not_probed", severity=Severity.NOTE, detail="this adapter has no health check")


def bound_reports(ports: Ports) -> tuple[BoundReport, ...]:
    """Return each adapter's declared timing bounds and their sources."""
    return tuple(
        _report_on_timing_bounds(external, external.bounds)
        for external in external_adapters(ports)
        if external.bounds is not None
    )


def bound_symptoms(bounds: tuple[BoundReport, ...]) -> Iterator[CheckResult]:
    """Report unknown timing bounds."""
    for bound in bounds:
        if bound.quiescent_after_s is None:
            fix = "Set max_run_s and max_run_source to the server's request time limit and what enforces it."
            detail = f"the request time limit is unknown, so {_PERSON} whether to resend after a lost response"
            yield CheckResult(
                bound.name, Symptom(code="run_time_unknown", severity=Severity.NOTE, detail=detail, fix=fix)
            )
        else:
            detail = f"a request cannot take effect more than {bound.quiescent_after_s:g} s after it starts"
            yield CheckResult(bound.name, Symptom(code="run_time_bounded", detail=detail))


def _report_on_timing_bounds(external: ExternalAdapter, declared: Bounds) -> BoundReport:
    after_s = declared.quiescent_after_s()
    return BoundReport(
        name=external.name,
        system=external.system,
        max_run_s=declared.max_run_s,
        max_run_source=declared.max_run_source,
        incomplete_s=declared.incomplete_s,
        incomplete_source=declared.incomplete_source,
        transit_s=declared.transit_s,
        quiescent_after_s=after_s,
        in_doubt=_PERSON if after_s is None else f"safe to retry if not found after {after_s:g} s",
    )


def lookup_reports(catalog: Catalog) -> tuple[LookupReport, ...]:
    """The contract of every read-back that this release makes, compensations included."""
    found: dict[tuple[str, str], LookupReport] = {}
    for name, version in sorted(catalog.known_definitions):
        for step in catalog.definition(name, version).steps:
            found[step.action.system, step.name] = _lookup_report(step.name, step.action)
            if step.compensation is not None and step.compensation_type is not None:
                found[step.action.system, step.compensation_type] = _lookup_report(
                    step.compensation_type, step.compensation
                )
    return tuple(found.values())


def _lookup_report(step: str, action: Action[Ports]) -> LookupReport:
    contract = action.lookup
    if contract is None:
        nothing = "nothing: the system has no lookup"
        return LookupReport(
            step=step,
            system=action.system,
            strength="none",
            lag_s=0.0,
            covers=nothing,
            authority="",
            cache_bypass="",
            repeat=_PERSON,
        )
    return LookupReport(
        step=step,
        system=action.system,
        strength=contract.strength,
        lag_s=contract.lag_s,
        covers=contract.covers,
        authority=contract.authority,
        cache_bypass=contract.cache_bypass,
        repeat=_REPEATS[action.repeat],
    )


_REPEATS: Final = {
    ResendPolicy.NEVER: "resent only when proven absent",
    ResendPolicy.BY_KEY: "resent with the same idempotency key",
    ResendPolicy.NATURAL: "resent, because repeating it is harmless",
}
