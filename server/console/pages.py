"""Page handlers. They read the journal and never contact external systems."""

import asyncio
import hashlib
import json
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from functools import partial
from types import MappingProxyType
from typing import Any, Final

from starlette.responses import RedirectResponse, Response

from execution.articles.status.draft_states import public_draft_label
from execution.core.calls.undo import undoes
from execution.core.command import Review, SagaState
from execution.core.definition import AGENT_ADVICE
from execution.core.identity import ARTICLE
from execution.core.person import responsible_person
from execution.core.plans.groups import link_of
from execution.core.principals import PERSON
from execution.core.reviews.orphan import BY_HAND, OPTIONS
from execution.policy.restrictions import restrictions_with_effect
from execution.proposal import CommandView
from execution.store.approvals import orphans
from execution.store.commands import registry
from execution.store.objects.search import OPEN
from execution.text.phrases import for_people
from execution.views.causes import causes_of
from execution.views.review_case import ReviewCase, load_review_case
from execution.views.search import SearchCriteria, search
from execution.views.stops.cancellation import describe_cancellation
from server.configuration.roles import OperatorRole, OperatorVerb
from server.console import signing
from server.console.agents import report
from server.console.approvals.article import article_layout
from server.console.approvals.correcting import CHECK_DRAFT, draft_editing
from server.console.approvals.corrections import read_corrections
from server.console.approvals.differences import diffs_against_live
from server.console.approvals.emergency import list_emergencies
from server.console.approvals.hour import hour_dialog
from server.console.approvals.overlap import overtaken
from server.console.approvals.own_proposals import is_own, obstacle_to_withdrawal
from server.console.approvals.pending import Attention, load_attention
from server.console.approvals.queue import calls_shown, change_shown, sequence_of
from server.console.approvals.risks import notes_of, risks_of
from server.console.approvals.rows import row_values
from server.console.erasure import stored_values
from server.console.history import history_page, parse_cursor
from server.console.inbox import inbox_page, load_views
from server.console.layout.word_diff import DiffPassage, word_diff
from server.console.layout.wording import STATES
from server.console.observations import observed_changes
from server.console.offers import approval_obstacle, command_actions, freeze_choices, may_stop_here, permitted_answers
from server.console.people.pages import people_page
from server.console.rendering import OperatorRequest, render_page
from server.console.rules import rules_page
from server.console.systems import systems_page
from server.console.timeline import passed_checks, timeline_of
from server.console.undo import undo_offer, undo_outlook, undone_call
from server.console.visibility import Audience, without_hidden_commands
from server.console.withdrawal import withdrawal_offer
from server.exits import CommandFailed
from server.jobs.journal.archive import load_saga_events
from server.operations.access.agent_names import resolve_proposer
from server.operations.access.freezes import describe_effect, name_scope, restrictions_blocking
from server.operations.access.signing import recent_acts_json
from server.operations.approvals import approvals
from server.operations.approvals.articles.draft_check import check_draft, is_being_renewed, read_draft_notice
from server.operations.approvals.articles.live_article import live_article
from server.operations.approvals.blockers import reauthorization_advice
from server.operations.approvals.diff import GONE, edited_fields, read_text
from server.operations.approvals.new_preview import can_unguard_changes, new_preview_obstacle
from server.operations.approvals.notes import approval_notes
from server.operations.approvals.recheck import is_outdated, recheck_diff
from server.operations.approvals.revisions import RevisionComparison, compare_with_rejected
from server.operations.approvals.rule_suspension import suspension_warning
from server.operations.history.event_text import format_value
from server.operations.history.lookup import find_review, find_status, saga_of
from server.operations.history.names import workflows_named
from server.operations.history.read_log import describe_retention, recent_reads
from server.operations.repair.apply_act import freeze_scopes
from server.operations.repair.blocked_undo import find_blocked_undo
from server.operations.repair.review_answers import Answer
from server.operations.repair.step_runs import offered_steps
from server.operations.repair.worker_lookups import look_up_again
from server.operations.rules.similar_calls import similar_calls
from server.permissions.approving import possible_approvers
from server.permissions.operators import approvers_for, operators_with_role
from server.setup.wrapping.preview_hints import preview_hints

