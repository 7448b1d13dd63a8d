"""`remit approve`, `unapprove`, `reject`, `request-changes` and `cancel`.

An approval signs one content hash with an operator's key, after the change has been shown. The key is selected
automatically only on a terminal, so that a script cannot approve by accident.
"""

import shlex
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from execution.core.plans.groups import is_started_plan
from execution.core.principals import PERSON
from execution.text.phrases import for_people
from server.cli.approvals.allowing import Allowing
from server.cli.help_text import with_sections
from server.cli.options import (
    FullOption,
    HomeOption,
    JsonOption,
    OperatorOption,
    ReasonOption,
    acting_operator,
    distinct_values,
    sign_and_apply,
    with_home,
    with_installation,
)
from server.cli.output import Output, on_terminal, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from rich.console import RenderableType

    from capabilities.keys import OperatorKey
    from execution.core.states import RejectionReason
    from execution.proposal import ApprovalView
    from server.cli.approvals.approve_hour import HourRules
    from server.cli.approvals.approve_similar import SimilarRule
    from server.configuration.loader import Config
    from server.operations.approvals.request import RequestScreen
    from server.runtime.installation import Installation

CommandArgument = Annotated[str, typer.Argument(help="Command ID, ID prefix or object name.")]
_AllowSimilarOption = Annotated[
    bool, typer.Option("--allow-similar", help="Also sign a rule that approves similar calls for an hour.")
]
_AllowHourOption = Annotated[
    bool,
    typer.Option(
        "--allow-hour",
        help="Also let this agent work for an hour in the same folder, repository or site, with every tool that a "
        "rule can keep there.",
    ),
]
_UnderOption = Annotated[
    str | None,
    typer.Option("--under", metavar="FOLDER", help="With --allow-hour: an enclosing folder. Default: the innermost."),
]
_RunAtOption = Annotated[
    str | None,
    typer.Option(
        "--at",
        metavar="TIME",
        help="Run the change at this time, such as 2027-03-01T22:00+01:00. `now` drops a time that was chosen before.",
    ),
]
_PreviewAgainOption = Annotated[
    bool, typer.Option("--preview-again", help="Replace an outdated preview with a new one, and show that.")
]
_UnguardOption = Annotated[
    bool,
    typer.Option(
        "--unguard-changed",
        help="With --preview-again: stop guarding the fields that have changed since the last preview, "
        "unless the call sets them.",
    ),
]
_PutBackOption = Annotated[
    list[str] | None,
    typer.Option(
        "--put-back",
        metavar="COLUMN",
        help="In an undo, put back what triggers change in this column, and show the new page. Repeatable.",
    ),
]
_KeepOption = Annotated[
    list[str] | None,
    typer.Option("--keep", metavar="COLUMN", help="Reverse an earlier --put-back, and show the new page. Repeatable."),
]
_HashesOption = Annotated[
    list[str] | None,
    typer.Option(
        "--hash",
        metavar="HASH",
        help="Approve without a prompt, by the content hash that --show printed. With --many, repeat it "
        "for each proposal.",
    ),
]
_APPROVE_SECTIONS: Final = {
    "Read the proposal": "--show --full --preview-again --unguard-changed --put-back --keep",
    "Approve it": "--hash --operator-key --at --allow-similar --allow-hour --under",
    "Approve several proposals": "--many --access --agent --site --limit",
}


def register(app: typer.Typer) -> None:
    app.command("approve", cls=with_sections(_APPROVE_SECTIONS))(approve)
    app.command("unapprove")(unapprove)
    app.command("reject")(reject)
    app.command("request-changes")(request_changes)
    app.command("cancel")(cancel)


