"""The status wording of publishing: problems, warnings and caveats that name the value at fault.

A problem stops a command and can be corrected in the next version. A warning does not stop it: it says where readers
get something other than what was proposed.
"""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.articles.status.kept_drafts import (
    kept_draft_note,
    kept_pictures_note,
    public_draft_url,
    public_duplicate,
    used_pictures_note,
)
from execution.articles.text.advice import INSTALL_PLUGIN, NOT_A_DRAFT, layout_notes
from execution.core.command import Command, SagaState, parse_params, parse_receipt
from execution.core.definition import AGENT_ADVICE, REMEDY
from execution.core.editor_changes import (
    as_of_the_proposal,
    corrected_fields,
    corrected_title,
    latest_revision,
    upkeep_notes,
)
from execution.core.events import FactType
from execution.core.host_obstacles import FIREWALL, HOST_ADVICE, UNSTORABLE
from execution.core.kinds import DESCRIPTION_DROPPED
from execution.core.root_kinds import UNDOES
from execution.core.states import IN_DOUBT, CommandKind, EffectClass, Phase, State
from execution.proposal import IntakeRefused, StatusMessage
from execution.store.commands import journal
from execution.store.connection import Connection
from execution.text.phrases import (
    ForAgent,
    Remark,
    Remedy,
    join_phrases,
    phrase,
    with_agent_advice,
    with_remedy,
    with_review_hint,
)
from execution.text.plurals import list_first
from execution.text.titles import shorten_title
from execution.views.presenter import Findings, Presenter
from execution.views.titles import SPOKEN_CHARS_MAX, undone_noun

_PROBLEMS: Final = {
    "unknown_category": "A category does not exist on the site: {categories}. Remove it, or create it in WordPress.",
    "ambiguous_category": 'A category name matches several categories: {categories}. Use its path, e.g. "Parent '
    '> Name".',
    "unknown_tag": "A tag does not exist on the site: {tags}. Remove it, or create it in WordPress.",
    "unknown_term": "A category or tag does not exist on the site: {terms}. Remove it, or create it in WordPress.",
    "slug_taken": with_agent_advice(
        'The slug "{slug}" is in use, possibly by this same article.',
        "If it is, take over that {post_type} (take_over=true); otherwise use a different slug.",
    ),
    "request_too_large": "The site's upload limit is too small for {subject}. Make it smaller.",
    FIREWALL: with_remedy("The site's host blocked {subject}.", HOST_ADVICE[FIREWALL], "Then propose it again."),
    UNSTORABLE: Remedy(HOST_ADVICE[UNSTORABLE]),
    "image_unavailable": "An image cannot be used. Choose another one.",
    "image_refused": "The site refused {subject}. Use a smaller file or another image format, or remove it.",
    "nothing_to_take_over": with_agent_advice(
        'No {post_type} has the slug "{slug}".', "Correct slug or post_type, or remove take_over."
    ),
    "ambiguous_slug": with_agent_advice('Several pages have the slug "{slug}".', "Set slug to the full path of one."),
    "not_a_draft": NOT_A_DRAFT,
    "post_scheduled": with_agent_advice(
        "The post is scheduled.", 'Remove notify, or set status "publish" to publish it now.'
    ),
    "nothing_to_change": "The edit names no change that the site can store.",
    "slug_invalid": 'The slug "{slug}" is invalid. Use only a-z, 0-9 and single hyphens.',
    "field_refused": "The site cannot take the value of {where}. Correct or remove it.",
    "title_missing": "The title is blank.",
    "title_too_long": "The title is too long ({detail} characters).",
    "hidden_character": "The {where} contains an invisible character ({detail}). Remove it.",
    "content_empty": "The content has no visible text or media.",
    "link_invalid": 'The link "{detail}" in {where} is not a valid URL. Correct or remove it.',
    "link_not_https": 'The link "{detail}" in {where} must use https.',
    "link_gone": 'The link "{detail}" in {where} is broken. Correct or remove it.',
    "structured_data_invalid": "structured_data is invalid or incomplete: {detail}.",
    "required_field_missing": "This site requires {where}. Add it.",
    "not_stored": with_remedy(
        "The site did not store {where}.", "An administrator can check the WordPress account's role.", "Or remove it."
    ),
    "live_changed": with_agent_advice(
        "Someone changed the post in WordPress.",
        "To keep their work, read the post (query_command_status with for_edit) and send your change as an edit.",
    ),
    "correction_reverted": with_agent_advice(
        "The proposal would revert what an editor corrected in an earlier version.",
        "Keep the listed changes in your next version.",
    ),
    "base_changed": with_agent_advice(
        "Someone changed the post in WordPress after it was read, and nothing was overwritten.",
        "Read the post again and send the same change with the new arguments.",
    ),
    "live_gone": with_agent_advice(
        "The post of the previous version was deleted in WordPress.", "Propose the article again to recreate it."
    ),
}
"""Used when a code comes without a sentence of its own."""

