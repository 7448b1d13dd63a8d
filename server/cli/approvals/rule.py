"""`remit rule`: adds, lists and revokes approval rules."""

import json
import re
import shlex
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from server.cli.access.decisions import parse_agent_name
from server.cli.help_text import new_command_group, with_sections
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    ReasonOption,
    acting_operator,
    parse_duration_s,
    with_installation,
)
from server.cli.output import Output, render_fields, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.operations.rules.recurring_calls import RecurringCall
    from server.operations.rules.rules import RuleView
    from server.runtime.installation import Installation

DAYS_MAX: Final = 366
_SHORT_RULE_HINT: Final = (
    "\nIt applies to new proposals under `remit up`, or whose token was issued with --allow-rules."
)
_LONG_RULE_HINT: Final = (
    "\nIt applies to new proposals of a bot that was added with --allow-rules, or whose token was issued with it. "
    "For the agent of `remit up`, run `remit up --allow-rules`, or sign a rule with --agent and --for 1h or less."
)
_TEAM_RULE_HINT: Final = (
    "\nBy default, only rules with --agent and --for 1h or less apply to people's agents. "
    "Other rules need `remit people rules all`."
)
_FactOption = Annotated[
    list[str] | None,
    typer.Option(
        "--fact",
        metavar="NAME=VALUES",
        help="Approve only if this fact of the preview has one of these values (columns=a,b), or is in "
        "this range (rows=1..5). Repeatable.",
    ),
]
_AnyOption = Annotated[
    list[str] | None,
    typer.Option("--any", metavar="NAME", help="With --fact: let this fact have any value. Repeatable."),
]

rules = new_command_group("Manage rules that approve within limits.")
_ADD_SECTIONS: Final = {
    "Which proposals it approves": (
        "--system --from --place --agent --where --under --fact --any --drafts --pictures --new-tags "
        "--repeats --request-ids --plans"
    ),
    "Its budget": "--count --amount --each --total --per --for",
}


def register(app: typer.Typer) -> None:
    """Add these commands."""
    app.add_typer(rules, name="rule")


