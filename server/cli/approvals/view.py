"""The terminal approval screen: the request, the content or its diff, cautions, and the commands to decide.

Every signed field is shown. Digests, IDs and most of a long list of rows appear only with `--full`.
"""

import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from rich.console import RenderableType

from execution.admission.repeat import describe_proposer
from execution.articles.text.reading.html_text import readable_lines
from execution.core.calls.all_changes import unpack
from execution.core.calls.attachments import AGENT_REASON, REQUEST_ID
from execution.core.calls.changes import ChangeList
from execution.core.calls.risk_kinds import RiskKind
from execution.core.calls.tools import wrapped_tool_name
from execution.core.person import requester_of
from execution.core.run_time import run_time_ms
from execution.intents.previews.compare import is_unpredicted
from execution.text.plurals import list_first
from execution.text.timestamps import format_age
from execution.text.titles import shorten_title
from execution.views.plans.work_undo import WorkUndo
from execution.views.results.change_lists import changes_of
from execution.views.status import approval_view
from server.cli.approvals import call_view
from server.cli.approvals.abridging import with_short_lists
from server.cli.approvals.allowing import Allowing
from server.cli.options import advice_with_home
from server.cli.output import render_fields, text_block, text_line
from server.cli.quoting import quote_untrusted
from server.cli.work_undo import describe_period, render_request
from server.gateway.results import format_time
from server.operations.approvals.all_changes import cut_values_note, fields_of, signed_results
from server.operations.approvals.approvals import (
    FOR_MACHINES,
    SHOWN_SEPARATELY,
    CustomApprovalScreen,
    RequestScreen,
    field_label,
)
from server.operations.approvals.argument_layout import ArgumentBlock
from server.operations.approvals.call_summary import summarize_call
from server.operations.approvals.diff import truncate_diff
from server.operations.approvals.plan_screen import PlanApprovalScreen
from server.operations.approvals.request import by_heading
from server.operations.approvals.revisions import RevisionComparison
from server.operations.approvals.summaries.plan_summary import NAMED_MAX

if TYPE_CHECKING:
    from server.operations.approvals.added_steps import StepsView
    from server.operations.approvals.search_view import SearchView
    from server.setup.wrapping.pairing.hints import PreviewHint

_ASKS: Final = {
    "first": "to publish a new article",
    "edit": "to edit an existing post",
    "draft": "to save a draft",
    "publish_draft": "to publish an existing post that is not public",
    "update": "to update a live article",
    "take_over": "to take over and replace an existing article",
    "recreate": "to republish an article that was deleted in WordPress",
    "republish": "to republish a withdrawn article or publish a saved draft",
    "withdraw": "to withdraw an article",
    "run_steps": "to run steps for an article as it is now",
    "provision": "to provision a customer's service",
}
_IN_WORDS: Final = frozenset({"article_id", "version", "site", "target.mode"})
"""Fields that the heading and the `article` row already show."""
_AT_ONCE: Final = "as soon as it is approved"
_SHOWN_ABOVE: Final = (RiskKind.DELETION, RiskKind.UNKNOWN_EFFECT)
"""The counts or the diff of a call show the first, and a note in place of the diff the second."""