_NOT_INPUT_ERRORS: Final = frozenset(
    {ErrorCode.CANNOT_EDIT_PAGES, ErrorCode.STILL_PUBLISHED, ErrorCode.MARKUP_STRIPPED}
)
PAGE_VERIFIED: Final = "verified"
_PAGE_GAPS: Final = {
    "unchecked": "its public page was not checked",
    "unreachable": "its public page could not be reached to check it",
    "protected": "its page is protected by a password, so its text was not checked there",
    "cached": "a cache still served an old copy of its page",
    "still_served": "its URL still returned a page, which may be a cached copy",
    "not_redirected": "its URL does not redirect as approved",
    "altered": "the site stored something other than what was approved",
    "differs": "its public page differs from the approved article",
    DESCRIPTION_DROPPED: "the site dropped its meta description",
}
PUBLIC: Final = ErrorCode.LIVE
"""The error code of a compensation that found its draft published by someone else."""
_LOSSES: Final = "the site drops or changes part of it (see the warnings)"
_DESCRIPTION_LOST: Final = (
    "The site does not store meta_description from Remit for this post type. That needs Remit's WordPress plugin."
)
_SAVED: Final = {
    "draft": "saved as a draft",
    "pending": "saved as pending review",
    "private": "saved as a private post",
    "future": "saved as a scheduled post",
}
_FAILURES: Final = {
    "changed_since": with_agent_advice(
        "Someone has changed the post since that command, so nothing was undone.",
        "Undo the later change first, or read the post and propose an edit or a takedown.",
    ),
    "redirect_needs_plugin": with_remedy(
        "A redirect needs the current version of Remit's WordPress plugin.",
        INSTALL_PLUGIN,
        "Or unpublish without redirect_to.",
    ),
    "redirect_target_not_live": with_agent_advice(
        "redirect_to is not the exact URL of another public page of the site.",
        "Read that page, and propose the next version with its URL.",
    ),
    "nothing_to_redirect": with_agent_advice(
        "The post is only scheduled, so it has no public URL.", "Unpublish it without redirect_to."
    ),
    "already_unpublished": "The post is no longer published, so there is nothing to take down.",
    "markup_stripped": with_remedy(
        "Saving the post would make WordPress remove markup that should stay or be restored, such as an embed.",
        "An administrator must give Remit's account the unfiltered_html capability, or make this change by hand.",
    ),
    "upload_not_stored": "WordPress could not store a picture, although Remit tried several times. The picture is not "
    "the cause. The site's administrator must check that its uploads folder is writable and its disk is not full. Then "
    "propose the article again.",
    "cannot_edit_pages": "The WordPress account may not edit pages. An administrator must give it the Editor role.",
}