def approve(
    command: Annotated[
        str | None, typer.Argument(help="Command ID, ID prefix or object name. Omit it with --many.")
    ] = None,
    hashes: _HashesOption = None,
    operator_key: Annotated[
        Path | None,
        typer.Option("--operator-key", help="Your private key file. Optional on a terminal if the home has only one."),
    ] = None,
    show: Annotated[bool, typer.Option("--show", help="Show the proposal without approving it.")] = False,
    full: FullOption = False,
    many: Annotated[bool, typer.Option("--many", help="Approve several low-risk proposals at once.")] = False,
    decision: Annotated[
        str | None, typer.Option("--access", help="With --many: filter by an ID from `remit access ls`.")
    ] = None,
    agent: Annotated[str | None, typer.Option("--agent", help="With --many: filter by agent.")] = None,
    site: Annotated[
        list[str] | None, typer.Option("--site", "--place", help="With --many: filter by site or place. Repeatable.")
    ] = None,
    limit: Annotated[
        int, typer.Option("--limit", min=1, max=50, help="With --many: maximum number, oldest first.")
    ] = 10,
    home: HomeOption = None,
    as_json: JsonOption = False,
    allow_similar: _AllowSimilarOption = False,
    run_at: _RunAtOption = None,
    preview_again: _PreviewAgainOption = False,
    unguard_changed: _UnguardOption = False,
    allow_hour: _AllowHourOption = False,
    under: _UnderOption = None,
    put_back: _PutBackOption = None,
    keep: _KeepOption = None,
) -> None:
    """Show a proposal and approve it.

    In a terminal, this then waits a few seconds and prints the outcome. The exit code is that of the approval.
    """
    is_choice = bool(put_back or keep)
    _check_preview_options(command, hashes, again=preview_again, unguards=unguard_changed, is_choice=is_choice)
    preview_again = preview_again or is_choice
    if run_at is not None and command is None:
        raise CommandFailed(
            ErrorCode.USAGE, "--at needs one command ID.", "Approve each proposal by itself.", ExitCode.USAGE
        )
    allowing = Allowing(similar=allow_similar, hour=allow_hour, under=under)
    allowing.check(command)
    if command is None and not (many or decision or agent or site):
        raise CommandFailed(
            ErrorCode.USAGE, "Specify what to approve.", "Run `remit ls` to see what is waiting.", ExitCode.USAGE
        )
    if many == (command is not None) or (not many and (decision or agent or site or len(hashes or ()) > 1)):
        fix = "The options --access, --agent, --site and a repeated --hash require --many."
        raise CommandFailed(ErrorCode.USAGE, "Specify either one command ID or --many.", fix, ExitCode.USAGE)
    if command is not None:
        renew = partial(
            _preview_again,
            command,
            operator_key,
            as_json,
            waive=unguard_changed,
            put_back=put_back or [],
            keep=keep or [],
        )
        if preview_again and not with_installation(home, renew):
            return
        content_hash = next(iter(hashes or ()), None)
        _approve_one(
            home,
            command,
            content_hash,
            operator_key,
            show=show or (preview_again and (as_json or not on_terminal())),
            full=full,
            as_json=as_json,
            allowing=allowing,
            run_at=run_at,
        )
        return

    async def run_approve(at: Installation) -> int:
        from execution.store.approvals.pending import ApprovalFilter
        from server.cli.access.decisions import require_decision
        from server.cli.approvals.bulk import approve_many
        from server.operations.access.agent_names import resolve_agent

        known = at.config.settings.places()
        if unknown := [name for name in distinct_values(site) if name not in known]:
            fix = f"Use one of: {', '.join(known)}."
            raise CommandFailed("unknown_site", f'Unknown site "{unknown[0]}".', fix, ExitCode.USAGE)
        if decision is not None:
            await require_decision(at, decision)
        chosen = ApprovalFilter(
            decision_id=decision, principal=agent and await resolve_agent(at, agent), sites=distinct_values(site)
        )
        key = None if show else partial(_load_operator_key, at.config, operator_key)
        return await approve_many(at, chosen, limit, hashes or (), key, Output(as_json), home)

    raise typer.Exit(with_installation(home, run_approve))


