"""`remit reads`: lists what agents have read."""

from typing import TYPE_CHECKING, Annotated

import typer

from _remit.error_codes import ErrorCode
from server.cli.options import HomeOption, JsonOption, OperatorOption, ReasonOption, acting_operator, with_installation
from server.cli.output import Output, pluralize, render_table, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.runtime.installation import Installation


def register(app: typer.Typer) -> None:
    app.command("reads")(list_reads)


def list_reads(
    limit: Annotated[int, typer.Option("--limit", min=1, max=5_000, help="Maximum number of reads to list.")] = 50,
    agent: Annotated[str | None, typer.Option("--agent", help="Filter by agent.")] = None,
    site: Annotated[str | None, typer.Option("--site", "--place", help="Filter by site or place.")] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    search: Annotated[
        str, typer.Option("--search", help="List only the read with this ID, or reads with this text in an argument.")
    ] = "",
    erase: Annotated[
        bool, typer.Option("--erase", help="Erase the arguments, results and files of all matches.")
    ] = False,
    reason: ReasonOption = "erased by an operator",
    yes: Annotated[bool, typer.Option("--yes", help="Skip the confirmation prompt.")] = False,
    operator: OperatorOption = None,
) -> None:
    """List what agents have read from your systems.

    Newest first. Results are kept for one hour, and `remit status ID --json` shows one. Arguments and row counts are
    kept as long as `read_arguments_days` says: 30 days in a new home, and 400 on a new shared server.
    """
    from execution.core.person import agent_with_person
    from server.operations.access.agent_names import resolve_agent
    from server.operations.history.read_log import describe_retention, erasable_read_ids, erase_reads, recent_reads

    if erase and not search.strip():
        fix = "Add --search with a read's ID or the text to look for."
        raise CommandFailed(ErrorCode.USAGE, "--erase needs --search.", fix, ExitCode.USAGE)

    async def run_erasure(at: Installation) -> None:
        from server.cli.journal.artifact import _confirm_erasure, _finish_erasure
        from server.jobs.journal.archive import ErasureResult
        from server.operations.approvals.approvals import explain_refusals
        from server.operations.repair.command_erasure import erase_files_of_reads

        who = acting_operator(at, operator, OperatorVerb.ARTIFACT_ERASE)
        principal = agent and await resolve_agent(at, agent)
        found = await erasable_read_ids(at, search, agent=principal, place=site)
        if not found:
            raise CommandFailed("not_found", "Nothing was erased: no read has this ID or this text in its arguments.")
        _confirm_erasure(
            f"the arguments and results of {pluralize(len(found), 'read')}", "erase", yes=yes, as_json=as_json
        )
        async with who.attempt(pluralize(len(found), "read"), reason=reason) as by, explain_refusals():
            await erase_files_of_reads(at, found, operator=by, reason=reason)
            await erase_reads(at, found)
        data, rest = _finish_erasure(at, ErasureResult(commands=tuple(found), absent=()), may_ask=not (yes or as_json))
        said = f"Erased the arguments and results of {pluralize(len(found), 'read')}.{rest}"
        Output(as_json).show(data, text_line(said))

    async def run_reads(at: Installation) -> None:
        principal = agent and await resolve_agent(at, agent)
        found = await recent_reads(at, limit, agent=principal, place=site, text=search)
        rows = [
            (
                one["command_id"],
                one["at"],
                agent_with_person(one["agent"], one.get("person") or ""),
                f"{one['intent']}/{one['place']}",
                one["outcome"],
                "" if one["rows"] is None else str(one["rows"]),
                one["summary"],
            )
            for one in found
        ]
        heads = ["command", "time", "agent", "place", "outcome", "rows", "request"]
        nothing = f"No reads were found. {describe_retention(at)}" if search else "No reads were found."
        Output(as_json).show({"reads": found}, render_table(heads, rows) if rows else text_line(nothing))

    with_installation(home, run_erasure if erase else run_reads)
