"""Formats a review for `remit review show`, as text or JSON."""

import json
from dataclasses import asdict
from typing import Any, Final

from rich.console import RenderableType

from execution.admission.repeat import describe_proposer
from execution.core.plans.step_runs import kind_label
from execution.core.reviews.verdicts import has_unknown_outcome
from execution.core.stop_here import can_stop_here
from execution.text.timestamps import format_age
from execution.views.causes import causes_of
from execution.views.review_case import LastLookup, ReviewCase, StepAttempts
from server.cli.output import render_fields, render_table, text_line
from server.gateway.results import format_time
from server.operations.approvals.diff import FieldComparison
from server.operations.history.event_text import format_value
from server.operations.repair.review_answers import answers_of, question_of
from server.operations.repair.review_briefing import ReviewBriefing

_ARGUMENT_CHARS_MAX: Final = 1_000
_VERSION_MAX: Final = 40
"""Characters of a version identifier to display."""


def review_json(case: ReviewCase, compared: tuple[FieldComparison, ...], may_rule: tuple[str, ...]) -> dict[str, Any]:
    """Return everything the text view shows as JSON data, using the journal's names."""
    found, root, row = case.review, case.saga.root, case.row
    return {
        "review_id": found.review_id,
        "command_id": found.root_id,
        "kind": found.kind.value,
        "cause": found.cause,
        "asks": case.asks,
        "step": case.saga.member(found.command_id).command_type,
        "object": {"kind": root.object_kind, "id": root.object_id, "version": root.object_version, "site": root.site},
        "proposed_by": describe_proposer(root),
        "repeat_of": root.repeat_of,
        "tenant": root.tenant,
        "key": row.idempotency_key,
        "state": root.state.value,
        "phase": root.phase,
        "owner": found.owner,
        "opened_at_ms": found.opened_at_ms,
        "age_s": case.age_s,
        "may_rule": list(may_rule),
        "arguments": dict(case.arguments),
        "facts": dict(case.facts),
        "untrusted_messages": [message.document(is_for_operator=True) for message in case.messages],
        "causes": list(causes_of(case.saga)),
        "read_tools": list(case.read_tools),
        "compared": [asdict(each) for each in compared],
        "versions": dict(case.versions),
        "agreeing": [list(names) for names in case.agreeing],
        "records": [_lookup_json(asdict(record)) for record in case.records],
        "actions": [_attempts_json(tried) for tried in case.tried],
        "checks": [asdict(check) for check in case.checks],
        "warning": case.warning or None,
        "verdicts": [{"verdict": option.verdict.value, "would": option.would} for option in case.options],
        "ruling": found.verdict,
        "by": found.closed_by,
        "reason": found.reason,
        "closed": found.closed_at_ms is not None,
    }


def _attempts_json(tried: StepAttempts) -> dict[str, Any]:
    attempts = [
        {
            "number": attempt.number,
            "cause": attempt.cause.value,
            "fenced_at_ms": attempt.fenced_at_ms,
            "settlement": attempt.settlement.value,
            "code": attempt.code,
            "quiescent_after_s": attempt.quiescent_after_s,
            "sent_late": attempt.sent_late,
        }
        for attempt in tried.attempts
    ]
    return {
        "step": tried.step,
        "direction": "backward" if tried.undoes else "forward",
        "undoes": tried.undoes,
        "state": tried.state.value,
        "compensation": tried.compensation,
        "attempts": attempts,
        "again": tried.again,
    }


def _lookup_json(record: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in record.items() if value not in (None, ())}


