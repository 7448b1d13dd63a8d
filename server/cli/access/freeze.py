"""`remit freeze`, `hold` and `resume`: pauses writes globally, for one scope or for one command."""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import RenderableType

from _remit.error_codes import ErrorCode
from server.cli.help_text import new_command_group
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    ReasonOption,
    acting_operator,
    advice_with_home,
    distinct_values,
    sign_and_apply,
    with_installation,
)
from server.cli.output import Output, render_table, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.operations.history.lookup import find_status

if TYPE_CHECKING:
    from execution.store.access.authority import Restriction
    from server.operations.access.signing import ActingOperator
    from server.runtime.installation import Installation

freeze = new_command_group("Pause all writes, or those of one site, system or tenant.")
CommandArgument = Annotated[str, typer.Argument(help="Command ID, ID prefix or object name.")]
ScopeOption = Annotated[
    list[str] | None,
    typer.Option("--scope", help="site:NAME, system:NAME or tenant:NAME. Repeatable. Default: everything."),
]
AllOption = Annotated[bool, typer.Option("--all", help="Select the global freeze (the default without --scope).")]


def register(app: typer.Typer) -> None:
    app.command("hold")(hold)
    app.command("resume")(resume)
    app.add_typer(freeze, name="freeze")


def hold(
    command: CommandArgument,
    reason: ReasonOption = "held by an operator",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    after: Annotated[
        str | None,
        typer.Option("--after", metavar="STEP", help="For your own intent: pause only once this step has ended."),
    ] = None,
) -> None:
    """Pause a command before its next write. Status checks continue."""

    async def run_hold_after(at: Installation) -> None:
        await sign_and_apply(acting_operator(at, operator, OperatorVerb.HOLD), command, reason=reason, after=after)
        text = f"{command} will pause after {after}. To let it go on, run `remit resume {command}`."
        Output(as_json).show({"command_id": command, "held": False, "after": after}, text_line(advice_with_home(text)))

    async def run_hold(at: Installation) -> None:
        from execution.policy.fence import hold_scope

        who = acting_operator(at, operator, OperatorVerb.HOLD)
        await sign_and_apply(who, command, reason=reason)
        before = await note_existing_restriction(who, hold_scope((await find_status(at, command)).command_id), reason)
        text = f"{command} is on hold. To continue, run `remit resume {command}`.{before}"
        Output(as_json).show({"command_id": command, "held": True}, text_line(advice_with_home(text)))

    with_installation(home, run_hold if after is None else run_hold_after, urgent=True)


def resume(
    command: CommandArgument, operator: OperatorOption = None, home: HomeOption = None, as_json: JsonOption = False
) -> None:
    """Resume a command that is on hold. Freezes still apply."""

    async def run_resume(at: Installation) -> None:
        await sign_and_apply(acting_operator(at, operator, OperatorVerb.RESUME), command)
        Output(as_json).show({"command_id": command, "held": False}, text_line(f"Resumed {command}."))

    with_installation(home, run_resume)


