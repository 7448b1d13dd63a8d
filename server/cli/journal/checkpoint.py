"""`remit checkpoint`: signs the journal's state and creates proofs that a third party can verify."""

import json
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from _remit import files
from server.cli.help_text import new_command_group
from server.cli.journal.settling import settling_steps
from server.cli.options import HomeOption, JsonOption, OperatorOption, acting_operator, with_home, with_installation
from server.cli.output import Output, render_document, render_table, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed

if TYPE_CHECKING:
    from collections.abc import Awaitable

    from execution.integrity.inclusion import ProvenEvents
    from server.runtime.installation import Installation


checkpoint = new_command_group("Sign a journal checkpoint, or create and check proofs.", alone=True)


def register(app: typer.Typer) -> None:
    app.add_typer(checkpoint, name="checkpoint")


@checkpoint.callback()
def write(
    context: typer.Context,
    restart: Annotated[
        bool, typer.Option("--restart", help="After a restore, start a new history and print the steps that are left.")
    ] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Sign and export the journal's event count and Merkle root."""
    if context.invoked_subcommand is not None:
        return

    async def run_write(at: Installation) -> None:
        from server.jobs.journal import checkpoints

        async with (
            acting_operator(at, operator, OperatorVerb.CHECKPOINT).attempt("journal", restart=True)
            if restart
            else nullcontext()
        ):
            made, _ = await _explain_contradiction(checkpoints.write_checkpoint(at, restart=restart))
        data = {
            "size": made.size,
            "root": made.root.hex(),
            "at_ms": made.at_ms,
            "file": str(checkpoints.export_file(at.config)),
            "public_key": checkpoints.signing_key(at.config).public_key().encode(),
        }
        steps = await at.store.read(partial(settling_steps, at.tenant)) if restart else []
        steps = [with_home(step, home) for step in steps]
        Output(as_json).show(
            data | {"next_steps": steps},
            text_line(f"Signed and exported a checkpoint of {made.size} events.", "bold green"),
            *(map(text_line, steps) if steps else [render_document(data)]),
        )

    with_installation(home, run_write)


@checkpoint.command("prove")
def prove(
    command: Annotated[str, typer.Argument(help="Command ID, ID prefix, object name or idempotency key.")],
    out: Annotated[Path | None, typer.Option("--out", help="Write the proof to this file instead of stdout.")] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Export a proof of a command's history. It contains the full events; checking it needs only the public key."""
    from server.operations.history.lookup import find_status

    async def run_prove(at: Installation) -> None:
        from server.jobs.journal import checkpoints

        root_id = (await find_status(at, command)).command_id
        document = await _explain_contradiction(checkpoints.prove_saga(at, root_id))
        if out is None:
            print(json.dumps(document, indent=2))
            return
        out.write_text(json.dumps(document, indent=2) + "\n", encoding="utf-8")
        data = {"command_id": root_id, "events": len(document["events"]), "file": str(out)}
        Output(as_json).show(
            data, text_line(f"Wrote a proof for {len(document['events'])} events of {root_id} to {out}.")
        )

    with_installation(home, run_prove)


@checkpoint.command("check")
def check(
    file: Annotated[Path, typer.Argument(help="Proof file written by `remit checkpoint prove`.")],
    key: Annotated[Path, typer.Option("--key", help="The journal's public key (checkpoints/journal.pub in its home).")],
    events: Annotated[bool, typer.Option("--events", help="Also list the events in the proof.")] = False,
    as_json: JsonOption = False,
) -> None:
    """Check a proof. Needs no home and no journal."""
    from capabilities.errors import NoteError
    from execution.integrity.inclusion import DOCUMENT_BYTES_MAX, ProofRefused, verify_proof
    from server.jobs.journal.checkpoints import read_public_key

    try:
        text = files.read_text(file, bytes_max=DOCUMENT_BYTES_MAX)
        files.parse_json(text, file)  # the strict parser does not report where a syntax error is
        proven = verify_proof(text.encode(), read_public_key(key))
    except files.FileError as error:
        raise CommandFailed("malformed_proof", str(error), error.fix) from None
    except ProofRefused as error:
        raise CommandFailed(error.code, f"The proof is invalid: {error}", "Ask the sender for a new proof.") from None
    except NoteError as error:
        fix = "Check that --key is the public key of the journal the proof came from."
        raise CommandFailed(str(error.code), f"The proof is invalid: {error}", fix) from None
    _show_proof(Output(as_json), proven, listed=events)


def _show_proof(output: Output, proven: ProvenEvents, *, listed: bool) -> None:
    from server.gateway.results import format_time

    said = proven.checkpoint
    events = [
        {"command_id": e.command_id, "seq": e.seq, "type": e.type.value, "actor": e.actor, "at_ms": e.at_ms}
        for e in proven.events
    ]
    data = {"proven": True, "journal": said.origin, "size": said.size, "signed_at_ms": said.at_ms, "events": events}
    told = (
        f"The proof is valid: {len(events)} events are in journal {said.origin} (checkpoint of {said.size} events, "
        f"signed {format_time(said.at_ms)})."
    )
    rows = [(e["command_id"], e["seq"], e["type"], e["actor"], format_time(int(str(e["at_ms"])))) for e in events]
    shown = (
        render_table(["command", "seq", "event", "by", "at"], rows)
        if listed
        else text_line("Add --events to list the events.")
    )
    output.show(data, text_line(told, "bold green"), shown)


async def _explain_contradiction[T](work: Awaitable[T]) -> T:
    from server.jobs.journal.checkpoints import JournalMismatch

    try:
        return await work
    except JournalMismatch as error:
        fix = "Run `remit verify`. If you restored a backup, run `remit checkpoint --restart`."
        raise CommandFailed(error.code, f"No checkpoint was signed: {error}", fix) from None
