"""`remit review`: lists, shows, assigns and rules on problems that Remit cannot resolve automatically."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from execution.core.principals import PERSON
from server.cli.help_text import new_command_group, with_sections
from server.cli.options import (
    FullOption,
    HomeOption,
    JsonOption,
    OperatorOption,
    ReasonOption,
    acting_operator,
    sign_and_apply,
    with_home,
    with_installation,
)
from server.cli.output import Output, render_table, text_block, text_line
from server.configuration.roles import OperatorRole, OperatorVerb
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from execution.core.command import Review
    from execution.core.reviews.orphan import Orphan
    from execution.core.states import ReviewKind, Verdict
    from execution.store.approvals.pending import ReviewItem
    from execution.store.connection import Connection
    from execution.views.review_case import ReviewCase
    from server.operations.access.signing import ActingOperator
    from server.runtime.installation import Installation

review = new_command_group("Resolve problems that need a person's ruling.")
ReviewArgument = Annotated[str, typer.Argument(help="Review ID or prefix.")]
KindOption = Annotated[str | None, typer.Option("--kind", help="Filter by review kind, e.g. OUTCOME_UNKNOWN.")]
_RULE_SECTIONS: Final = {
    "Rule on many reviews": "--as --kind --cause --older-than --newer-than --limit --pace --dry-run --yes",
}


def register(app: typer.Typer) -> None:
    app.add_typer(review, name="review")


@review.command("ls")
def list_reviews(
    kind: KindOption = None,
    owner: Annotated[str | None, typer.Option("--owner", help="Filter by assigned person.")] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """List open reviews, oldest first."""
    from execution.store.approvals.pending import ReviewFilter
    from execution.text.timestamps import format_age

    chosen = _parse_review_kind(kind)

    async def run_list_reviews(at: Installation) -> None:
        now_ms = at.clock.now_ms()
        found = await at.operations().reviews(ReviewFilter(tenant=at.tenant, kind=chosen, owner=owner))
        titles = await at.store.read(lambda conn: _titles_of(conn, found.questions))
        documents: list[dict[str, Any]] = [
            _review_summary_json(question, now_ms) | {"title": titles.get(question.review.root_id)}
            for question in found.questions
        ]
        rows = [
            (
                d["review_id"],
                d["kind"],
                d["step"],
                d["title"] or d["object"],
                d["owner"],
                format_age(d["age_s"]),
                ", ".join(d["verdicts"]),
            )
            for d in documents
        ]
        columns = ["review", "kind", "step", "about", "owner", "age", "verdicts"]
        shown = [render_table(columns, rows) if rows else text_line("No open reviews.")]
        if found.count > len(rows):
            shown.append(
                text_line(f"Showing the oldest {len(rows)} of {found.count}. Filter with --kind or --owner.", "yellow")
            )
        Output(as_json).show({"matched": found.count, "reviews": documents}, *shown)

    with_installation(home, run_list_reviews)


@review.command("show")
def show(
    review_id: ReviewArgument,
    look: Annotated[
        bool, typer.Option("--look", help="Query the external systems now (needs their credentials).")
    ] = False,
    full: FullOption = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Show a review's evidence and available verdicts. Uses the journal's data unless you pass --look."""
    from execution.store.approvals import orphans
    from server.cli.repair import orphan_view
    from server.cli.repair.review_view import render_review, review_json
    from server.operations.approvals.diff import load_comparisons
    from server.operations.history.lookup import find_review, find_status
    from server.operations.repair.review_briefing import load_briefing
    from server.permissions.operators import operators_with_role

    async def run_show(at: Installation) -> None:
        question = await find_review(at, review_id)
        undecided = question.review.closed_at_ms is None and question.review.verdict is None
        commands = "".join(
            f"\n  `remit review rule {review_id} {each}`" for each in question.review.verdicts.split(",")
        )
        advice = [text_block(with_home(f"\nTo rule, run one of:{commands}", home))] if undecided else []
        orphan = await at.store.read(lambda conn: orphans.find(conn, review_id))
        if orphan is not None:
            document = orphan_view.orphan_review_json(
                orphan, at, await _current_orphan_state(at, orphan) if look else None
            )
            Output(as_json).show(document, *orphan_view.render_orphan_review(document), *advice)
            return
        found = await _load_case(at, question.review, look=look)
        compared = await load_comparisons(at.store, found.facts, whole=full or as_json)
        may_rule = operators_with_role(at.config.settings, OperatorRole.REPAIR)
        briefing = await load_briefing(at, found, await find_status(at, found.review.root_id))
        rendered = render_review(found, compared, may_rule, briefing, whole=full)
        Output(as_json).show(review_json(found, compared, may_rule), *rendered, *advice)

    with_installation(home, run_show)


