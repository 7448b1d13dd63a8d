"""What the approver of a built-in intent is shown, such as an article and its difference from the live one."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from execution.articles.text.reading.html_text import readable_lines
from execution.core.calls.risk_kinds import SIGNED_IN_ARTICLES, Lists, Risk, RiskKind, risks_of_kind
from execution.core.command import parse_receipt
from execution.core.decisions.schedules import RENEWS_UNTIL
from execution.core.editor_changes import SCHEDULE, as_of_the_proposal, fields_changed_by_people
from execution.text.diffs.lost_text import describe_large_loss
from server.operations.approvals.diff import collapse_whitespace, unified_diff
from server.operations.approvals.fields import SHOWN_SEPARATELY, field_label, flatten_fields, is_dropped_field
from server.operations.approvals.pictures import ShownPicture, shown_pictures
from server.operations.approvals.request import DIFF_SIDES, ArticleCard, RequestScreen
from server.operations.approvals.stored_wording import is_claim_warning, reworded_for_people

if TYPE_CHECKING:
    from execution.articles.publishing.content.inline_images import InlineImage
    from server.operations.approvals.search_view import SearchView

NO_CATEGORY: Final = ["Uncategorized"]
"""What WordPress reports by default for a post that was given no category."""
_NOT_COMPARED: Final = frozenset(
    {
        *SHOWN_SEPARATELY,
        "new_categories",
        "new_tags",
        "settings",
        "authorized_until",
        RENEWS_UNTIL,
        "edits",
        "inline_images",
        "pictures",
        "target.url_note",
        "content_format",
        "image_bytes",
        "image_type",
        "image",
        "approvals",
        "baseline",
        "command_id",
        "content_bytes",
        "content_ref",
        "content_sha256",
        "difference",
        "plan_hash",
        "policy_hash",
        "proposal_hash",
        "removed",
        "removed_layout",
        "request_digest",
        "source_ref",
        "target.expected_version",
        "target.mode",
        "target.post_id",
        "version",
    }
)
"""Fields that are specific to each version, or are Remit's own notes. They are shown but not diffed."""
_NOT_KEPT: Final = {
    "slug": "The draft's slug was changed, but the post gets the proposed one.",
    "status": "The draft's status was changed, but the post gets the proposed one.",
    SCHEDULE: "The draft was given a future date, which is not used. Choose the time of publication in Remit.",
    "protected": "The draft's password was changed. It applies to that draft's post only.",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class ApprovalScreen(RequestScreen):
    """The request of a built-in intent, and its difference from the live article."""

    @property
    def slug(self) -> str:
        """The object's short name, which is also accepted as confirmation. An article's is part of its URL."""
        return str(self.subject["target"]["slug"] or self.saga.root.object_id)

    @property
    def writes_post(self) -> bool:
        # Only the publishing saga signs a post's fields. A withdrawal and a provisioning share this screen.
        return "tags" in self.subject

    @property
    def action(self) -> str:
        """What the request does: `undo`, `edit`, `draft`, `publish_draft` or the target's mode, if it has one."""
        if self.saga.root.is_undo:
            return "undo"
        if "edits" in self.subject:
            return "publish_draft" if self.subject.get("status") == "publish" else "edit"
        return "draft" if self.subject.get("status") == "draft" else self.subject.get("target", {}).get("mode", "")

    @property
    def makes_public(self) -> bool:
        status = self.subject.get("status")
        if self.live is None or not self.writes_post or status not in (None, "publish", "future"):
            return False
        if "edits" in self.subject:
            return status is not None or "visibility_change" in self.subject
        return self.action == "republish" or "visibility_change" in self.subject

    def diff(self, *, whole: bool) -> list[str]:
        """Return the diff from the live source to the proposed source."""
        return unified_diff(self.live.content if self.live else "", self.proposed, DIFF_SIDES, whole=whole)

    def text_diff(self, *, whole: bool) -> list[str]:
        """Return the diff of the readable text, or of the source if only the markup differs."""
        before, after = (
            "\n".join(readable_lines(html)) for html in (self.live.content if self.live else "", self.proposed)
        )
        return unified_diff(before, after, DIFF_SIDES, whole=whole) or self.diff(whole=whole)

    def risks(self) -> list[Risk]:
        subject = self.subject
        # Removals come first, because nothing in the proposed article shows what it omits.
        removals = risks_of_kind(RiskKind.REMOVAL, [*self._describe_removals(), *self._removed_structured_data()])
        risks = [*removals, *self._signed_risks(), *self._advised_risks(), *self._risks_of_steps()]
        if self.draft and self.draft.is_risk:
            risks.append(Risk(RiskKind.DRAFT_STATE, self.draft.text_with_url, own_heading=self.draft.heading))
        risks += risks_of_kind(RiskKind.CLAIM, self._claim_warnings())
        risks += risks_of_kind(RiskKind.RATING, self._rating_warnings())
        if subject.get("target", {}).get("mode") == "take_over":
            risks.append(Risk(RiskKind.TAKE_OVER, subject.get("replaces", {}).get("title", self.slug)))
        for name in fields_changed_by_people(subject.get("revision", {})):
            risks.append(Risk(RiskKind.CORRECTED, _NOT_KEPT.get(name) or field_label(name)))
        risks += risks_of_kind(RiskKind.KEPT_DRAFT, self.kept_drafts)
        risks += risks_of_kind(RiskKind.LOST_TEXT, self._describe_lost_text())
        for name, text in {"content": self.proposed, **flatten_fields(subject)}.items():
            if collapse_whitespace(text) != text:
                risks.append(Risk(RiskKind.WHITESPACE, f"in {field_label(name)}"))
        if subject.get("removed"):
            risks.append(Risk(RiskKind.REMOVED_HTML, "Remit has removed some of its HTML."))
        if recipients := subject.get("recipients"):
            risks.append(Risk(RiskKind.NOTIFICATION, f"Notifies {', '.join(recipients)}. That cannot be recalled."))
        for webhook in subject.get("webhooks") or ():
            risks.append(Risk(RiskKind.NOTIFICATION, f"Calls the webhook {webhook}. That cannot be recalled."))
        return [replace(risk, text=_collapsed(risk.text)) for risk in risks]

    def describe_listed_pictures(self) -> str:
        """Each upload's receipt says whether it is hidden. One of an earlier saga version may not be."""
        from execution.core.draft_state import UNLISTED  # a home without a site does not need it

        uploads = (row for row in self.saga.members if row.command_type.startswith("UPLOAD_") and row.receipt)
        receipts = [parse_receipt(row.receipt or "").data for row in uploads]
        count = sum("media_type" in data and not data.get(UNLISTED) for data in receipts)
        if not count or not self.writes_post:
            return ""
        pictures = "the new picture" if count == 1 else f"{count} new pictures"
        return f"Visitors can already list {pictures} in the site's media library."

    def _signed_risks(self) -> Iterator[Risk]:
        for name, kind in SIGNED_IN_ARTICLES.items():
            for text in self.subject.get(name) or ():
                if kind is RiskKind.SEARCH:
                    yield Risk(kind, reworded_for_people(text))
                elif kind not in (RiskKind.CONTENT, RiskKind.TEXT_NOTE):
                    yield Risk(kind, text)
                elif not (kind is RiskKind.CONTENT and is_claim_warning(text)):  # see `_claim_warnings`
                    yield from risks_of_kind(kind, as_of_the_proposal([text], self.subject.get("revision", {})))

    def hides_content(self, listing: Lists) -> bool:
        """The inbox shows the pictures of which Remit has a copy. A terminal shows none, and names the featured one."""
        inline = [each for each in self.subject.get("pictures", ()) if each["use"] != "featured"]
        if listing is Lists.TERMINAL:
            return bool(inline or self.images())
        return any(not each["sha256"] for each in inline)

    def search(self) -> SearchView | None:
        from execution.articles.ports.site_parts import PART_NAMES
        from server.operations.approvals.search_view import search_view

        if "meta_description" not in self.subject or self.subject.get("post_type") in PART_NAMES:
            return None
        return search_view(self.subject, self.proposed)

    def card(self) -> ArticleCard:
        subject = self.subject
        if not self.writes_post:
            return ArticleCard()
        values = {**subject, **subject.get("unchanged", {})}
        description = values.get("meta_description") or ""
        if description and is_dropped_field("meta_description", subject.get("difference", ())):
            description += " (not stored by the site)"
        printed = subject.get("search", {}).get("after", {}).get("description")
        copies = (each.sha256 for each in self.pictures() if each.sha256)  # the featured image is the first
        return ArticleCard(
            thumbnail=next(copies, None),
            description=collapse_whitespace(printed or description or values.get("excerpt") or ""),
            categories=tuple(values.get("categories") or ()),
        )

    def _claim_warnings(self) -> list[str]:
        """The plan's warning of claims is made again, because an editor may have changed the draft since."""
        from execution.articles.text.json_ld.claims import claim_warnings

        subject = self.subject
        title = subject.get("title") or ""
        if self.live and "edits" in subject and not (subject.get("structured_data") or subject.get("status")):
            title_before = self.live.fields.get("title", title)
            claims = claim_warnings(self.proposed, title, before=self.live.content, title_before=title_before)
        else:
            claims = claim_warnings(self.proposed, title)
        return list(claims)

    def _rating_warnings(self) -> list[str]:
        """A rating that only a draft or a withdrawn post had is new to readers."""
        from execution.articles.text.json_ld.figures import rating_warnings

        becomes_public = self.action in ("publish_draft", "republish") or self.subject.get("visibility_change")
        if self.live is None or becomes_public:
            return rating_warnings(self.proposed)
        return rating_warnings(self.proposed, self.live.content)

    def _describe_lost_text(self) -> Iterator[str]:
        """The content is compared as readers get it, because other markup for the same text is no loss."""
        if self.live is None or self.saga.root.is_undo:
            return
        texts = {name: self.live_and_proposed_text(name) for name in self.changes()}
        if self.proposed:
            before, after = ("\n".join(readable_lines(html)) for html in (self.live.content, self.proposed))
            texts = {"content": (before, after), **texts}
        for name, sides in texts.items():
            if loss := describe_large_loss(*sides):
                yield f"In the {field_label(name)}, it {loss}."

    def _removed_structured_data(self) -> list[str]:
        from execution.articles.text.json_ld.documents import removed_types

        if self.live is None or not self.writes_post:
            return []
        return [f"structured data ({name})" for name in removed_types(self.live.content, self.proposed)]

    def _describe_removals(self) -> Iterator[str]:
        """Version 1 of the publishing saga leaves omitted fields as they are."""
        if self.live is None or self.saga.root.definition_version == 1 or not self.writes_post:
            return
        for name, label in (("categories", "category"), ("tags", "tag")):
            if name == "categories" and self.live.fields.get(name) == NO_CATEGORY:
                continue
            for term in self.live.fields.get(name, ()):
                if not any(_same_term(term, kept) for kept in self.subject[name]):
                    falls_back = name == "categories" and not self.subject[name]
                    yield f'{label} "{term}"' + (" (WordPress may assign its default category)" if falls_back else "")
        for name in ("featured_image", "excerpt", "meta_description"):
            if self.live.fields.get(name) and not self.subject.get(name):
                yield name.replace("_", " ")

    def images(self) -> tuple[InlineImage, ...]:
        """Return the stored images that the content shows."""
        from execution.articles.publishing.content.inline_images import inline_images

        return inline_images(self.proposed)

    def pictures(self) -> tuple[ShownPicture, ...]:
        """Return the featured image and the images that the content adds, from any source."""
        known = self.live.content if self.live and not self.makes_public else ""
        return shown_pictures(self.subject, self.proposed, known)

    def changes(self) -> tuple[str, ...]:
        """Return the fields, other than the content, that differ from the live article."""
        live, subject = (flatten_fields(self.live.fields) if self.live else {}), flatten_fields(self.subject)
        known = set(self.live.fields) & set(self.subject) if self.live else set()
        if self.live and self.live.fields.get("categories") == NO_CATEGORY and not self.subject.get("categories"):
            known.discard("categories")
        names = {
            name: None
            for name in (*subject, *live)
            if _first_path_segment(name) in known and _first_path_segment(name) not in _NOT_COMPARED
        }
        return tuple(name for name in names if name not in _NOT_COMPARED and live.get(name) != subject.get(name))

    def live_and_proposed_text(self, name: str) -> tuple[str, str]:
        """Return one field's live and proposed value as text."""
        if self.live and name in ("categories", "tags"):
            old, new = ("\n".join(fields.get(name) or ()) for fields in (self.live.fields, self.subject))
            return old, new
        before, after = flatten_fields(self.live.fields if self.live else {}), flatten_fields(self.subject)
        return before.get(name, ""), after.get(name, "")


def _collapsed(text: str) -> str:
    """Collapse long runs of whitespace. A text without any keeps the parts that it was joined from."""
    collapsed = collapse_whitespace(text)
    return text if collapsed == text else collapsed


def _same_term(first: str, second: str) -> bool:
    """WordPress ignores case in names, and `Care` may be short for `Tulips > Care`."""
    paths = (reversed(term.casefold().split(">")) for term in (first, second))
    return all(ours.strip() == theirs.strip() for ours, theirs in zip(*paths, strict=False))


def _first_path_segment(path: str) -> str:
    return path.partition(".")[0]