LISTED_MAX: Final = 50
ACTS_MAX: Final = 100
QUERY_CHARS_MAX: Final = 400
_FOLLOWED_MAX: Final = 3
_NOT_FILTERED: Final = (
    "RECEIVED",
    "VALIDATING",
    "AUTHORIZED",
    "DISPATCHING",
    "CONFLICT",
    "WAITING",
    "UNKNOWN",
    "STANDING",
    "ROLLED_BACK",
    "GONE",
    "NOT_RUN",
    "SKIPPED",
    "CANCELLED",
)
"""States that only steps have, or that a command leaves at once."""
_SOMETIMES: Final = (
    "customer",
    "difference",
    "featured_image",
    "hidden",
    "message",
    "product",
    "publish_at",
    "publish_at_local",
    "reason",
    "removed",
)
"""Optional fields of an approval's subject that the template uses."""


async def overview_page(visit: OperatorRequest) -> Response:
    """Show the inbox."""
    return await inbox_page(visit)


async def commands_page(visit: OperatorRequest) -> Response:
    """List commands, newest first, filtered by the query string."""
    return render_page("commands.html", visit, **await _search_results(visit, latest_only=False))


async def objects_page(visit: OperatorRequest) -> Response:
    """List the objects of every intent, each with its latest command."""
    return render_page("objects.html", visit, **await _search_results(visit, latest_only=True))


async def _search_results(visit: OperatorRequest, *, latest_only: bool) -> dict[str, Any]:
    at, query, settings = visit.at, visit.request.query_params, visit.at.config.settings
    names = ("q", "state", "kind", "site", "agent", "article")
    chosen = {name: query.get(name, "").strip()[:QUERY_CHARS_MAX] for name in names}
    configured = {"article": settings.site, "service": settings.service, **settings.intent}
    kinds, sites = [kind for kind, section in configured.items() if section], settings.places()
    key, agent = chosen["q"] or chosen["article"], chosen["agent"]
    wanted = SearchCriteria(
        tenant=at.tenant,
        text=chosen["q"],
        state=chosen["state"],
        site=chosen["site"],
        principal=await resolve_proposer(at, agent),
        object_kind=chosen["kind"],
        object_id=chosen["article"],
        workflows=frozenset(workflows_named(at, key) if key else ()),
        latest_only=latest_only,
        visible=None if visit.viewer.sees_all else visit.viewer.sees,
    )
    found, older = await at.store.read(
        lambda conn: search(conn, wanted, LISTED_MAX, parse_cursor(query.get("after", "")))
    )
    views = [await at.status.view(command_id) for command_id in found]
    states = [OPEN, *(state for state in STATES if state not in _NOT_FILTERED)]
    return {"views": views, "older": older, "chosen": chosen, "kinds": kinds, "sites": sites, "states": states}