def render_approval(
    shown: RequestScreen,
    *,
    whole: bool,
    now_ms: int,
    held: str | None = None,
    revision: RevisionComparison | None = None,
    run_at_ms: int | None = None,
    work: WorkUndo | None = None,
    hints: Iterable[PreviewHint] = (),
    descriptions: Mapping[str, str] | None = None,
) -> list[RenderableType]:
    """Render the request. `held` is the end of a freeze window that would delay it.

    The undo of an agent's `work` lists its single calls only with `whole`. `descriptions` has what a call's
    tool says about its numbers.
    """
    approval, subject = shown.approval, shown.subject
    does, article = shown.action or "your approval", _article_label(subject)
    left_s = (shown.deadline_ms - now_ms) / 1000
    hidden = FOR_MACHINES | SHOWN_SEPARATELY | (_IN_WORDS if article else set())
    if isinstance(shown, CustomApprovalScreen) and wrapped_tool_name(shown.saga.root.command_type):
        hidden |= {"object_id"}  # derived from arguments that are shown
    origin = [] if whole or "intent" not in subject else _origin_rows(shown)
    search = shown.search()
    hidden |= {"intent", "place", *(search.fields if search else ())}
    facts = [
        ("article", None if whole else article),
        *origin,
        (
            "when",
            shown.unauthorized or format_time(run_at_ms or run_time_ms(approval)) or _describe_timing(subject, held),
        ),
        *(shown.facts(()) if whole else _with_read_title(shown, shown.facts(hidden))),
        *(() if whole else shown.unchanged_rows()),
        *_object_rows(shown),
        ("rules", approval.reason),
        ("approved by", approval_view(shown.saga).progress),
        (
            "expires",
            f"{f'in {format_age(left_s)}' if left_s > 0 else 'deadline passed'}, {format_time(shown.deadline_ms)}",
        ),
        ("hash", approval.content_hash),
    ]
    choices = list(_render_choices(shown))
    if work is not None:
        return [*_render_work_undo(shown, work, facts, whole=whole), *choices, text_line("")]
    heading = f"{describe_proposer(shown.saga.root)} asks {_ASKS.get(does, f'for {does}')}:"
    hinted = [text_block(f"\n{hint.text}\n  `{hint.command}`\n{hint.remark}", "dim") for hint in hints]
    is_single_call = isinstance(shown, CustomApprovalScreen) and not isinstance(shown, PlanApprovalScreen)
    if is_single_call and not whole:
        assert isinstance(shown, CustomApprovalScreen)
        parts = _render_call(shown, facts, descriptions or {})
        rest = _render_revision(revision, whole=False) if revision else ()
        notes = (text_line(note, "yellow") for note in shown.notes)
        return [
            text_line(heading, "bold"),
            *parts,
            *hinted,
            *rest,
            *_render_call_risks(shown),
            *notes,
            *choices,
            text_line(""),
        ]
    told = [part for name in shown.changes() for part in _render_changed_field(shown, name, whole=whole)]
    if isinstance(shown, CustomApprovalScreen):
        told += render_custom_intent(shown, now_ms, whole=whole)
        told += _render_all_changes(shown) if whole else ()
    return [
        text_line(f"{heading}\n", "bold"),
        render_fields(facts),
        *_render_reason(subject),
        *told,
        *hinted,
        *_render_content(shown, whole=whole),
        *(_render_search(search) if search else ()),
        *(_render_revision(revision, whole=whole) if revision else ()),
        *render_added_steps(shown.added_steps()),
        *render_cautions(shown),
        *render_summary(shown),
        *(text_line(f"\n{note}", "yellow") for note in shown.notes),
        *choices,
        text_line(""),
    ]


def _render_call(
    shown: CustomApprovalScreen, facts: Sequence[tuple[str, Any]], descriptions: Mapping[str, str]
) -> Iterator[RenderableType]:
    """Begin with the change, unless long arguments would scroll it out of view."""
    summary = summarize_call(shown)
    blocks, rows = _call_blocks(shown, is_connector=bool(summary.target))
    arguments = [
        part for block in blocks for part in call_view.render_block(call_view.with_descriptions(block, descriptions))
    ]
    listed = shown.listed_changes()
    place = f"on {summary.target}" if summary.target else ""
    change = list(_render_diff(shown.diff(whole=True), listed, place, whole=False))
    if summary.highlights:
        change += [text_line("\nHow they compare:", "bold"), quote_untrusted(summary.highlights, {})]
    is_long = call_view.line_count(blocks) > call_view.SCREEN_LINES
    yield from [*arguments, *change] if is_long else [*change, *arguments]
    yield from _render_content(shown, whole=False)
    yield from render_added_steps(shown.added_steps())
    if note := shown.missing_diff_note():
        yield text_line(f"\n{note}", "yellow")

    is_title_argument = shown.arguments.get("title") == shown.title
    unremarkable = {"version": "1", "when": _AT_ONCE, "title": shown.title if is_title_argument else None}
    kept = [(name, value) for name, value in facts if value != unremarkable.get(name)]
    if summary.target:  # a connector's arguments show which of its tools this is
        kept = [(name, value) for name, value in kept if name != "tool"]
    *before_expiry, expiry, content_hash = kept
    reason = " ".join(shown.subject.get(AGENT_REASON, "").split()) or None
    request_id = " ".join(shown.subject.get(REQUEST_ID, "").splitlines()) or None
    own_words = [("The agent's reason:", reason), ("Request ID:", request_id)]
    yield from (quote_untrusted([f"{name} {text}"], {}) for name, text in own_words if text)
    yield render_fields([*before_expiry, *rows, expiry, content_hash])