def _check_preview_options(
    command: str | None, hashes: list[str] | None, *, again: bool, unguards: bool, is_choice: bool
) -> None:
    if unguards and not again:
        fix = "Run `remit approve COMMAND --preview-again --unguard-changed`."
        raise CommandFailed(ErrorCode.USAGE, "--unguard-changed needs --preview-again.", fix, ExitCode.USAGE)
    if again and (command is None or hashes):
        fix = "Run `remit approve COMMAND --preview-again`, which shows the new hash."
        raise CommandFailed(
            ErrorCode.USAGE, "--preview-again needs one command ID, and no --hash.", fix, ExitCode.USAGE
        )
    if is_choice and (command is None or hashes):
        fix = "Run `remit approve COMMAND --put-back COLUMN`, which shows the new hash."
        raise CommandFailed(
            ErrorCode.USAGE, "--put-back and --keep need one command ID, and no --hash.", fix, ExitCode.USAGE
        )


async def _preview_again(
    command: str,
    operator_key: Path | None,
    as_json: bool,
    at: Installation,
    *,
    waive: bool,
    put_back: list[str],
    keep: list[str],
) -> bool:
    """Return whether the new preview is ready. Otherwise say what became of the command."""
    from server.operations.approvals.approvals import load_pending_approval
    from server.operations.approvals.new_preview import preview_again
    from server.operations.history.lookup import find_status

    operator = acting_operator(at, str(operator_key) if operator_key else None, OperatorVerb.APPROVE)
    shown = await load_pending_approval(at, command)
    if await preview_again(at, shown, operator.key.name, waive=waive, put_back=put_back, keep=keep):
        return True
    view = await find_status(at, command)
    if view.done:
        raise CommandFailed(
            "not_previewed", for_people(view.titled_message), f"Run `remit status {command}` for the cause."
        )
    said = f"The new preview is not ready yet. Check that Remit is running, then run `remit approve {command}`."
    Output(as_json).show({"command_id": view.command_id, "state": view.state}, text_line(said))
    return False


def _approve_one(
    home: Path | None,
    command: str,
    content_hash: str | None,
    operator_key: Path | None,
    *,
    show: bool,
    full: bool,
    as_json: bool,
    allowing: Allowing,
    run_at: str | None,
) -> None:
    from server.cli.approvals.approve_similar import render_offer
    from server.cli.approvals.outcome import show_outcomes
    from server.cli.approvals.view import approval_flags, render_decision_commands
    from server.operations.approvals import approvals
    from server.operations.approvals.recheck import is_outdated
    from server.operations.approvals.run_time import run_time_to_sign
    from server.operations.rules.rules import record_rules, view_rules

    output, is_shown = Output(as_json), show or content_hash is None

    async def run_approve_one(at: Installation) -> None:
        shown = await _load_request(at, command, is_shown=is_shown)
        run_at_ms = run_time_to_sign(at, shown, run_at)
        chosen = await _chosen_rules(at, shown, allowing)
        outdated = await is_outdated(at, shown)
        if is_shown:
            refusal = _refusal_to_approve(shown, command, is_outdated=outdated)
            asks = not (show or as_json or refusal) and on_terminal()
            options = _quoted_options(at.config, home, operator_key)
            follows = (
                []
                if asks
                else render_decision_commands(
                    shown, options, whole=full, allowing=allowing, run_at=run_at, is_outdated=outdated
                )
            )
            document, screen = await _render_proposal(at, shown, full=full, run_at_ms=run_at_ms)
            screen += chosen.render(at) if chosen else await render_offer(at, shown, whole=full)
            if show or not as_json:  # with --json, the error must be the only document
                output.show(document, *screen, *follows)
            if show:
                return
            if refusal:
                raise refusal
            if not asks:
                raise _hash_needed(command, shown, [*options, *approval_flags(allowing, run_at=run_at)])
            if not _prompt_confirmation(shown.confirmation, shown.slug):
                raise _not_confirmed(command, shown.confirmation)
        key = _load_operator_key(at.config, operator_key)
        acts = await chosen.signed(at, key) if chosen else []
        signature = approvals.sign_with_local_key(shown, key, run_at_ms=run_at_ms)
        store_rules = partial(record_rules, at, acts) if acts else None
        decided = await approvals.approve(
            at, shown, content_hash or shown.approval.content_hash, key.name, signature, beside=store_rules
        )
        of_rules = chosen.report(await view_rules(at, acts), home) if chosen else ({}, [])
        blocked = await approvals.remaining_blockers(at, shown)
        _show_approved(output, command, PERSON + key.name, decided, blocked, home, of_rules, is_outdated=outdated)
        if decided.is_complete and not (blocked or run_at_ms or as_json) and on_terminal():
            await show_outcomes(at, [shown.approval.root_id], output, home)

    with_installation(home, run_approve_one)


