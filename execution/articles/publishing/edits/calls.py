"""An edit as one call of a plan: what the plan's approver sees, and what the plan's approval does not cover."""

import asyncio
import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import changed_fields
from execution.articles.ports.site_extras import ReadsAhead
from execution.articles.ports.site_parts import (
    FIGURES_FIELD,
    MEDIA,
    TEXT_FIELD,
    TEXT_NOTES_FIELD,
    UNCHANGED_SUFFIX,
    UNSAVABLE,
    part_kind,
)
from execution.articles.ports.sites import wordpress_sites
from execution.articles.publishing.content.content import plain_text
from execution.articles.publishing.edits.alt_text import alt_text_fields
from execution.articles.publishing.edits.categories import preview_categories
from execution.articles.publishing.edits.comparison import compared_sides
from execution.articles.publishing.edits.parts import is_part_edit, part_findings
from execution.articles.publishing.edits.site_notices import preview_links_and_tags
from execution.articles.publishing.edits.undone_posts import (
    describe_edited_fields,
    project_undo,
    report_edited_fields,
    restored_fields,
)
from execution.articles.publishing.gates.edit_checks import MARKUP_STRIPPED, changed_finding, unrestorable_references
from execution.articles.publishing.gates.fields import FIELD_REFUSED, custom_field_findings
from execution.articles.publishing.gates.search_preview import search_of_edit
from execution.articles.publishing.params import PublishParams, guarded_stamps
from execution.articles.publishing.planning.edit_summary import changed_values, unchanged_values
from execution.articles.publishing.planning.edit_text import edited_text
from execution.articles.publishing.site.consequences import consequences_of_write
from execution.articles.publishing.site.field_lookup import FieldRefused
from execution.articles.publishing.site.search.support import check_search_fields
from execution.articles.publishing.site.target import for_post_type
from execution.articles.publishing.site.visibility import visibility_notes
from execution.articles.text.json_ld.documents import documents_in
from execution.articles.text.json_ld.figures import figures_in, rating_warnings
from execution.catalog import CallPreview, GroupSupport
from execution.core.definition import CheckFinding
from execution.core.kinds import SEARCH_FIELD
from execution.core.outcomes import CannotTell, require_value
from execution.core.plans.groups import NOT_REPRODUCIBLE, NOT_REPRODUCIBLE_MESSAGE
from execution.ports import Ports
from execution.proposal import IntakeRefused, Proposal
from execution.text.diffs.line_diff import unified_diff
from execution.text.invisible_chars import escape_invisible

_NAME_CHARS_MAX: Final = 30
_OWN_APPROVAL: Final = {
    "revision": "An editor changed the draft of this edit.",
    "losses": "The site drops or changes part of this edit.",
    "pictures": "The edit shows a picture that the plan did not.",
}


def _obstacle(params: Mapping[str, Any]) -> str:
    if not params.get("edit"):
        return "Only edits of existing posts can be combined."
    if fields := params["edit"].get(UNSAVABLE):
        return (
            f"The {' and '.join(fields)} of this post has markup that Remit's WordPress account cannot save, so the "
            "plan could not be rolled back. Propose this edit by itself."
        )
    named = [name for name in ("publish_at", "notify", "pictures", "structured_data") if params.get(name)]
    return f"An edit with {' or '.join(named)} needs its own approval." if named else ""


async def _read_ahead(ports: Ports, calls: Sequence[Mapping[str, Any]]) -> None:
    first = calls[0]
    if is_part_edit(first) or first["site"] not in wordpress_sites(ports):
        return
    site = for_post_type(wordpress_sites(ports)[first["site"]], first)
    if isinstance(site, ReadsAhead):
        alike = (each for each in calls if all(each.get(name) == first.get(name) for name in ("site", "post_type")))
        await site.read_ahead([each["post_id"] for each in alike if str(each.get("post_id")).isdecimal()])


