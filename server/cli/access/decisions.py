"""`remit access`: manages decisions, the signed records of what an agent may propose, how often and until when."""

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from execution.text.timestamps import format_timestamp
from server.cli.access.limits import report_wider_access
from server.cli.help_text import new_command_group, with_sections
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    acting_operator,
    distinct_values,
    with_home,
    with_installation,
)
from server.cli.output import Output, render_document, render_table, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.operations.access.limit_options import describe_limits

if TYPE_CHECKING:
    from capabilities.details import IntentName
    from capabilities.issuer import RiskClass
    from execution.store.access.authority import StoredDecision
    from execution.store.connection import Connection
    from server.operations.access.signing import ActingOperator
    from server.operations.access.tokens import DecisionScope
    from server.runtime.installation import Installation

AGENT_DEFAULT: Final = "writer"
_OWN_COMMANDS: Final = "command/by-agent/"

decisions = new_command_group("Manage what agents may read and propose.")

DecisionArgument = Annotated[str, typer.Argument(metavar="ACCESS", help="ID or prefix from `remit access ls`.")]
AgentOption = Annotated[str, typer.Option("--agent", help="Name of the agent (or person), e.g. writer.")]
_SystemsArgument = Annotated[list[str], typer.Argument(metavar="SYSTEM", help="Name of a system or site.")]
IntentOption = Annotated[
    list[str] | None,
    typer.Option(
        "--system",
        "--intent",
        help="System to allow, such as shop or publish. Repeatable. Default: publish, or the only one configured.",
    ),
]
SiteOption = Annotated[
    list[str] | None,
    typer.Option("--site", "--service", "--place", help="Site, service or place to allow. Repeatable. Default: all."),
]
ArticleOption = Annotated[
    list[str] | None,
    typer.Option("--article", "--application", "--object", help="ID of the object to allow. Repeatable. Default: any."),
]
NoReadsOption = Annotated[
    bool, typer.Option("--no-reads", help="Do not let the agent read the sites and systems that it may change.")
]
ReadDraftsOption = Annotated[
    bool,
    typer.Option("--read-drafts", help="Let the agent also read drafts and scheduled, private or protected posts."),
]
_OPEN_SECTIONS: Final = {
    "What the agent may do": "--agent --system --site --article --unpublish --no-reads --read-drafts",
    "Limits": "--tokens --uses --days --risk",
}


def register(app: typer.Typer) -> None:
    app.add_typer(decisions, name="access")


@decisions.command("open", cls=with_sections(_OPEN_SECTIONS))
def open_decision_command(
    agent: AgentOption,
    intent: IntentOption = None,
    site: SiteOption = None,
    article: ArticleOption = None,
    budget: Annotated[
        int, typer.Option("--tokens", min=1, help="Maximum number of tokens. `remit up` issues over 100 a day.")
    ] = 100,
    uses: Annotated[int, typer.Option("--uses", min=1, help="Maximum proposals across all tokens.")] = 100,
    days: Annotated[float, typer.Option("--days", min=0.001, max=365, help="Days until the access ends.")] = 7,
    evidence: Annotated[
        list[str] | None,
        typer.Option("--evidence", help="Reference that justifies the access, e.g. a ticket URL. Repeatable."),
    ] = None,
    risk: Annotated[
        str,
        typer.Option(
            "--risk",
            help=(
                "low, medium or high. Low allows `remit approve --many`. With high, whoever gave the access "
                "or issued its tokens cannot approve."
            ),
        ),
    ] = "medium",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    no_reads: NoReadsOption = False,
    read_drafts: ReadDraftsOption = False,
    unpublish: Annotated[bool, typer.Option("--unpublish", help="Also allow proposals to take posts down.")] = False,
) -> None:
    """Give an agent access to make proposals."""
    from server.operations.access.read_grants import read_scopes
    from server.operations.access.tokens import DecisionScope

    wanted = DecisionScope(
        agent=parse_agent_name(agent),
        site=distinct_values(site),
        article=distinct_values(article),
        evidence=tuple(evidence or ()),
        risk=parse_risk_class(risk),
        unpublish=unpublish,
        read_scopes=read_scopes(no_reads=no_reads, drafts=read_drafts, objects=distinct_values(article)),
    )

    async def run_open(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.DECISION_OPEN)
        asked = replace(wanted, intents=parse_intents(at, intent))
        check_approvers(at, asked, (who.by,))
        dec = (await sign_and_record_decision(who, asked, tokens=budget, uses=uses, days=days)).decision_id
        await report_wider_decision(at, asked.agent, dec)
        Output(as_json).show({"decision_id": dec}, text_line(f"Opened {dec}."))

    with_installation(home, run_open)