_STAYS_PUBLIC: Final = "Remit does not take it down: for that, set its status back to Draft in WordPress."
_PICTURES_STAY: Final = "Its pictures stay in the media library."
_CORRECTED_NAMED_MAX: Final = 6
CACHE_UNKNOWN: Final = "cache state unknown"
_GAPS: Final = {
    "PURGE_CLOUDFLARE_CACHE": CACHE_UNKNOWN,
    "REGISTER_MONITORING": "monitoring unknown",
    "INDEX_MONITORING": "monitoring unknown",
}
"""The caveat to report while a step of each kind is not verified."""
_OPEN: Final = frozenset({*IN_DOUBT, State.NEEDS_REVIEW, State.CONFLICT, State.FAILED})


class ArticlePresenter(Presenter):
    """Describes a publication or a withdrawal."""

    past = "published"
    suggests_version = True
    key_argument = "article_id"
    revision_is_repeat = False
    correctable = frozenset(_PROBLEMS)

    def reaches_readers(self) -> bool:
        """They may get an old copy from a cache."""
        return CACHE_UNKNOWN not in self.gaps()

    def name(self) -> str:
        root = self.saga.root
        is_edit = _frozen_plan(self.saga).get("edit")
        return f"The edit of {root.object_id} (version {root.object_version})" if is_edit else super().name()

    def titled_name(self) -> str:
        """An agent chooses the ID of its own article, but that of an existing post is only a number."""
        plan = _frozen_plan(self.saga)
        title = corrected_title(self.saga) or str(plan.get("title") or "")
        title = shorten_title(title, SPOKEN_CHARS_MAX).replace('"', "'")
        if not title or not re.fullmatch(r"post-[\d-]+", self.saga.root.object_id):
            return self.name()
        if plan.get(UNDOES):
            return f'The undo of the {undone_noun(plan)} of "{title}"'
        return f'The edit of "{title}"' if plan.get("edit") else f'"{title}"'

    def is_named_by_title(self) -> bool:
        return False

    def verb(self, past: str) -> str:
        if _waiting_draft_id(self.saga):
            return "finished"  # "not saved as a draft" would be false
        plan = _frozen_plan(self.saga)
        keeps_status = plan.get("edit") and "status" not in plan["named"]  # "not published" would describe the post
        return _SAVED.get(non_public_status(self.saga), "applied" if keeps_status else past)

    def explain(self, code: str | None) -> str:
        if code == ErrorCode.BASE_CHANGED and _frozen_plan(self.saga).get("left"):
            return _FAILURES["changed_since"]
        return _FAILURES.get(code or "", "")

    def rollback_note(self) -> str:
        pictures = _PICTURES_STAY if kept_pictures_note(self.saga) else ""
        kept = join_phrases((kept_draft_note(self.saga), pictures, used_pictures_note(self.saga)))
        return kept or super().rollback_note()

    def accepted_steps(self) -> list[Command]:
        return []

    def gaps(self) -> tuple[str, ...]:
        return step_caveats(self.saga)

    def caveat(self) -> str:
        clauses = list(
            filter(None, (unverified_page_clause(self.saga), _LOSSES if rendering_losses(self.saga) else ""))
        )
        return f", but {' and '.join(clauses)}" if clauses else ""

    def approval_note(self) -> str:
        lost = (f"{_LOSSES.capitalize()}.",) if rendering_losses(self.saga) else ()
        notes = [*_approver_notes(self.saga), *lost]
        if post_id := _waiting_draft_id(self.saga):
            notes.append(f"The draft already exists in WordPress as post {post_id}, and gets its slug on approval.")
        return " ".join(notes)

    def special_message(self, past: str) -> StatusMessage | None:
        from execution.articles.status.draft_states import (
            scheduled_draft_message,  # a home without a site does not need it
        )

        root = self.saga.root
        rows = self.saga.members
        if scheduled := scheduled_draft_message(self.saga, self.now_ms):
            return scheduled
        is_unwritten = root.phase in (Phase.PRE_PIVOT, Phase.UNWINDING) and not root.is_terminal
        if is_unwritten and public_draft_url(self.saga) and not public_duplicate(self.saga):
            waits = "Approval moves it to the proposed URL."
            review = with_review_hint("An administrator must review this") if root.human_review_required else ""
            after = review or ("" if root.ending else waits)
            details = (_STAYS_PUBLIC,) if root.ending else ()
            return StatusMessage("was made public by someone who published its draft in WordPress", details, after)
        if not root.is_terminal:
            if any(row.effect_class is EffectClass.PIVOT and row.error_code == ErrorCode.INCOMPLETE for row in rows):
                return StatusMessage("is on the site, but some fields are missing", activity="Remit is adding them.")
            return None
        if root.error_code == ErrorCode.STILL_PUBLISHED:
            advice = ForAgent("To change it, propose the next version.")
            return StatusMessage("was not repeated, because its post still exists", (advice,))
        if any(row.compensates and row.state is State.FAILED and row.error_code == PUBLIC for row in rows):
            if duplicate := public_duplicate(self.saga):
                return StatusMessage(f"was not {past}", (duplicate,))
            return StatusMessage(f"was not {past} by this command, but someone else made the article public")
        return None

    def repeat_message(self) -> StatusMessage | None:
        conditional = self.saga.root.repeat_of is not None and _frozen_plan(self.saga).get("only_if_deleted")
        return StatusMessage("will be published again only if its post was deleted") if conditional else None

    def ending_findings(self, conn: Connection) -> Findings:
        return ending_findings(conn, self.saga)

    def problems(self, ending: Findings) -> tuple[str, ...]:
        return correctable_problems(self.saga, ending)

    def warnings(self) -> tuple[str, ...]:
        from execution.articles.status.draft_states import (
            scheduled_draft_note,  # a home without a site does not need it
        )

        # After the pivot, the status is about the change itself, and does not speak of the draft.
        is_written = self.saga.root.phase is not Phase.PRE_PIVOT and self.saga.root.ending is None
        scheduled = scheduled_draft_note(self.saga, self.now_ms) if is_written else ""
        return (*filter(None, [scheduled]), *article_warnings(self.saga))

    def page_differs(self) -> bool:
        return page_check(self.saga) in ("cached", "altered", "differs", "not_redirected", DESCRIPTION_DROPPED)

    def page_verified(self) -> bool | None:
        result = page_check(self.saga)
        return None if result is None else result == PAGE_VERIFIED