async def command_page(visit: OperatorRequest) -> Response:
    """Show a command's state, steps and events."""
    view, _ = await _status_with_current_draft(visit)
    saga = await visit.at.status.saga(view.command_id)
    assert saga is not None, "the command was found just now"
    if "timeline" not in visit.request.query_params and (work := await report.work_undo_of(visit, saga)):
        return await report.report_page(visit, work, view, saga)
    journal = await load_saga_events(visit.at, view.command_id)
    shown, timeline = await approvals.load_last_request(visit.at, saga), timeline_of(saga, journal.events)
    return render_page(
        "command.html",
        visit,
        shown=shown,
        change=await change_shown(shown) if visit.active else None,
        unseen_risks=await asyncio.to_thread(risks_of, shown) if shown and visit.active and view.approval.rule else [],
        calls=await calls_shown(shown) if visit.active else [],
        changes=await _diffs_of_edit(visit, shown) if shown and visit.active else {},
        cancellation=await visit.at.store.read(lambda conn: describe_cancellation(conn, saga.root)),
        editing=draft_editing(visit, shown),
        draft=await visit.at.store.read(lambda conn: read_draft_notice(conn, saga, visit.now_ms)),
        draft_label=public_draft_label(saga),
        in_plan=link_of(saga.root),
        undoes=undoes(saga.root),
        undo_obstacle=await undo_offer(visit, saga.root),
        blocked_undo=await find_blocked_undo(visit.at, view, visit.viewer),
        observed=await observed_changes(visit.at, view),
        stored=await stored_values(visit.at, saga),
        emergencies=await visit.at.store.read(lambda conn: list_emergencies(visit, conn, saga.root.command_id)),
        view=view,
        reviews=await _open_reviews(visit, view),
        saga=saga,
        approvers=_offered_approvers(visit, saga),
        timeline=timeline,
        passed=passed_checks(saga, timeline),
        technical=approvals.FOR_MACHINES,
        missing_archive=journal.absent,
        actions=await command_actions(visit, saga),
        may_stop_here=await may_stop_here(visit, saga),
        runnable_steps=await offered_steps(visit.at, saga.root),
        withdrawal=await withdrawal_offer(visit, saga.root),
        stops=await restrictions_blocking(visit.at, saga),
        unauthorized=await reauthorization_advice(visit.at, view, saga),
        may=_allowed_actions(visit),
    )


async def _open_reviews(visit: OperatorRequest, view: CommandView) -> list[Review]:
    """Load the reviews that a status lists. Those of an article's steps and a plan's calls belong to other sagas."""
    found = await visit.at.store.read(lambda conn: [registry.find_review(conn, r.review_id) for r in view.reviews])
    return [review for review in found if review is not None]


async def approval_page(visit: OperatorRequest) -> Response:
    """Show a proposal with forms to approve or reject it, or its command if no approval is pending."""
    view, is_draft_checked = await _status_with_current_draft(visit)
    try:
        shown = await approvals.load_pending_approval(visit.at, view.command_id)
    except CommandFailed:
        if not visit.active:
            return await _decision_news(visit, view.command_id)
        return RedirectResponse(f"/commands/{view.command_id}", 303)
    if isinstance(shown, approvals.CustomApprovalScreen) and shown.can_be_outdated():
        await recheck_diff(visit.at, shown.saga.root, PERSON + visit.operator, wait=visit.active)
        notes = await visit.at.store.read(lambda conn: approval_notes(conn, shown.saga, visit.now_ms, visit.at.config))
        shown = replace(shown, notes=notes)
    shown = await without_hidden_commands(visit, shown)
    obstacle = approval_obstacle(visit, shown.saga, shown.approval)
    draft_heading = shown.draft.heading if shown.draft else ""
    if shown.draft and (shown.draft.blocks_approval or shown.draft.is_futile):
        obstacle = f"{draft_heading}, so this cannot be approved now."
    outdated = await is_outdated(visit.at, shown)
    inbox = await load_attention(visit)
    version = f"{shown.approval.approval_id} {shown.approval.content_hash} {bool(obstacle)} {draft_heading}"
    news = {
        # A colleague's first approval leaves the version as it is, because this person still signs the same text.
        "version": version.rstrip(),
        "shown": shown,
        "view": view,
        "outdated": outdated,
        "is_draft_checked": is_draft_checked,
        "can_unguard": outdated and can_unguard_changes(shown),
        "preview_obstacle": await new_preview_obstacle(visit.at, shown) if outdated else None,
        "failed": await _failed_decisions(visit, inbox),
        "stops": await restrictions_blocking(visit.at, shown.saga),
        **await _place_in_inbox(visit, shown, inbox),
    }
    if not visit.active:
        return render_page("approval_news.html", visit, **news)
    calls = await calls_shown(shown, visit.at.catalog)
    changes = await asyncio.to_thread(diffs_against_live, shown)
    statement, revision = (
        approvals.statement_to_sign(shown, visit.operator, run_at_ms=shown.kept_run_time_ms),
        await compare_with_rejected(visit.at, shown),
    )
    hour = await hour_dialog(visit, shown, inbox)
    if work := await report.work_undo_of(visit, shown.saga):
        template = "agent_undo_approval.html"
        opening = await report.approval_values(work, shown)
    else:
        template = "approval_plan.html" if calls else "approval_custom.html" if shown.sections() else "approval.html"
        opening = {"risks": await asyncio.to_thread(risks_of, shown)}
    return render_page(
        template,
        visit,
        **news,
        **opening,
        notes=notes_of(shown),
        preview_hints=await asyncio.to_thread(preview_hints, visit.at.config, shown),
        suspension=await suspension_warning(visit.at, shown.saga.root),
        obstacle=obstacle,
        change=await change_shown(shown, visit.at.catalog),
        calls=calls,
        undoes=undoes(shown.saga.root),
        undone=await undone_call(visit, shown.saga.root),
        outlook=shown.undo_outlook or undo_outlook(visit, shown.saga),
        similar=await similar_calls(visit.at, shown, visit.operator),
        hour=hour,
        **row_values(visit, [call.item for call in hour.waiting] if hour else []),
        changes=changes,
        layout=await asyncio.to_thread(article_layout, visit, shown, changes),
        revision=revision,
        revised=await asyncio.to_thread(_revision_diffs, shown, revision) if revision else {},
        subject={**dict.fromkeys(_SOMETIMES), **shown.subject},
        held=approvals.freeze_delay(visit.at, shown),
        whole="full" in visit.request.query_params,
        technical=approvals.FOR_MACHINES,
        statement=statement.decode(),
        message=signing.approval_message(statement),
        message_without_time=signing.approval_message(approvals.statement_to_sign(shown, visit.operator)),
        editing=draft_editing(visit, shown),
        corrections=await read_corrections(visit, shown),
        may=_allowed_actions(visit),
        approvers=_offered_approvers(visit, shown.saga),
        is_own=is_own(visit, shown.saga.root),
        can_withdraw=obstacle_to_withdrawal(visit, shown.saga) is None,
    )


