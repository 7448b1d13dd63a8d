"""What the approver of a withdrawal is told, also where it is one call of the undo of an agent's work."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.post_fields import TEXTS, changed_fields
from execution.articles.ports.sites import wordpress_sites
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.edits.undone_posts import describe_edited_fields, restored_fields
from execution.articles.publishing.params import PublishParams, content_of
from execution.articles.publishing.site.consequences import (
    broken_redirects,
    consequences_of_unpublishing,
    losses_on_save,
)
from execution.articles.publishing.site.target import for_post_type
from execution.articles.withdrawal.params import _OF_NEWEST_VERSION, WithdrawParams
from execution.catalog import CallPreview, GroupSupport
from execution.core.calls.undo import CHANGED_SINCE
from execution.core.definition import CheckFinding
from execution.core.outcomes import CannotTell, Unprepared, require_value
from execution.core.plans.undo_notes import report_edit
from execution.ports import Ports
from execution.proposal import Proposal


def changed_since_publication(post: Mapping[str, Any], left: Mapping[str, Any]) -> tuple[str, ...]:
    """Name what is no longer as the publication left it. A projected post may have no `raw_hash`."""
    if not left["stamps"]:
        return () if post["version"] == left["version"] else ("version",)
    # A field disappears when its plugin is deactivated, which is no edit.
    stamps = {name: stamp for name, stamp in left["stamps"].items() if name in post}
    has_same_texts = post["raw_hash"] == left["raw_hash"] if post["raw_hash"] else stamps.keys() >= set(TEXTS)
    return changed_fields(post, stamps) or (() if has_same_texts else ("text",))


async def consequences_for_post(
    site: WordPress, params: WithdrawParams, url: str, scheduled_at: object
) -> list[str] | CannotTell:
    """Return what else happens when the post is taken down. `scheduled_at` is None unless it is scheduled."""
    notes: list[str] | CannotTell = []
    if scheduled_at is not None:
        notes = [f"This cancels the publication that is scheduled for {scheduled_at} UTC."]
    elif params.post_type == "page":
        notes = await consequences_of_unpublishing(site, params.post_id, url)
    if isinstance(notes, CannotTell):
        return notes
    broken = await broken_redirects(site, url) if scheduled_at is None and not params.redirect_to else []
    if isinstance(broken, CannotTell):
        return broken
    losses = await losses_on_save(site, params.post_id)
    return losses if isinstance(losses, CannotTell) else [*notes, *broken, *losses]


async def _preview_call(
    ports: Ports, proposal: Proposal, frozen: Mapping[str, Any], now_ms: int
) -> CallPreview | CannotTell:
    params = WithdrawParams.of(frozen)
    site = for_post_type(require_value(wordpress_sites(ports).get(params.site), "site_not_configured"), frozen)
    live = await site.field_values(post_id=params.post_id)
    if isinstance(live, CannotTell):
        return _refusal("The post was deleted after this command.") if live.code == ErrorCode.GONE else live
    restored = restored_fields(params.site, params.post_id)
    post = {**live, **restored}
    if post["status"] not in ("publish", "future"):
        return _refusal("The post is no longer public.")
    if changed := changed_since_publication(post, frozen["left"]):
        await _report_edited_texts(ports, proposal, post, changed)
        return _refusal(describe_edited_fields(changed))
    scheduled_at = post["date_gmt"] if post["status"] == "future" else None
    notes = await consequences_for_post(site, params, post["url"], scheduled_at)
    if isinstance(notes, CannotTell):
        return notes
    restored["status"] = "draft"
    fields = {"URL": params.url, "status": f"draft (was: {post['status']})"}
    if notified := ", ".join(filter(None, (*params.recipients, params.webhook))):
        notes.append(f"A correction is sent to {notified}.")
    return CallPreview(fields=fields, warnings=(*notes, *params.stays))


async def _report_edited_texts(ports: Ports, proposal: Proposal, post: Mapping[str, Any], names: Sequence[str]) -> None:
    published = PublishParams.of((proposal.base or {})["plan"])
    written = {"title": published.title, "slug": published.slug, "excerpt": published.excerpt}
    with suppress(Unprepared):  # the text was erased
        written["content"] = await content_of(ports.artifacts, published)
    for name in names:
        if name in written:
            report_edit(post["url"], name, earlier=None, written=written[name], present=post[name])


def _refusal(message: str) -> CallPreview:
    return CallPreview(findings=(CheckFinding(code=CHANGED_SINCE, where="unpublish", message=message),))


WITHDRAWALS_IN_GROUPS: Final = GroupSupport(
    obstacle=lambda params: "",
    preview=_preview_call,
    needs_person=lambda subject: None,
    settled_at_turn=_OF_NEWEST_VERSION,
)