def _call_blocks(
    shown: CustomApprovalScreen, *, is_connector: bool
) -> tuple[list[ArgumentBlock], list[tuple[str, str]]]:
    """Return the blocks of a call, and the row that stands for the step of a tool that has only one."""
    blocks = list(map(with_short_lists, shown.blocks())) if is_connector else shown.blocks()
    blocks = call_view.with_joined_statements(blocks, shown.arguments)
    steps = next(block for block in blocks if block.heading == "Steps")
    if len(steps.rows) > 1 or "." not in shown.saga.root.command_type:
        folded = call_view.without_later_items(steps, shown.subject["steps"])
        return [folded if block is steps else block for block in blocks], []
    blocks.remove(steps)
    if not is_connector:
        return blocks, [("step", text) for _, text in steps.rows]
    if shown.saga.root.is_undo:
        return blocks, [("undo", "an undo cannot itself be undone")]
    is_whole = shown.undo_outlook is not None and shown.can_be_undone and not shown.undo_outlook.note
    return blocks, [("undo", "can be undone")] if is_whole else []  # otherwise a risk says why not


def _render_call_risks(shown: CustomApprovalScreen) -> Iterator[RenderableType]:
    yield from render_cautions(shown)
    yield from render_summary(shown, follows_change=True)


def _render_diff(diff: Sequence[str], listed: ChangeList, place: str = "", *, whole: bool) -> Iterator[RenderableType]:
    if diff:
        heading = "As it is now" if is_unpredicted(diff[0]) else "Changes to the current value"
        yield text_line(f"{heading}, {place}:" if place else f"\n{heading}:", "bold")
        yield quote_untrusted(call_view.diff_with_context(diff, listed, whole=whole))


def _render_work_undo(
    shown: RequestScreen, work: WorkUndo, facts: Iterable[tuple[str, Any]], *, whole: bool
) -> Iterator[RenderableType]:
    assert isinstance(shown, PlanApprovalScreen)
    hidden = () if whole else ("title", "calls", "if a call fails")
    yield text_line(f"{requester_of(shown.saga.root)} asks to undo the work of {work.selection.agent}:\n", "bold")
    yield render_fields([("period", describe_period(work)), *(row for row in facts if row[0] not in hidden)])
    yield from render_request(work)
    yield from _render_plan(shown, whole=True) if whole else ()
    yield from render_added_steps(shown.added_steps())
    yield from _render_headings(by_heading(shown.risks_beside_calls()))  # `work` has those of the single undos
    yield from (text_line(f"\n{note}", "yellow") for note in shown.notes)


def _render_choices(shown: RequestScreen) -> Iterator[RenderableType]:
    """These come last, next to the prompt. Names and values are the database's, so they are quoted."""
    for choice in shown.choices():
        outcome = "put back as they were before the undo" if choice.is_put_back else "kept as the triggers make them"
        yield text_line(f"\nIf you approve, these values are {outcome}:", "bold yellow")
        lines = [f"  {row}: before the undo {before}, by triggers {after}" for row, before, after in choice.values]
        sample = ["  The choice covers this column in all other rows too."] if choice.is_sample else []
        flag, other = ("--keep", "keep") if choice.is_put_back else ("--put-back", "put back")
        command = shlex.join(["remit", "approve", shown.approval.root_id, flag, choice.name])
        yield quote_untrusted([choice.name, *lines, *sample], {})
        yield text_line(advice_with_home(f"To {other} these values instead, run `{command}`."))


def _render_reason(subject: Mapping[str, Any]) -> Iterator[RenderableType]:
    if request_id := subject.get(REQUEST_ID):
        yield text_line("\nRequest ID:", "bold")
        yield quote_untrusted(request_id.splitlines(), {})
    if reason := subject.get(AGENT_REASON):
        yield text_line("\nThe agent's reason:", "bold")
        yield quote_untrusted(reason.splitlines(), {})


def _origin_rows(shown: RequestScreen) -> list[tuple[str, str]]:
    """Name the system. Each call of a plan names its own."""
    if isinstance(shown, PlanApprovalScreen):
        return []
    system = shown.subject["intent"]
    place = shown.subject.get("place", "default")
    return [("system", system if place == "default" else f"{system} ({place})")]


