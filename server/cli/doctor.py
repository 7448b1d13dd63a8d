"""`remit doctor`, `audit` and `clock`: checks of the installation, the external systems and the system clock."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import RenderableType

from server.admin.lookup import find
from server.cli.options import HomeOption, JsonOption, OperatorOption, acting, advice, duration_s, with_installation
from server.cli.output import Output, counted, fields, line, table
from server.cli.progress import progress
from server.configuration.roles import Verb
from server.exits import Exit

if TYPE_CHECKING:
    from execution.audit import AuditReport
    from server.doctor.report import Report
    from server.installation import Installation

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
) -> None:
    """Check the clock, disk, keys, journal and external systems.

    Exits with 1 if a problem is found.
    """
    from server.configuration.loader import _existing_home
    from server.doctor import examine
    from server.observability.logs import start_logging

    start_logging("error")
    with progress("Running checks", hidden=as_json):
        report = asyncio.run(examine(_existing_home(home), offline=offline))
    Output(as_json).show(report.document(), *_rendered(report))
    raise typer.Exit(Exit.OK if report.ok else Exit.FAILED)


def audit(
    since: Annotated[
        str, typer.Option("--since", help="Audit commands accepted in this period, e.g. 24h or 7d.")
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

    Reports differences without fixing them. Exits with 1 if there are findings.
    """
    from execution.audit import Wanted
    from server.jobs.audit import run_audit

    since_s = duration_s(since)

    async def work(at: Installation) -> int:
        root_id = None if command is None else (await find(at, command)).command_id
        wanted = Wanted(
            tenant=at.tenant,
            since_ms=at.clock.now_ms() - since_s * 1000,
            command_id=root_id,
            commands_max=limit,
            pace_s=pace,
        )
        by = await acting(at, operator, Verb.AUDIT).signs(root_id or "all") if open_reviews else None
        with progress("Comparing with the external systems", hidden=as_json):
            report = await run_audit(at, wanted, actor=by)
        Output(as_json).show(report.document(), *_findings(report))
        return Exit.FAILED if report.findings else Exit.OK

    raise typer.Exit(with_installation(home, work))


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
    from execution.store.incarnation import clock_high_ms, take_back
    from server.agent_api.results import moment

    async def work(at: Installation) -> None:
        high_ms, now_ms = await at.store.read(clock_high_ms), at.clock.now_ms()
        if trust:
            await acting(at, operator, Verb.CLOCK).signs("clock", before_ms=high_ms, now_ms=now_ms)
            await at.store.transact(lambda conn: take_back(conn, now_ms))
            high_ms = min(high_ms, now_ms)
        data = {"now": moment(now_ms), "seen": moment(high_ms), "behind_s": max(0, high_ms - now_ms) // 1000}
        labels = ("system time", "latest time in journal", "seconds behind")
        Output(as_json).show(data, fields(zip(labels, data.values(), strict=True)))

    with_installation(home, work)


def _findings(report: AuditReport) -> list[RenderableType]:
    from server.agent_api.results import moment

    rows = [
        (
            f.kind,
            f.code,
            f.about,
            f.step,
            f.command_id,
            f.review_id or ("already reported" if f.known else None),
            moment(f.asked_at_ms),
        )
        for f in report.findings
    ]
    looked = f"Audited {counted(report.commands, 'command')} with {counted(report.looks, 'lookup')}"
    moving = f"; skipped {report.in_motion} still in progress" if report.in_motion else ""
    more = "; limit reached (use a shorter --since or a higher --limit)" if report.reached else ""
    told = line(f"{looked}{moving}{more}: {counted(len(rows), 'finding') if rows else 'no problems found'}.", "bold")
    columns = ["finding", "code", "about", "step", "command", "review", "seen"]
    shown: list[RenderableType] = [table(columns, rows), told] if rows else [told]
    if any(finding.kind == "ORPHAN" for finding in report.findings):
        hint = (
            "An ORPHAN has a Remit marker but no command in this journal. Inspect it in its system. To record a "
            "decision, run `remit audit --open-reviews`, then `remit review ls --kind ORPHAN`."
        )
        shown.append(line(advice(hint)))
    return shown


def _rendered(report: Report) -> list[RenderableType]:
    """List problems first, then summarize the checks that passed."""
    from server.doctor.report import title_of

    fine = [checked.subject for checked in report.checked if checked.symptom.severity == _FINE]
    shown: list[RenderableType] = []
    for checked in report.worst_first[: len(report.checked) - len(fine)]:
        symptom = checked.symptom
        told = f"{symptom.severity:8} {checked.subject}: {title_of(symptom.code)}"
        shown.append(line(told + (f": {symptom.detail}" if symptom.detail else ""), _STYLES[symptom.severity]))
        shown += [line(f"         → {advice(symptom.fix)}")] if symptom.fix else []
    shown.append(line(f"{_FINE:8} {len(fine)} checks: {', '.join(dict.fromkeys(fine))}", _STYLES[_FINE]))
    asked = {c.subject: c.symptom.detail for c in reversed(report.checked) if c.symptom.severity == _FINE}
    bounds = [(b.name, asked.get(b.name), b.max_run_s, b.max_run_source, b.in_doubt) for b in report.bounds]
    columns = ["system", "status", "request time limit (s)", "enforced by", "if a response is lost"]
    shown += [line(""), table(columns, bounds)] if bounds else []
    return [*shown, line(f"\n{report.verdict} Use --json for the details of every check.", "bold")]
