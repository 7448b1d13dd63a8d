"""`remit verify`, `simulate` and `prove`: commands that check Remit's guarantees."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import RenderableType

from server.cli.options import HomeOption, JsonOption, advice_with_home, with_installation
from server.cli.output import Output, pluralize, render_table, text_block, text_line
from server.cli.progress import progress_bar
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from execution.store.commands.journal import ChainFault
    from server.jobs.journal.archive import ArchiveCheck
    from server.jobs.journal.checkpoints import CheckpointComparison
    from server.runtime.installation import Installation


def register(app: typer.Typer) -> None:
    app.command("verify")(verify)
    app.command("simulate")(simulate)
    app.command("prove")(prove)


def verify(
    checkpoints: Annotated[
        Path | None,
        typer.Option("--checkpoints", help="Checkpoint file to use instead of the configured one.", exists=True),
    ] = None,
    key: Annotated[Path | None, typer.Option("--key", help="Public key file for verifying the checkpoints.")] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Check the journal for damage or tampering.

    Checks hash chains, command states, checkpoints and archives. Exits with 1 on any mismatch.
    """
    from server.jobs.journal.archive import verify_archives

    async def run_verify(at: Installation) -> int:
        with progress_bar("Verifying events", hidden=as_json) as report:
            chains, said, kept = (
                await _verify_chains(at, report),
                await _compare_checkpoints(at, checkpoints, key),
                await verify_archives(at),
            )
        data = {
            "ok": not chains.findings and said.ok and all(archive.ok is not False for archive in kept),
            "commands": chains.commands,
            "events": chains.events,
            "findings": [{"command_id": f.command_id, "kind": f.kind.value, "seq": f.seq} for f in chains.findings],
            "checkpoints": said.document(),
            "archives": [asdict(archive) for archive in kept],
        }
        Output(as_json).show(data, *_render_verification(chains, said), *_render_archives(kept))
        return ExitCode.OK if data["ok"] else ExitCode.FAILED

    raise typer.Exit(with_installation(home, run_verify, urgent=True, plain_logs=not as_json))


@dataclass(frozen=True, slots=True, kw_only=True)
class _ChainTotals:
    """Totals and findings for all hash chains."""

    commands: int
    events: int
    findings: tuple[ChainFault, ...]


async def _verify_chains(at: Installation, report: Callable[[int, int | None], None]) -> _ChainTotals:
    from execution.store.commands.journal import verify_batch

    commands = events = 0
    findings: list[ChainFault] = []
    after: str | None = ""
    while after is not None:
        start = after
        batch = await at.store.read(lambda conn, start=start: verify_batch(conn, start))  # type: ignore[misc]  # a default argument binds the loop's value
        commands, events, after = commands + batch.commands, events + batch.events, batch.next_after
        findings += batch.findings
        report(events, None)
    return _ChainTotals(commands=commands, events=events, findings=tuple(findings))


async def _compare_checkpoints(at: Installation, file: Path | None, key: Path | None) -> CheckpointComparison:
    from server.jobs.journal.checkpoints import (
        CheckpointComparison,
        compare_checkpoints,
        export_file,
        public_key_file,
        read_exported,
        read_public_key,
    )

    if file is None and at.config.settings.checkpoints.file is None:
        return CheckpointComparison()
    path = file or export_file(at.config)
    if not path.exists() and file is None:
        return CheckpointComparison()
    return await compare_checkpoints(at, read_exported(path, read_public_key(key or public_key_file(at.config))))


def _render_verification(chains: _ChainTotals, said: CheckpointComparison) -> Iterator[RenderableType]:
    from server.gateway.results import format_time

    if chains.findings:
        rows = [(f.command_id, f.kind.value, f.seq, f.detail) for f in chains.findings]
        yield render_table(["command", "finding", "seq", "detail"], rows)
    else:
        yield text_line(
            f"All hash chains are intact ({chains.commands} commands and steps, {chains.events} events).", "bold green"
        )
    if said.findings or said.unreadable:
        told_of = [(c.checkpoint.size, format_time(c.checkpoint.at_ms), c.kind.value, c.events) for c in said.findings]
        yield render_table(["events at checkpoint", "signed", "finding", "events now"], told_of)
        yield (
            text_line(f"Checkpoints without a valid signature: {said.unreadable}.")
            if said.unreadable
            else text_line("")
        )
    elif said.checkpoints:
        newest = said.checkpoints[-1]
        told = (
            f"The journal matches {pluralize(len(said.checkpoints), 'checkpoint')} (the latest covers {newest.size} "
            "events)."
        )
        yield text_line(told, "bold green")
    else:
        yield text_line(
            advice_with_home(
                "No checkpoint exists, so a truncated or restored journal cannot be detected. Run `remit checkpoint`."
            )
        )
    for restart in said.declared_rollbacks:
        yield text_line(
            f"The checkpoint history was restarted on {format_time(restart.at_ms)} at {restart.size} events.", "yellow"
        )


def _render_archives(kept: Sequence[ArchiveCheck]) -> Iterator[RenderableType]:
    for each in kept:
        match each.ok:
            case True:
                yield text_line(f"Archive {each.file} is intact ({each.events} events).", "bold green")
            case False:
                yield text_line(
                    f"Archive {each.file} was altered or cannot be read. Restore it from a backup.", "bold red"
                )
            case None:
                yield text_line(f"Archive {each.file} is missing, so {each.events} events were not checked.", "yellow")


def simulate(
    seeds: Annotated[int, typer.Option("--seeds", min=1, help="Number of random fault schedules to run.")] = 1_000,
    first_seed: Annotated[
        int, typer.Option("--first-seed", min=0, help="First random seed for each fault profile.")
    ] = 0,
    world: Annotated[
        str, typer.Option("--world", help="Fault profile or workflow (such as `orders`) to simulate, or `all`.")
    ] = "mixed",
    jobs: Annotated[int, typer.Option("--jobs", min=1, help="Number of parallel processes.")] = 1,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Test the engine against simulated crashes and outages.

    Exits with 1 if an invariant is violated.
    """
    from server.simulation.engine.report import ALL, report_json, report_lines, run_all_schedules
    from server.simulation.engine.scenario import WorldKind
    from server.simulation.worlds.worlds import WORLDS

    known = (ALL, *WorldKind, *(each.name for each in WORLDS))
    if world not in known:
        raise CommandFailed(
            "unknown_world", f'Unknown fault profile "{world}".', f"Use one of: {', '.join(known)}.", ExitCode.USAGE
        )
    with progress_bar("Simulating", hidden=as_json) as show:
        report = run_all_schedules(seeds, first_seed, jobs, world, WORLDS, lambda done: show(done, max(done, seeds)))
    Output(as_json).show(
        report_json(report, first_seed), *(text_block(text) for text in report_lines(report, first_seed))
    )
    raise typer.Exit(ExitCode.FAILED if report.failed else ExitCode.OK)


def prove(
    long: Annotated[bool, typer.Option("--long", help="Include the cases that take minutes.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Model-check the protocol that prevents duplicate writes.

    Explores every order of events for one idempotency key, with all safety rules and then with each rule removed. Needs
    no Remit home.
    """
    from server.simulation.engine.model_cases import run_model_checks

    output, searched = Output(as_json), []
    for case in run_model_checks(long=long):
        searched.append(case)
        if not as_json:
            output.show(None, *(text_block(text) for text in case.lines()))
    if as_json:
        output.show([{"case": c.name, "states": c.found.states, "broken": c.found.broken} for c in searched])
    raise typer.Exit(ExitCode.OK if all(case.as_expected for case in searched) else ExitCode.FAILED)
