"""`remit status`, `ls`, `why` and `journal`: reports read from the journal, without contacting external systems."""

import json
from collections.abc import Sequence
from dataclasses import asdict, replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.console import RenderableType

from _remit.error_codes import ErrorCode
from execution.core.calls.batches import SKIPPED_SOME, STOPPED_EARLY
from execution.core.calls.tools import wrapped_tool_name
from execution.core.states import CommandKind
from execution.text.phrases import for_people, remedy_of, step_label
from execution.text.timestamps import format_timestamp
from server.cli.access.freeze import format_restrictions
from server.cli.options import HomeOption, JsonOption, distinct_values, with_home, with_installation
from server.cli.output import Output, render_document, render_fields, render_table, text_block, text_line
from server.exits import CommandFailed, ExitCode
from server.operations.history.lookup import find_status, saga_of

if TYPE_CHECKING:
    from execution.proposal import CommandView, StepView, WaitingFor
    from execution.store.access.authority import Restriction
    from server.runtime.installation import Installation

_LISTED_BY_DEFAULT = 20
CommandArgument = Annotated[
    str, typer.Argument(help="Command ID, ID prefix, object name, idempotency key or trace ID.")
]
BundleOption = Annotated[
    Path | None, typer.Option("--bundle", help="Also write a support bundle (tar.gz, without secrets) to this file.")
]
ContentOption = Annotated[bool, typer.Option("--with-content", help="Include the article content in the bundle.")]
LimitOption = Annotated[int, typer.Option("--limit", min=1, max=200, help="Maximum number of rows.")]


def register(app: typer.Typer) -> None:
    app.command("status")(status)
    app.command("ls")(list_commands)
    app.command("why")(why)
    app.command("journal")(journal)


