"""`review`: questions that machines cannot answer, everything that is known about them, and what people rule."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Annotated, Any

import typer

from server.cli.help_text import group
from server.cli.options import (
    FullOption,
    HomeOption,
    JsonOption,
    OperatorOption,
    ReasonOption,
    acting,
    does,
    with_installation,
)
from server.cli.output import Output, line, table
from server.configuration.roles import Role, Verb
from server.exits import CommandFailed, Exit

if TYPE_CHECKING:
    from execution.core.command import Review
    from execution.core.orphan import Orphan
    from execution.core.states import ReviewKind, Verdict
    from execution.ports import Ports
    from execution.store.pending import Question
    from execution.views.review_case import Case
    from server.admin.signing import Acting
    from server.app import Installation

review = group("Questions that need a person.")
ReviewArgument = Annotated[str, typer.Argument(help="rev_…")]
KindOption = Annotated[str | None, typer.Option("--kind", help="Only this kind, e.g. OUTCOME_UNKNOWN.")]


def register(app: typer.Typer) -> None:
    """Add these commands."""
    app.add_typer(review, name="review")


@review.command("ls")
def list_reviews(
    kind: KindOption = None,
    owner: Annotated[str | None, typer.Option("--owner", help="Only whose this is (an operator's name).")] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Open questions, the oldest first."""
    from execution.store.pending import Filter
    from execution.text.timestamps import age

    chosen = _kind(kind)

    async def work(at: Installation) -> None:
        now_ms = at.clock.now_ms()
        found = await at.operations().reviews(Filter(tenant=at.tenant, kind=chosen, owner=owner))
        documents = [_line(question, now_ms) for question in found.questions]
        rows = [
            (d["review_id"], d["kind"], d["step"], d["object"], d["owner"], age(d["age_s"]), ", ".join(d["verdicts"]))
            for d in documents
        ]
        columns = ["review", "kind", "step", "about", "owner", "age", "verdicts"]
        shown = [table(columns, rows) if rows else line("No open questions.")]
        if found.count > len(rows):
            shown.append(line(f"The oldest {len(rows)} of {found.count}; --kind and --owner narrow it.", "yellow"))
        Output(as_json).show({"matched": found.count, "reviews": documents}, *shown)

    with_installation(home, work)


