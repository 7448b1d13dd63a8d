"""Many rulings at once: shown first, counted by cause, and asked for one after the other.

Each is the same request as a single ruling: a worker reads reality back for it and refuses what the facts contradict.
Nothing is skipped and nothing is decided here.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from dataclasses import dataclass
from typing import Any

import typer

from execution.core.states import ReviewKind, Verdict
from execution.store.pending import Filter, Listed, Question
from execution.text.timestamps import age
from server.admin.signing import Acting
from server.app import Installation
from server.cli.options import does, duration_s
from server.cli.output import Output, line, on_terminal, table
from server.exits import CommandFailed, Exit


@dataclass(frozen=True, slots=True, kw_only=True)
class Wanted:
    """Which reviews, and what for all of them. older_than, newer_than: how long they are open, as people write it."""

    verdict: Verdict
    kind: ReviewKind | None
    cause: str | None
    older_than: str | None
    newer_than: str | None
    limit: int
    pace_s: float

    def of(self, tenant: str, now_ms: int) -> Filter:
        """Open, not ruled on yet, offered this verdict, and as wanted. Raises CommandFailed."""

        def ago_ms(length: str | None) -> int | None:
            return None if length is None else now_ms - duration_s(length) * 1000

        return Filter(
            tenant=tenant,
            kind=self.kind,
            cause=self.cause,
            offers=self.verdict,
            opened_after_ms=ago_ms(self.newer_than),
            opened_until_ms=ago_ms(self.older_than),
        )


async def rule_many(
    at: Installation, wanted: Wanted, by: Acting, reason: str, output: Output, *, dry_run: bool, yes: bool
) -> int:
    """Show, ask, and request them. Exit code 1 when one was refused at once."""
    if wanted.kind is None and wanted.cause is None:
        fix = "Add --kind or --cause: one answer for different questions is no answer."
        raise CommandFailed("usage", "Everything at once cannot be ruled.", fix, Exit.USAGE)
    now_ms = at.clock.now_ms()
    matching = await at.operations().reviews(wanted.of(at.tenant, now_ms), wanted.limit)
    chosen = matching.questions
    preview = _preview(wanted, matching, dry_run=dry_run)
    if not dry_run and chosen:
        _confirm(len(chosen), output, chosen, now_ms, yes=yes)
    requested: list[str] = []
    refused: list[dict[str, str]] = []
    document = preview | {"requested": requested, "refused": refused}
    if dry_run or not chosen:
        said = f"{len(chosen)} of {matching.count} would be ruled." if chosen else "No open question is like that."
        output.show(document, *_shown(chosen, now_ms), line(said))
        return Exit.OK
    try:
        await _request(wanted, chosen, by, reason, requested, refused)
    finally:  # also when somebody breaks it off: what was asked for is asked for
        told = [line(f"{item['review_id']}: {item['code']}", "yellow") for item in refused]
        said = f"{len(requested)} of {len(chosen)} rulings requested; a worker checks each against reality."
        output.show(document, *told, line(said))
    return Exit.FAILED if refused else Exit.OK


def _preview(wanted: Wanted, matching: Listed, *, dry_run: bool) -> dict[str, Any]:
    chosen = matching.questions
    by_cause = Counter(f"{q.review.kind} {q.review.cause}".strip() for q in chosen)
    return {
        "verdict": wanted.verdict.value,
        "dry_run": dry_run,
        "matched": matching.count,
        "selected": len(chosen),
        "by_cause": dict(by_cause),
        "reviews": [{"review_id": q.review.review_id, "step": q.step, "object": q.object_id} for q in chosen],
    }


def _shown(chosen: tuple[Question, ...], now_ms: int) -> list[Any]:
    counts = Counter((q.review.kind.value, q.review.cause) for q in chosen)
    rows = [
        (
            q.review.review_id,
            q.review.kind,
            q.review.cause,
            q.step,
            q.object_id,
            age((now_ms - q.review.opened_at_ms) / 1000),
        )
        for q in chosen
    ]
    return [
        table(["review", "kind", "cause", "step", "object", "age"], rows),
        *(line(f"{count} × {kind} {cause}") for (kind, cause), count in counts.items()),
    ]


def _confirm(count: int, output: Output, chosen: tuple[Question, ...], now_ms: int, *, yes: bool) -> None:
    if yes:
        return
    if output.as_json or not on_terminal():
        fix = "Look at --dry-run first, then add --yes."
        raise CommandFailed("confirmation_needed", f"Nothing was ruled: {count} would be.", fix, Exit.USAGE)
    output.show({}, *_shown(chosen, now_ms))
    if typer.prompt(f"Type {count} to rule all of these") != str(count):
        raise CommandFailed("not_confirmed", "Nothing was ruled.")


async def _request(
    wanted: Wanted,
    chosen: tuple[Question, ...],
    by: Acting,
    reason: str,
    requested: list[str],
    refused: list[dict[str, str]],
) -> None:
    """Ask for each; what came of it is added to the lists."""
    for place, question in enumerate(chosen):
        if place:
            await asyncio.sleep(wanted.pace_s)
        review_id = question.review.review_id
        try:
            await does(by, review_id, verdict=wanted.verdict, reason=reason)
            requested.append(review_id)
        except CommandFailed as error:
            refused.append({"review_id": review_id, "code": error.code})
