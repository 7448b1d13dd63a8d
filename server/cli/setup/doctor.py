"""`remit doctor`, `audit` and `clock`: checks of the installation, the external systems and the system clock."""

import asyncio
import os
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import RenderableType

from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    acting_operator,
    advice_with_home,
    with_installation,
)
from server.cli.output import Output, pluralize, render_fields, render_table, text_line
from server.cli.progress import progress_bar
from server.cli.zone_notes import note_utc
from server.configuration.roles import OperatorVerb
from server.exits import ExitCode
from server.operations.history.lookup import find_status

if TYPE_CHECKING:
    from server.doctor.report import DoctorReport
    from server.runtime.installation import Installation

_FINE = "fine"
_STYLES = {"problem": "bold red", "warning": "yellow", "note": "", "fine": "green"}


def register(app: typer.Typer) -> None:
    app.command("doctor")(doctor)
    app.command("audit")(audit)
    app.command("clock")(clock)


def doctor(
    offline: Annotated[bool, typer.Option("--offline", help="Skip checks that contact external systems.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
    show_all: Annotated[
        bool, typer.Option("--all", help="Also list advice on hardening, and the time limits.")
    ] = False,
) -> None:
    """Check the clock, disk, keys, journal and external systems.

    Also says whether the agent can get around Remit. Exits with 1 if a problem is found.
    """
    from server.cli.setup.isolation_advice import with_isolation_steps
    from server.configuration.loader import existing_home
    from server.doctor import run_checks
    from server.doctor.bypasses import WAYS, summarize
    from server.observability.logs import start_logging

    start_logging("error")
    if joined := _joined_servers(home):
        raise typer.Exit(_check_joined_computer(joined, Output(as_json), offline=offline))
    with progress_bar("Running checks", hidden=as_json):
        report = asyncio.run(run_checks(existing_home(home), offline=offline))
    report = with_isolation_steps(report, existing_home(home))
    codes = [checked.symptom.code for checked in report.checked]
    ways = {"ways_around": [code for code in WAYS if code in codes]}
    is_checked = "configuration_understood" in codes or "service_isolated" in codes
    verdict = f"{report.verdict} {summarize(codes)}" if is_checked else report.verdict
    document = report.document() | ways | {"verdict": verdict}
    Output(as_json).show(document, *_render_report(report, show_all=show_all), text_line(f"\n{verdict}", "bold"))
    raise typer.Exit(ExitCode.OK if report.ok else ExitCode.FAILED)


def _joined_servers(home: Path | None) -> dict[Path, str]:
    """Return the files that `remit join` saved, with their URLs, if the user has no home and has named none."""
    from server.configuration.loader import HOME_VARIABLE, environment_variable, existing_home, state_folder
    from server.configuration.sign_in_files import saved_urls

    if home or environment_variable(HOME_VARIABLE) or os.path.lexists(existing_home(None)):
        return {}
    return saved_urls(state_folder())


def _check_joined_computer(urls: dict[Path, str], output: Output, *, offline: bool) -> ExitCode:
    from server.doctor.joined import check_sign_ins, summarize_sign_ins

    report = asyncio.run(check_sign_ins(urls, offline=offline))
    verdict = summarize_sign_ins(report, offline=offline)
    document = report.document() | {"ways_around": [], "verdict": verdict}
    output.show(document, *_render_report(report), text_line(f"\n{verdict}", "bold"))
    return ExitCode.OK if report.ok else ExitCode.FAILED


def audit(
    since: Annotated[
        str,
        typer.Option(
            "--since",
            metavar="START",
            callback=note_utc,
            help="Audit commands that ended since this age, or day or time in UTC.",
        ),
    ] = "7d",
    command: Annotated[
        str | None, typer.Option("--command", help="Audit one command, by ID or idempotency key.")
    ] = None,
    limit: Annotated[
        int, typer.Option("--limit", min=1, max=500, help="Maximum number of commands, newest first.")
    ] = 500,
    pace: Annotated[float, typer.Option("--pace", min=0.0, max=60.0, help="Seconds between lookups.")] = 0.1,
    open_reviews: Annotated[bool, typer.Option("--open-reviews", help="Open a review for each new finding.")] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Compare the journal with the external systems.

    Reads what each command wrote, lists what has changed since, and counts what it could not check. It fixes nothing.
    Exits with 1 if there are findings, such as a lost write. A later edit of a row or a file is not a finding.
    """
    from execution.audit import AuditScope
    from server.cli.setup.audit_report import render_audit
    from server.jobs.audit import run_audit
    from server.operations.history.audit.query import parse_start_ms

    async def run_audit_command(at: Installation) -> int:
        since_ms = parse_start_ms(since, at.clock.now_ms())
        root_id = None if command is None else (await find_status(at, command)).command_id
        wanted = AuditScope(
            tenant=at.tenant,
            since_ms=since_ms,
            command_id=root_id,
            commands_max=limit,
            pace_s=pace,
        )
        by = (
            await acting_operator(at, operator, OperatorVerb.AUDIT).sign_and_record(root_id or "all")
            if open_reviews
            else None
        )
        with progress_bar("Comparing with the external systems", hidden=as_json):
            report = await run_audit(at, wanted, actor=by)
        Output(as_json).show(report.document(), *render_audit(report))
        return ExitCode.FAILED if report.findings else ExitCode.OK

    raise typer.Exit(with_installation(home, run_audit_command))


def clock(
    trust: Annotated[
        bool, typer.Option("--trust", help="Accept the system time after correcting a clock that ran ahead.")
    ] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Compare the system time with the journal's latest time.

    Expiry is checked against the later of the two, so setting the clock back does not extend a token or approval.
    """
    from execution.store.incarnation import clock_high_ms, lower_clock_high_water
    from server.gateway.results import format_time

    async def run_clock_command(at: Installation) -> None:
        high_ms, now_ms = await at.store.read(clock_high_ms), at.clock.now_ms()
        if trust:
            await acting_operator(at, operator, OperatorVerb.CLOCK).sign_and_record(
                "clock", before_ms=high_ms, now_ms=now_ms
            )
            await at.store.transact(lambda conn: lower_clock_high_water(conn, now_ms))
            high_ms = min(high_ms, now_ms)
        data = {"now": format_time(now_ms), "seen": format_time(high_ms), "behind_s": max(0, high_ms - now_ms) // 1000}
        labels = ("system time", "latest time in journal", "seconds behind")
        Output(as_json).show(data, render_fields(zip(labels, data.values(), strict=True)))

    with_installation(home, run_clock_command)


def _render_report(report: DoctorReport, *, show_all: bool = False) -> list[RenderableType]:
    """List problems first, then summarize the checks that passed."""
    from server.doctor.advice import is_standing_advice
    from server.doctor.report import title_of

    fine = [checked.subject for checked in report.checked if checked.symptom.severity == _FINE]
    shown: list[RenderableType] = []
    folded = [] if show_all else list(filter(is_standing_advice, report.checked))
    for checked in report.worst_first[: len(report.checked) - len(fine)]:
        if checked in folded:
            continue
        symptom = checked.symptom
        told = f"{symptom.severity:8} {checked.subject}: {title_of(symptom.code)}"
        shown.append(text_line(told + (f": {symptom.detail}" if symptom.detail else ""), _STYLES[symptom.severity]))
        shown += [text_line(f"         → {advice_with_home(symptom.fix)}")] if symptom.fix else []
    if folded:
        shown.append(text_line(f"{'note':8} {pluralize(len(folded), 'way')} to harden this setup. --all lists each."))
    if fine:
        passed = f"{_FINE:8} {pluralize(len(fine), 'check')}: {', '.join(dict.fromkeys(fine))}. --json lists each."
        shown.append(text_line(passed, _STYLES[_FINE]))
    asked = {c.subject: c.symptom.detail for c in reversed(report.checked) if c.symptom.severity == _FINE}
    bounds = [(b.name, asked.get(b.name), b.max_run_s, b.max_run_source, b.in_doubt) for b in report.bounds]
    columns = ["system", "status", "request time limit (s)", "enforced by", "if a response is lost"]
    shown += [text_line(""), render_table(columns, bounds)] if bounds and show_all else []
    return shown