@rules.command("add", cls=with_sections(_ADD_SECTIONS))
def add(
    name: Annotated[str, typer.Argument(help="Name shown in the journal and in status.")],
    intent: Annotated[
        str | None,
        typer.Option(
            "--system", "--intent", help="What the rule covers: SYSTEM, SYSTEM.TOOL, SYSTEM.PATTERN or an intent."
        ),
    ] = None,
    amount: Annotated[
        str | None,
        typer.Option(
            "--amount",
            metavar="FIELD",
            help="The argument that --each and --total limit. `LIST[*].FIELD` adds up a field of a list's items.",
        ),
    ] = None,
    each: Annotated[str | None, typer.Option("--each", metavar="NUMBER", help="Maximum amount per command.")] = None,
    total: Annotated[str | None, typer.Option("--total", metavar="NUMBER", help="Maximum amount per period.")] = None,
    count: Annotated[int | None, typer.Option("--count", min=1, help="Maximum commands per period.")] = None,
    per: Annotated[str, typer.Option("--per", help="Length of the rolling period.")] = "1d",
    where: Annotated[
        list[str] | None,
        typer.Option(
            "--where", metavar="FIELD=VALUE", help="Approve only if this argument has this value. Repeatable."
        ),
    ] = None,
    place: Annotated[list[str] | None, typer.Option("--place", help="Approve only at this place. Repeatable.")] = None,
    agent: Annotated[
        list[str] | None, typer.Option("--agent", help="Approve only this agent's proposals. Repeatable.")
    ] = None,
    lifetime: Annotated[str, typer.Option("--for", help="Time until the rule expires (maximum 366d).")] = "30d",
    reason: ReasonOption = "",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    repeats: Annotated[bool, typer.Option("--repeats", help="Also approve deliberate repeats (repeat_of).")] = False,
    under: Annotated[
        list[str] | None,
        typer.Option(
            "--under", metavar="[FIELD=]FOLDER", help="Approve only paths or URLs inside this one. Repeatable."
        ),
    ] = None,
    facts: _FactOption = None,
    free_facts: _AnyOption = None,
    request_ids: Annotated[
        bool,
        typer.Option(
            "--request-ids",
            help="Also approve a call that has the same values as an earlier one, but a new request ID.",
        ),
    ] = False,
    drafts: Annotated[bool, typer.Option("--drafts", help="With --intent publish: approve only new drafts.")] = False,
    plans: Annotated[
        bool,
        typer.Option(
            "--plans",
            help="Also approve the calls of a plan, one by one. If such a plan stops, its finished calls are not "
            "rolled back.",
        ),
    ] = False,
    pictures: Annotated[
        bool, typer.Option("--pictures", help="With --drafts: a draft may upload pictures, whose URLs are public.")
    ] = False,
    new_tags: Annotated[
        bool, typer.Option("--new-tags", help="With --drafts: a draft may create tags, whose names are public.")
    ] = False,
    example_id: Annotated[
        str | None,
        typer.Option(
            "--from",
            metavar="COMMAND",
            help="Instead of --system: approve only this approved call again, under new request IDs. By default, the "
            "rule covers the same agent and facts, twice per period.",
        ),
    ] = None,
) -> None:
    """Sign a rule that approves matching proposals within a budget.

    The preview of a change to a database or a cluster has facts, such as its tables and its number of rows. --fact
    limits them. A rule with --fact approves a call only if it names every fact of that call, with --fact or --any.
    """
    from functools import partial

    from execution.core.principals import PERSON
    from execution.policy.rule_sums import EACH_ITEM
    from server.operations.access.agent_names import resolve_agent
    from server.operations.people.table_check import find_tables
    from server.operations.rules.facts import limits_from_options
    from server.operations.rules.recurring_calls import DAILY_COUNT, load_recurring_call
    from server.operations.rules.rules import add_rule

    if bool(intent) == bool(example_id) or (example_id and (place or under or drafts or pictures or new_tags)):
        fix = "Pass either --system, or --from without --place, --under and the options for drafts."
        raise CommandFailed(ErrorCode.USAGE, "It is not clear what the rule covers.", fix, ExitCode.USAGE)

    async def run_add(at: Installation) -> None:
        for one in agent or ():
            parse_agent_name(one)  # it refuses an invalid name
        who = acting_operator(at, operator, OperatorVerb.RULE_ADD)
        fact_limits = limits_from_options(facts or (), free_facts or ())
        terms: dict[str, Any] = dict(  # noqa: C408 (the keys are the fields of `RuleTerms`)
            name=name,
            agents=[await resolve_agent(at, one) for one in agent or ()],
            where=_parse_conditions(where or []),
            under=_parse_folders(under or []),
            preview=[limit.signed() for limit in fact_limits],
            amount=amount,
            sums=EACH_ITEM in (amount or ""),
            each=each,
            total=total,
            count=count,
            period_s=_parse_bounded_duration_s("--per", per),
            until_ms=at.clock.now_ms() + _parse_bounded_duration_s("--for", lifetime) * 1000,
            reason=reason,
            repeats=repeats,
            request_ids=request_ids,
            drafts=drafts,
            pictures=pictures,
            new_tags=new_tags,
            plans=plans,
        )
        find = partial(find_tables, at, PERSON + who.key.name)
        if intent:
            view = await add_rule(who, intent, place or (), find, **terms)
            Output(as_json).show(view.document(), render_fields(view.rows()), text_line(_hint_on_agents(at, view)))
            return
        example = await load_recurring_call(at, example_id or "")
        terms |= example.terms(name, fact_limits, reason)
        terms["agents"] = terms["agents"] or [example.root.principal]
        terms["count"] = count or DAILY_COUNT
        view = await add_rule(who, example.intent, [example.root.site], find, **terms)
        _show_recurring_rule(at, view, example, Output(as_json), home)

    with_installation(home, run_add)