@freeze.command("on")
def freeze_on(
    scope: ScopeOption = None,
    everything: AllOption = False,
    reason: ReasonOption = "frozen by an operator",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Stop writes and reads in a scope. Status checks continue.

    New proposals are refused too, unless the scope is a single system.
    """
    scopes = _freeze_scopes(scope, everything=everything)

    async def run_freeze_on(at: Installation) -> None:
        from server.operations.access.freezes import describe_scope, lift_command
        from server.operations.repair.apply_act import check_scope_is_known

        who = acting_operator(at, operator, OperatorVerb.FREEZE_ON)
        for named in scopes:
            check_scope_is_known(at, named)
        fresh = [await sign_and_apply(who, named, reason=reason) for named in scopes]
        lines = []
        for named in scopes:
            text = (
                f"Writes are frozen for {describe_scope(named)}. To resume, run "
                f"`{lift_command(named)}`.{await note_existing_restriction(who, named, reason)}"
            )
            lines.append(text_line(advice_with_home(text)))
        Output(as_json).show({"scope": scopes[-1], "scopes": scopes, "frozen": True, "fresh": any(fresh)}, *lines)

    with_installation(home, run_freeze_on, urgent=True)


@freeze.command("off")
def freeze_off(
    scope: ScopeOption = None,
    everything: AllOption = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Lift a freeze so that writes resume."""
    scopes = _freeze_scopes(scope, everything=everything)

    async def run_freeze_off(at: Installation) -> None:
        from server.operations.access.freezes import active_freezes, describe_scope
        from server.operations.repair.apply_act import check_scope_is_known

        who = acting_operator(at, operator, OperatorVerb.FREEZE_OFF)
        active = {each.scope for each in await active_freezes(at)}
        for named in scopes:
            if named not in active:  # the freeze of a system that was removed can still be lifted
                check_scope_is_known(at, named)
        lifted = [named for named in scopes if await sign_and_apply(who, named)]
        lines = [
            f"Lifted the freeze on {describe_scope(named)}."
            if named in lifted
            else f"Nothing was changed: {named} is not active."
            for named in scopes
        ]
        left = await active_freezes(at)
        still = [each.scope for each in left]
        data = {"scope": scopes[-1], "scopes": scopes, "frozen": False, "fresh": bool(lifted), "still": still}
        Output(as_json).show(data, *map(text_line, lines), *format_restrictions(left))

    with_installation(home, run_freeze_off)


@freeze.command("ls")
def freeze_list(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """List active freezes, holds, revocations and freeze windows."""
    from execution.policy.restrictions import restrictions_with_effect
    from server.gateway.results import format_time

    async def run_freeze_list(at: Installation) -> None:
        found = await at.store.read(restrictions_with_effect)
        data = [{"scope": r.scope, "reason": r.reason, "by": r.by, "since_ms": r.since_ms} for r in found]
        rows = [(r.scope, r.reason, r.by, format_time(r.since_ms)) for r in found]
        shown = (
            render_table(["scope", "reason", "by", "since"], rows)
            if rows
            else text_line("Nothing is frozen, held or revoked.")
        )
        windows = at.engine.windows.in_force(at.clock.now_ms())
        data_of = [{"site": w.site or None, "system": w.system or None, "until": c.until_local} for w, c in windows]
        told = [
            f"Freeze window: {w.system or 'publications'} on {w.site or 'every site'}, until {c.until_local}."
            for w, c in windows
        ]
        Output(as_json).show({"restrictions": data, "windows": data_of}, shown, *map(text_line, told))

    with_installation(home, run_freeze_list)


def format_restrictions(stops: Iterable[Restriction]) -> list[RenderableType]:
    """Format one line per freeze or hold."""
    from server.operations.access.freezes import describe_freeze

    return [text_line(advice_with_home(describe_freeze(each)), "bold") for each in stops]


async def note_existing_restriction(who: ActingOperator, scope: str, reason: str) -> str:
    """Tell the operator if the restriction already existed, because it keeps its original author and reason."""
    from execution.store.access import authority
    from server.gateway.results import format_time

    known = await who.at.store.read(authority.restrictions)
    first = next((each for each in known if each.scope == scope), None)
    if first is None or (first.by, first.reason) == (who.by, reason):
        return ""
    since = f" This was already set at {format_time(first.since_ms)} by {first.by}: {first.reason}."
    return f"{since} Your reason is recorded in `remit acts`."


def _freeze_scopes(given: ScopeOption, *, everything: bool) -> list[str]:
    """Return the journal's names for the selected freeze scopes."""
    if given and everything:
        raise CommandFailed(
            ErrorCode.USAGE, "--all and --scope cannot be combined.", "Remove one of the two options.", ExitCode.USAGE
        )
    return [f"freeze:{text or 'all'}" for text in distinct_values(given) or ("all",)]
