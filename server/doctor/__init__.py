"""`remit doctor`: checks whether an installation is ready for production, and says what to fix.

Each module checks one subject and returns symptoms (`execution.ports.probes`), including those of passed checks. Checks
repair nothing, leave no files and show no secrets. A check is skipped if something it depends on is already reported as
broken.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from execution.ports import Severity, Symptom
from execution.store.errors import StoreError
from server.app import looked_into
from server.configuration.home_role import has_role
from server.configuration.loader import Config, ConfigError, load_config
from server.configuration.sandbox_timings import SANDBOX_VALUES, is_sandbox
from server.doctor import (
    checkpoints,
    clock,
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
from server.doctor.report import Bound, Checked, Lookup, Report, about
from server.installation import Installation
from server.machine import SystemClock
from server.sandbox_process import is_listening

__all__ = ["Report", "at_start", "examine"]

_NOT_RUNNING: Final = Symptom(
    code="sandbox_not_running",
    severity=Severity.NOTE,
    detail="the fake servers were not checked",
    fix="Start the sandbox with `remit serve --http`, `remit worker` or `remit sandbox`.",
)


async def examine(home: Path, *, offline: bool) -> Report:
    """Run all checks. `offline` skips external systems."""
    checked, config = _beside_the_journal(home)
    if config is None:
        return Report(checked=checked)
    try:
        async with looked_into(config) as at:
            content = about("journal", await postgresql.symptoms(at) if config.uses_postgresql else ())
            content += about("journal", (*await journal.content_symptoms(at), *await checkpoints.symptoms(at)))
            content += about("tokens", (*await issuance.symptoms(at), *await decisions.symptoms(at)))
            content += about("keys", await key_sets.symptoms(at))
            content += about("systems", await outages.symptoms(at))
            content += about("workers", await fleet.symptoms(at, offline=offline))
            asked, lookups, bounds = await _systems(at, offline=offline)
            return Report(checked=(*checked, *content, *asked), lookups=lookups, bounds=bounds)
    except StoreError as error:
        broken = Symptom(code=error.code, severity=Severity.PROBLEM, detail=error.what, fix=error.fix)
        return Report(checked=(*checked, Checked("journal", broken)))


def at_start(config: Config) -> tuple[Checked, ...]:
    """Run the cheap permission checks when a long-running process starts."""
    return (
        *about("packages", packages.symptoms()),
        *about("files", files.symptoms(config)),
        *about("configuration", _sandbox_timings(config)),
    )


def _beside_the_journal(home: Path) -> tuple[tuple[Checked, ...], Config | None]:
    """Run the checks that need no open journal. The configuration is omitted if the journal cannot be opened."""
    ours = SystemClock()
    checked = about("packages", packages.symptoms())
    if any(found.symptom.code == packages.MIXED for found in checked):
        return checked, None
    if home.is_dir():
        checked += (*about("clock", clock.symptoms(home, ours)), *about("disk", disk.symptoms(home, ours)))
    try:
        config = load_config(home)
    except ConfigError as error:
        return (*checked, Checked("configuration", _unusable(error))), None
    if config.uses_postgresql:
        checked = tuple(found for found in checked if found.symptom.code not in disk.SQLITE_ONLY)
    checked += (*about("configuration", _configuration(config)), *_files_and_keys(config, ours))
    checked += about("intents", intents.symptoms(config))
    try:
        database = config.journal
    except ConfigError as error:
        return (*checked, Checked("journal", _unusable(error))), None
    file = about("journal", journal.file_symptoms(database) if isinstance(database, Path) else ())
    shut = any(found.symptom.code in journal.SHUT for found in file)
    return (*checked, *file), None if shut else config


def _files_and_keys(config: Config, ours: SystemClock) -> Iterator[Checked]:
    yield from about("files", files.symptoms(config))
    yield from about("keys", keys.symptoms(config, ours))
    yield from about("operators", keys.operator_symptoms(config))


async def _systems(
    at: Installation, *, offline: bool
) -> tuple[tuple[Checked, ...], tuple[Lookup, ...], tuple[Bound, ...]]:
    from server.intents.ports import adapters_of

    lookups = systems.lookups_of(at.catalog)
    if not has_role(at.config.home, "worker"):
        skipped = Symptom(code="no_worker_here", detail="run `remit doctor` on a worker to check the external systems")
        return (Checked("systems", skipped),), lookups, ()
    try:
        outside = adapters_of(at)
    except ConfigError as error:
        return (Checked("systems", _unusable(error)),), lookups, ()
    try:
        if at.config.settings.sandbox.start and not is_listening(at.config):
            asked: tuple[Checked, ...] = (Checked("sandbox", _NOT_RUNNING),)
        else:
            asked = () if offline else await systems.probes(outside.ports)
        bounds = systems.bounds_of(outside.ports)
    finally:
        await outside.aclose()
    return (*asked, *systems.bound_symptoms(bounds)), lookups, bounds


def _configuration(config: Config) -> Iterator[Symptom]:
    settings = config.settings
    detail = f"{len(settings.site)} sites, tenant {settings.gateway.tenant}"
    yield Symptom(code="configuration_understood", detail=detail)
    yield from _sandbox_timings(config)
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


def _sandbox_timings(config: Config) -> Iterator[Symptom]:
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


def _unusable(error: ConfigError) -> Symptom:
    return Symptom(code=error.code, severity=Severity.PROBLEM, detail=str(error), fix=error.fix)