async def _status_with_current_draft(visit: OperatorRequest) -> tuple[CommandView, bool]:
    """Return the status once an article's request matches its draft, and whether the draft could be read."""
    view = await find_status(visit.at, visit.request.path_params["command_id"])
    is_wanted = visit.active or CHECK_DRAFT in visit.request.query_params
    if view.object_kind != ARTICLE or view.done or not is_wanted:
        return view, True
    is_checked = await check_draft(visit.at, await saga_of(visit.at, view.command_id), PERSON + visit.operator)
    return await find_status(visit.at, view.command_id), is_checked


async def _decision_news(visit: OperatorRequest, command_id: str) -> Response:
    """Tell an open page what became of its proposal."""
    view = await find_status(visit.at, command_id)
    saga = await saga_of(visit.at, command_id)
    cancellation = await visit.at.store.read(lambda conn: describe_cancellation(conn, saga.root))
    decided_by = saga.approvals[-1].decided_by if saga.approvals else None
    return render_page(
        "approval_decided.html",
        visit,
        view=view,
        cancellation=cancellation,
        decided_by=decided_by,
        is_being_renewed=is_being_renewed(saga),
    )


def _offered_approvers(visit: OperatorRequest, saga: SagaState) -> tuple[str, ...]:
    """Return who gets the buttons to decide. A command's own person gets one to withdraw it instead."""
    settings = visit.at.config.settings
    if settings.team.is_shared and responsible_person(saga.root):
        return possible_approvers(settings, saga)
    return approvers_for(settings, saga.root)


async def _failed_decisions(visit: OperatorRequest, inbox: Attention) -> list[CommandView]:
    """Return what went wrong among the operator's last approvals, after which the next proposal opens at once."""
    views = await load_views(visit, visit.session.decided[:_FOLLOWED_MAX])
    return [view for view in views if view.command_id in inbox.failed or view.reviews]