def _frozen_text(proposal: Proposal, frozen: Mapping[str, Any]) -> str | None:
    """Return the edit's text, or None if it is not the one that was frozen.

    Plans of 0.11.0 and earlier kept only its hash, so their text is rendered again and can differ.
    """
    params = PublishParams.of(frozen)
    try:
        if params.undoes:
            content = (proposal.content or b"").decode()
        else:
            content = edited_text(LivePost.from_json(proposal.base or {}), proposal).content.html
    except IntakeRefused:
        return None
    return content if hashlib.sha256(content.encode()).hexdigest() == params.content_sha256 else None


async def _preview(
    ports: Ports, proposal: Proposal, frozen: Mapping[str, Any], now_ms: int
) -> CallPreview | CannotTell:
    params, base = PublishParams.of(frozen), LivePost.from_json(proposal.base or {})
    content = await asyncio.to_thread(_frozen_text, proposal, frozen)
    if content is None:
        finding = CheckFinding(code=NOT_REPRODUCIBLE, where="content", detail=NOT_REPRODUCIBLE_MESSAGE)
        return CallPreview(findings=(finding,))
    search: Mapping[str, Any] = {}
    post: Mapping[str, Any] = {}
    if is_part_edit(frozen):
        findings, notes = await part_findings(ports, params, base.content, content), list[str]()
        if isinstance(findings, CannotTell):
            return findings
    else:
        checked = await _post_consequences(ports, proposal, frozen, now_ms)
        if isinstance(checked, CannotTell):
            return checked
        if isinstance(checked, CheckFinding):
            return CallPreview(findings=(checked,))
        notes = checked.notes
        search = checked.search
        post = checked.post
        findings = await _post_findings(ports, frozen, content)
        if isinstance(findings, CannotTell):
            return findings
        if not findings:
            site = for_post_type(wordpress_sites(ports)[params.site], frozen)
            categories = await preview_categories(site, params)
            others = await preview_links_and_tags(site, params, base)
            findings = (*categories.findings, *others.findings)
            notes += (*categories.warnings, *others.warnings)
    if params.undoes and not findings:
        project_undo(proposal, params, post)
    diff = unified_diff(base.content, content, ("live", "proposed"), whole=True) if content != base.content else []
    hidden = (f"Invisible character: {each}" for each in params.hidden)
    ratings = rating_warnings(content, "" if "status" in params.named else base.content)
    fields: dict[str, Any] = {"URL": base.url, **changed_values(params, base)}
    fields |= await alt_text_fields(ports, params, now_ms)
    fields |= _ratings_and_prices(content)
    fields |= {TEXT_NOTES_FIELD: " ".join(params.text_notes)} if params.text_notes else {}
    if search:
        fields[SEARCH_FIELD] = search
    if params.makes_public:
        for name, value in unchanged_values(params, base).items():
            fields[name.replace("_", " ") + UNCHANGED_SUFFIX] = ", ".join(value) if isinstance(value, list) else value
        fields[TEXT_FIELD] = content
    return CallPreview(
        diff="\n".join(diff),
        fields=fields,
        warnings=(*notes, *params.warnings, *ratings, *frozen["edit"].get("stays", ()), *hidden),
        # A plan reports only the message of a finding.
        findings=tuple(replace(each, message=each.message or each.detail) for each in findings),
    )


def _ratings_and_prices(content: str) -> dict[str, str]:
    """A diff shows only what changes, and these may no longer fit the changed text."""
    figures = "; ".join(f"{each.caption}: {each.value}" for each in figures_in(documents_in(content)))
    return {FIGURES_FIELD: figures} if figures else {}


@dataclass(frozen=True, slots=True, kw_only=True)
class _Consequences:
    notes: list[str]
    search: Mapping[str, Any]
    post: Mapping[str, Any]