def _render_revision(revision: RevisionComparison, *, whole: bool) -> Iterator[RenderableType]:
    yield text_line(f"\n{revision.heading} ({revision.rejection.root_id}):", "bold")
    yield quote_untrusted(f"Comment: {revision.rejection.reason}".splitlines(), {})
    for name, diff in revision.diffs(whole=whole).items():
        yield quote_untrusted([f"{name}:", *diff])
    if revision.note:
        yield text_line(revision.note, "yellow")


def render_custom_intent(shown: CustomApprovalScreen, now_ms: int, *, whole: bool = True) -> Iterator[RenderableType]:
    """The diff follows the arguments, so that a long text cannot scroll it out of view."""
    if isinstance(shown, PlanApprovalScreen):
        yield from _render_plan(shown, whole=whole)
        return
    for block in shown.blocks():
        yield from call_view.render_block(block)
    yield from _render_diff(shown.diff(whole=True), shown.listed_changes(), whole=whole)
    if highlights := summarize_call(shown).highlights:
        yield from (text_line("\nHow they compare:", "bold"), quote_untrusted(highlights, {}))
    if note := shown.missing_diff_note():
        yield text_line(f"\n{note}", "yellow")
    if shown.recent:
        yield text_line("\nRecent calls of this tool:", "bold")
    for each in shown.recent:
        age = format_age((now_ms - each.created_at_ms) / 1000)
        result = each.state
        if each.done and each.ending in ("rejected", "cancelled", "withdrawn", "approval_expired"):
            result = each.ending.replace("_", " ")
        yield text_line(f"  {each.command_id}, {age} ago, {result}")
        yield quote_untrusted([" ".join((each.short_title or each.title).split())], {})


def _render_plan(shown: PlanApprovalScreen, *, whole: bool) -> Iterator[RenderableType]:
    edits = shown.post_edits()
    for call in shown.group.calls:
        introduction, *blocks = shown.call_blocks(call)
        yield from call_view.render_block(introduction)
        if call.diff:
            heading = "As it is now, for" if is_unpredicted(call.diff) else "Changes by"
            yield text_line(f"\n{heading} call {call.position}:", "bold")
            yield quote_untrusted(call_view.diff_with_context(call.diff.split("\n"), changes_of(call), whole=whole))
        is_abridged = not whole and bool(changes_of(call).target)
        for block in blocks:
            yield from call_view.render_block(with_short_lists(block) if is_abridged else block)
        if (edit := edits.get(call.position)) and edit.search:
            yield from _render_search(edit.search)


def _with_read_title(shown: RequestScreen, rows: list[tuple[str, str]]) -> list[tuple[str, str]]:
    """A wrapped call's first title is guessed from its arguments. The one from its read names the real object."""
    if "tool" not in shown.subject or shown.title == shorten_title(str(shown.subject.get("title"))):
        return rows
    return [(name, shown.title if name == "title" else value) for name, value in rows]


def _object_rows(shown: RequestScreen) -> list[tuple[str, str]]:
    """Name the object of a wrapped call, if a read has given it a name that the proposal does not have."""
    if not (isinstance(shown, CustomApprovalScreen) and "tool" in shown.subject):
        return []
    summary = summarize_call(shown)
    if summary.target or len(summary.lines) != 1 or shown.title == shown.subject.get("title"):
        return []
    return [(kind, name) for kind, name in summary.lines if name not in map(str, shown.arguments.values())]


def render_summary(shown: RequestScreen, *, follows_change: bool = False) -> Iterator[RenderableType]:
    """A terminal shows the end of its output, so the sum comes last, next to the prompt.

    With `follows_change`, the system was named above, and a single object that stays needs no count.
    """
    if isinstance(shown, PlanApprovalScreen):
        yield from _render_plan_summary(shown)
        return
    risks = sorted((risk for risk in shown.risks() if not risk.heading), key=lambda risk: risk.gravity)
    if not isinstance(shown, CustomApprovalScreen):  # an article's labels repeat its fields and steps
        yield from (text_line(f"\n{risk.text}", "yellow") for risk in risks if risk.gravity.is_warning)
        return
    summary = summarize_call(shown)
    lines = [summary.counts, summary.target and f"On {summary.target}."]
    if follows_change:
        is_single = len(summary.lines) == 1 and not summary.has_unshown and "possibly" not in summary.counts
        deletes = any(risk.kind is RiskKind.DELETION for risk in risks)
        lines = [] if is_single and not deletes else [summary.counts]
    lines += [risk.text for risk in risks if risk.kind not in _SHOWN_ABOVE]
    if any(lines):
        yield from (text_line("\nIn sum:", "bold"), quote_untrusted(filter(None, lines), {}))
    if summary.all_count:
        yield text_line(f"--full and the console list all {summary.all_count:,} changes.", "dim")