async def _chosen_rules(at: Installation, shown: RequestScreen, allowing: Allowing) -> HourRules | SimilarRule | None:
    """Return the rules that the options ask for. Raises CommandFailed if they cannot be signed with this request."""
    from server.cli.approvals.approve_hour import hour_rules
    from server.cli.approvals.approve_similar import similar_rule

    if allowing.hour:
        return await hour_rules(at, shown, allowing.under)
    return await similar_rule(at, shown) if allowing.similar else None


def _not_confirmed(command: str, code: str) -> CommandFailed:
    fix = f"The proposal is still waiting. To reject it, run `remit reject {command}`."
    if code:
        return CommandFailed("not_confirmed", f"Nothing was approved, because you did not type {code}.", fix)
    return CommandFailed("not_confirmed", "Nothing was approved, because you did not answer yes.", fix)


async def _load_request(at: Installation, command: str, *, is_shown: bool) -> RequestScreen:
    """A request that is shown is first compared with its system."""
    from server.operations.approvals import approvals
    from server.operations.approvals.recheck import with_current_notes

    shown = await approvals.load_pending_approval(at, command)
    return await with_current_notes(at, shown) if is_shown else shown


def _refusal_to_approve(shown: RequestScreen, command: str, *, is_outdated: bool) -> CommandFailed | None:
    from server.operations.approvals.articles.draft_check import blocked_by_draft

    if shown.draft and shown.draft.blocks_approval:
        return blocked_by_draft(shown.draft)
    return _out_of_date(command) if is_outdated else None


def _out_of_date(command: str) -> CommandFailed:
    fix = f"Run `remit approve {command} --preview-again`, or reject it."
    return CommandFailed("out_of_date", "Nothing was approved: the preview is out of date.", fix)


async def _render_proposal(
    at: Installation, shown: RequestScreen, *, full: bool, run_at_ms: int | None
) -> tuple[dict[str, Any], list[RenderableType]]:
    """Return the proposal as a JSON document, and for a terminal."""
    from server.cli.access.freeze import format_restrictions
    from server.cli.approvals.view import render_approval
    from server.cli.work_undo import find_work_undo, work_document
    from server.operations.access.freezes import restrictions_blocking
    from server.operations.approvals import approvals
    from server.operations.approvals.argument_notes import call_descriptions
    from server.operations.approvals.revisions import compare_with_rejected
    from server.operations.approvals.rule_suspension import suspension_warning
    from server.setup.wrapping.preview_hints import preview_hints

    work = await find_work_undo(at, shown.approval.root_id)
    held = approvals.freeze_delay(at, shown)
    revision = await compare_with_rejected(at, shown)
    screen = render_approval(
        shown,
        whole=full,
        now_ms=at.clock.now_ms(),
        held=held,
        revision=revision,
        run_at_ms=run_at_ms,
        work=work,
        hints=preview_hints(at.config, shown),
        descriptions=call_descriptions(at.catalog, shown),
    )
    screen += format_restrictions(await restrictions_blocking(at, shown.saga))
    document = shown.document() | work_document(work) | ({"revises": revision.document()} if revision else {})
    if suspension := await suspension_warning(at, shown.saga.root):
        screen.append(text_line(f"{suspension}\n", "yellow"))
        document["if_rejected"] = suspension
    return document, screen


def _hash_needed(command: str, shown: RequestScreen, options: list[str]) -> CommandFailed:
    message = "Nothing was approved: --hash is required in non-interactive use."
    fix = (
        f"Read the proposal, then run: remit approve {command} --hash {shown.approval.content_hash} {' '.join(options)}"
    )
    return CommandFailed("hash_needed", message, fix, ExitCode.USAGE)


