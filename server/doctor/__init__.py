"""`remit doctor`: checks whether an installation is ready for production, and says what to fix.

Each module checks one subject and returns symptoms (`execution.ports.probes`), including those of passed checks. Checks
repair nothing, leave no files and show no secrets. A check is skipped if something it depends on is already reported as
broken.
"""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Final

from execution.ports import Severity, Symptom
from execution.store.errors import StoreError
from server.app import open_for_inspection
from server.configuration.home_role import has_role
from server.configuration.isolation import former_home
from server.configuration.loader import Config, ConfigError, load_config
from server.configuration.sandbox_timings import SANDBOX_VALUES, is_sandbox
from server.doctor import (
    bypasses,
    checkpoints,
    clock,
    connectors,
    decisions,
    disk,
    files,
    fleet,
    intents,
    issuance,
    journal,
    key_sets,
    keys,
    outages,
    packages,
    postgresql,
    systems,
)
from server.doctor.advice import with_hardening_as_notes
from server.doctor.backups import check_backups, check_last_backup, check_personal_backups
from server.doctor.report import CheckResult, DoctorReport, label_symptoms
from server.machine import SystemClock
from server.runtime.children.sandbox_process import is_listening
from server.runtime.installation import Installation

__all__ = ["DoctorReport", "run_checks", "startup_checks"]

_NOT_RUNNING: Final = Symptom(
    code="sandbox_not_running",
    severity=Severity.NOTE,
    detail="the fake servers were not checked",
    fix="Start the sandbox with `remit serve --http`, `remit worker` or `remit sandbox`.",
)


async def run_checks(home: Path, *, offline: bool) -> DoctorReport:
    """Run all checks. `offline` skips external systems."""
    if moved := former_home(home):
        return DoctorReport(checked=label_symptoms("agent", bypasses.check_isolated_account(moved)))
    return with_hardening_as_notes(await _check_home(home, offline=offline), home)


async def _check_home(home: Path, *, offline: bool) -> DoctorReport:
    from server.doctor.rules import check_rules  # `startup_checks` does not need it

    checked, config = _checks_without_journal(home)
    if config is None:
        return DoctorReport(checked=checked)
    try:
        async with open_for_inspection(config) as at:
            content = label_symptoms("journal", await postgresql.check_postgresql(at) if config.uses_postgresql else ())
            content += label_symptoms(
                "journal", (*await journal.content_symptoms(at), *await checkpoints.check_checkpoints(at))
            )
            content += label_symptoms(
                "tokens", (*await issuance.check_issuance(at), *await decisions.check_decisions(at))
            )
            content += label_symptoms("tokens", await check_rules(at))
            content += label_symptoms("keys", await key_sets.check_key_set_changes(at))
            content += label_symptoms("keys", await key_sets.check_signing_key_revocation(at))
            content += label_symptoms("backups", (*await check_personal_backups(at), *await check_last_backup(at)))
            content += label_symptoms("workers", await fleet.check_workers(at, offline=offline))
            if config.settings.sso is not None:
                from server.doctor.sso import check_sso

                content += label_symptoms("sso", await check_sso(config, offline=offline))
            report = await _check_systems(at, offline=offline)
            return replace(report, checked=(*checked, *content, *report.checked))
    except StoreError as error:
        broken = Symptom(code=error.code, severity=Severity.PROBLEM, detail=error.what, fix=error.fix)
        return DoctorReport(checked=(*checked, CheckResult("journal", broken)))


def startup_checks(config: Config) -> tuple[CheckResult, ...]:
    """Run the cheap permission checks when a long-running process starts."""
    return (
        *label_symptoms("packages", packages.check_packages()),
        *label_symptoms("files", files.check_private_files(config)),
        *label_symptoms("disk", _check_shared_folder(config)),
        *label_symptoms("configuration", _check_sandbox_timings(config)),
    )


def _check_shared_folder(config: Config) -> Iterator[Symptom]:
    symptom = disk.check_filesystem(config.home)
    if symptom.code == disk.NOT_LOCAL and not config.uses_postgresql:
        yield symptom


def _checks_without_journal(home: Path) -> tuple[tuple[CheckResult, ...], Config | None]:
    """Run the checks that need no open journal. The configuration is omitted if the journal cannot be opened."""
    from server.doctor.confinement import check_confinement
    from server.doctor.launchers import check_client_entries, check_service  # `startup_checks` does not need them

    ours = SystemClock()
    checked = label_symptoms("packages", packages.check_packages())
    if any(found.symptom.code == packages.MIXED for found in checked):
        return checked, None
    if home.is_dir():
        checked += (
            *label_symptoms("clock", clock.check_clock(home, ours)),
            *label_symptoms("disk", disk.check_disk(home, ours)),
        )
    try:
        config = load_config(home)
    except ConfigError as error:
        return (*checked, CheckResult("configuration", _unusable_journal_symptom(error))), None
    if config.uses_postgresql:
        checked = tuple(found for found in checked if found.symptom.code not in disk.SQLITE_ONLY)
    checked += (*label_symptoms("configuration", _check_configuration(config)), *_check_files_and_keys(config, ours))
    checked += label_symptoms("backups", check_backups(config, ours.now_ms()))
    checked += label_symptoms("intents", intents.check_intents(config))
    checked += label_symptoms("agent", bypasses.check_bypasses(config))
    checked += label_symptoms("clients", check_client_entries(config))
    checked += label_symptoms("clients", check_confinement(config))
    checked += label_symptoms("service", check_service(config))
    checked += label_symptoms("defaults", _check_defaults(config))
    try:
        database = config.journal
    except ConfigError as error:
        return (*checked, CheckResult("journal", _unusable_journal_symptom(error))), None
    file = label_symptoms("journal", journal.file_symptoms(database) if isinstance(database, Path) else ())
    shut = any(found.symptom.code in journal.SHUT for found in file)
    return (*checked, *file), None if shut else config