def _waiting_draft_id(saga: SagaState) -> str | None:
    """Return the post of a new draft that is stored under its temporary slug."""
    plan = _frozen_plan(saga)
    is_waiting = saga.root.phase is Phase.PRE_PIVOT and saga.root.ending is None
    if not is_waiting or (plan.get("mode"), plan.get("status")) != ("first", "draft"):
        return None
    draft = saga.find_part("CREATE_WORDPRESS_DRAFT")
    return draft.external_resource_id if draft else None


def non_public_status(saga: SagaState) -> str:
    """Return the status that a publication gives its post if readers cannot see it, otherwise an empty string."""
    pivot = saga.find_part("PUBLISH_WORDPRESS_POST")
    if pivot is None or not _frozen_plan(saga).get("shared"):
        return ""
    written = pivot.state is State.SUCCESS and pivot.receipt
    status = parse_receipt(written).data.get("status") if written else _frozen_plan(saga).get("status")
    return str(status) if status in _SAVED else ""


def _approver_notes(saga: SagaState) -> tuple[str, ...]:
    """Return what the approver is told about visibility and about an editor's changes."""
    notes = [*_shown_to_approver(saga, "visibility_change"), *_shown_to_approver(saga, "visibility")]
    if corrected := corrected_fields(latest_revision(saga)):
        names = list_first([name.replace("_", " ") for name in corrected], _CORRECTED_NAMED_MAX)
        notes.append(Remark(f"It includes changes that an editor made to the draft: {names}."))
    notes += map(Remark, upkeep_notes(latest_revision(saga)))
    if not saga.root.is_terminal and (duplicate := public_duplicate(saga)):
        notes.append(duplicate)
    return tuple(notes)