async def _post_consequences(
    ports: Ports, proposal: Proposal, frozen: Mapping[str, Any], now_ms: int
) -> _Consequences | CannotTell | CheckFinding:
    """Return the consequences of the edit, or a finding if the post is no longer as it was read."""
    params = PublishParams.of(frozen)
    site = for_post_type(require_value(wordpress_sites(ports).get(params.site), "site_not_configured"), frozen)
    post = await site.field_values(post_id=params.post_id or "")
    if isinstance(post, CannotTell):
        return changed_finding(params) if post.code == ErrorCode.GONE else post
    post = {**post, **restored_fields(params.site, params.post_id)}
    if changed := changed_fields(post, guarded_stamps(params)):
        if not params.undoes:
            return changed_finding(params)
        report_edited_fields(proposal, params, post, changed)
        return replace(changed_finding(params), detail=describe_edited_fields(changed))
    proposed, writes = params.fields or {}, frozen["edit"].get("writes", {})
    # The site resolves a proposed parent only when the edit runs, so assume that it is another one.
    fields = writes | ({"parent": None} if "parent" in proposed else {})
    more = await consequences_of_write(site, params, params.post_id or "", post, fields)
    if isinstance(more, CannotTell):
        return more
    dated = {**post, "date_gmt": proposed.get("date") or writes.get("date_gmt") or post["date_gmt"]}
    planned = await search_of_edit(site, params, post["url"])
    visibility = visibility_notes(dated, params.status, is_new=False, now_ms=now_ms)
    notes = [*(line for lines in visibility.values() for line in lines), *more, *planned.risks]
    return _Consequences(notes=notes, search=planned.search, post=post)


async def _post_findings(
    ports: Ports, frozen: Mapping[str, Any], content: str
) -> tuple[CheckFinding, ...] | CannotTell:
    """Find what the call must keep or restore and cannot. Its own checks run only after the earlier calls."""
    params = PublishParams.of(frozen)
    site = for_post_type(require_value(wordpress_sites(ports).get(params.site), "site_not_configured"), frozen)
    if unrestorable := await unrestorable_references(site, params):
        return unrestorable
    if findings := await custom_field_findings(site, params):
        return findings
    try:
        await check_search_fields(site, params, in_plan=True)
    except FieldRefused as refused:
        return (CheckFinding(code=FIELD_REFUSED, where=refused.field, detail=refused.message),)
    live = await site.texts(post_id=params.post_id or "")
    if isinstance(live, CannotTell):
        return live
    texts = {name: text for name, text in live.items() if name not in params.named}
    if params.undoes:
        restored = {"content": content, **frozen["edit"]["raw"]}
        texts |= {name: text for name, text in restored.items() if name in params.named}
    removed = await site.structure.unsavable(texts) if site.structure else {}
    if isinstance(removed, CannotTell):
        return removed
    return tuple(CheckFinding(code=MARKUP_STRIPPED, where=name) for name in removed)


def _compare(proposal: Proposal, frozen: Mapping[str, Any]) -> Mapping[str, Any] | None:
    content = None if is_part_edit(frozen) else _frozen_text(proposal, frozen)
    if content is None:
        return None
    return compared_sides(PublishParams.of(frozen), LivePost.from_json(proposal.base or {}), content)


def _needs_person(subject: Mapping[str, Any]) -> str | None:
    if part_kind(subject["target"]["post_id"]) == MEDIA:  # it has no draft, and the plan has shown its picture
        return None
    return next((reason for name, reason in _OWN_APPROVAL.items() if subject.get(name)), None)


def _post_name(frozen: Mapping[str, Any]) -> str:
    """Return the title that the post has now. The plan may change it."""
    title = plain_text(frozen["edit"]["title"])
    if not title:
        return str(frozen["article_id"])
    if len(title) > _NAME_CHARS_MAX:
        title = f"{title[: _NAME_CHARS_MAX - 1].rstrip()}…"
    return f"“{escape_invisible(title)}”"


EDITS_IN_GROUPS: Final = GroupSupport(
    obstacle=_obstacle,
    preview=_preview,
    needs_person=_needs_person,
    read_ahead=_read_ahead,
    name_of=_post_name,
    compare=_compare,
    # These follow from the content, which is compared. A plan that was signed with fewer still covers its calls.
    # The hash includes them, and everything else that it includes is compared too.
    settled_at_turn=("text_notes", "warnings", "hidden", "removed", "removed_layout", "site_links", "proposal_hash"),
    is_reproducible=lambda proposal, frozen: _frozen_text(proposal, frozen) is not None,
)