def status(
    command: CommandArgument,
    bundle: BundleOption = None,
    with_content: ContentOption = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Show a command's state and steps.

    Exit codes: 5 needs review, 6 awaiting approval, 7 outcome unknown.
    """

    from execution.store.maintenance.archives import archive_file_of
    from server.cli.history.observations import render_observations
    from server.cli.work_undo import find_work_undo, render_result, work_document
    from server.operations.history.observations import observations_of
    from server.operations.history.read_log import find_read

    async def run_status(at: Installation) -> int:
        if read := await find_read(at, command):
            Output(as_json).show(
                read, render_document({key: read[key] for key in read if key not in ("arguments", "result")})
            )
            return ExitCode.OK
        view = await find_status(at, command)
        work = await find_work_undo(at, view.command_id) if view.group else None
        undo_advice = await _blocked_undo_advice(at, view)
        archive = await at.store.read(lambda conn: archive_file_of(conn, view.command_id))
        observed = await observations_of(at, view)
        data = (
            (status_json(view) if as_json else {})  # its models take longer to build than the status does
            | ({"person": view.person} if view.person else {})
            | work_document(work)
            | ({"observed": [asdict(each) for each in observed]} if observed else {})
            | ({"archive": archive} if archive else {})
            | await _write_bundle_if_requested(at, view, bundle, with_content=with_content)
        )
        Output(as_json).show(
            data,
            render_fields([*_headline_fields(view), ("journal", f"in the archive {archive}" if archive else None)]),
            text_line(""),
            render_steps(view),
            *render_observations(observed),
            text_line(f"\n{for_people(view.titled_message)}", "bold"),
            *(text_line(text, "yellow") for text in _problem_and_warning_lines(view)),
            *([text_line(with_home(undo_advice, home))] if undo_advice else []),
            *format_restrictions(await _blocking_restrictions(at, view)),
            *(text_line(f"Follow-up for {duty.owner}: {duty.what}.") for duty in view.follow_ups),
            *render_result(work),
            *_render_bundle_note(data),
        )
        return exit_code(view)

    raise typer.Exit(with_installation(home, run_status))


def why(
    command: CommandArgument,
    bundle: BundleOption = None,
    with_content: ContentOption = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Explain a command's state and what to do next. Uses the same exit codes as `status`."""
    from execution.views.causes import causes_of
    from server.operations.approvals.blockers import ended_access_problem

    async def run_why(at: Installation) -> int:
        view = await find_status(at, command)
        saga = await saga_of(at, view.command_id)
        text = " ".join((describe_command(view), *causes_of(saga)))
        stops = await _blocking_restrictions(at, view)
        undo_advice = await _blocked_undo_advice(at, view) or await _work_undo_advice(at, view)
        following = undo_advice or next_operator_step(view, stops)
        if not view.reviews and {"AWAITING_APPROVAL", "AWAITING_AUTHORIZATION"} & {view.state, *view.blockers}:
            following = ended_access_problem(at, saga) or following
        data: dict[str, Any] = {
            "command_id": view.command_id,
            "state": view.state,
            "why": text,
            "next": following,
            "problems": list(view.problems),
            "warnings": list(view.warnings),
            "untrusted_messages": [message.document(is_for_operator=True) for message in view.messages],
            "frozen": [each.scope for each in stops],
        }
        data |= await _write_bundle_if_requested(at, view, bundle, with_content=with_content)
        Output(as_json).show(
            data,
            text_line(text),
            *(text_line(each, "yellow") for each in _problem_and_warning_lines(view)),
            *format_restrictions(stops),
            text_line(f"Next: {with_home(following, home)}", "bold"),
            *_render_bundle_note(data),
        )
        return exit_code(view)

    raise typer.Exit(with_installation(home, run_why))


def list_commands(
    limit: LimitOption = _LISTED_BY_DEFAULT,
    agent: Annotated[str | None, typer.Option("--agent", help="Filter commands by agent.")] = None,
    articles: Annotated[
        bool, typer.Option("--articles", help="List articles and their status instead of commands.")
    ] = False,
    site: Annotated[
        list[str] | None, typer.Option("--site", "--place", help="Filter by site or place. Repeatable.")
    ] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    state: Annotated[
        list[str] | None,
        typer.Option(
            "--state", help="Filter commands by state, such as awaiting_approval, failed or open. Repeatable."
        ),
    ] = None,
) -> None:
    """List pending approvals, open problems and recent commands.

    The newest come first, but those that await approval are listed in the order proposed.
    Similar waiting commands are reduced to a count, unless you pass --state or a higher --limit.
    """
    if articles and (agent is not None or state):
        raise CommandFailed(
            ErrorCode.USAGE,
            "--articles cannot be combined with --agent or --state.",
            "Remove one of them.",
            ExitCode.USAGE,
        )

    async def run_list_commands(at: Installation) -> None:
        if articles:
            from server.cli.history.ls_view import article_listing

            Output(as_json).show(*await article_listing(at, site, limit))
            return
        from server.cli.history.ls_view import (
            COLUMNS,
            _reminder_listing,
            command_rows,
            matching_commands,
            pending_listing,
        )
        from server.operations.access.freezes import active_freezes

        principal = None
        if agent is not None:
            from server.operations.access.agent_names import resolve_agent

            principal = await resolve_agent(at, agent)
        views = await matching_commands(at, principal, distinct_values(site), distinct_values(state), limit)
        questions, asked = ([], []) if site or state else await pending_listing(at, principal, home)
        notices, reminded = ([], []) if site or state or agent else await _reminder_listing(at, home)
        stops = await active_freezes(at)
        shown = (
            render_table(COLUMNS, command_rows(views, lists_all=bool(state) or limit > _LISTED_BY_DEFAULT))
            if views
            else text_line("No commands match." if site or state or agent else "No commands yet.")
        )
        data = {
            "frozen": [each.scope for each in stops],
            "waiting": questions,
            **({"notices": notices} if notices else {}),
            "commands": [_brief_status_json(view) for view in views],
        }
        Output(as_json).show(data, *format_restrictions(stops), *reminded, *asked, shown)

    with_installation(home, run_list_commands)


def journal(
    command: CommandArgument,
    bundle: BundleOption = None,
    with_content: ContentOption = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Show a command's event history. Use --json for all events and fields."""
    from server.jobs.journal.archive import load_saga_events
    from server.operations.history.event_text import event_summary, is_displayed

    async def run_journal(at: Installation) -> None:
        view = await find_status(at, command)
        told = await load_saga_events(at, view.command_id)
        names = await _step_names_by_id(at, view.command_id)
        documents = [
            {
                "command_id": event.command_id,
                "step": names.get(event.command_id, ""),
                "seq": event.seq,
                "type": event.type.value,
                "actor": event.actor,
                "at_ms": event.at_ms,
                "body": json.loads(event.body),
                "hash": event.hash,
            }
            for event in told.events
        ]
        rows = [
            (format_timestamp(e.at_ms), names.get(e.command_id, ""), e.type.value, e.actor, event_summary(e))
            for e in told.events
            if is_displayed(e)
        ]
        data = {
            "events": documents,
            "absent_archive": told.absent,
            **await _write_bundle_if_requested(at, view, bundle, with_content=with_content),
        }
        shown = render_table(["time", "step", "event", "by", "details"], rows)
        rest = f"\nShowing {len(rows)} of {len(told.events)} events. Use --json for all events and their hashes."
        earlier = (
            f"\nEarlier events are in the missing archive {told.absent}. Copy it back to the archive directory to "
            "see them."
        )
        Output(as_json).show(
            data, shown, text_block(rest + (earlier if told.absent else "")), *_render_bundle_note(data)
        )

    with_installation(home, run_journal)


async def _write_bundle_if_requested(
    at: Installation, view: CommandView, file: Path | None, *, with_content: bool
) -> dict[str, Any]:
    """Write a support bundle if requested, and return its JSON fields."""
    if file is None:
        return {}
    from server.doctor.support_bundle import BundleExists, write_bundle  # it imports all of the doctor's checks

    why = describe_command(view if with_content else replace(view, titled_name=view.name))
    try:
        names = await write_bundle(at, view, why, file, with_content=with_content)
    except BundleExists:
        raise CommandFailed("file_exists", f"{file} already exists.", "Pass another file name to --bundle.") from None
    return {"bundle": {"file": str(file), "files": names, "with_content": with_content}}


def _render_bundle_note(data: dict[str, Any]) -> list[RenderableType]:
    made = data.get("bundle")
    if made is None:
        return []
    without = "" if made["with_content"] else ", without content"
    return [
        text_line(
            f"\nSupport bundle: {made['file']} ({len(made['files'])} files{without}). Check its contents before "
            "you share it."
        )
    ]


def describe_wait(waiting: WaitingFor) -> str:
    """Describe what the command is waiting for, and who must act."""
    return f"{waiting.what} ({waiting.who})" if waiting.needs_person else waiting.what


def render_steps(view: CommandView) -> RenderableType:
    """Format the steps. AUTHORIZED is shown as "not started", so that it is not mistaken for an approval."""
    added = [child for child in view.nested_sagas if not child.steps]
    if view.group is not None:
        calls = [(call.position, call.title, call.state, call.command_id, call.error_code) for call in view.group.calls]
        steps = [("", child.name, _shown_state(child.state), child.command_id, child.error_code) for child in added]
        return render_table(["call", "what", "state", "command", "error"], [*calls, *steps])
    rows = [
        (
            " / ".join(
                (*(child.name for child in view.nested_sagas if step.name in child.steps), _step_label(view, step.name))
            ),
            _shown_state(step.state),
            step.attempts,
            _step_reference(view, step),
            step.error_code,
        )
        for step in view.steps
    ]
    later = [
        (
            child.name,
            _shown_state(child.state),
            None,
            " ".join(filter(None, (child.command_id, child.url))),
            child.error_code,
        )
        for child in added
    ]
    return render_table(["step", "state", "attempts", "reference", "error"], [*rows, *later])


def _shown_state(state: str) -> str:
    return "not started" if state == "AUTHORIZED" else state


def _step_label(view: CommandView, name: str) -> str:
    """Return what a person calls this step. Steps that an intent's author has named keep their names."""
    step = next((each for each in view.steps if each.name == name), None)
    if step is None or not wrapped_tool_name(view.intent):
        return name
    if step.kind != CommandKind.GATE:
        return name.lower().replace("_", " ")
    if name.endswith("_APPROVAL"):
        return "approval"
    return "check before the call"


def _step_reference(view: CommandView, step: StepView) -> str | None:
    """Return the step's link or object. For a tool's call, leave out the IDs that Remit made up."""
    if wrapped_tool_name(view.intent):
        result = {} if view.undoes else view.results.get(step.name.lower(), {})
        return step.reference or result.get("id")
    return step.reference or step.external_resource_id


def _step_list(view: CommandView, names: Sequence[str]) -> str:
    own = {step.name for step in view.steps} if view.shown_kind is None else set()
    return ", ".join(step_label(name) if name in own else _step_label(view, name) for name in names)


def exit_code(view: CommandView) -> ExitCode:
    """Return the exit code for the command's state."""
    if view.answers.unknown:
        return ExitCode.UNKNOWN
    if view.reviews:
        return ExitCode.REVIEW
    return ExitCode.APPROVAL if _awaits_approval(view) or _call_awaiting_approval(view) else ExitCode.OK


def status_json(view: CommandView) -> dict[str, Any]:
    """Return the full, untruncated status as JSON data, including the approvers."""
    from server.gateway.results import full_status, untrusted_fields

    known: dict[str, Any] = {"approvals_needed": view.approval.needed, "approved_by": list(view.approval.given)}
    untrusted = untrusted_fields(view, is_for_operator=True)
    status = full_status(view).model_copy(
        update={"untrusted": untrusted, "request_id": view.request_id, "reason": view.reason}
    )
    if view.group is not None:
        names = ("position", "tool", "title", "state", "undo", "command_id", "undo_command_id", "error_code")
        known["plan"] = [{name: getattr(call, name) for name in names} for call in view.group.calls]
    return status.model_dump(mode="json", exclude_none=True) | known


def describe_command(view: CommandView) -> str:
    """Describe the command's progress in a paragraph."""
    answers = view.answers
    said = [for_people(view.titled_message)]
    said += [f"Completed: {_step_list(view, answers.succeeded)}."] if answers.succeeded else []
    said += [
        f"Outcome unknown: {_step_list(view, answers.unknown)}. Remit checks the target system before any retry."
    ] * bool(answers.unknown)
    said += [f"Still to do: {_step_list(view, answers.remaining)}."] if answers.remaining else []
    said += [f"Rollback: {answers.compensation}."] if answers.compensation not in ("none", "not_needed", "") else []
    said += ["An external system was found to differ from the journal."] if answers.diverged else []
    said += [f"First error: {view.error_code}."] if view.error_code else []
    said += [f"Trace ID: {view.trace_id}."] if view.trace_id else []
    said += [f"Follow-up for {duty.owner}: {duty.what}." for duty in view.follow_ups]
    return " ".join(said)


def _problem_and_warning_lines(view: CommandView) -> list[str]:
    return [
        *(f"Problem: {for_people(text)}" for text in view.problems),
        *(f"Warning: {for_people(text)}" for text in view.warnings),
        *map(str, view.messages),
    ]


async def _blocking_restrictions(at: Installation, view: CommandView) -> tuple[Restriction, ...]:
    from server.operations.access.freezes import restrictions_blocking

    return await restrictions_blocking(at, await saga_of(at, view.command_id))


async def _blocked_undo_advice(at: Installation, view: CommandView) -> str:
    if not (view.error_code and (view.undoes or view.group)):
        return ""
    from server.operations.repair.blocked_undo import find_blocked_undo  # most statuses do not need it

    blocked = await find_blocked_undo(at, view)
    return blocked.advice() if blocked else ""


async def _work_undo_advice(at: Installation, view: CommandView) -> str:
    from server.cli.work_undo import find_work_undo

    work = await find_work_undo(at, view.command_id) if view.group and view.done else None
    if work is None or not (work.left_to_do or work.rest):
        return ""
    return f"Some changes were not undone. Run `remit status {view.command_id}` to see which, and how to go on."


def _partly_done_advice(view: CommandView) -> str:
    if view.error_code == STOPPED_EARLY and not view.group:
        return "If the job should be finished, have the agent propose only what was not done."
    return f"Finish the job with another plan, or undo the calls that ran: `remit undo {view.command_id}`."


def next_operator_step(view: CommandView, stops: Sequence[Restriction] = ()) -> str:
    """Return the operator's next step. `stops` lists the freezes that block the command, if known."""
    if view.reviews:
        review = view.reviews[0]
        return f"Run `remit review show {review.review_id}`, then choose a verdict: {', '.join(review.verdicts)}."
    if "HELD" in view.blockers and stops:
        from server.operations.access.freezes import lift_command

        return f"To let the command continue, run {', '.join(f'`{lift_command(each.scope)}`' for each in stops)}."
    if "HELD" in view.blockers:
        ways = (
            f"`remit freeze off` (freeze), `remit resume {view.command_id}` (hold) or `remit reauthorize "
            f"{view.command_id}` (revocation)"
        )
        return f"Run `remit freeze ls` to see what blocks the command, then {ways}."
    if "AWAITING_AUTHORIZATION" in (*view.blockers, view.state) and not view.waiting_step:
        return f"Run `remit reauthorize {view.command_id}` or `remit cancel {view.command_id}`."
    if waiting := view.command_id if _awaits_approval(view) else _call_awaiting_approval(view):
        return f"Run `remit approve {waiting}` or `remit reject {waiting}`."
    if part := view.waiting_step or (view.group and view.group.paused_at):
        what = "the step that has not finished" if view.waiting_step else "the call that the plan is waiting for"
        return f"Run `remit why {part}` for {what}."
    if view.progress and view.done:
        original = view.undoes or view.command_id
        return "No action needed." if view.undone_by else f"To undo what is still changed, run `remit undo {original}`."
    if view.error_code == SKIPPED_SOME and view.revision_advice:
        return view.revision_advice
    if view.state == "PARTLY_DONE":
        return _partly_done_advice(view)
    if view.waiting_for is None:
        return remedy_of(view.titled_message, *view.problems) or "No action needed."
    if view.waiting_for.advice:
        return view.waiting_for.advice
    yours = "" if view.waiting_for.needs_person else "No action needed. "
    sooner = f" To run it during the freeze window, run `remit reauthorize {view.command_id} --in-window`." * (
        view.waiting_for.window_ends_ms is not None
    )
    return f"{yours}Waiting for {view.waiting_for.what} (`remit serve` or `remit worker` must be running).{sooner}"


def _awaits_approval(view: CommandView) -> bool:
    """Whether approval is still needed. The blocker alone is not enough: it stays until a worker sees the approval."""
    return "AWAITING_APPROVAL" in view.blockers and view.approval.state == "PENDING"


def _call_awaiting_approval(view: CommandView) -> str | None:
    """Return the call of a plan that needs an approval of its own."""
    return view.group.paused_at if view.group is not None and view.state == "AWAITING_APPROVAL" else None


async def _step_names_by_id(at: Installation, command_id: str) -> dict[str, str]:
    saga = await at.status.saga(command_id)
    assert saga is not None, "the command was found just now"
    return {row.command_id: row.command_type for row in (saga.root, *saga.members)}


def _brief_status_json(view: CommandView) -> dict[str, Any]:
    return {
        "command_id": view.command_id,
        "intent": view.intent,
        "site": view.site,
        "article_id": view.object_id,
        "object_kind": view.object_kind,
        "object_id": view.object_id,
        "verified": view.verified,
        "version": view.object_version,
        "state": view.state,
        "approvals_needed": view.approval.needed,
        "approved_by": list(view.approval.given),
        "done": view.done,
        "live": view.live,
        "principal": view.principal,
        "proposed_by": view.proposed_by,
        **({"person": view.person} if view.person else {}),
        "created_at_ms": view.created_at_ms,
    }


def _format_schedule(view: CommandView) -> str | None:
    local = f" ({view.publish_at_local})" if view.publish_at_local else ""
    return f"{format_timestamp(view.publish_at_ms)}{local}" if view.publish_at_ms is not None else None


def _describe_visibility(view: CommandView) -> str | None:
    """Describe whether this version is live. Return None for a withdrawal."""
    if not view.reports_live and view.answers.executed == "partly":
        return "partly done"
    if not view.reports_live and view.verified is not None:
        return "verified" if view.verified else "not verified"
    if view.takes_down or not view.reports_live:
        return None
    if not view.live:
        return "not live"
    return "live" if view.verified_at_ms is None else f"live, last seen {format_timestamp(view.verified_at_ms)}"


def _headline_fields(view: CommandView) -> list[tuple[str, object]]:
    from execution.core.plans.step_runs import kind_label  # `remit ls` does not need it
    from execution.views.ending import ending_of

    waiting = view.waiting_for
    fields: list[tuple[str, object]] = [
        ("command", view.command_id),
        (kind_label(view.object_kind), f"{view.object_label or view.object_id} v{view.object_version} on {view.site}"),
        ("state", f"{view.state} ({view.phase})" if view.phase else view.state),
        ("article status", view.content),
        ("this version", _describe_visibility(view)),
        ("scheduled", _format_schedule(view)),
        ("url", view.reference),
        ("proposed by", view.proposed_by),
        ("request ID", view.request_id),
        ("agent's reason", view.reason),
        ("repeats", view.repeat_of),
        ("undoes", view.undoes),
        (f"{ending_of(view).badge} by", view.undone_by or view.listed_parts or None),
        ("waiting for", f"{describe_wait(waiting)} since {format_timestamp(waiting.since_ms)}" if waiting else None),
        ("approval", f"{view.approval.state} {view.approval.content_hash or ''}".strip()),
        ("approvals", view.approval.progress),
        ("approved by", None if view.approval.progress else ", ".join(view.approval.approvers) or None),
        ("approval rule", view.approval.rule or view.approval.why_manual),
        ("rule signed by", view.approval.rule_signed_by),
        ("key", view.idempotency_key),
    ]
    if wrapped_tool_name(view.intent):  # its key is a digest, which --json has
        fields[1] = ("system", view.object_kind if view.site == "default" else f"{view.object_kind} on {view.site}")
        plain = {"state": view.state, "approval": view.approval.state, "key": None}
        return [(name, plain.get(name, value)) for name, value in fields]
    return fields
