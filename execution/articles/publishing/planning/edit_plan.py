"""Plan an edit: apply the proposed changes to the post that the agent read, and freeze the result.

The result is planned like a whole article, so it has the same limits and steps. The plan then records which fields the
edit writes and what they held when the post was read.
"""

import hashlib
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from html import unescape
from typing import Any, Final
from urllib.parse import unquote

from _remit.error_codes import ErrorCode
from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import FOOTNOTES, field_hashes
from execution.articles.ports.site_parts import MEDIA, PART_NAMES, TERM_KINDS, UNSAVABLE, part_kind, writable_fields
from execution.articles.publishing.content.content import render
from execution.articles.publishing.params import PublishParams, artifact_ref
from execution.articles.publishing.planning.edit_text import CHANGES, EditedText, edited_text, with_kept_markup
from execution.articles.text.advice import layout_notes
from execution.catalog import Plan, PreviousVersion
from execution.core.events import canonical
from execution.proposal import IntakeRefused, Proposal
from execution.text.invisible_chars import suspicious_characters

PlanWhole = Callable[[Proposal, str, PreviousVersion], Plan]
_SINGLE_FIELDS: Final = ("title", "excerpt", "categories", "tags", "featured_image", "meta_description")
_PREVIEW_SLUG: Final = re.compile(r"remit-[a-z2-7]{16}")
_ABOUT_THE_CALL: Final = frozenset({CHANGES, "base_version", "content_format", "content_sha256", "post_type"})
_SHARED: Final = "This changes the {} on every page that shows it."
FINAL: Final = "final"
"""A key in the `edit` of the parameters. Its sentences say why the edit cannot be undone."""
_NOT_RESTORABLE: Final = (
    "This edit cannot be undone. The {field} has {markup} now, which Remit's WordPress account cannot write back "
    "without unfiltered_html."
)


def plan_edit(plan_whole: PlanWhole, proposal: Proposal, previous: PreviousVersion) -> Plan:
    """Return the plan for a proposal whose `base` is a post or a part of the site. Raises IntakeRefused."""
    base = LivePost.from_json(proposal.base or {})
    check_base(base, proposal, previous)
    arguments, text = _arguments_for(base, proposal.arguments), edited_text(base, proposal)
    html = text.content.html
    if base.content_unused and html != base.content:
        raise IntakeRefused("not_editable", field="content", detail=base.content_unused)
    plan = plan_as_whole(plan_whole, replace(proposal, arguments=arguments), base, html)
    params = PublishParams.of(plan.params)
    named = _written_field_names(base, arguments, params)
    if not named and not params.fields and text.footnotes is None:
        detail = "The edit changes nothing. Add `replacements`, `append` or a field with its new value."
        raise IntakeRefused("nothing_to_change", field="replacements", detail=detail)
    known = {
        each.message
        for each in render(base.content.encode(), params.content_format, title=unescape(base.title)).warnings
    }
    warnings = (*text.warnings, *text.content.messages(notes=False), *params.warnings)
    notes = (*text.content.messages(notes=True), *params.text_notes)
    limits = _limits_of_account(proposal, named)
    params = replace(
        params,
        named=named,
        edit=_changes_besides_content(base, params, named, text) | limits,
        removed=text.content.removed_content,
        removed_layout=text.content.removed_layout,
        text_notes=tuple(dict.fromkeys(each for each in notes if each not in known)),
    )
    # What a post has already is not reported again, unless readers get it now. A rule may have approved its draft.
    if not params.makes_public:
        params = replace(params, hidden=_new_invisible_chars(params.hidden, base, html))
        warnings = tuple(each for each in warnings if each not in known)
    params = replace(params, warnings=(*limits.get(FINAL, ()), *dict.fromkeys(warnings)))
    new_notes = tuple(note for note in plan.notes if note not in known)
    return frozen_edit(replace(plan, notes=new_notes, derived=text.to_derived()), params, proposal, html)


def plan_as_whole(plan_whole: PlanWhole, proposal: Proposal, base: LivePost, html: str) -> Plan:
    """Plan the result of an edit as a whole article that follows the base."""
    # The post's own title need not meet the rules for a proposed one.
    defaults = {"title": " ".join(unescape(base.title).split())[:200] or "(no title)", "status": base.status}
    whole = {**defaults, **proposal.arguments, "content_format": "blocks" if "<!-- wp:" in html else "html"}
    whole |= {"base_version": base.version, "take_over": False}
    return plan_whole(
        replace(proposal, arguments=whole, content=html.encode(), version=proposal.version + 1),
        _sha256(html),
        _as_previous_version(base, proposal.version),
    )


def frozen_edit(plan: Plan, params: PublishParams, proposal: Proposal, html: str) -> Plan:
    """Complete the plan of an edit with what it needs to know of its base. `params.edit` takes precedence."""
    base, read = LivePost.from_json(proposal.base or {}), canonical(proposal.base)
    known = {"title": base.title, "excerpt": base.excerpt, "slug": base.slug, "url": base.url, "kept": []}
    params = replace(
        _archived_if_public(params, base),
        version=proposal.version,
        slug=params.slug if "slug" in params.named else unquote(base.slug),
        edit=known | {"stamps": field_hashes(base), "read_sha256": _sha256(read)} | dict(params.edit or {}),
        base={
            "title": unescape(base.title),
            "excerpt": unescape(base.excerpt),
            "content_sha256": _sha256(base.content),
        },
    )
    params = _for_part(params, base) if part_kind(base.post_id) else params
    own = f"post/{params.site}/{base.post_id}"
    return replace(
        plan,
        params=params.to_json(),
        resources=(params.resource, f"part/{params.site}/{_sha256(base.post_id)[:32]}")
        if part_kind(base.post_id)
        else (*plan.resources, own),
        artifacts={
            **plan.artifacts,
            **{artifact_ref(_sha256(one)): one.encode() for one in (base.content, html, read)},
        },
        notes=tuple(
            dict.fromkeys((*params.warnings, *plan.notes, *params.text_notes, *layout_notes(params.removed_layout)))
        ),
    )


