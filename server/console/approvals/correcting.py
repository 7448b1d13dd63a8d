"""What an article's page says about correcting its draft in WordPress."""

from dataclasses import dataclass
from typing import Final
from urllib.parse import urlencode

from execution.articles.ports.search import TITLE
from execution.core.command import parse_receipt
from execution.text.plurals import list_first
from server.console.rendering import OperatorRequest
from server.operations.approvals.articles.draft_check import editable_draft_id
from server.operations.approvals.request import RequestScreen

CHECK_DRAFT: Final = "check_draft"
"""The query parameter with which an open page has the draft read again."""
_TERMS_SHOWN_MAX: Final = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class DraftEditing:
    """A URL is empty if what it opens is not known to be harmless. `limits` are what cannot be corrected there."""

    post_id: str
    edit_url: str
    login_url: str
    limits: tuple[str, ...]


def draft_editing(visit: OperatorRequest, shown: RequestScreen | None) -> DraftEditing | None:
    """Return None unless changes to the request's draft would become part of the request."""
    if shown is None or not (post_id := editable_draft_id(shown.saga)):
        return None
    site = visit.at.config.settings.site.get(shown.saga.root.site)
    if site is None or not shown.is_draft_editable:
        return DraftEditing(post_id=post_id, edit_url="", login_url="", limits=_limits(shown))
    home = site.url.rstrip("/")
    return DraftEditing(
        post_id=post_id,
        # WordPress sends a visitor of this page through its login.
        edit_url=f"{home}/wp-admin/post.php?{urlencode({'post': post_id, 'action': 'edit'})}",
        login_url=f"{home}/wp-login.php?{urlencode({'redirect_to': shown.draft_url})}" if shown.draft_url else "",
        limits=_limits(shown),
    )


def _limits(shown: RequestScreen) -> tuple[str, ...]:
    subject = shown.subject
    limits = []
    if tags := subject.get("new_tags"):
        limits.append(f"New tags are created after approval, so the draft lacks them: {_quoted(tags)}.")
    if categories := subject.get("new_categories"):
        limits.append(
            f"New categories are created after approval, so the draft lacks them: {_quoted(categories)}. "
            "If you change its categories, they are not created."
        )
    if not _has_seo_fields(shown):
        limits.append("The SEO title and description need an SEO plugin whose fields Remit can read.")
    if "edits" in subject and shown.saga.root.definition_version < 5:
        limits.append("This draft lacks the post's tags, categories and cover. Any that you set replace the live ones.")
    if (search := shown.search()) and search.data:
        limits.append("The structured data does not follow your changes to the title and text.")
    limits.append("The URL stays as it is on this page. The draft has a temporary one.")
    if shown.saga.root.not_before_ms is not None:  # otherwise the approver can choose a time on this page
        limits.append("The time of publication stays as the agent proposed it.")
    return tuple(limits)


def _has_seo_fields(shown: RequestScreen) -> bool:
    """Whether the site reported an SEO title for the draft, which an SEO plugin then offers in the post editor."""
    draft = shown.saga.find_part("CREATE_WORDPRESS_DRAFT")
    data = parse_receipt(draft.receipt).data if draft and draft.receipt else {}
    return any(f'"{TITLE}"' in str(data.get(name)) for name in ("stamps", "search_stamps"))


def _quoted(names: list[str]) -> str:
    return list_first([f"“{name}”" for name in names], _TERMS_SHOWN_MAX)