def _hint_on_agents(at: Installation, view: RuleView) -> str:
    if at.config.settings.team.is_shared:
        return _TEAM_RULE_HINT
    is_short = any(map(view.rule.is_short_for, view.rule.terms.agents))
    return _SHORT_RULE_HINT if is_short else _LONG_RULE_HINT


def _show_recurring_rule(
    at: Installation, view: RuleView, example: RecurringCall, output: Output, home: Path | None
) -> None:
    """For a bot that can run it, end with the command that prints the job's line for cron."""
    from server.operations.rules.recurring_calls import bot_for_cron

    view = replace(view, warnings=(*view.warnings, *example.warnings))
    bot = bot_for_cron(at, view.rule.terms.agents)
    hint = "\nFor the job's crontab line, run this with the file that has the bot's key:"
    if bot is None:
        hint = "\nFor cron, the rule's --agent must be a bot that was added with --allow-rules and without --secret."
    document = view.document() | {"tool": example.tool.name, "input": example.tool_input}
    output.show(document, render_fields(view.rows()), text_line(hint))
    if bot and not output.as_json:
        words = ["remit", "call", example.tool.name, json.dumps(example.tool_input), "--bot", bot]
        words += ["--home", str(home)] if home else []
        # Unlike `show`, this does not break a long line.
        print(shlex.join([*words, "--request-id", view.rule.terms.name, "--cron", "03:00", "--key-file", "KEY_FILE"]))


@rules.command("ls")
def ls(
    ended: Annotated[bool, typer.Option("--all", help="Include revoked and expired rules.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """List approval rules and their usage."""
    from server.operations.rules.rules import list_rules

    views = with_installation(home, lambda at: list_rules(at, ended=ended))
    parts = [part for view in views for part in (text_line(""), render_fields(view.rows()))][1:]
    empty = text_line("No approval rule is in force. A person approves every proposal.")
    Output(as_json).show({"rules": [view.document() for view in views]}, *(parts or [empty]))


@rules.command("revoke")
def revoke(
    name: Annotated[str, typer.Argument(help="Rule name or ID.")],
    reason: ReasonOption = "",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Revoke a rule.

    Commands that it approved then need a person's approval, unless they have passed their point of no return.
    """
    from server.operations.rules.rules import revoke_rule

    view = with_installation(
        home, lambda at: revoke_rule(acting_operator(at, operator, OperatorVerb.RULE_REVOKE), name, reason)
    )
    Output(as_json).show(view.document(), render_fields(view.rows()))


def _parse_conditions(given: list[str]) -> dict[str, list[str]]:
    allowed: dict[str, list[str]] = {}
    for condition in given:
        field, equals, value = condition.partition("=")
        if not equals:
            raise CommandFailed(
                ErrorCode.USAGE, f'Invalid condition "{condition}".', "Write --where FIELD=VALUE.", ExitCode.USAGE
            )
        allowed.setdefault(field, []).append(value)
    return allowed


def _parse_folders(given: list[str]) -> dict[str, list[str]]:
    from server.operations.rules.scope import ALL_PATHS

    folders: dict[str, list[str]] = {}
    for text in given:
        field, folder = text.split("=", 1) if re.match(r"[^/=]+=", text) else (ALL_PATHS, text)
        folders.setdefault(field, []).append(folder)
    return folders


def _parse_bounded_duration_s(option: str, text: str) -> int:
    seconds = parse_duration_s(text)
    if not 0 < seconds <= DAYS_MAX * 86_400:
        raise CommandFailed(
            ErrorCode.USAGE, f"{option} must be between 1s and {DAYS_MAX}d.", f"Try {option} 7d.", ExitCode.USAGE
        )
    return seconds
