"""The output of `remit audit`."""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from rich.console import RenderableType

from execution.audit import AuditFinding, AuditReport
from execution.audit.results import CommandResult, Standing
from server.cli.options import advice_with_home
from server.cli.output import pluralize, render_table, text_line
from server.gateway.results import format_time

_WORDS: Final = {
    Standing.STILL_THERE: "still there",
    Standing.CHANGED_SINCE: "changed since",
    Standing.GONE: "gone or back at the earlier value",
    Standing.NOT_CHECKED: "not checked",
    Standing.SUPERSEDED: "undone or replaced by later commands",
    Standing.NO_EFFECT: "with nothing to compare",
}
_ORPHAN_ADVICE: Final = (
    "An ORPHAN has a Remit marker but no command in this journal. Inspect it in its system. To record a "
    "ruling, run `remit audit --open-reviews`, then `remit review ls --kind ORPHAN`."
)


def render_audit(report: AuditReport) -> list[RenderableType]:
    """List the findings and the changed commands, and then count everything."""
    shown: list[RenderableType] = []
    if report.findings:
        shown.append(_findings_table(report.findings))
    for standing in (Standing.GONE, Standing.CHANGED_SINCE):
        results = [each for each in report.results if each.result is standing]
        if results:
            shown.append(text_line(f"{_WORDS[standing].capitalize()}:", "bold"))
            shown += [_result_line(each) for each in results]
    reasons = Counter(each.detail for each in report.results if each.result is Standing.NOT_CHECKED)
    if reasons:
        shown.append(text_line("Not checked (--json names each command):", "bold"))
        shown += [text_line(f"  {pluralize(count, 'command')}: {reason}") for reason, count in reasons.most_common()]
    shown.append(text_line(_summary(report), "bold"))
    if any(finding.kind == "ORPHAN" for finding in report.findings):
        shown.append(text_line(advice_with_home(_ORPHAN_ADVICE)))
    return shown


def _findings_table(findings: Sequence[AuditFinding]) -> RenderableType:
    rows = []
    for each in findings:
        review = each.review_id or ("already reported" if each.known else None)
        seen = format_time(each.asked_at_ms)
        rows.append((each.kind, each.code, each.about, each.step, each.command_id, review, seen))
    return render_table(["finding", "code", "about", "step", "command", "review", "seen"], rows)


def _result_line(result: CommandResult) -> RenderableType:
    detail = f": {result.detail}" if result.detail else ""
    return text_line(f"  {result.command_id}  {result.title}{detail}")


def _summary(report: AuditReport) -> str:
    counts = Counter(each.result for each in report.results)
    totals = ", ".join(f"{counts[standing]} {words}" for standing, words in _WORDS.items() if counts[standing])
    audited = f"Audited {pluralize(report.commands, 'command')} with {pluralize(report.looks, 'lookup')}"
    sentences = [f"{audited}: {totals}." if totals else f"{audited}."]
    if report.in_motion:
        sentences.append(f"Skipped the lookups of {report.in_motion} whose objects are being changed.")
    if report.reached:
        sentences.append("Older commands were not audited: limit reached (use a shorter --since or a higher --limit).")
    if report.findings:
        sentences.append(f"{pluralize(len(report.findings), 'finding')}.")
    return " ".join(sentences)