def _render_all_changes(shown: CustomApprovalScreen) -> Iterator[RenderableType]:
    """A table of this many lines would take long to lay out, so each line carries its own bar."""
    lines = []
    changes = unpack(signed_results(shown))
    for change in changes:
        values = "; ".join(f"{name}: {' → '.join(filter(None, sides))}" for name, *sides in fields_of(change))
        lines.append(" ".join(f"{change.action} {change.name}: {values}".split()))
    if lines:
        yield text_line("\nAll changes:", "bold")
        yield text_block("\n".join(f"  | {line}" for line in lines))
    if note := cut_values_note(changes):
        yield text_line(note, "dim")


def _render_plan_summary(shown: PlanApprovalScreen) -> Iterator[RenderableType]:
    summary = shown.summary()
    yield text_line(f"\n{summary.sum}", "bold")
    lines = [f"{line.text} ({line.detail})" if line.detail else line.text for line in summary.lines]
    targets = [f"On {target}." for target in summary.targets]
    if lines := [*targets, *summary.comparisons, *lines, *filter(None, [shown.what_stays()])]:
        yield quote_untrusted(lines, {})
    if summary.highlights:
        yield text_line("\nLook at these calls:", "bold yellow")
    for each in summary.highlights:
        first, *others = each.calls
        named = list_first([_with_amount(call.position, each.amounts) for call in others], NAMED_MAX)
        likewise = f" Likewise: {named}. {each.total}".rstrip() if others else ""
        yield quote_untrusted([f"Call {first.position}, {first.title}: {each.reasons}{likewise}"], {})


def _with_amount(position: int, amounts: Mapping[int, str]) -> str:
    return f"call {position} ({amounts[position]})" if position in amounts else f"call {position}"


def _describe_timing(subject: Mapping[str, Any], held: str | None) -> str | None:
    """Say when the change takes effect. A scheduled time has its own row."""
    if held:
        return f"once it is approved, and not before a freeze window ends: {held}"
    return None if subject.get("publish_at") else _AT_ONCE


def _article_label(subject: Mapping[str, Any]) -> str | None:
    """Name the article, if the subject is one."""
    article, version, site = map(subject.get, ("article_id", "version", "site"))
    return f"{article} version {version} on {site}" if article and version and site else None


def render_decision_commands(
    shown: RequestScreen,
    options: Iterable[str],
    *,
    whole: bool,
    allowing: Allowing,
    run_at: str | None = None,
    is_outdated: bool = False,
) -> list[RenderableType]:
    """Render the approve and reject commands. `options` are appended to both."""
    approval, source = shown.approval, "the HTML and " if shown.proposed else ""
    options = list(options)
    approve = [f"remit approve {approval.root_id}", f"--hash {approval.content_hash}", *options]
    approve += approval_flags(allowing, run_at=run_at)
    heading = "To approve exactly this:"
    if is_outdated:
        heading, approve = "To preview it again:", [f"remit approve {approval.root_id} --preview-again", *options]
    elif shown.draft and shown.draft.blocks_approval:
        heading, approve = "It cannot be approved now. To check again:", [f"remit approve {approval.root_id}", *options]
    reject = [f"remit reject {approval.root_id}", "--because other", "--reason 'what is wrong'", *options]
    folded = [call_view.folded_command(parts) for parts in (approve, reject)]
    is_from_agent = describe_proposer(shown.saga.root).startswith("agent:")
    hints = ["For a revision, use `remit request-changes`."] if is_from_agent else []
    if not whole:
        hints.append(f"--full shows {source}all signed fields.")
    return [
        text_line(heading, "bold"),
        text_block(f"  {folded[0]}"),
        text_line("To reject (`remit reject --help` lists the reasons):", "bold"),
        text_block(f"  {folded[1]}"),
        *([text_line(" ".join(hints), "dim")] if hints else []),
    ]


