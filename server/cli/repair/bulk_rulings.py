"""`remit review rule --as`: applies one verdict to many reviews.

The reviews are listed and counted by cause first. Each ruling is then submitted separately, and a worker checks it
against the target system like any single ruling.
"""

import asyncio
from collections import Counter
from dataclasses import dataclass
from typing import Any

import typer

from _remit.error_codes import ErrorCode
from execution.core.states import ReviewKind, Verdict
from execution.store.approvals.pending import ReviewFilter, ReviewItem, ReviewPage
from execution.text.timestamps import format_age
from server.cli.options import parse_duration_s, sign_and_apply
from server.cli.output import Output, on_terminal, pluralize, render_table, text_line
from server.exits import CommandFailed, ExitCode
from server.operations.access.signing import ActingOperator
from server.runtime.installation import Installation


@dataclass(frozen=True, slots=True, kw_only=True)
class RulingSelection:
    """A verdict and the reviews to apply it to. `older_than` and `newer_than` are durations such as `1h`."""

    verdict: Verdict
    kind: ReviewKind | None
    cause: str | None
    older_than: str | None
    newer_than: str | None
    limit: int
    pace_s: float

    def review_filter(self, tenant: str, now_ms: int) -> ReviewFilter:
        """Return a filter for matching open reviews that offer the verdict and have no ruling. Raises CommandFailed."""

        def ago_ms(length: str | None) -> int | None:
            return None if length is None else now_ms - parse_duration_s(length) * 1000

        return ReviewFilter(
            tenant=tenant,
            kind=self.kind,
            cause=self.cause,
            offers=self.verdict,
            opened_after_ms=ago_ms(self.newer_than),
            opened_until_ms=ago_ms(self.older_than),
        )


async def rule_many(
    at: Installation,
    wanted: RulingSelection,
    by: ActingOperator,
    reason: str,
    output: Output,
    *,
    dry_run: bool,
    yes: bool,
) -> int:
    """List the reviews, confirm, and submit the rulings. Return exit code 1 if a submission is refused."""
    if wanted.kind is None and wanted.cause is None:
        fix = "Add --kind or --cause. Run `remit review ls` to see the open reviews."
        raise CommandFailed(ErrorCode.USAGE, "Ruling on many reviews requires a filter.", fix, ExitCode.USAGE)
    now_ms = at.clock.now_ms()
    matching = await at.operations().reviews(wanted.review_filter(at.tenant, now_ms), wanted.limit)
    chosen = matching.questions
    preview = _preview_json(wanted, matching, dry_run=dry_run)
    if not dry_run and chosen:
        _confirm_rulings(len(chosen), output, chosen, now_ms, yes=yes)
    requested: list[str] = []
    refused: list[dict[str, str]] = []
    document = preview | {"requested": requested, "refused": refused}
    if dry_run or not chosen:
        said = (
            f"Dry run: the ruling would apply to {len(chosen)} of {matching.count} matching reviews."
            if chosen
            else "No open reviews match."
        )
        output.show(document, *_render_reviews(chosen, now_ms), text_line(said))
        return ExitCode.OK
    try:
        await _submit_rulings(wanted, chosen, by, reason, requested, refused)
    finally:  # report the rulings already submitted, even after Ctrl-C
        told = [text_line(f"{item['review_id']}: {item['code']}", "yellow") for item in refused]
        said = (
            f"{len(requested)} of {len(chosen)} rulings requested. Where Remit can look a write up, a worker "
            "checks the ruling before applying it."
        )
        if left := matching.count - len(chosen):
            said += f" Run the command again for the other {left}, or raise --limit."
        output.show(document, *told, text_line(said))
    return ExitCode.FAILED if refused else ExitCode.OK


def _preview_json(wanted: RulingSelection, matching: ReviewPage, *, dry_run: bool) -> dict[str, Any]:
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


def _render_reviews(chosen: tuple[ReviewItem, ...], now_ms: int) -> list[Any]:
    counts = Counter((q.review.kind.value, q.review.cause) for q in chosen)
    rows = [
        (
            q.review.review_id,
            q.review.kind,
            q.review.cause,
            q.step,
            q.object_id,
            format_age((now_ms - q.review.opened_at_ms) / 1000),
        )
        for q in chosen
    ]
    return [
        render_table(["review", "kind", "cause", "step", "object", "age"], rows),
        *(text_line(f"{count} × {kind} {cause}") for (kind, cause), count in counts.items()),
    ]


def _confirm_rulings(count: int, output: Output, chosen: tuple[ReviewItem, ...], now_ms: int, *, yes: bool) -> None:
    if yes:
        return
    if output.as_json or not on_terminal():
        fix = "Preview with --dry-run, then add --yes to confirm."
        raise CommandFailed(
            "confirmation_needed", f"Ruling on {pluralize(count, 'review')} requires confirmation.", fix, ExitCode.USAGE
        )
    output.show({}, *_render_reviews(chosen, now_ms))
    if typer.prompt(f"Type {count} to apply the ruling to these reviews") != str(count):
        raise CommandFailed("not_confirmed", f"No ruling was submitted, because you did not type {count}.")


async def _submit_rulings(
    wanted: RulingSelection,
    chosen: tuple[ReviewItem, ...],
    by: ActingOperator,
    reason: str,
    requested: list[str],
    refused: list[dict[str, str]],
) -> None:
    """Submit each ruling and append the result to `requested` or `refused`."""
    for place, question in enumerate(chosen):
        if place:
            await asyncio.sleep(wanted.pace_s)
        review_id = question.review.review_id
        try:
            await sign_and_apply(by, review_id, verdict=wanted.verdict, reason=reason)
            requested.append(review_id)
        except CommandFailed as error:
            refused.append({"review_id": review_id, "code": error.code})
