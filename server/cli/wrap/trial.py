"""Prints what `remit intent check --arguments` found: the reads, the approver's page and the undo."""

from collections.abc import Iterator
from typing import Final

from rich.console import RenderableType

from execution.core.calls.check_fields import PreviewData
from server.cli.approvals.view import render_cautions, render_custom_intent, render_summary
from server.cli.output import Output, text_line
from server.cli.quoting import quote_untrusted
from server.operations.approvals.approvals import CustomApprovalScreen
from server.setup.authoring.trial import TrialReport

_EXCERPT_CHARS: Final = 300


def show_trial(report: TrialReport, output: Output) -> None:
    page = report.page
    data = {
        "valid": not report.problems,
        "title": report.title,
        "reads": [{"call": call, "response": response} for call, response in report.reads.items()],
        "diff": page.diff(whole=True) if page else [],
        "warnings": page.possible_losses() if page else [],
        "undo": _undo_outlook(page) if page else {},
        "undo_calls": report.undo_calls,
        "lookup": report.lookup,
        "problems": list(dict.fromkeys(report.problems)),
    }
    output.show(data, *_render_report(report))


def _undo_outlook(page: CustomApprovalScreen) -> dict[str, str]:
    outlooks = (PreviewData.of(result["data"]).outlook for result in page.subject["facts"].values())
    return next(filter(None, outlooks), {})


def _render_report(report: TrialReport) -> Iterator[RenderableType]:
    for call, response in report.reads.items():
        is_long = len(response) > _EXCERPT_CHARS
        excerpt = f"{response[:_EXCERPT_CHARS]}… (--json has more)" if is_long else response
        yield text_line(f"Read {call}", "bold")
        yield quote_untrusted(excerpt.split("\n"), {})
    if report.page:
        yield text_line("\nThe approver would see:", "bold")
        yield quote_untrusted([report.title], {})
        yield from render_custom_intent(report.page, now_ms=0)
        yield from render_cautions(report.page)
        yield from render_summary(report.page)
    if report.undo_calls:
        yield text_line("\nAn undo would send:", "bold")
        yield quote_untrusted(report.undo_calls, {})
    if report.lookup:
        yield text_line(f"\n{report.lookup}")
    for problem in dict.fromkeys(report.problems):
        yield text_line(f"\nerror: {problem}", "red")
    yield text_line("\nNothing was proposed or written.", "dim")