def approval_flags(allowing: Allowing, *, run_at: str | None) -> list[str]:
    """Return the shell-quoted flags that a suggested `remit approve` must repeat."""
    flags = allowing.flags()
    if run_at is not None:
        flags.append(f"--at {shlex.quote(run_at)}")
    return flags


def _render_content(shown: RequestScreen, *, whole: bool) -> Iterator[RenderableType]:
    """Show content that is new to readers as text, and an update as a diff. With `whole`, show the source."""
    if shown.live is None and not shown.proposed:
        return
    if shown.live is None and not whole:
        yield text_line("\nContent (new):", "bold")
        yield quote_untrusted(truncate_diff(readable_lines(shown.proposed), whole=False), {})
        return
    if shown.makes_public:
        lines = shown.proposed.split("\n") if whole else truncate_diff(readable_lines(shown.proposed), whole=False)
        yield text_line("\nContent that becomes public:", "bold")
        yield quote_untrusted(lines, {})
        if shown.live is not None and shown.live.content == shown.proposed:
            return
    heading = "Content (new):" if shown.live is None else "Content, compared with the live article:"
    yield text_line(f"\n{heading}", "bold")
    yield quote_untrusted((shown.diff(whole=True) if whole else shown.text_diff(whole=False)) or ["(no difference)"])


def _render_search(search: SearchView) -> Iterator[RenderableType]:
    for caption, result in search.results.items():
        yield text_line(f"\nSearch result, {caption.lower()}:" if caption else "\nSearch result:", "bold")
        lines = (result.url, result.title, result.description or result.placeholder, *result.remarks)
        yield quote_untrusted(filter(None, lines), {})
    if search.caveat:
        yield text_line(search.caveat)
    if search.dropped:
        yield quote_untrusted([search.dropped], {})
    for caption, card in search.cards.items():
        yield text_line(f"\nShare card, {caption.lower()}:", "bold")
        yield quote_untrusted((card.title, card.description, card.picture), {})
    if search.data:
        yield text_line("\nStructured data, for search engines:", "bold")
        yield quote_untrusted(map(str, search.data), {})
        if search.figures:
            yield text_line("Its ratings and prices:", "bold")
            yield quote_untrusted(map(str, search.figures), {})
        yield text_line(search.not_checked)
    for note in search.data_notes:
        yield text_line(note, "yellow")
    if search.sources:
        yield text_line("\nSources:", "bold")
        yield quote_untrusted(search.sources, {})
        yield text_line(search.sources_note)


def render_added_steps(added: StepsView | None) -> Iterator[RenderableType]:
    """List each step that follows the article with what it sends."""
    if added is None:
        return
    yield text_line(f"\n{added.heading}:", "bold")
    for step in added.steps:
        target = f" ({step.target})" if step.target else ""
        yield text_line(f"  {step.name}{target}: {step.summary.rstrip('.')}. {step.note}")
        if step.sends:
            yield quote_untrusted([line for name, value in step.sends for line in f"{name}: {value}".split("\n")], {})
        for copy in step.copies:
            yield from (text_line(f"    {sentence}") for sentence in copy.changes)
            yield from (
                text_line(f"    The console shows the copy. It is stored as {each}") for each in copy.html.values()
            )
    for sentence in added.left_out:
        yield text_line(f"  {sentence}", "yellow")


def render_cautions(shown: RequestScreen) -> Iterator[RenderableType]:
    """These come last, next to the prompt, so that a long article cannot scroll them out of view."""
    return _render_headings(shown.cautions())


def _render_headings(cautions: Mapping[str, list[str]]) -> Iterator[RenderableType]:
    for heading, items in cautions.items():
        yield text_line(f"\n{heading}:", "bold yellow")
        yield quote_untrusted(items, {})


def _render_changed_field(shown: RequestScreen, name: str, *, whole: bool) -> Iterator[RenderableType]:
    yield text_line(
        f"\n{field_label(name)[:1].upper()}{field_label(name)[1:]}, compared with the live article:", "bold"
    )
    yield quote_untrusted(shown.difference(name, whole=whole))