def step_caveats(saga: SagaState) -> tuple[str, ...]:
    """Return caveats for steps after the pivot that failed, have an unknown outcome or are unverified."""
    rows = [
        row for row in saga.members if row.state in _OPEN or (row.state is State.SUCCESS and not row.verified_at_ms)
    ]
    said = [words for row in rows for name, words in _GAPS.items() if row.command_type.startswith(name)]
    return tuple(dict.fromkeys(said))


def ending_findings(conn: Connection, saga: SagaState) -> Findings:
    """Read the findings of the gate that made the saga fail, if one did."""
    code = saga.root.error_code
    gate = next((row for row in saga.members if row.kind is CommandKind.GATE and code and row.error_code == code), None)
    events = () if gate is None else journal.events_of_types(conn, gate.command_id, (FactType.FINDINGS,))
    findings = json.loads(events[-1].body)["findings"] if events else ()
    return tuple(_slug_advice(conn, saga, each) if each["code"] == ErrorCode.SLUG_TAKEN else each for each in findings)


def _slug_advice(conn: Connection, saga: SagaState, finding: Mapping[str, str]) -> Mapping[str, str]:
    """Do not suggest a take-over that admission would refuse."""
    from execution.articles.publishing.site.take_over import check_take_over

    plan = _frozen_plan(saga)
    try:
        for post_type in ("post", "page"):
            check_take_over(conn, saga.root.tenant, {**plan, "take_over": True, "post_type": post_type})
    except IntakeRefused:
        detail = f'The slug "{plan["slug"]}" belongs to an article with another article_id. Use a different slug.'
        return {**finding, "detail": detail, AGENT_ADVICE: "", REMEDY: ""}
    return finding


def correctable_problems(saga: SagaState, ending: Findings = ()) -> tuple[str, ...]:
    """Describe what the proposer can correct. `ending` comes from `ending_findings`."""
    root = saga.root
    if root.state is State.SUCCESS or root.phase is Phase.POST_PIVOT:
        return ()
    failure = {"code": root.error_code or "", "subject": _failed_upload(saga)}
    findings = (ending or (failure,)) if root.ending == "failed" else _findings_in_review(saga)
    return tuple(dict.fromkeys(filter(None, (_describe_finding(finding, _frozen_plan(saga)) for finding in findings))))


def _failed_upload(saga: SagaState) -> str:
    """Name what the step that ended the saga was sending."""
    code = saga.root.error_code
    step = next((row.command_type for row in saga.members if code and row.error_code == code), "")
    if step.startswith("UPLOAD_INLINE_IMAGE"):
        return f"stored image number {step.rpartition('_')[2]} in the content"
    return "featured_image" if step == "UPLOAD_FEATURED_IMAGE" else "the content"


def _findings_in_review(saga: SagaState) -> Iterator[Mapping[str, str]]:
    for review in saga.reviews:
        if review.closed_at_ms is None:
            yield from json.loads(review.facts).get("findings") or ({"code": review.cause},)


def _describe_finding(finding: Mapping[str, str], plan: Mapping[str, Any]) -> str:
    if finding["code"] in _NOT_INPUT_ERRORS:
        return ""
    template, detail = _PROBLEMS.get(finding["code"], ""), finding.get("detail", "")
    if detail and "{detail}" not in template:
        advice = finding.get(AGENT_ADVICE, "")
        remedy = finding.get(REMEDY, "")
        fact = detail.removesuffix(advice).removesuffix(remedy)
        return join_phrases((fact, Remedy(remedy), ForAgent(advice)), "")
    categories, tags = plan.get("categories", []), plan.get("tags", [])
    return phrase(
        template,
        detail=detail,
        subject=finding.get("subject", "the content or an image"),
        where=finding.get("where", "content"),
        slug=plan.get("slug", ""),
        post_type=plan.get("post_type", "post"),
        categories=_format_name_choices(categories),
        tags=_format_name_choices(tags),
        terms=_format_name_choices([*categories, *tags]),
    )


def _format_name_choices(names: list[str]) -> str:
    return ("one of " if len(names) > 1 else "") + ", ".join(f'"{name}"' for name in names)