async def _place_in_inbox(visit: OperatorRequest, shown: approvals.RequestScreen, inbox: Attention) -> dict[str, Any]:
    """Find the neighbouring proposals, and an earlier call that this one would overtake."""
    root = shown.saga.root
    waiting = inbox.proposals
    ids = [each.command_id for each in waiting]
    position = ids.index(root.command_id) if root.command_id in ids else None
    same = (root.principal, root.site, root.command_type.partition(".")[0])
    earlier = [
        each.command_id
        for each in waiting[: position or 0]
        if sequence_of(root) and (each.principal, each.site, each.command_type.partition(".")[0]) == same
    ]
    overtakes = await load_views(visit, await overtaken(visit.at, shown, earlier)) if earlier else []
    return {"queue": ids, "position": position, "overtakes": overtakes}


def _revision_diffs(shown: approvals.RequestScreen, revision: RevisionComparison) -> dict[str, list[DiffPassage]]:
    """Compare each changed field with the version that was sent back. Only an article's content is HTML."""
    html = None if isinstance(shown, approvals.CustomApprovalScreen) else "content"
    return {name: word_diff(*texts, html=name == html) for name, texts in (revision.changes or {}).items()}


async def _diffs_of_edit(visit: OperatorRequest, shown: approvals.RequestScreen) -> dict[str, list[DiffPassage]]:
    """Compare an edit with the texts that it replaced, as its approver saw them, unless they were erased."""
    if "edits" not in shown.subject or not shown.subject.get("replaces"):
        return {}
    before = await live_article(visit.at, shown.saga, shown.subject)
    if before is None or GONE in (before.content, shown.proposed):
        return {}
    return await asyncio.to_thread(diffs_against_live, replace(shown, live=before))


async def review_page(visit: OperatorRequest) -> Response:
    """Show a review's evidence and available verdicts."""
    from server.operations.repair.review_briefing import load_briefing

    at, review_id = visit.at, visit.request.path_params["review_id"]
    others = operators_with_role(at.config.settings, OperatorRole.REPAIR)
    question = await find_review(at, review_id)
    version = _review_version(question.review)
    orphan = await at.store.read(lambda conn: orphans.find(conn, review_id))
    if orphan is not None:
        facts, options = (
            json.loads(orphan.review.facts),
            [Answer(v, "Keep it", w) for v, w in OPTIONS.items()],
        )
        known = {"orphan": orphan, "facts": facts, "options": options, "by_hand": BY_HAND}
        return render_page("orphan.html", visit, **known, version=version, others=others, may=_allowed_actions(visit))
    case, lookup_note = await _load_case(visit, question.review)
    view = await find_status(at, case.saga.root.command_id)
    compared = []
    for each in edited_fields(case.facts):
        baseline, *sides = [await read_text(at.store, each.get(side)) for side in ("baseline", "live", "ours")]
        compare = partial(word_diff, baseline, html=each["field"] == "content")
        compared.append((each["field"], *[await asyncio.to_thread(compare, side) for side in sides]))
    shown = await approvals.load_last_request(at, case.saga) if visit.active else None  # a refresh has no content
    change = await change_shown(shown)
    return render_page(
        "review.html",
        visit,
        change=change,
        shown=shown,
        calls=await calls_shown(shown),
        briefing=await load_briefing(at, case, view),
        answers=permitted_answers(visit, case),
        may_stop_here=await may_stop_here(visit, case.saga),
        answer_count=len(case.options),
        case=case,
        lookup_note=lookup_note,
        version=version,
        causes=(*map(for_people, view.problems), *causes_of(case.saga)),
        view=view,
        facts=[
            (name, format_value(value))
            for name, value in {
                **_facts_for_people(case.facts),
                "arguments": None if change else case.arguments,
            }.items()
            if value and name != "three_way"
        ],
        compared=compared,
        others=others,
        may=_allowed_actions(visit),
    )


async def _load_case(visit: OperatorRequest, review: Review) -> tuple[ReviewCase, str]:
    """Also return a note if new lookups were asked for. The page's own refreshes make none."""
    at = visit.at
    case = await load_review_case(at.store, at.catalog, at.clock, review)
    if "look" in visit.request.query_params and visit.active and OperatorVerb.REVIEW_RULE in visit.verbs:
        return await look_up_again(at, case, PERSON + visit.operator)
    return case, ""


