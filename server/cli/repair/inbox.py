"""`remit reports`: records and lists outside reports about a command's effects. A report never triggers a write."""

import hashlib
from typing import TYPE_CHECKING, Annotated, Any

import typer

from _remit.error_codes import ErrorCode
from server.cli.help_text import new_command_group
from server.cli.options import HomeOption, JsonOption, OperatorOption, acting_operator, with_home, with_installation
from server.cli.output import Output, render_table, text_line
from server.configuration.roles import OperatorVerb
from server.exits import WHICH_COMMAND, CommandFailed, ExitCode

if TYPE_CHECKING:
    from execution.store.approvals.inbox import InboundDelivery
    from server.runtime.installation import Installation

inbox = new_command_group("Record or list reports such as a missing post or a bounce.")

_EXAMPLE = "remit reports add gone --about cmd_…`, or `remit reports add gone --message 'mail=<ID>' --code bounced"
_FIXES = {
    "unknown_command": WHICH_COMMAND,
    "unknown_step": "Run `remit status COMMAND` to list the step names.",
    "delivery_conflict": "A different report already has this ID. Pass a new ID with --delivery.",
    "busy": "The command is being updated. Try again.",
}
_INVALID = {
    "source": "The operator name is not a valid report source. Use a lower-case name.",
    "delivery_id": "--delivery must be 1 to 200 printable ASCII characters without spaces.",
    "code": "--code must start with a letter and contain only a-z, 0-9 and _, for example bounced.",
    "note": "--note must be at most 500 characters.",
    "command_id": f"Pass either --about or --message: `{_EXAMPLE}`.",
}
"""Advice for each invalid field."""


def register(app: typer.Typer) -> None:
    app.add_typer(inbox, name="reports")


@inbox.command("add")
def add(
    says: Annotated[str, typer.Argument(help="What you observed: there (it exists) or gone (it is missing).")],
    command: Annotated[
        str | None, typer.Option("--about", help="ID of the command the report is about.", metavar="COMMAND")
    ] = None,
    step: Annotated[
        str | None, typer.Option("--step", help="Step the report is about (default: the publishing step).")
    ] = None,
    message: Annotated[
        str | None,
        typer.Option(
            "--message",
            help="Report on a sent message instead of a command: SYSTEM=ID, e.g. mail=<remit.…@…>.",
            metavar="SYSTEM=ID",
        ),
    ] = None,
    code: Annotated[str, typer.Option("--code", help="Label for the event, e.g. bounced (a-z, 0-9 and _).")] = "seen",
    delivery: Annotated[
        str | None, typer.Option("--delivery", help="Unique report ID, used to ignore duplicates.")
    ] = None,
    note: Annotated[str, typer.Option("--note", help="Free text to record in the journal.")] = "",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Report that a post or message exists or is missing. Opens a review if the journal disagrees."""
    from execution.admin.inbox import InboundReport, InboxRefused
    from execution.core.reviews.inbound import ReportedOutcome

    if says not in set(ReportedOutcome):
        said = f'The observation must be "there" or "gone", not "{says}".'
        raise CommandFailed(ErrorCode.USAGE, said, f"For example `{_EXAMPLE}`.", ExitCode.USAGE)
    system, _, name = (message or "").partition("=")

    async def run_add(at: Installation) -> None:
        said = "\n".join((says, command or "", step or "", message or "", code, note))
        about = hashlib.sha256(said.encode()).hexdigest()
        who = acting_operator(at, operator, OperatorVerb.INBOX_ADD)
        fact = InboundReport(
            source=who.by,
            delivery_id=delivery or f"seen-{about[:16]}",
            says=ReportedOutcome(says),
            code=code,
            command_id=command or "",
            step=step or "",
            system=system,
            resource_id=name,
            note=note,
        )
        async with who.attempt(command or message or "", said=about):
            try:
                received = await at.inbox().receive(fact)
            except InboxRefused as error:
                raise _inbox_failure(error) from None
        data = _delivery_json(received.delivery) | {"again": received.again}
        Output(as_json).show(
            data, text_line(with_home(_describe_delivery(received.delivery, again=received.again), home))
        )

    with_installation(home, run_add)


@inbox.command("ls")
def ls(
    unmatched: Annotated[bool, typer.Option("--unmatched", help="List only reports that match no command.")] = False,
    limit: Annotated[int, typer.Option("--limit", min=1, max=500, help="Maximum number of reports to list.")] = 50,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """List received reports, newest first."""
    from execution.admin.inbox import UNMATCHED
    from execution.store.approvals import inbox as stored

    async def run_ls(at: Installation) -> None:
        wanted = UNMATCHED if unmatched else None
        found = await at.store.read(lambda conn: stored.recent(conn, at.tenant, outcome=wanted, limit=limit))
        documents = [_delivery_json(each) for each in found]
        rows = [
            (d["received_at"], d["source"], d["delivery_id"], d["says"], d["code"], d["about"], d["outcome"])
            for d in documents
        ]
        columns = ("time", "from", "delivery", "observed", "code", "about", "outcome")
        Output(as_json).show(
            {"facts": documents}, render_table(columns, rows) if rows else text_line("No reports found.")
        )

    with_installation(home, run_ls)


def _inbox_failure(error: Any) -> CommandFailed:
    usage = error.code == ErrorCode.INVALID_FACT
    fix = _INVALID.get(error.field, "") if usage else _FIXES.get(error.code, "")
    said = f"The report was not recorded: {error.code.replace('_', ' ')}."
    return CommandFailed(error.code, said, fix, ExitCode.USAGE if usage else ExitCode.FAILED)


def _describe_delivery(delivery: InboundDelivery, *, again: bool) -> str:
    known = " This report was already received." if again else ""
    match delivery.outcome:
        case "contradicts":
            return (
                "The report contradicts the journal and needs a review. Run `remit review show "
                f"{delivery.review_id}`.{known}"
            )
        case "unmatched":
            return f"Recorded the report, but it matches no command or message.{known}"
        case _:
            return f"Recorded the report for {delivery.command_id}.{known}"


def _delivery_json(delivery: InboundDelivery) -> dict[str, Any]:
    from server.gateway.results import format_time

    return {
        "source": delivery.source,
        "delivery_id": delivery.delivery_id,
        "says": delivery.says,
        "code": delivery.code,
        "about": delivery.command_id or f"{delivery.system}={delivery.resource_id}",
        "root_id": delivery.root_id,
        "outcome": delivery.outcome,
        "review_id": delivery.review_id,
        "received_at": format_time(delivery.received_at_ms),
    }