def _show_approved(
    output: Output,
    command: str,
    by: str,
    decided: ApprovalView,
    blocked: list[str],
    home: Path | None,
    of_rules: tuple[dict[str, Any], list[RenderableType]],
    *,
    is_outdated: bool,
) -> None:
    """Print the result. In JSON, `approved` means that no further approval is needed."""
    known: dict[str, object] = {
        "approved": decided.is_complete,
        "approvals_needed": decided.needed,
        "approved_by": list(decided.given),
        "blocked_by": blocked,
        "out_of_date": is_outdated,
    }
    told = [text_line(f"Approved by {by.removeprefix(PERSON)}: {decided.content_hash}", "bold green")]
    told += [] if decided.is_complete else [text_line(f"{decided.progress}: another approver must also approve.")]
    told += [text_line(with_home(reason, home), "yellow") for reason in blocked]
    if is_outdated:
        told.append(text_line("Its preview is out of date, so nothing will be written as it was shown.", "yellow"))
    rule_fields, signed = of_rules
    known |= rule_fields
    output.show({"command_id": command, "content_hash": decided.content_hash, "by": by, **known}, *told, *signed)


def unapprove(
    command: CommandArgument,
    reason: ReasonOption = "withdrawn by an operator",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Withdraw an approval.

    This removes your approval. If you did not approve, it removes all approvals. If the approved change has already
    started, it is kept and a review opens. The remaining steps of your own intent wait for that review.
    """

    async def run_unapprove(at: Installation) -> None:
        anew = await sign_and_apply(acting_operator(at, operator, OperatorVerb.UNAPPROVE), command, reason=reason)
        follows = (
            "The command needs approval again"
            if anew
            else "The change had already started, so a review was opened. Run `remit review ls`"
        )
        if anew and await _is_started_plan(at, command):
            follows = "The plan has started, so each remaining call needs its own approval. Run `remit ls`"
        if not anew and await _has_waiting_steps(at, command):
            follows = (
                "The change had already started, and its remaining steps now wait for a review. "
                f"To end it and keep what is done, run `remit cancel {command} --keep-done`"
            )
        data = {"command_id": command, "withdrawn": True, "asked_anew": anew}
        Output(as_json).show(data, text_line(f"Withdrew the approval of {command}. {with_home(follows, home)}."))

    with_installation(home, run_unapprove)


async def _has_waiting_steps(at: Installation, command_id: str) -> bool:
    from execution.core.stop_here import awaits_ruling_on_withdrawal
    from server.operations.history.lookup import saga_of

    return awaits_ruling_on_withdrawal(await saga_of(at, command_id))


async def _is_started_plan(at: Installation, command_id: str) -> bool:
    from server.operations.history.lookup import saga_of

    return is_started_plan(await saga_of(at, command_id))


def reject(
    command: CommandArgument,
    because: Annotated[
        str,
        typer.Option(
            "--because",
            metavar="CODE",
            help=(
                "Reason code sent to the agent: factual_error, wrong_target, not_now, duplicate, style, policy or "
                "other."
            ),
        ),
    ] = "other",
    reason: Annotated[
        str, typer.Option("--reason", help="Your comment. The journal records it, and the agent receives it.")
    ] = "rejected by an operator",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Reject a proposal and roll back any completed steps.

    This also works after approval, until the approved change starts.
    """
    from execution.views.plans.under_rules import KEEPS_FINISHED_CALLS, keeps_finished_calls
    from server.operations.history.lookup import saga_of

    code = _parse_rejection_reason(because)

    async def run_reject(at: Installation) -> None:
        await sign_and_apply(acting_operator(at, operator, OperatorVerb.REJECT), command, because=code, reason=reason)
        data = {"command_id": command, "rejected": True, "because": code.value}
        effect = "Its completed steps will be rolled back."
        if keeps_finished_calls(await saga_of(at, command)):
            effect = KEEPS_FINISHED_CALLS
        Output(as_json).show(data, text_line(f"Rejected {command}. {effect}"))

    with_installation(home, run_reject)


def request_changes(
    command: CommandArgument,
    comment: Annotated[str, typer.Option("--comment", "--reason", help="What the agent should change.")],
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Send a proposal back to its agent with a comment.

    This version is rolled back. The agent is told to revise it by its webhook or its next status.
    """
    from execution.core.states import RejectionReason

    if not comment.strip():
        raise CommandFailed(
            ErrorCode.USAGE, "The comment is empty.", "Say what the agent should change.", ExitCode.USAGE
        )

    async def run_request_changes(at: Installation) -> None:
        await sign_and_apply(
            acting_operator(at, operator, OperatorVerb.REJECT),
            command,
            because=RejectionReason.CHANGES_REQUESTED,
            reason=comment,
        )
        said = f"Requested changes to {command}. The agent gets your comment by its webhook or its next status."
        Output(as_json).show({"command_id": command, "changes_requested": True}, text_line(said))

    with_installation(home, run_request_changes)


def _parse_rejection_reason(name: str) -> RejectionReason:
    """Parse a rejection code. Raises CommandFailed."""
    from execution.core.states import RejectionReason

    known = [because.value for because in RejectionReason]
    if name not in known:
        raise CommandFailed(
            ErrorCode.USAGE, f'Unknown --because code "{name}".', f"Use one of: {', '.join(known)}.", ExitCode.USAGE
        )
    return RejectionReason(name)


def cancel(
    command: CommandArgument,
    reason: ReasonOption = "cancelled by an operator",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    keep_done: Annotated[
        bool, typer.Option("--keep-done", help="Stop without a rollback, and without a prompt. What is done stays.")
    ] = False,
) -> None:
    """Cancel and undo a command before its point of no return.

    After that point, a command of your own intent can be stopped where it is, while it is paused or waits for a person.
    A change in batches stops after its current batch, and keeps the finished ones until you undo it. A plan that
    approval rules started keeps its finished calls too.
    """
    from server.cli.approvals.cancel import cancel_command

    async def run_cancel(at: Installation) -> None:
        await cancel_command(at, command, operator=operator, reason=reason, keep_done=keep_done, as_json=as_json)

    with_installation(home, run_cancel, urgent=True)


def _quoted_options(config: Config, home: Path | None, operator_key: Path | None) -> list[str]:
    """Return the shell-quoted options for a suggested command.

    Without a terminal, the reader may be an agent with a shell, so only a key that the caller named is shown.
    """
    key = _key_file(config, operator_key, picks=True) if on_terminal() else operator_key
    signed = "--operator-key " + ("FILE" if key is None else shlex.quote(str(key)))
    return [signed] if home is None else [signed, f"--home {shlex.quote(str(home))}"]


def _key_file(config: Config, named: Path | None, *, picks: bool) -> Path | None:
    """Return the key file from the option or REMIT_OPERATOR_KEY. With `picks`, default to the home's only key."""
    from server.configuration.loader import operator_key_from_environment

    path = named or operator_key_from_environment()
    found = sorted((config.home / "operators").glob("*.pem")) if path is None and picks else []
    return found[0] if len(found) == 1 else path


def _prompt_confirmation(code: str, slug: str) -> bool:
    typed = typer.prompt(f"High risk: type {code} to approve exactly this" if code else "Approve exactly this? [y/n]")
    return typed == slug or typed.strip().lower() in ((code,) if code else ("y", "yes"))


def _load_operator_key(config: Config, named: Path | None) -> OperatorKey:
    """Load the operator's key. On a terminal, default to the home's only key."""
    from capabilities.keys import load_operator_key

    path = _key_file(config, named, picks=on_terminal())
    if path is None:
        fix = "Run this in a terminal, or add --operator-key FILE. Only a person may approve, never an agent."
        raise CommandFailed(
            "operator_key_needed", "Your key file is required to sign the approval.", fix, ExitCode.AUTH
        )
    return load_operator_key(path)