@review.command("take")
def take(
    review_id: ReviewArgument,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Assign a review to yourself, unless another operator has it."""

    async def run_take(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.REVIEW_TAKE)
        await sign_and_apply(who, review_id)
        _show_owner(review_id, who.key.name, as_json=as_json)

    with_installation(home, run_take)


@review.command("assign")
def assign(
    review_id: ReviewArgument,
    owner: Annotated[str, typer.Argument(help="Person to assign the review to.")],
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Assign or reassign a review to an operator."""

    async def run_assign(at: Installation) -> None:
        from server.permissions.operators import named_operator

        who = acting_operator(at, operator, OperatorVerb.REVIEW_ASSIGN)
        name = named_operator(at.config.settings, owner)
        await sign_and_apply(who, review_id, owner=PERSON + name)
        _show_owner(review_id, name, as_json=as_json)

    with_installation(home, run_assign)


@review.command("rule", cls=with_sections(_RULE_SECTIONS))
def rule(
    review_id: Annotated[str | None, typer.Argument(help="Review ID or prefix. Omit it to rule in bulk.")] = None,
    verdict: Annotated[str | None, typer.Argument(help="A verdict listed by `remit review show`.")] = None,
    reason: ReasonOption = "",
    as_: Annotated[
        str | None, typer.Option("--as", help="The verdict, instead of the VERDICT argument.", metavar="VERDICT")
    ] = None,
    cause: Annotated[str | None, typer.Option("--cause", help="In bulk: filter by cause code.")] = None,
    kind: KindOption = None,
    older_than: Annotated[
        str | None, typer.Option("--older-than", help="In bulk: minimum review age, e.g. 1h.")
    ] = None,
    newer_than: Annotated[
        str | None, typer.Option("--newer-than", help="In bulk: maximum review age, e.g. 2d.")
    ] = None,
    limit: Annotated[int, typer.Option("--limit", min=1, max=500, help="In bulk: maximum number, oldest first.")] = 50,
    pace: Annotated[float, typer.Option("--pace", min=0.0, max=60.0, help="In bulk: seconds between rulings.")] = 1.0,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="In bulk: list the reviews without ruling.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Skip the confirmation prompt (required in scripts).")] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Rule on one review, or on many similar reviews.

    For one, pass REVIEW VERDICT. For many, pass --as VERDICT with --kind or --cause. If Remit can look the
    write up, a worker refuses a ruling that the lookup contradicts. Otherwise nothing checks your ruling.
    """
    from server.cli.repair.bulk_rulings import RulingSelection, rule_many

    if review_id is not None and (cause or kind or older_than or newer_than or dry_run):
        raise CommandFailed(
            ErrorCode.USAGE,
            "Filters and --dry-run cannot be combined with a review ID.",
            "Remove those options or the ID.",
            ExitCode.USAGE,
        )
    chosen, asked = _parse_verdict(verdict, as_), _parse_review_kind(kind)

    async def run_rule(at: Installation) -> int:
        by = acting_operator(at, operator, OperatorVerb.REVIEW_RULE)
        if review_id is not None:
            await _rule_one(review_id, chosen, by, reason, as_json=as_json)
            return ExitCode.OK
        wanted = RulingSelection(
            verdict=chosen,
            kind=asked,
            cause=cause,
            older_than=older_than,
            newer_than=newer_than,
            limit=limit,
            pace_s=pace,
        )
        return await rule_many(at, wanted, by, reason, Output(as_json), dry_run=dry_run, yes=yes)

    raise typer.Exit(with_installation(home, run_rule))


def _parse_verdict(after_review: str | None, as_: str | None) -> Verdict:
    """Parse the verdict from the argument or from --as."""
    from execution.core.states import Verdict

    if after_review is not None and as_ is not None:
        fix = f"Use either {after_review} after REVIEW or --as {as_}."
        raise CommandFailed(ErrorCode.USAGE, "The verdict is given twice.", fix, ExitCode.USAGE)
    name = after_review or as_
    if name is None:
        fix = "Use REVIEW VERDICT for one review, or --as VERDICT with --kind or --cause for many."
        raise CommandFailed(ErrorCode.USAGE, "A verdict is required.", fix, ExitCode.USAGE)
    known = [verdict.value for verdict in Verdict]
    if name not in known:
        fix = f"Use one of: {', '.join(known)}. `remit review show REVIEW` lists those that apply."
        raise CommandFailed(ErrorCode.USAGE, f'Unknown verdict "{name}".', fix, ExitCode.USAGE)
    return Verdict(name)


def _parse_review_kind(name: str | None) -> ReviewKind | None:
    from execution.core.states import ReviewKind

    known = [kind.value for kind in ReviewKind]
    if name is not None and name not in known:
        raise CommandFailed(
            ErrorCode.USAGE, f'Unknown review kind "{name}".', f"Use one of: {', '.join(known)}.", ExitCode.USAGE
        )
    return None if name is None else ReviewKind(name)


async def _rule_one(review_id: str, verdict: Verdict, by: ActingOperator, reason: str, *, as_json: bool) -> None:
    from execution.core.decisions.duplicates import duplicates_as_facts
    from execution.core.states import ReviewKind, Verdict
    from server.operations.history.lookup import find_review

    await sign_and_apply(by, review_id, verdict=verdict, reason=reason)
    review = (await find_review(by.at, review_id)).review
    removes = duplicates_as_facts(review) if verdict is Verdict.COMPENSATE else []
    told = [text_line(f"This ruling removes {one['id']} {one['reference']}".rstrip()) for one in removes]
    follows = "requested. A worker will check it against the target system and then apply it"
    text = f"Ruling {verdict} was {'recorded' if review.kind is ReviewKind.ORPHAN else follows}."
    data = {"review_id": review_id, "verdict": verdict.value, "requested": True, "removes": removes}
    Output(as_json).show(data, text_line(text), *told)


def _show_owner(review_id: str, name: str, *, as_json: bool) -> None:
    data = {"review_id": review_id, "owner": PERSON + name}
    Output(as_json).show(data, text_line(f"Assigned {review_id} to {name}."))


async def _load_case(at: Installation, asked: Review, *, look: bool) -> ReviewCase:
    from execution.views.review_case import load_review_case

    if not look:
        return await load_review_case(at.store, at.catalog, at.clock, asked)
    from server.operations.repair.fresh_lookups import load_case_with_lookups

    return await load_case_with_lookups(at, asked)


async def _current_orphan_state(at: Installation, orphan: Orphan) -> str:
    from execution.audit.orphans import describe_current_state
    from server.operations.repair.fresh_lookups import open_ports

    async with open_ports(at) as ports:
        return await describe_current_state(ports, orphan)


def _titles_of(conn: Connection, reviews: Sequence[ReviewItem]) -> dict[str, str]:
    """Return the title of each reviewed command. The object of a wrapped call is only a hash."""
    from execution.store.commands.registry import load_saga
    from execution.views.step_titles import reviewed_title

    sagas = (load_saga(conn, root_id) for root_id in {each.review.root_id for each in reviews} if root_id)
    return {saga.root.command_id: reviewed_title(conn, saga) for saga in sagas}


def _review_summary_json(question: ReviewItem, now_ms: int) -> dict[str, Any]:
    found = question.review
    return {
        "review_id": found.review_id,
        "command_id": found.root_id or None,
        "kind": found.kind.value,
        "cause": found.cause,
        "step": question.step,
        "object": question.about,
        "owner": found.owner,
        "opened_at_ms": found.opened_at_ms,
        "age_s": max(0.0, (now_ms - found.opened_at_ms) / 1000),
        "verdicts": found.verdicts.split(","),
        "ruling": found.verdict,
        "last": found.reason,
    }