def _check_files_and_keys(config: Config, ours: SystemClock) -> Iterator[CheckResult]:
    yield from label_symptoms("files", files.check_private_files(config))
    yield from label_symptoms("keys", keys.check_keys(config, ours))
    yield from label_symptoms("operators", keys.operator_symptoms(config))


async def _check_systems(at: Installation, *, offline: bool) -> DoctorReport:
    from server.intents.ports import build_adapters

    lookups = systems.lookup_reports(at.catalog)
    conditions = tuple(await outages.recorded_conditions(at))
    recorded = label_symptoms("systems", outages.condition_symptoms(conditions))
    report = DoctorReport(checked=recorded, conditions=conditions, lookups=lookups)
    if not has_role(at.config.home, "worker"):
        skipped = Symptom(code="no_worker_here", detail="run `remit doctor` on a worker to check the external systems")
        return replace(report, checked=(*recorded, CheckResult("systems", skipped)))
    try:
        outside = build_adapters(at, requires_scripts=True)
    except ConfigError as error:
        return replace(report, checked=(*recorded, CheckResult("systems", _unusable_journal_symptom(error))))
    try:
        if at.config.settings.sandbox.start and not is_listening(at.config):
            probed: tuple[CheckResult, ...] = (CheckResult("sandbox", _NOT_RUNNING),)
        else:
            probed = () if offline else await systems.run_probes(outside.ports)
        if not offline:
            report = await connectors.check_connectors(at, outside.ports, conditions)
        bounds = systems.bound_reports(outside.ports)
    finally:
        await outside.aclose()
    checked = (*probed, *report.checked, *systems.bound_symptoms(bounds))
    return replace(report, checked=checked, lookups=lookups, bounds=bounds)


def _check_configuration(config: Config) -> Iterator[Symptom]:
    settings = config.settings
    detail = f"{len(settings.site)} sites, tenant {settings.gateway.tenant}"
    yield Symptom(code="configuration_understood", detail=detail)
    yield from _check_sandbox_timings(config)
    if settings.console.enabled:
        detail = (
            f"{settings.console.url(settings.console.port)}, for {', '.join(sorted(settings.operator)) or 'nobody'}"
        )
        yield Symptom(code="console_configured", detail=detail)
    if settings.sandbox.start:
        fix = "For production, edit the settings marked `real:` in remit.toml and set [sandbox] start = false."
        detail = "Remit starts fake servers on this machine"
        yield Symptom(code="sandbox_in_use", severity=Severity.NOTE, detail=detail, fix=fix)
    if settings.engine.time_scale != 1.0:
        detail = f"every wait is multiplied by {settings.engine.time_scale:g}"
        yield Symptom(code="time_is_hurried", severity=Severity.NOTE, detail=detail, fix="Remove [engine] time_scale.")


def _check_defaults(config: Config) -> Iterator[Symptom]:
    from server.setup.pending_defaults import pending_defaults  # `startup_checks` does not need it

    for each in pending_defaults(config):
        yield Symptom(code="safer_default_available", severity=Severity.NOTE, detail=each.headline, fix=each.step)


def _check_sandbox_timings(config: Config) -> Iterator[Symptom]:
    for section, names in config.ignored_timings.items():
        detail = f"[{section}] is a real system but still has the sandbox's {', '.join(names)}; the defaults are used"
        fix = "Delete those lines from remit.toml, or replace them with that system's own limits."
        yield Symptom(code="sandbox_timings", severity=Severity.WARNING, detail=detail, fix=fix)
    for name, site in config.settings.site.items():
        if site.transit_s <= SANDBOX_VALUES["transit_s"] and not is_sandbox(site, config.settings.sandbox):
            detail = (
                f"[site.{name}] has transit_s = {site.transit_s:g}; a request that is delayed longer can be duplicated"
            )
            fix = "Delete transit_s from remit.toml unless no proxy or queue can delay a request."
            yield Symptom(code="sandbox_timings", severity=Severity.WARNING, detail=detail, fix=fix)


def _unusable_journal_symptom(error: ConfigError) -> Symptom:
    return Symptom(code=error.code, severity=Severity.PROBLEM, detail=str(error), fix=error.fix)