def rendering_losses(saga: SagaState) -> tuple[str, ...]:
    """Return what the site's rendering drops, as shown in the latest approval request."""
    return _shown_to_approver(saga, "losses")


def _shown_to_approver(saga: SagaState, field: str) -> tuple[str, ...]:
    try:
        return tuple(json.loads(saga.approvals[-1].subject).get(field, ())) if saga.approvals else ()
    except ValueError, AttributeError, TypeError:  # status must stay readable if the stored request was altered
        return ()


def article_warnings(saga: SagaState) -> tuple[str, ...]:
    """Return the warnings from the public page check, the site's rendering and Remit's renderer, in that order."""
    page = _page_receipt(saga).get("page_detail") if unverified_page_clause(saga) else None
    description = _DESCRIPTION_LOST if "meta_description" in _shown_to_approver(saga, "difference") else None
    return tuple(
        dict.fromkeys(
            filter(
                None,
                (
                    page,
                    kept_draft_note(saga),
                    kept_pictures_note(saga),
                    used_pictures_note(saga),
                    *_approver_notes(saga),
                    *rendering_losses(saga),
                    description,
                    *_shown_to_approver(saga, "search_risks"),
                    _page_receipt(saga).get("search_note"),
                    *_shown_to_approver(saga, "site_warnings"),
                    *_shown_to_approver(saga, "stays"),
                    *_shown_to_approver(saga, "picture_notes"),
                    *as_of_the_proposal(_frozen_plan(saga).get("warnings", ()), latest_revision(saga)),
                    *_appendix_notes(saga),
                    *as_of_the_proposal(_frozen_plan(saga).get("text_notes", ()), latest_revision(saga)),
                    *layout_notes(_frozen_plan(saga).get("removed_layout", ())),
                ),
            )
        )
    )


def _appendix_notes(saga: SagaState) -> Iterator[str]:
    """Say where the sources and the structured data do less than the agent may expect. Neither is a risk."""
    arguments = parse_params(saga.root.params or "{}").get("arguments", {})
    if arguments.get("sources") and not arguments.get("show_sources"):
        yield with_agent_advice(
            "Readers do not see `sources`.", "To list them below the article, send show_sources=true."
        )
    if data := arguments.get("structured_data"):
        from execution.articles.text.json_ld.essentials import rich_result_notes

        yield from rich_result_notes([data])


def page_check(saga: SagaState) -> str | None:
    """Return the result of checking the public page, or None if the saga has not published or removed one."""
    pivot = saga.find_part("PUBLISH_WORDPRESS_POST") or saga.find_part("UNPUBLISH_WORDPRESS_POST")
    if pivot is None or pivot.state is not State.SUCCESS:
        return None
    is_dropped = DESCRIPTION_DROPPED in parse_receipt(pivot.receipt).data if pivot.receipt else False
    if non_public_status(saga):
        return DESCRIPTION_DROPPED if is_dropped else None
    result = str(_page_receipt(saga).get("page", "unchecked"))
    purges = [row for row in saga.members if row.command_type.startswith("PURGE_CLOUDFLARE_CACHE")]
    if result == "cached" and purges and all(row.verified_at_ms for row in purges):
        result = PAGE_VERIFIED  # the origin was right, and the cache has since been seen to match it
    return DESCRIPTION_DROPPED if is_dropped and result == PAGE_VERIFIED else result


def unverified_page_clause(saga: SagaState) -> str:
    """Return a clause that says why the public page is not verified, or an empty string."""
    result = page_check(saga)
    return "" if result is None or result == PAGE_VERIFIED else _PAGE_GAPS.get(result, _PAGE_GAPS["unchecked"])


def _page_receipt(saga: SagaState) -> Mapping[str, Any]:
    receipts = (parse_receipt(row.receipt).data for row in reversed(saga.members) if row.receipt)
    return next((data for data in receipts if "page" in data), {})


def _frozen_plan(saga: SagaState) -> Mapping[str, Any]:
    plan: Mapping[str, Any] = parse_params(saga.root.params or "{}").get("plan", {})
    return plan