@review.command("show")
def show(
    review_id: ReviewArgument,
    look: Annotated[bool, typer.Option("--look", help="Ask every system now; needs its credentials.")] = False,
    full: FullOption = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """One question, with all that is needed to answer it. As the journal last saw it, or with --look as it is now."""
    from execution.store import orphans
    from server.admin.diff import read_compared
    from server.admin.lookup import question_of
    from server.cli import orphan_view
    from server.cli.review_view import document_of, rendered
    from server.operators import having

    async def work(at: Installation) -> None:
        question = await question_of(at, review_id)
        orphan = await at.store.read(lambda conn: orphans.find(conn, review_id))
        if orphan is not None:
            document = orphan_view.document_of(orphan, at, await _state_now(at, orphan) if look else None)
            Output(as_json).show(document, *orphan_view.rendered(document))
            return
        found = await _case(at, question.review, look=look)
        compared = await read_compared(at.store, found.facts, whole=full or as_json)
        may_rule = having(at.config.settings, Role.REPAIR)
        Output(as_json).show(document_of(found, compared, may_rule), *rendered(found, compared, may_rule))

    with_installation(home, work)


@review.command("take")
def take(
    review_id: ReviewArgument,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Say that you look after it. What somebody else has taken stays theirs."""

    async def work(at: Installation) -> None:
        who = acting(at, operator, Verb.REVIEW_TAKE)
        await does(who, review_id)
        _show_owner(review_id, who.key.name, as_json=as_json)

    with_installation(home, work)


@review.command("assign")
def assign(
    review_id: ReviewArgument,
    owner: Annotated[str, typer.Argument(help="Name of an operator.")],
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Give it to somebody, whoever had it."""

    async def work(at: Installation) -> None:
        from server.operators import named_operator

        who = acting(at, operator, Verb.REVIEW_ASSIGN)
        name = named_operator(at.config.settings, owner)
        await does(who, review_id, owner=f"operator:{name}")
        _show_owner(review_id, name, as_json=as_json)

    with_installation(home, work)


@review.command("rule")
def rule(
    review_id: Annotated[str | None, typer.Argument(help="rev_…; without it many at once.")] = None,
    verdict: Annotated[str | None, typer.Argument(help="One of the offered verdicts.")] = None,
    reason: ReasonOption = "",
    as_: Annotated[str | None, typer.Option("--as", help="The verdict, where none stands after REVIEW.")] = None,
    cause: Annotated[str | None, typer.Option("--cause", help="Many at once: only with this code.")] = None,
    kind: KindOption = None,
    older_than: Annotated[str | None, typer.Option("--older-than", help="Only open this long, e.g. 1h.")] = None,
    newer_than: Annotated[str | None, typer.Option("--newer-than", help="Only open for less, e.g. 2d.")] = None,
    limit: Annotated[int, typer.Option("--limit", min=1, max=500, help="At most so many, the oldest first.")] = 50,
    pace: Annotated[float, typer.Option("--pace", min=0.0, max=60.0, help="Seconds between two.")] = 1.0,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only say what would be ruled.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do it without asking.")] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Answer one question (REVIEW VERDICT or REVIEW --as VERDICT), or many that are alike (--as VERDICT).

    A worker reads reality back first, each time, and refuses a verdict that it contradicts."""
    from server.cli.bulk_rulings import Wanted, rule_many

    if review_id is not None and (cause or kind or older_than or newer_than or dry_run):
        raise CommandFailed("usage", "Those options are for many at once.", "Leave REVIEW out.", Exit.USAGE)
    chosen, asked = _verdict(verdict, as_), _kind(kind)

    async def work(at: Installation) -> int:
        by = acting(at, operator, Verb.REVIEW_RULE)
        if review_id is not None:
            await _rule_one(review_id, chosen, by, reason, as_json=as_json)
            return Exit.OK
        wanted = Wanted(
            verdict=chosen,
            kind=asked,
            cause=cause,
            older_than=older_than,
            newer_than=newer_than,
            limit=limit,
            pace_s=pace,
        )
        return await rule_many(at, wanted, by, reason, Output(as_json), dry_run=dry_run, yes=yes)

    raise typer.Exit(with_installation(home, work))


def _verdict(after_review: str | None, as_: str | None) -> Verdict:
    """The one that is named in either way."""
    from execution.core.states import Verdict

    if after_review is not None and as_ is not None:
        fix = f"Use either {after_review} after REVIEW or --as {as_}."
        raise CommandFailed("usage", "The verdict is given twice.", fix, Exit.USAGE)
    name = after_review or as_
    if name is None:
        fix = "Use REVIEW VERDICT for one question, --as VERDICT with --kind or --cause for many."
        raise CommandFailed("usage", "It is not clear what to rule.", fix, Exit.USAGE)
    known = [verdict.value for verdict in Verdict]
    if name not in known:
        fix = f"Use one that `remit review show` offers, out of: {', '.join(known)}."
        raise CommandFailed("usage", f"There is no verdict {name}.", fix, Exit.USAGE)
    return Verdict(name)


def _kind(name: str | None) -> ReviewKind | None:
    from execution.core.states import ReviewKind

    known = [kind.value for kind in ReviewKind]
    if name is not None and name not in known:
        raise CommandFailed("usage", "There is no such kind.", f"Use one of: {', '.join(known)}.", Exit.USAGE)
    return None if name is None else ReviewKind(name)


async def _rule_one(review_id: str, verdict: Verdict, by: Acting, reason: str, *, as_json: bool) -> None:
    from execution.core.duplicates import named_extra
    from execution.core.states import ReviewKind, Verdict
    from server.admin.lookup import question_of

    await does(by, review_id, verdict=verdict, reason=reason)
    review = (await question_of(by.at, review_id)).review
    removes = named_extra(review) if verdict is Verdict.COMPENSATE else []
    told = [line(f"You signed that it removes {one['id']} {one['reference']}".rstrip()) for one in removes]
    follows = "requested; a worker checks it against reality and carries it out"
    text = f"{verdict} is {'noted' if review.kind is ReviewKind.ORPHAN else follows}."
    data = {"review_id": review_id, "verdict": verdict.value, "requested": True, "removes": removes}
    Output(as_json).show(data, line(text), *told)


def _show_owner(review_id: str, name: str, *, as_json: bool) -> None:
    data = {"review_id": review_id, "owner": f"operator:{name}"}
    Output(as_json).show(data, line(f"{review_id} is {name}'s."))


async def _case(at: Installation, asked: Review, *, look: bool) -> Case:
    from execution.engine.throttle import Pace
    from execution.views.review_case import open_case
    from server.app import paces

    if not look:
        return await open_case(at.store, at.catalog, at.clock, asked)
    async with _outside(at) as ports:
        looker = at.looker(ports, Pace(at.clock, paces(at.config.settings)))
        return await open_case(at.store, at.catalog, at.clock, asked, looker)


async def _state_now(at: Installation, orphan: Orphan) -> str:
    from execution.audit.orphans import state_now

    async with _outside(at) as ports:
        return await state_now(ports, orphan)


@asynccontextmanager
async def _outside(at: Installation) -> AsyncIterator[Ports]:
    from server.intents.ports import adapters_of

    outside = adapters_of(at)
    try:
        yield outside.ports
    finally:
        await outside.aclose()


def _line(question: Question, now_ms: int) -> dict[str, Any]:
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
