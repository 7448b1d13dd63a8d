"""`remit preview` and `card`: dry runs, stored plans and workflow descriptions. They propose nothing."""

import sys
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.console import RenderableType

from _remit import files
from _remit.error_codes import ErrorCode
from execution.core.principals import PERSON
from server.cli.access.decisions import parse_intent
from server.cli.help_text import new_command_group
from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, render_fields, render_table, text_line
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.gateway.results import PlannedStep, Preview
    from server.runtime.installation import Installation

ARGUMENTS_BYTES_MAX = 32 * 1024 * 1024
plan = new_command_group("Preview a command's steps without running them.")
NameOption = Annotated[
    str | None, typer.Option("--operator", help="Operator to preview as (default: the home's operator).")
]
CommandArgument = Annotated[str, typer.Argument(help="Command ID, ID prefix or object name.")]


def register(app: typer.Typer) -> None:
    app.add_typer(plan, name="preview")
    app.command("card")(card)


@plan.command("publish")
def publish(
    file: Annotated[Path, typer.Argument(help="JSON file with propose_publish arguments, or - for stdin.")],
    content: Annotated[
        Path | None, typer.Option("--content", help="Read the article's `content` from this file.", exists=True)
    ] = None,
    operator: NameOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Preview a publication (dry run)."""
    fix = 'For example {"article_id": "article-0028", "version": 1, "site": "blog", "title": "…", "content": "…"}.'
    given = _read_arguments_file(file, fix)
    if content is not None:
        from server.gateway.arguments import CONTENT_BYTES_MAX

        # UTF-16 and CRLF can double the size; the exact limit is checked on the decoded text.
        given["content"] = files.read_text(content, bytes_max=2 * CONTENT_BYTES_MAX)

    async def run_publish(at: Installation) -> Preview:
        from server.operations.previews import plans

        return await plans.preview_publication(at, given, _preview_operator_name(at, operator))

    _show_preview(home, as_json, run_publish)


@plan.command("propose")
def propose(
    intent: Annotated[str, typer.Argument(help="Name of the tool, such as refund or files.write_file, or plan.")],
    file: Annotated[Path, typer.Argument(help="JSON file with the tool's arguments, or - for stdin.")],
    operator: NameOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Preview a proposal of any intent (dry run).

    Exits with 1 if the system would refuse it.
    """
    given = _read_arguments_file(file, 'Write the arguments as {"name": value, …}.')

    async def run_propose(at: Installation) -> Preview:
        from server.operations.previews import plans

        is_wrapped = intent.partition(".")[0] in at.catalog.servers
        grant = intent if is_wrapped or intent == "plan" else parse_intent(intent, at.config.settings.intent)
        return await plans.preview_tool_call(at, grant, given, _preview_operator_name(at, operator))

    _show_preview(home, as_json, run_propose)


@plan.command("withdraw")
def withdraw(
    command: Annotated[str, typer.Argument(help="The article, or the command that published it.")],
    operator: NameOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Preview the withdrawal of an article (dry run)."""

    async def run_withdraw(at: Installation) -> Preview:
        from server.operations.previews import plans

        return await plans.preview_withdrawal(at, command, _preview_operator_name(at, operator))

    _show_preview(home, as_json, run_withdraw)


@plan.command("repeat")
def repeat(
    command: CommandArgument,
    operator: NameOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Preview a repeat of a finished command (dry run)."""

    async def run_repeat(at: Installation) -> Preview:
        from server.operations.previews import plans

        return await plans.preview_repeat(at, command, _preview_operator_name(at, operator))

    _show_preview(home, as_json, run_repeat)


def _preview_operator_name(at: Installation, operator: str | None) -> str:
    """Return the operator's journal name. A preview needs no key or role."""
    from server.permissions.operators import named_operator

    return PERSON + named_operator(at.config.settings, operator)


@plan.command("show")
def show(command: CommandArgument, home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Show the plan stored when a command was accepted."""

    async def run_show(at: Installation) -> Preview:
        from server.operations.previews import plans

        return await plans.preview_accepted_command(at, command)

    _show_preview(home, as_json, run_show)


def card(
    name: Annotated[str | None, typer.Argument(help="Workflow name or intent. Omit it to list them.")] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Describe a workflow's steps, guarantees and time limits."""

    async def run_card(at: Installation) -> None:
        from execution.views.definition_card import card_of

        definitions = [intent.definition for intent in at.catalog.all_intents()]
        if name is None:
            rows = [(each.name, f"v{each.version}", each.intent, each.summary) for each in definitions]
            known = [{"name": n, "version": v, "intent": i, "summary": s} for n, v, i, s in rows]
            Output(as_json).show(
                {"definitions": known}, render_table(("workflow", "version", "intent", "purpose"), rows)
            )
            return
        found = next((each for each in definitions if name in (each.name, each.intent, each.operation)), None)
        if found is None:
            names = ", ".join(f"{each.name} ({each.intent})" for each in definitions)
            raise CommandFailed("unknown_definition", f'Unknown workflow "{name}".', f"Use one of: {names}.")
        blocks = card_of(found)
        shown = [
            part
            for block, lines in blocks.items()
            for part in (text_line(f"\n{block}", "bold"), *map(text_line, lines))
        ]
        data = {"name": found.name, "version": found.version, "intent": found.intent, "blocks": blocks}
        Output(as_json).show(data, text_line(f"{found.name} v{found.version}", "bold"), *shown)

    with_installation(home, run_card)


def _show_preview(home: Path | None, as_json: bool, work: Callable[[Installation], Awaitable[Preview]]) -> None:
    async def print_preview(at: Installation) -> str | None:
        """Return the code with which the system would refuse the proposal, if any."""
        from server.cli.previews.changes import render_tool_preview, render_waiting_changes
        from server.gateway.preview import ToolPreview
        from server.gateway.proposals.dry_runs import CheckedPreview

        found = await work(at)
        shown = list(render_tool_preview(found)) if isinstance(found, ToolPreview) else render_plan(found)
        if found.command_id and not as_json:
            shown += await render_waiting_changes(at, found.command_id)
        Output(as_json).show(found.model_dump(exclude_none=True), *shown)
        return found.refused_with if isinstance(found, CheckedPreview) else None

    if with_installation(home, print_preview):
        raise typer.Exit(ExitCode.FAILED)


def _read_arguments_file(file: Path, fix: str) -> dict[str, Any]:
    name = "Standard input" if str(file) == "-" else str(file)
    if str(file) == "-":
        text = files.decode(files.read_stream(sys.stdin.buffer, name, bytes_max=ARGUMENTS_BYTES_MAX), name)
    else:
        text = files.read_text(file, bytes_max=ARGUMENTS_BYTES_MAX)
    given = files.parse_json(text, name)
    if not isinstance(given, dict):
        raise CommandFailed(ErrorCode.USAGE, f"{name} does not contain a JSON object.", fix, ExitCode.USAGE)
    return given


def render_plan(plan: Preview) -> list[RenderableType]:
    """Format a plan: its details, then its steps with the pivot marked."""
    facts: list[tuple[str, object]] = [
        ("target", plan.target),
        ("mode", plan.mode),
        ("url", plan.url or plan.slug),
        ("slug", plan.slug),
        ("replaces version", plan.base_version),
        ("scheduled for", plan.publish_at),
        ("site local time", plan.publish_at_local),
        ("supersedes", ", ".join(plan.gives_way or ()) or None),
        ("approval", "required" if plan.approval.required else "not required"),
        ("key", plan.idempotency_key),
        ("content", plan.content_sha256),
        ("existing command", plan.command_id),
        *(("warning", note) for note in plan.notes or ()),
    ]
    return [
        text_line(plan.say_to_user, "bold"),
        render_fields(facts),
        text_line(""),
        render_table(_COLUMNS, _step_rows(plan)),
    ]


_COLUMNS = ("", "step", "system", "effect", "if outcome unknown", "undone by", "key")


def _step_rows(plan: Preview) -> Iterable[tuple[object, ...]]:
    for number, step in enumerate(plan.steps, start=1):
        if step.name == plan.pivot:
            yield ("", "-- pivot: no rollback from here --", "", "", "", "", "")
        yield (number, step.name, step.system, step.effect, _describe_recovery(step), step.undone_by, step.key)


def _describe_recovery(step: PlannedStep) -> str | None:
    """Describe how the step recovers from an unknown outcome."""
    if step.repeat is None:
        return None
    look = "operator review" if step.lookup == "cannot be asked" else "look it up"
    return {"never": look, "by_key": "resend with the same key", "natural": "resend"}[step.repeat]