@decisions.command("ls")
def list_decisions(
    ended: Annotated[bool, typer.Option("--all", help="Include closed and expired access.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """List agents' current access, newest first."""
    from execution.store.access import authority

    async def run_list_decisions(at: Installation) -> None:
        now_ms = at.clock.now_ms()
        open_at_ms = None if ended else now_ms
        known = await at.store.read(lambda conn: authority.list_decisions(conn, at.tenant, open_at_ms=open_at_ms))
        found = await _decisions_json(at, known)
        columns = ["access", "agent", "covers", "until", "tokens issued", "state", "given by"]
        Output(as_json).show({"decisions": found}, render_table(columns, list(map(_listed_cells, found))))

    with_installation(home, run_list_decisions)


@decisions.command("show")
def show_decision(decision_id: DecisionArgument, home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Show the scope, limits and usage of an agent's access."""

    async def run_show_decision(at: Installation) -> None:
        (data,) = await _decisions_json(at, [await require_decision(at, decision_id)])
        readable = {"access": data["decision_id"], "agent": _agent_of(data), "covers": _coverage_of(data)}
        rest = {name: value for name, value in data.items() if name not in ("decision_id", "open")}
        Output(as_json).show(data, render_document(readable | rest))

    with_installation(home, run_show_decision)


@decisions.command("close")
def close(
    decision_id: DecisionArgument, operator: OperatorOption = None, home: HomeOption = None, as_json: JsonOption = False
) -> None:
    """End access and its tokens at once. Accepted commands continue; `remit revoke` stops them."""
    from execution.store.access import authority

    async def run_close(at: Installation) -> None:
        who, now_ms = acting_operator(at, operator, OperatorVerb.DECISION_CLOSE), at.clock.now_ms()
        await require_decision(at, decision_id)
        by = await who.sign_and_record(decision_id)
        closed = await at.store.transact(lambda conn: authority.close_decision(conn, decision_id, by=by, now_ms=now_ms))
        text = f"{decision_id} is closed." if closed else f"{decision_id} was already closed."
        Output(as_json).show({"decision_id": decision_id, "closed": True, "fresh": closed}, text_line(text))

    with_installation(home, run_close)


@decisions.command("exclude")
def exclude(
    systems: _SystemsArgument,
    agent: AgentOption = AGENT_DEFAULT,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Take a system from the agent of `remit up`, at once and until `remit access include` returns it."""
    from server.operations.access.served_access import exclude_systems

    name = parse_agent_name(agent)

    async def run_exclude(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.DECISION_OPEN)
        await _check_served(at, name)
        revision = await exclude_systems(who, name, systems)
        report_closed_access(revision.closed_ids, home)
        data = {"agent": name, "excluded": systems, "decision_id": revision.decision_id}
        Output(as_json).show(data, text_line(f"Agent {name} can no longer read or change {', '.join(systems)}."))

    with_installation(home, run_exclude)


@decisions.command("include")
def include(
    systems: _SystemsArgument,
    agent: AgentOption = AGENT_DEFAULT,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Give the agent of `remit up` a system that it lacks. Its other limits stay."""
    from server.operations.access.served_access import include_systems

    name = parse_agent_name(agent)

    async def run_include(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.DECISION_OPEN)
        await _check_served(at, name)
        revision = await include_systems(who, name, systems)
        report_closed_access(revision.closed_ids, home)
        names = ", ".join(systems)
        if revision.decision_id is None:
            text = f"Agent {name} has no access now. `remit up --agent {name} --new-access` will include {names}."
        else:
            await report_wider_decision(at, name, revision.decision_id, earlier_id=revision.earlier_id)
            text = f"The access of agent {name} includes {names}. Restart its MCP client to see the tools."
        data = {"agent": name, "included": systems, "decision_id": revision.decision_id}
        Output(as_json).show(data, text_line(with_home(text, home)))

    with_installation(home, run_include)


async def _check_served(at: Installation, agent: str) -> None:
    """Raise CommandFailed unless `remit up` writes the agent's token, or will at its first start."""
    from server.operations.access.access import served_decisions
    from server.operations.access.served_access import check_token_is_replaceable

    await check_token_is_replaceable(at, agent)
    if agent != AGENT_DEFAULT and agent not in served_decisions(at.config.home):
        fix = (
            "For a person's agents, use `remit people set NAME --system`. Add a bot again with other systems. For a "
            "token, run `remit access close ID` and issue another."
        )
        raise CommandFailed(ErrorCode.USAGE, f'`remit up` serves no agent named "{agent}".', fix, ExitCode.USAGE)


async def sign_and_record_decision(
    who: ActingOperator, wanted: DecisionScope, *, tokens: int, uses: int, days: float
) -> StoredDecision:
    """Sign and record a decision."""
    from server.operations.access.served_access import sign_and_open
    from server.operations.access.tokens import build_decision

    decision = build_decision(who.at, wanted, by=who.by, tokens=tokens, uses=uses, days=days)
    await sign_and_open(who, wanted.agent, decision)
    return decision


def report_closed_access(decision_ids: Sequence[str], home: Path | None) -> None:
    """Say on stderr which access was replaced, and what becomes of its commands."""
    for decision_id in decision_ids:
        note = (
            f"Closed the earlier access {decision_id}. Commands that it accepted can still run until their "
            f"authorization expires. To stop them now, run `remit revoke decision {decision_id}`."
        )
        Output(as_json=False).note(with_home(note, home))


async def report_wider_decision(at: Installation, agent: str, decision_id: str, *, earlier_id: str = "") -> None:
    """Say what a decision allows beyond an earlier one, which by default is the agent's previous decision."""
    from execution.store.access import authority
    from execution.store.commands import acts
    from server.operations.access.widening import decision_gains

    def load_gains(conn: Connection) -> list[str]:
        opened = (act.act_id for act in acts.acts_on_subject(conn, agent, OperatorVerb.DECISION_OPEN))
        before = authority.find_decision(conn, earlier_id or next((each for each in opened if each != decision_id), ""))
        after = authority.find_decision(conn, decision_id)
        try:
            return decision_gains(before, after) if before and after else []
        except TypeError, ValueError:  # a malformed row must not prevent the new access that replaces it
            return []

    report_wider_access(agent, await at.store.read(load_gains))


def parse_risk_class(name: str) -> RiskClass:
    """Parse a risk class. Raises CommandFailed."""
    from capabilities.issuer import RiskClass

    try:
        return RiskClass(name)
    except ValueError:
        known = ", ".join(RiskClass)
        raise CommandFailed(
            ErrorCode.USAGE, f'Unknown risk class "{name}".', f"Use one of: {known}.", ExitCode.USAGE
        ) from None


def check_approvers(at: Installation, wanted: DecisionScope, deciding: Collection[str], people: int = 1) -> None:
    """See `check_enough_approvers`, whose imports are too slow for the commands that do not need it."""
    from server.operations.access.enough_approvers import check_enough_approvers

    check_enough_approvers(at, wanted, deciding, people)


async def require_decision(at: Installation, decision_id: str) -> StoredDecision:
    """Return the decision. Raises CommandFailed if not found."""
    from execution.store.access import authority

    found = await at.store.read(lambda conn: authority.find_decision(conn, decision_id))
    if found is None:
        raise CommandFailed(
            "decision_not_found",
            f"Access {decision_id} was not found.",
            "Run `remit access ls --all` to list the IDs.",
        )
    return found


async def _decisions_json(at: Installation, known: Sequence[StoredDecision]) -> list[dict[str, Any]]:
    """A revocation does not change the decision's row, because it can be lifted."""
    from server.operations.access.revocations import access_revocations

    found = [_decision_json(decision, at.clock.now_ms()) for decision in known]
    revoked = await access_revocations(at, {data["decision_id"]: _agent_of(data) for data in found if data["open"]})
    for data in found:
        if revocation := revoked.get(data["decision_id"]):
            data.update(state="revoked", open=False, revocation=revocation)
    return found


def _decision_json(found: StoredDecision, now_ms: int) -> dict[str, Any]:
    over = "over" if found.valid_until_ms <= now_ms else "open"
    state = over if found.closed_at_ms is None else "closed"
    return {
        "decision_id": found.decision_id,
        "opened_by": found.opened_by,
        "intents": json.loads(found.intents),
        "resources": json.loads(found.resources),
        "evidence": json.loads(found.evidence),
        "risk_class": found.risk_class,
        "policy_hash": found.policy_hash,
        "outcome": found.outcome,
        "tokens": f"{found.tokens_issued}/{found.tokens_max}",
        "uses": f"{found.uses}/{found.uses_max}",
        "opened_at_ms": found.opened_at_ms,
        "valid_until_ms": found.valid_until_ms,
        "state": state,
        "open": state == "open",
        "closed_by": found.closed_by,
    }


def _listed_cells(data: Mapping[str, Any]) -> tuple[str, ...]:
    return (
        data["decision_id"],
        _agent_of(data),
        _coverage_of(data),
        format_timestamp(data["valid_until_ms"]),
        data["tokens"],
        data["state"],
        data["opened_by"].removeprefix("operator:"),
    )


def _resources_of(data: Mapping[str, Any]) -> list[str]:
    """`remit doctor` sends people here to look at a row that was altered, which may hold anything."""
    listed = data["resources"]
    return list(map(str, listed if isinstance(listed, list) else [listed]))


def _agent_of(data: Mapping[str, Any]) -> str:
    return " ".join(each.removeprefix(_OWN_COMMANDS) for each in _resources_of(data) if each.startswith(_OWN_COMMANDS))


def _coverage_of(data: Mapping[str, Any]) -> str:
    """Return the resources, with a limit on writes in words. The agent and the end date are shown by themselves."""
    from capabilities.access_limits import AccessLimits

    writes = [each for each in _resources_of(data) if each.startswith("limit:write")]
    limit = describe_limits(AccessLimits.of_decision(writes))
    covered = " ".join(each for each in _resources_of(data) if not each.startswith((_OWN_COMMANDS, "limit:")))
    return f"{limit}; {covered}" if limit else covered or "its own commands' status"


def parse_agent_name(name: str) -> str:
    """Validate an agent name and strip its prefix. Raises CommandFailed."""
    from capabilities.identifiers import is_segment

    bare = name.removeprefix("agent:")
    if not is_segment(bare):
        fix = "Use 1 to 64 characters from a-z, 0-9, '.', '_' and '-'."
        raise CommandFailed("invalid_name", f'Invalid agent name "{name}".', fix, ExitCode.USAGE)
    return bare


def parse_intents(at: Installation, names: str | Sequence[str] | None) -> tuple[IntentName, ...]:
    """Parse `--intent`. Raises CommandFailed."""
    offered = list(at.config.settings.grants())
    if not names and "publish" not in offered and len(offered) > 1:
        fix = f"Add --intent with one or more of: {', '.join(offered)}."
        raise CommandFailed(ErrorCode.USAGE, "Several systems are configured.", fix, ExitCode.USAGE)
    listed = (",".join(distinct_values(names)) or offered[0]).replace(",", " ").split() or [","]
    return tuple(dict.fromkeys(parse_intent(name, at.config.settings.intent) for name in listed))


def parse_intent(name: str | None, custom: Collection[str] = ()) -> IntentName:
    """Parse the name of an intent or of its tool; the default is publish. Raises CommandFailed."""
    from capabilities.details import grant_action_named

    known = [grant_action_named(each) for each in ("publish", "provision", *custom)]
    found = next((each for each in known if (name or "publish") in (each, each.action)), None)
    if found is None:
        fix = f"Use {' or '.join(known)}. To add a system, run `remit wrap` or add [intent.NAME] to remit.toml."
        raise CommandFailed("unknown_intent", f'Unknown system "{name}".', fix, ExitCode.USAGE)
    return found