def render_review(
    case: ReviewCase,
    compared: tuple[FieldComparison, ...],
    may_rule: tuple[str, ...],
    briefing: ReviewBriefing | None = None,
    *,
    whole: bool = True,
) -> list[RenderableType]:
    """Format the review's question and verdicts, and then its evidence. Unless `whole`, long arguments are cut."""
    found, root = case.review, case.saga.root
    step = case.saga.member(found.command_id).command_type
    kind = kind_label(root.object_kind)
    head: list[tuple[str, object]] = [
        ("review", f"{found.kind} ({found.cause})" if found.cause else found.kind),
        ("about", f"{kind} {root.object_id} v{root.object_version} on {root.site}, tenant {root.tenant}"),
        ("proposed by", describe_proposer(root)),
        ("repeats", root.repeat_of),
        ("step", step),
        ("key", case.row.idempotency_key),
        ("command", f"{root.command_id}, {root.state}" + (f" ({root.phase})" if root.phase else "")),
        ("owner", f"{found.owner}, open for {format_age(case.age_s)}"),
        ("who can rule", ", ".join(may_rule)),
        ("ruling", f"{found.verdict} by {found.closed_by}" if found.verdict else None),
        ("reason", found.reason),
    ]
    facts = [(name, format_value(value)) for name, value in case.facts.items() if value and name != "three_way"]
    known: list[RenderableType] = [text_line("\nFacts", "bold"), render_fields(facts)] if facts else []
    if arguments := [(name, _format_argument(value, whole=whole)) for name, value in case.arguments.items()]:
        known += [text_line("\nArguments", "bold"), render_fields(arguments)]
    stop_advice = f"To end the whole command and keep what is done, run `remit cancel {root.command_id} --keep-done`."
    answers = [(each.verdict.value, f"{each.label}. {each.gist or each.would}") for each in answers_of(case)]
    return [
        *([text_line(f"{case.warning}\n", "bold yellow")] if case.warning else []),
        text_line(f"{case.asks}\n", "bold"),
        *([_render_briefing(case, briefing)] if briefing else []),
        text_line(f"\n{question_of(case)}", "bold"),
        render_fields(answers),
        *([text_line(f"\n{stop_advice}")] if can_stop_here(case.saga) else []),
        text_line("\nDetails", "bold"),
        render_fields(head),
        *(text_line(f"\n{message}", "yellow") for message in case.messages),
        *(text_line(f"\n{advice}") for advice in (*causes_of(case.saga), case.how_to_check) if advice),
        *known,
        *_render_versions(case),
        *(shown for each in compared for shown in _render_three_way_diff(each)),
        text_line("\nState in each system", "bold"),
        render_table(
            ["step", "record", "result", "checked at", "lookup"], [_lookup_row(record) for record in case.records]
        ),
        text_line("\nSteps and attempts", "bold"),
        render_table(["step", "outcome", "attempts", "safe to retry"], [*map(_attempts_row, case.tried, case.records)]),
        *_render_checks(case),
        text_line("\nVerdicts", "bold"),
        render_fields([(option.verdict.value, option.would) for option in case.options]),
    ]


def _render_briefing(case: ReviewCase, briefing: ReviewBriefing) -> RenderableType:
    manual_check = case.manual_check if has_unknown_outcome(case.saga, case.review) else ""
    return render_fields(
        [
            ("change", briefing.title),
            ("planned", briefing.planned),
            ("response", briefing.response),
            ("system's text", briefing.quote or None),
            ("live now", briefing.live),
            ("ruling refused", briefing.refusal or None),
            ("URL", briefing.url),
            ("to check", manual_check or None),
        ]
    )


def _format_argument(value: object, *, whole: bool) -> str:
    text = json.dumps(value, ensure_ascii=False)
    if whole or len(text) <= _ARGUMENT_CHARS_MAX:
        return text
    return f"{text[:_ARGUMENT_CHARS_MAX]}… (--full shows all {len(text):,} characters)"


def _render_versions(case: ReviewCase) -> list[RenderableType]:
    if not case.versions:
        return []
    same = "; ".join(" = ".join(names) for names in case.agreeing if len(names) > 1) or "none"
    shown = [
        (name, text if len(text) <= _VERSION_MAX else f"{text[:_VERSION_MAX]}…") for name, text in case.versions.items()
    ]
    return [text_line("\nVersions", "bold"), render_fields([*shown, ("matching", same)])]


def _render_checks(case: ReviewCase) -> list[RenderableType]:
    if not case.checks:
        return []
    rows = [
        (
            check.name,
            check.result,
            format_value(check.values) if check.values else None,
            format_time(check.checked_at_ms),
        )
        for check in case.checks
    ]
    return [text_line("\nChecks", "bold"), render_table(["check", "result", "values", "checked at"], rows)]


def _render_three_way_diff(each: FieldComparison) -> list[RenderableType]:
    changed = each.changed or ["(nothing)"]
    return [
        text_line(f"\n{each.field.capitalize()}: changes made outside Remit since approval", "bold"),
        *(text_line(f"  | {text}") for text in changed),
        text_line(f"\n{each.field.capitalize()}: changes proposed by this version", "bold"),
        *(text_line(f"  | {text}") for text in each.ours or ["(nothing)"]),
    ]


def _lookup_row(record: LastLookup) -> tuple[object, ...]:
    how = None if record.query is None else f"{record.system}, {record.query}"
    named = " ".join(part for part in (record.resource_id, record.reference) if part) or None
    return record.step, named, record.result or "not checked", format_time(record.asked_at_ms), how


def _attempts_row(tried: StepAttempts, record: LastLookup) -> tuple[object, ...]:
    name = f"{tried.step} (undoes {tried.undoes})" if tried.undoes else tried.step
    attempts = ", ".join(f"{a.number}: {a.settlement}{f' {a.code}' if a.code else ''}" for a in tried.attempts)
    return name, record.outcome.replace("_", " "), attempts or "none", tried.again
