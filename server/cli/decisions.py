"""`remit decision`: manages decisions, the signed records of what an agent may propose, how often and until when."""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated, Any

import typer

from server.cli.help_text import group
from server.cli.options import HomeOption, JsonOption, OperatorOption, acting, repeated, with_installation
from server.cli.output import Output, document, line, table
from server.configuration.roles import Verb
from server.exits import CommandFailed, Exit

if TYPE_CHECKING:
    from capabilities.details import IntentName
    from capabilities.issuer import RiskClass
    from execution.store.authority import Decision
    from server.admin.signing import Acting
    from server.admin.tokens import Wanted
    from server.installation import Installation

decisions = group("Manage decisions, which set what an agent may propose.")

DecisionArgument = Annotated[str, typer.Argument(help="Decision ID or prefix.")]
AgentOption = Annotated[str, typer.Option("--agent", help="Name of the agent (or person), e.g. writer.")]
IntentOption = Annotated[
    list[str] | None,
    typer.Option(
        "--intent",
        help="Intent to allow: publish, provision or a custom one. Repeatable. "
        "Default: publish, or the only one configured.",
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


def register(app: typer.Typer) -> None:
    app.add_typer(decisions, name="decision")


@decisions.command("open")
def open_(
    agent: AgentOption,
    intent: IntentOption = None,
    site: SiteOption = None,
    article: ArticleOption = None,
    budget: Annotated[int, typer.Option("--tokens", min=1, help="Maximum number of tokens to issue.")] = 100,
    uses: Annotated[int, typer.Option("--uses", min=1, help="Maximum proposals across all tokens.")] = 100,
    days: Annotated[float, typer.Option("--days", min=0.001, max=365, help="Days until the decision expires.")] = 7,
    evidence: Annotated[
        list[str] | None,
        typer.Option("--evidence", help="Reference that justifies the decision, e.g. a ticket URL. Repeatable."),
    ] = None,
    risk: Annotated[
        str,
        typer.Option(
            "--risk",
            help=(
                "low (allows `approve --many`), medium, or high (operators who open the decision or issue its "
                "tokens cannot approve)."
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
    """Open a decision that allows an agent to make proposals."""
    from server.admin._read_grants import read_scopes
    from server.admin.tokens import Wanted

    wanted = Wanted(
        agent=agent_named(agent),
        site=repeated(site),
        article=repeated(article),
        evidence=tuple(evidence or ()),
        risk=risk_named(risk),
        unpublish=unpublish,
        read_scopes=read_scopes(no_reads=no_reads, drafts=read_drafts, objects=repeated(article)),
    )

    async def work(at: Installation) -> None:
        who = acting(at, operator, Verb.DECISION_OPEN)
        asked = replace(wanted, intents=intents_named(at, intent))
        check_approvers(at, asked, (who.by,))
        dec = (await decide(who, asked, tokens=budget, uses=uses, days=days)).decision_id
        Output(as_json).show({"decision_id": dec}, line(f"Opened {dec}."))

    with_installation(home, work)


@decisions.command("ls")
def list_decisions(
    ended: Annotated[bool, typer.Option("--all", help="Include closed and expired decisions.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """List open decisions, newest first."""
    from execution.store import authority

    async def work(at: Installation) -> None:
        now_ms = at.clock.now_ms()
        open_at_ms = None if ended else now_ms
        known = await at.store.read(lambda conn: authority.decisions(conn, at.tenant, open_at_ms=open_at_ms))
        found = [_decision_json(decision, now_ms) for decision in known]
        cells = [(d["decision_id"], d["opened_by"], " ".join(d["resources"]), d["tokens"], d["state"]) for d in found]
        Output(as_json).show(
            {"decisions": found}, table(["decision", "opened by", "resources", "tokens", "state"], cells)
        )

    with_installation(home, work)


@decisions.command("show")
def show_decision(decision_id: DecisionArgument, home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Show a decision's scope, limits and usage."""

    async def work(at: Installation) -> None:
        data = _decision_json(await decision_of(at, decision_id), at.clock.now_ms())
        Output(as_json).show(data, document(data))

    with_installation(home, work)


@decisions.command("close")
def close(
    decision_id: DecisionArgument, operator: OperatorOption = None, home: HomeOption = None, as_json: JsonOption = False
) -> None:
    """Close a decision, blocking new tokens and proposals. Accepted commands continue; `remit revoke` stops them."""
    from execution.store import authority

    async def work(at: Installation) -> None:
        who, now_ms = acting(at, operator, Verb.DECISION_CLOSE), at.clock.now_ms()
        await decision_of(at, decision_id)
        by = await who.signs(decision_id)
        closed = await at.store.transact(lambda conn: authority.close_decision(conn, decision_id, by=by, now_ms=now_ms))
        text = f"{decision_id} is closed." if closed else f"{decision_id} was already closed."
        Output(as_json).show({"decision_id": decision_id, "closed": True, "fresh": closed}, line(text))

    with_installation(home, work)


async def decide(who: Acting, wanted: Wanted, *, tokens: int, uses: int, days: float) -> Decision:
    """Sign and record a decision."""
    from execution.store import authority
    from server.admin.tokens import decided, particulars

    decision = decided(who.at, wanted, by=who.by, tokens=tokens, uses=uses, days=days)
    opening = replace(who, verb=Verb.DECISION_OPEN)
    await opening.signs(wanted.agent, act_id=decision.decision_id, **particulars(decision))
    await who.at.store.transact(lambda conn: authority.open_decision(conn, decision))
    return decision


def risk_named(name: str) -> RiskClass:
    """Parse a risk class. Raises CommandFailed."""
    from capabilities.issuer import RiskClass

    try:
        return RiskClass(name)
    except ValueError:
        known = ", ".join(RiskClass)
        raise CommandFailed("usage", f'Unknown risk class "{name}".', f"Use one of: {known}.", Exit.USAGE) from None


def check_approvers(at: Installation, wanted: Wanted, deciding: Collection[str], people: int = 1) -> None:
    """Check that enough operators could approve the agent's proposals. At high risk, those in `deciding` cannot."""
    from capabilities.issuer import RiskClass
    from server.admin.tokens import places
    from server.configuration.policy import least_within
    from server.operators import approvers_within, check_others_approve

    least = least_within(at.config.settings, places(at.config.settings, wanted), wanted.intents)
    high = RiskClass.HIGH in (wanted.risk, least.risk)
    people = max(people, least.approvals) if high else people
    if wanted.intents and (high or people > 1):
        among = approvers_within(at.config.settings, wanted.intents, places(at.config.settings, wanted))
        check_others_approve(at.config.settings, (wanted.agent, *(deciding if high else ())), people, among=among)


async def decision_of(at: Installation, decision_id: str) -> Decision:
    """Return the decision. Raises CommandFailed if not found."""
    from execution.store import authority

    found = await at.store.read(lambda conn: authority.find_decision(conn, decision_id))
    if found is None:
        raise CommandFailed(
            "decision_not_found",
            f"Decision {decision_id} was not found.",
            "Run `remit decision ls --all` to list decisions.",
        )
    return found


def _decision_json(found: Decision, now_ms: int) -> dict[str, Any]:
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


def agent_named(name: str) -> str:
    """Validate an agent name and strip its prefix. Raises CommandFailed."""
    from capabilities.identifiers import is_segment

    bare = name.removeprefix("agent:")
    if not is_segment(bare):
        fix = "Use 1 to 64 characters from a-z, 0-9, '.', '_' and '-'."
        raise CommandFailed("invalid_name", f'Invalid agent name "{name}".', fix, Exit.USAGE)
    return bare


def intents_named(at: Installation, names: str | Sequence[str] | None) -> tuple[IntentName, ...]:
    """Parse `--intent`. Raises CommandFailed."""
    offered = list(at.config.settings.grants())
    if not names and "publish" not in offered and len(offered) > 1:
        fix = f"Add --intent with one or more of: {', '.join(offered)}."
        raise CommandFailed("usage", "Several intents are configured.", fix, Exit.USAGE)
    listed = (",".join(repeated(names)) or offered[0]).replace(",", " ").split() or [","]
    return tuple(dict.fromkeys(intent_named(name, at.config.settings.intent) for name in listed))


def intent_named(name: str | None, custom: Collection[str] = ()) -> IntentName:
    """Parse the name of an intent or of its tool; the default is publish. Raises CommandFailed."""
    from capabilities.details import grant_named

    known = [grant_named(each) for each in ("publish", "provision", *custom)]
    found = next((each for each in known if (name or "publish") in (each, each.action)), None)
    if found is None:
        fix = f"Use {' or '.join(known)}. To enable another intent, add [intent.NAME] to remit.toml."
        raise CommandFailed("unknown_intent", f'Unknown intent "{name}".', fix, Exit.USAGE)
    return found