def _arguments_for(base: LivePost, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """A part has few fields. A new time for a post that WordPress has scheduled moves that schedule."""
    if kind := part_kind(base.post_id):
        fields = writable_fields(kind)
        given = {name for name, value in arguments.items() if value and (name, value) != ("status", "publish")}
        if extra := sorted(given - _ABOUT_THE_CALL - set(fields)):
            detail = f"A {PART_NAMES[kind]} has only {', '.join(fields)}. Remove `{'`, `'.join(extra)}`."
            raise IntakeRefused("invalid_argument", field=extra[0], detail=detail)
        return {name: arguments[name] for name in given - {"post_type"}}
    if base.status == "future" and "publish_at" in arguments and not arguments.keys() & {"status", "date"}:
        return {"date" if name == "publish_at" else name: value for name, value in arguments.items()}
    return dict(arguments)


def _for_part(params: PublishParams, base: LivePost) -> PublishParams:
    """A part has no page of its own to archive, record, monitor or verify."""
    is_shared = base.post_type not in (*TERM_KINDS, MEDIA)
    notes = [_SHARED.format(PART_NAMES[base.post_type]), base.caution] if is_shared else []
    if "slug" in params.named:
        notes.append(
            base.caution or f"The address {base.url} will stop working, because WordPress does not redirect it."
        )
    if params.purge:
        notes.append("Other pages that show it are not purged from the cache.")
    return replace(
        params,
        post_type=base.post_type,
        url=base.url,
        warnings=(*filter(None, notes), *params.warnings),
        require=(),
        archive=False,
        pull_request=False,
        publications=False,
        monitoring=False,
        verify_page=False,
        keep_draft_edits=False,
    )


def _changes_besides_content(
    base: LivePost, params: PublishParams, named: tuple[str, ...], text: EditedText
) -> dict[str, Any]:
    raw = {
        name: with_kept_markup(getattr(params, name), getattr(base, name), name)
        for name in ("title", "excerpt")
        if name in named
    }
    changes = {"kept": [list(span) for span in text.kept], "raw": raw, "shown": dict(text.shown)}
    return changes | {"writes": {} if text.footnotes is None else {FOOTNOTES: text.footnotes}}


def _limits_of_account(proposal: Proposal, named: tuple[str, ...]) -> dict[str, list[str]]:
    """Record the texts with markup that the account could not write, and why an edit of one is final."""
    unsavable = (proposal.base or {}).get(UNSAVABLE) or {}
    final = [_NOT_RESTORABLE.format(field=name, markup=unsavable[name]) for name in named if name in unsavable]
    return {UNSAVABLE: sorted(unsavable), FINAL: final} if unsavable else {}


def _archived_if_public(params: PublishParams, base: LivePost) -> PublishParams:
    """The Git archive is written before approval, and its readers may not be allowed to see a hidden post."""
    public = base.status == "publish" and not base.protected
    return params if public else replace(params, archive=False, pull_request=False)


def check_base(base: LivePost, proposal: Proposal, previous: PreviousVersion) -> None:
    """Raise IntakeRefused if this version cannot edit this post."""
    if base.cannot_edit:
        raise IntakeRefused("not_editable", field="base_version", detail=base.cannot_edit)
    if previous.post_id not in (None, base.post_id):
        detail = "This article_id belongs to another post. Use the arguments that the read of the post returned."
        raise IntakeRefused("post_already_managed", field="article_id", detail=detail)
    if proposal.version <= previous.version:
        raise IntakeRefused(
            ErrorCode.STALE_VERSION, field="version", limit=previous.version + 1, actual=proposal.version
        )
    if base.status == "trash" or (base.status != "publish" and _PREVIEW_SLUG.match(base.slug)):
        detail = "This post is in the trash or is the preview of a pending proposal, so it cannot be edited."
        raise IntakeRefused("base_version_unknown", field="base_version", detail=detail)


def _as_previous_version(base: LivePost, version: int) -> PreviousVersion:
    """Describe the post as an earlier version, also if Remit never wrote it."""
    return PreviousVersion(
        version=version,
        post_id=base.post_id,
        external_version=base.version,
        url=base.url if base.status == "publish" else None,
        slug=base.slug,
        live=base.status not in ("draft", "pending"),
        plan={"post_type": "post" if part_kind(base.post_id) else base.post_type},
    )


def _written_field_names(base: LivePost, arguments: Mapping[str, Any], params: PublishParams) -> tuple[str, ...]:
    """Return the fields that the edit writes, by their names on the site."""
    given = {name: name in arguments or name in arguments.get("clear", ()) for name in _SINGLE_FIELDS}
    given["featured_media"] = given.pop("featured_image")
    given["content"] = params.content_sha256 != _sha256(base.content)
    given["status"] = params.status != base.status
    given["slug"] = params.slug != unquote(base.slug) and ("slug" in arguments or (given["status"] and not base.slug))
    return tuple(name for name, written in given.items() if written)


def _new_invisible_chars(found: tuple[str, ...], base: LivePost, html: str) -> tuple[str, ...]:
    """Leave out the content's invisible characters if they are the ones that the post already had."""
    before, after = ([each.name for each in suspicious_characters(text)] for text in (base.content, html))
    return tuple(each for each in found if before != after or not each.startswith("content:"))


def _sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