def _facts_for_people(facts: Mapping[str, Any]) -> dict[str, Any]:
    """Leave out what a review's findings advise the agent."""
    findings = [dict(each) for each in facts.get("findings") or ()]
    for finding in findings:
        if advice := finding.pop(AGENT_ADVICE, ""):
            finding["detail"] = finding["detail"].removesuffix(advice)
    return {**facts, "findings": findings}


def _review_version(review: Review) -> str:
    """Identify what the operator is ruling on. It is empty once there is a ruling."""
    if review.verdict or review.closed_at_ms:
        return ""
    return hashlib.sha256(repr((review.owner, review.facts, review.verdicts)).encode()).hexdigest()


async def freezes_page(visit: OperatorRequest) -> Response:
    """List active restrictions, with a form to add a freeze."""
    found = await visit.at.store.read(restrictions_with_effect)
    in_force = {restriction.scope for restriction in found}
    offered = [(scope, name_scope(visit.at, scope)) for scope in freeze_choices(visit.at) if scope not in in_force]
    return render_page(
        "freezes.html",
        visit,
        restrictions=found,
        offered=offered,
        effect=describe_effect(dict(offered)),
        has_revocations=any(each.scope.startswith("revoked:") for each in found),
        known=freeze_scopes(visit.at),
        may=_allowed_actions(visit),
    )


async def actions_page(visit: OperatorRequest) -> Response:
    """List operator actions with their signature checks, and the reads of agents."""
    acts = await recent_acts_json(visit.at, ACTS_MAX) if visit.viewer.sees_all else []
    search = visit.request.query_params.get("q", "").strip()[:QUERY_CHARS_MAX]
    reads = await recent_reads(visit.at, ACTS_MAX, text=search, viewer=visit.viewer)
    subjects = await load_views(
        visit, [act["subject"] for act in acts if act["subject"].startswith("cmd_")][:LISTED_MAX]
    )
    titles = {view.command_id: view.short_title for view in subjects}
    scopes = (act["subject"] for act in acts if act["subject"].startswith(("freeze:", "revoked:")))
    titles |= {scope: name_scope(visit.at, scope) for scope in scopes}
    return render_page(
        "acts.html",
        visit,
        acts=acts,
        reads=reads,
        titles=titles,
        search=search,
        retention=describe_retention(visit.at, names_setting=visit.uses_terminal),
    )


async def not_found_page(visit: OperatorRequest) -> Response:
    """Show the 404 page."""
    return render_page("missing.html", visit, 404, said="Page not found.")


def _allowed_actions(visit: OperatorRequest) -> frozenset[OperatorVerb]:
    """Return the actions this operator's roles allow."""
    return visit.verbs


Page = Callable[[OperatorRequest], Awaitable[Response]]
_FOR_EVERYONE: Final[Mapping[str, Page]] = {
    "/": overview_page,
    "/history": history_page,
    "/commands": commands_page,
    "/commands/{command_id}": command_page,
    "/approvals/{command_id}": approval_page,
    "/reviews/{review_id}": review_page,
    "/objects": objects_page,
    "/articles": objects_page,
    "/people": people_page,
    "/acts": actions_page,
}
_FOR_APPROVERS: Final[Mapping[str, Page]] = {
    "/rules": rules_page,
    "/sign/{act_id}": signing.confirmation_page,
}
PAGES: Final[Mapping[str, Page]] = MappingProxyType(
    {
        **_FOR_EVERYONE,
        **_FOR_APPROVERS,
        "/systems": systems_page,
        "/freezes": freezes_page,
    }
)
"""Page handlers by route."""


def audience_of(route: str) -> Audience:
    """Return who may open a page of `PAGES`, and post a form to it."""
    if route in _FOR_EVERYONE:
        return Audience.EVERYONE
    if route in _FOR_APPROVERS:
        return Audience.APPROVERS
    return Audience.SEES_ALL
