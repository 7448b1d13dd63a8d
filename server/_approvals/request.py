"""What an approver is shown: the labelled fields, cautions and diffs of one approval request."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final

from execution.core._calls.attachments import AGENT_REASON, MEDIA
from execution.core._calls.call_risks import CHECK_WARNINGS, SignedCall, call_risks
from execution.core._calls.check_fields import PreviewData
from execution.core._calls.member_order import MEMBER_ORDER
from execution.core._calls.requests import REQUEST_FIELDS
from execution.core._calls.risk_kinds import SIGNED_IN_ARTICLES, Lists, Risk, RiskKind, risks_of_kind, withheld_from
from execution.core._calls.shown_values import is_on_request
from execution.core._calls.tools import wrapped_tool_name
from execution.core._calls.undo import undoes
from execution.core._decisions.schedules import RENEWS_UNTIL
from execution.core._draft_state import DraftState
from execution.core._editor_changes import SCHEDULE, as_of_the_proposal
from execution.core._plans.groups import Reversibility
from execution.core._plans.same_finding import has_only_own_fields
from execution.core.command import Approval, SagaState
from execution.core.follow_up import ADDED_STEPS, STEP_NOTICE, is_step_run
from execution.engine.gates import approval_subject
from execution.proposal import CommandView
from execution.text._lost_text import describe_large_loss
from execution.text.invisible_chars import escape_invisible
from execution.views.titles import article_verb, command_title
from server._approvals.argument_layout import ArgumentBlock, argument_blocks, check_heading, shows_replaced_text
from server._approvals.diff import LINES_MAX, collapse_whitespace, unified_diff
from server._approvals.html_text import readable_lines
from server._approvals.lookalikes import lookalike_warnings
from server._approvals.pictures import ShownPicture, featured_among, shown_pictures
from server._approvals.stored_wording import is_claim_warning, reworded_for_people
from server._approvals.unknown_outcomes import unknown_outcome_risks
from server.agent_api.results import format_time

if TYPE_CHECKING:
    from execution.catalog import UndoOutlook
    from execution.sagas.publishing._content.inline_images import InlineImage
    from execution.views._draft_states import DraftNotice
    from server._approvals.added_steps import StepsView
    from server._approvals.search_view import SearchView

_SIDES: Final = ("live", "proposed")
_NO_CATEGORY: Final = ["Uncategorized"]
"""What WordPress reports by default for a post that was given no category."""
SHOWN_SEPARATELY: Final = frozenset(
    {
        *SIGNED_IN_ARTICLES,
        "replaces",
        "revision",
        "revised_names",
        "search",
        "unchanged",
        *REQUEST_FIELDS,
        AGENT_REASON,
        ADDED_STEPS,
        STEP_NOTICE,
    }
)
"""Fields that have a section of their own on the approval screens."""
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
        "request_digest",
        "source_ref",
        "target.expected_version",
        "target.mode",
        "target.post_id",
        "version",
    }
)
"""Fields that are specific to each version, or are Remit's own notes. They are shown but not diffed."""
FOR_MACHINES: Final = frozenset(
    {
        RENEWS_UNTIL,
        "approvals",
        "baseline.editable",
        "baseline.harmless",
        "baseline.post_id",
        "baseline.raw_hash",
        "baseline.version",
        "command_id",
        "content_bytes",
        "content_format",
        "content_ref",
        "content_sha256",
        "image.media_id",
        "pictures.sha256",
        "pictures.source",
        "pictures.use",
        "image_bytes",
        "plan_hash",
        "policy_hash",
        "policy_version",
        "proposal_hash",
        "request_digest",
        "source_ref",
        "target.expected_version",
        "target.post_id",
        "target.site",
    }
)
"""Digests and IDs, shown only with `--full`. Any field not listed here is shown by default."""
_REFERENCES: Final = frozenset({"baseline.preview", "edits", "featured_image", "image", "image_type", "target.mode"})
"""Fields that name something by Remit's own reference to it, and that pages show in another way."""
_STORED_FILE: Final = re.compile(r'"artifact://sha256/[0-9a-f]{64}"')
_NAMES: Final = {
    "title": "title",
    "edits": "changes only",
    "target.url": "URL",
    "target.url_note": "URL note",
    "redirect_to": "redirects to",
    "post_type": "type",
    "publish_at": "not before",
    "publish_at_local": "site time",
    "recipients": "notifies",
    "webhooks": "calls webhook",
    "reason": "reason",
    "excerpt": "excerpt",
    "meta_description": "meta description",
    "categories": "categories",
    "new_categories": "creates category",
    "tags": "tags",
    "new_tags": "creates tag",
    "sources": "sources",
    "featured_image": "image",
    "featured_media": "featured image",
    "image.url": "image on the site",
    "pictures.url": "picture",
    "pictures.alt": "alt text",
    "baseline.preview": "draft",
    "baseline.status": "current status",
    "difference": "stored differently",
    "removed": "removed from HTML",
    "hidden": "hidden characters",
    "customer": "customer",
    "product": "product",
    "message": "message",
    "intent": "intent",
    "place": "place",
    "object_id": "object",
    "article_id": "article",
    "application_id": "application",
    "version": "version",
    "site": "site",
    "target.mode": "action",
    "target.slug": "slug",
    "approvals": "approvals required",
}
"""Labels, in display order. Other fields follow under their own names."""
_NOT_KEPT: Final = {
    "slug": "The draft's slug was changed, but the post gets the proposed one.",
    "status": "The draft's status was changed, but the post gets the proposed one.",
    SCHEDULE: "The draft was given a future date, which is not used. Choose the time of publication in Remit.",
    "protected": "The draft's password was changed. It applies to that draft's post only.",
}
_LISTED_DIFF_CHARS_MAX: Final = 2_000
_EFFECTS: Final = {
    "COMPENSABLE": "can be compensated",
    "PIVOT": "point of no return",
    "RETRYABLE": "retried if it fails",
    "IRREVERSIBLE": "cannot be undone",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class LiveArticle:
    """The article that will be replaced: the same fields as a subject, and its content."""

    fields: Mapping[str, Any]
    content: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ArticleCard:
    """What a list shows of an article beside its title. `thumbnail` is the hash of a stored picture."""

    thumbnail: str | None = None
    description: str = ""
    categories: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestScreen:
    """One approval request of any kind. `proposed` and `live` are empty unless it has content of its own."""

    approval: Approval
    subject: dict[str, Any]
    proposed: str
    live: LiveArticle | None
    saga: SagaState
    approve_by_ms: int | None = None
    unauthorized: str | None = None
    """Why the command needs `remit reauthorize` as well as approval."""
    recent: tuple[CommandView, ...] = ()
    """The latest other calls of a custom intent's tool in this place. A reworded retry is a separate command."""
    high_risk: bool = False
    kept_drafts: tuple[str, ...] = ()
    """Notes about the drafts of earlier proposals that hold an editor's work."""
    notes: tuple[str, ...] = ()
    """What has happened since the proposal."""
    held_after: str | None = None
    """The command whose failure withdrew this one's approval. The first note then says so."""
    undeclared: tuple[str, ...] = ()
    """The arguments that the tool's schema does not declare."""
    same_values: str = ""
    """Names another request that has the same values."""
    unsigned_cautions: Mapping[str, list[str]] = field(default_factory=dict)
    """Further warnings by heading, for released programs. Remit's own are in `unsigned_risks`."""
    unsigned_risks: tuple[Risk, ...] = ()
    """The risks that follow from other commands, such as an edit that has outdated an added step."""
    kept_run_time_ms: int | None = None
    """The time that was chosen for an earlier request. An approval keeps it, unless the approver says otherwise."""
    can_be_undone: bool = False
    """Set by `with_undo_outlook`, like `undo_outlook`."""
    undo_outlook: UndoOutlook | None = None
    draft: DraftNotice | None = None
    """The state of an article's draft in WordPress, if someone has changed it."""

    @property
    def title(self) -> str:
        """One short line that says what would change."""
        return command_title(self.saga)

    @property
    def article_verb(self) -> str:
        """The words before an article's own title in `title`."""
        return article_verb(self.saga)

    @property
    def confirmation(self) -> str:
        """The four digits that the approver of a high-risk request must type. Empty at lower risk."""
        return f"{int(self.approval.content_hash, 16) % 10_000:04}" if self.high_risk else ""

    @property
    def deadline_ms(self) -> int:
        """When the request or the command's authorization expires, whichever is first."""
        return self.approve_by_ms or self.approval.expires_at_ms

    @property
    def slug(self) -> str:
        """The object's short name, which is also accepted as confirmation."""
        return self.saga.root.object_id

    @property
    def about(self) -> str:
        """Describe the object and its site."""
        root = self.saga.root
        return f"{root.object_id} v{root.object_version} on {root.site}"

    @property
    def action(self) -> str:
        """What the request does, if its kind has several actions."""
        return ""

    @property
    def makes_public(self) -> bool:
        """Whether readers get a post that was hidden. All of its text is then new to them, changed or not."""
        return False

    @property
    def draft_url(self) -> str:
        """Where the site shows the draft in its theme. It is empty unless the draft was found to be harmless."""
        if self.draft and self.draft.state in (DraftState.TRASHED, DraftState.DELETED):
            return ""
        baseline = self.subject.get("baseline") or {}
        url = str(baseline.get("preview"))
        return url if baseline.get("harmless") is True and url.startswith(("https://", "http://")) else ""

    @property
    def is_draft_editable(self) -> bool:
        """Whether a page may link to the draft in the site's editor."""
        is_editable = (self.subject.get("baseline") or {}).get("editable")
        return bool(self.draft_url) if is_editable is None else is_editable is True

    def document(self) -> dict[str, Any]:
        """Return the whole request, for `--json`."""
        return {
            "command_id": self.approval.root_id,
            "content_hash": self.approval.content_hash,
            "expires_at": format_time(self.deadline_ms),
            "subject": approval_subject(self.approval)
            if {"revision", "settings"} & self.subject.keys()
            else self.subject,
            "content": self.proposed,
            "cautions": self.cautions(),
            "risks": [risk.document() for risk in self.risks()],
            "notes": list(self.notes),
            "diff": self.diff(whole=True),
            "changes": {name: self.difference(name, whole=True) for name in self.changes()},
        }

    def facts(self, without: Collection[str] = ()) -> list[tuple[str, str]]:
        """Return a labelled row for each signed field not in `without`. Unknown fields are included too."""
        return _fact_rows(self.subject, without)

    def plain_facts(self, without: Collection[str] = ()) -> list[tuple[str, str]]:
        """Like `facts`, for a page that must not show IDs and hashes. A list's values share one row."""
        hidden = {*FOR_MACHINES, *SHOWN_SEPARATELY, *_REFERENCES, *without}
        rows: dict[str, list[str]] = {}
        for name, value in self.facts(hidden):
            rows.setdefault(name, []).append(value)
        return [(name, ", ".join(values)) for name, values in rows.items()]

    def readable_text(self) -> list[str]:
        """Return the lines of the content as text, with each stored picture named in place of its hash."""
        return readable_lines(_STORED_FILE.sub('"stored picture"', self.proposed))

    def sections(self) -> dict[str, list[tuple[str, str]]]:
        """Return the rows, by heading, of signed fields that `facts` leaves out."""
        return {}

    def diff(self, *, whole: bool) -> list[str]:
        """Return the diff of what would change."""
        return []

    def text_diff(self, *, whole: bool) -> list[str]:
        """Return the diff in its most readable form."""
        return self.diff(whole=whole)

    def risks(self) -> list[Risk]:
        """Return all its risks, labels and notes. Every way to approve starts from this list."""
        return self._advised_risks()

    def _advised_risks(self) -> list[Risk]:
        risks = list(self.unsigned_risks)
        for heading, texts in self.unsigned_cautions.items():
            risks += [Risk(RiskKind.OTHER, text, own_heading=heading) for text in texts]
        return risks

    def cautions(self) -> dict[str, list[str]]:
        """Return what the approver must not overlook, by heading."""
        return by_heading(self.risks())

    def hides_content(self, listing: Lists) -> bool:
        """Whether it has content, such as a picture, that this list cannot show."""
        return True

    def needs_individual_approval(self) -> bool:
        """Whether a terminal's list would hide something."""
        return bool(withheld_from(Lists.TERMINAL, self.risks())) or self.hides_content(Lists.TERMINAL)

    def needs_own_page(self) -> bool:
        """Whether the console's inbox would hide something. Unlike a terminal's list, it shows pictures."""
        return bool(withheld_from(Lists.INBOX, self.risks())) or self.hides_content(Lists.INBOX)

    def search(self) -> SearchView | None:
        """Return what a search engine gets, if the request writes a post."""
        return None

    def unchanged_rows(self) -> list[tuple[str, str]]:
        """If an edit makes a post public, return the fields that readers get although the edit does not write them."""
        values = self.subject.get("unchanged", {}) if self.makes_public else {}
        texts = {name: ", ".join(value) if isinstance(value, list) else value for name, value in values.items()}
        return [(field_label(name), collapse_whitespace(text)) for name, text in texts.items()]

    def card(self) -> ArticleCard:
        """Return what a list shows of the request, if it writes a post."""
        return ArticleCard()

    def added_steps(self) -> StepsView | None:
        """Return the steps that follow an article's write, if the site has any for it."""
        if ADDED_STEPS not in self.subject:
            return None
        from server._approvals.added_steps import steps_view

        return steps_view(self.subject[ADDED_STEPS], is_run=is_step_run(self.saga.root))

    def sends_for_good(self) -> bool:
        """Whether an article is followed by a step or a notification that its undo does not recall."""
        added = self.added_steps()
        return bool(self.subject.get("recipients") or self.subject.get("webhooks") or (added and added.has_final_step))

    def step_risks(self) -> dict[str, list[str]]:
        """Return the steps that are left out, lose something or may fail, by heading."""
        return by_heading(self._risks_of_steps())

    def _risks_of_steps(self) -> list[Risk]:
        added = self.added_steps()
        if added is None:
            return []
        risks = list(added.risks)
        if added.has_final_step:
            risks.append(Risk(RiskKind.FINAL_STEP, "One of its steps cannot be recalled."))
        return risks

    def added_step_names(self) -> list[str]:
        """Name those steps, for a list that has no room for their values."""
        added = self.added_steps()
        return [step.name for step in added.steps] if added else []

    def images(self) -> tuple[InlineImage, ...]:
        """Return the stored images that the content shows."""
        return ()

    def pictures(self) -> tuple[ShownPicture, ...]:
        """Return the pictures that the request adds."""
        return ()

    def links(self) -> list[str]:
        """Return where the content's links lead."""
        from execution.text._articles.reading.view import link_targets

        return link_targets(self.proposed)

    def featured_picture(self) -> ShownPicture | None:
        """Return the featured image, if the request sets one or makes one public."""
        return featured_among(self.pictures())

    def changed_pictures(self) -> list[ShownPicture]:
        """Return the pictures with a copy that the content of the live article does not have."""
        if self.live is None:
            return []
        from execution.sagas.publishing._content.picture_markup import image_sources

        added = image_sources(self.proposed).keys() - image_sources(self.live.content).keys()
        return [each for each in self.pictures() if each.sha256 and each.source in added]

    def replaced_picture(self) -> ShownPicture | None:
        """Return the featured image of the live article, if an earlier version left a copy of it."""
        if self.live is None or not self.live.fields.get("pictures"):
            return None
        return featured_among(shown_pictures(self.live.fields, "", ""))

    def changes(self) -> tuple[str, ...]:
        """Return the fields that have a diff of their own."""
        return ()

    def difference(self, name: str, *, whole: bool) -> list[str]:
        """Return the diff of one field."""
        return unified_diff(*self.live_and_proposed_text(name), _SIDES, whole=whole)

    def live_and_proposed_text(self, name: str) -> tuple[str, str]:
        """Return one field's present and proposed value as text."""
        return "", _flatten_fields(self.subject).get(name, "")

    def has_shortened_diff(self) -> bool:
        """Whether any diff is shortened by default."""
        every = [
            self.diff(whole=False),
            self.text_diff(whole=False),
            *(self.difference(name, whole=False) for name in self.changes()),
        ]
        return any(len(lines) > LINES_MAX for lines in every)


@dataclass(frozen=True, slots=True, kw_only=True)
class ApprovalScreen(RequestScreen):
    """The request of a built-in intent, and its difference from the live article."""

    @property
    def slug(self) -> str:
        """The object's short name, which is also accepted as confirmation. An article's is part of its URL."""
        return str(self.subject["target"]["slug"] or self.saga.root.object_id)

    @property
    def action(self) -> str:
        """What the request does: `undo`, `edit`, `draft`, `publish_draft` or the target's mode, if it has one."""
        if undoes(self.saga.root):
            return "undo"
        if "edits" in self.subject:
            return "publish_draft" if self.subject.get("status") == "publish" else "edit"
        return "draft" if self.subject.get("status") == "draft" else self.subject.get("target", {}).get("mode", "")

    @property
    def makes_public(self) -> bool:
        status = self.subject.get("status")
        if self.live is None or "tags" not in self.subject or status not in (None, "publish", "future"):
            return False
        if "edits" in self.subject:
            return status is not None or "visibility_change" in self.subject
        return self.action == "republish" or "visibility_change" in self.subject

    def diff(self, *, whole: bool) -> list[str]:
        """Return the diff from the live source to the proposed source."""
        return unified_diff(self.live.content if self.live else "", self.proposed, _SIDES, whole=whole)

    def text_diff(self, *, whole: bool) -> list[str]:
        """Return the diff of the readable text, or of the source if only the markup differs."""
        before, after = (
            "\n".join(readable_lines(html)) for html in (self.live.content if self.live else "", self.proposed)
        )
        return unified_diff(before, after, _SIDES, whole=whole) or self.diff(whole=whole)

    def risks(self) -> list[Risk]:
        subject = self.subject
        risks = [*self._signed_risks(), *self._advised_risks(), *self._risks_of_steps()]
        if self.draft and self.draft.is_risk:
            risks.append(Risk(RiskKind.DRAFT_STATE, self.draft.text_with_url, own_heading=self.draft.heading))
        risks += risks_of_kind(RiskKind.CLAIM, self._claim_warnings())
        risks += risks_of_kind(RiskKind.RATING, self._rating_warnings())
        if subject.get("target", {}).get("mode") == "take_over":
            risks.append(Risk(RiskKind.TAKE_OVER, subject.get("replaces", {}).get("title", self.slug)))
        for name in subject.get("revision", {}).get("changed") or ():
            risks.append(Risk(RiskKind.CORRECTED, _NOT_KEPT.get(name) or field_label(name)))
        risks += risks_of_kind(RiskKind.KEPT_DRAFT, self.kept_drafts)
        risks += risks_of_kind(RiskKind.LOST_TEXT, self._describe_lost_text())
        risks += risks_of_kind(RiskKind.REMOVAL, [*self._describe_removals(), *self._removed_structured_data()])
        for name, text in {"content": self.proposed, **_flatten_fields(subject)}.items():
            if collapse_whitespace(text) != text:
                risks.append(Risk(RiskKind.WHITESPACE, f"in {field_label(name)}"))
        if subject.get("removed"):
            risks.append(Risk(RiskKind.REMOVED_HTML, "Remit has removed some of its HTML."))
        if recipients := subject.get("recipients"):
            risks.append(Risk(RiskKind.NOTIFICATION, f"Notifies {', '.join(recipients)}. That cannot be recalled."))
        for webhook in subject.get("webhooks") or ():
            risks.append(Risk(RiskKind.NOTIFICATION, f"Calls the webhook {webhook}. That cannot be recalled."))
        return [replace(risk, text=_collapsed(risk.text)) for risk in risks]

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
        from execution.ports._site_parts import PART_NAMES
        from server._approvals.search_view import search_view

        if "meta_description" not in self.subject or self.subject.get("post_type") in PART_NAMES:
            return None
        return search_view(self.subject, self.proposed)

    def card(self) -> ArticleCard:
        subject = self.subject
        if "tags" not in subject:
            return ArticleCard()
        values = {**subject, **subject.get("unchanged", {})}
        description = values.get("meta_description") or ""
        if description and _is_dropped_field("meta_description", subject.get("difference", ())):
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
        from execution.text._articles.json_ld.claims import claim_warnings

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
        from execution.text._articles.json_ld.figures import rating_warnings

        becomes_public = self.action in ("publish_draft", "republish") or self.subject.get("visibility_change")
        if self.live is None or becomes_public:
            return rating_warnings(self.proposed)
        return rating_warnings(self.proposed, self.live.content)

    def _describe_lost_text(self) -> Iterator[str]:
        """The content is compared as readers get it, because other markup for the same text is no loss."""
        if self.live is None or undoes(self.saga.root):
            return
        texts = {name: self.live_and_proposed_text(name) for name in self.changes()}
        if self.proposed:
            before, after = ("\n".join(readable_lines(html)) for html in (self.live.content, self.proposed))
            texts = {"content": (before, after), **texts}
        for name, sides in texts.items():
            if loss := describe_large_loss(*sides):
                yield f"In the {field_label(name)}, it {loss}."

    def _removed_structured_data(self) -> list[str]:
        from execution.text._articles.json_ld.documents import removed_types

        if self.live is None or "tags" not in self.subject:
            return []
        return [f"structured data ({name})" for name in removed_types(self.live.content, self.proposed)]

    def _describe_removals(self) -> Iterator[str]:
        """Version 1 of the publishing saga leaves omitted fields as they are."""
        if self.live is None or self.saga.root.definition_version == 1 or "tags" not in self.subject:
            return
        for name, label in (("categories", "category"), ("tags", "tag")):
            if name == "categories" and self.live.fields.get(name) == _NO_CATEGORY:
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
        from execution.sagas.publishing._content.inline_images import inline_images

        return inline_images(self.proposed)

    def pictures(self) -> tuple[ShownPicture, ...]:
        """Return the featured image and the images that the content adds, from any source."""
        known = self.live.content if self.live and not self.makes_public else ""
        return shown_pictures(self.subject, self.proposed, known)

    def changes(self) -> tuple[str, ...]:
        """Return the fields, other than the content, that differ from the live article."""
        live, subject = (_flatten_fields(self.live.fields) if self.live else {}), _flatten_fields(self.subject)
        known = set(self.live.fields) & set(self.subject) if self.live else set()
        if self.live and self.live.fields.get("categories") == _NO_CATEGORY and not self.subject.get("categories"):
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
        before, after = _flatten_fields(self.live.fields if self.live else {}), _flatten_fields(self.subject)
        return before.get(name, ""), after.get(name, "")


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomApprovalScreen(RequestScreen):
    """The request of a custom intent. Values are shown as JSON, so that empty ones and their types are visible."""

    @property
    def slug(self) -> str:
        """A wrapped tool's name, or the object's ID without the hash that some keys need."""
        root = self.saga.root
        readable = re.sub(r"(^key)?--[0-9a-f]{24}$", "", root.object_id) or root.object_kind
        return wrapped_tool_name(root.command_type) or readable

    def document(self) -> dict[str, Any]:
        recent = [
            {
                "command_id": each.command_id,
                "title": each.title,
                "state": each.state,
                "at": format_time(each.created_at_ms),
            }
            for each in self.recent
        ]
        document = RequestScreen.document(self) | {"recent_calls": recent}
        if order := approval_subject(self.approval).get(MEMBER_ORDER):  # the content's hash covers it
            document["subject"] = {**document["subject"], MEMBER_ORDER: order}
        return document

    def diff(self, *, whole: bool) -> list[str]:
        """Return the diffs that checks made. They are signed, so they are never shortened here."""
        return [line for diff in self.signed_diffs() for line in diff.split("\n")]

    def _previews(self) -> list[PreviewData]:
        return [PreviewData.of(result["data"]) for result in self.subject["facts"].values()]

    def signed_diffs(self) -> list[str]:
        """Return each check's unified diff."""
        return [str(each.diff) for each in self._previews() if each.diff]

    def possible_losses(self) -> list[str]:
        """Return the checks' warnings about what the write may destroy unseen."""
        return [risk.text for risk in self._signed_risks() if risk.kind in CHECK_WARNINGS]

    def _signed_risks(self) -> list[Risk]:
        call = SignedCall(
            intent=self.saga.root.command_type,
            arguments=self.subject.get("arguments"),
            results=[result["data"] for result in self.subject["facts"].values()],
            is_undo=bool(undoes(self.saga.root)),
            undeclared=self.undeclared,
            undo=self.undo_outlook.kind if self.undo_outlook else "",
            undo_note=self.undo_outlook.note if self.undo_outlook else "",
        )
        return call_risks(call)

    def can_be_outdated(self) -> bool:
        """Whether it shows a diff that a worker can compare with the present value."""
        return bool(self.signed_diffs())

    @property
    def arguments(self) -> Mapping[str, Any]:
        """The arguments, without the envelope of a wrapped tool."""
        arguments: Mapping[str, Any] = self.subject["arguments"]
        is_wrapped = wrapped_tool_name(self.saga.root.command_type) and arguments.keys() == {"arguments"}
        return arguments["arguments"] if is_wrapped else arguments

    def pictures(self) -> tuple[ShownPicture, ...]:
        """Return the pictures among the arguments."""
        names = self.subject.get(MEDIA, {}).get("pictures", ())
        given = {name: source for name in names if (source := self.arguments.get(name))}
        for name in self.subject.get(MEDIA, {}).get("illustrated", ()):
            from execution.text._articles.copies.sources import stored_sources

            sources = stored_sources(self.arguments.get(name) or "")
            given |= {f"{name}, picture {number}": source for number, source in enumerate(sources, start=1)}
        return tuple(
            ShownPicture(source=source, url="", alt=name, sha256=source.rpartition("/")[2], use="as an argument")
            for name, source in given.items()
        )

    def html_arguments(self) -> list[str]:
        """Return the values of the arguments that are declared as HTML."""
        names = self.subject.get(MEDIA, {}).get("html", ())
        return [str(html) for name in names if (html := self.arguments.get(name))]

    def articles_read(self) -> list[str]:
        """Return the references of the HTML that checks have read."""
        return [each.article_ref for each in self._previews() if each.article_ref]

    def missing_diff_note(self) -> str:
        """See `missing_diff_note`."""
        own = [each for each in self._previews() if has_only_own_fields(each.stored())]
        is_described = any(each.context_switch_id is None for each in own) or bool(self.articles_read())
        is_harmless = all(step.get("harmless") for step in self.subject["steps"])
        if self.signed_diffs() or is_described or is_harmless or undoes(self.saga.root):
            return ""
        return missing_diff_note(self.arguments)

    def hides_content(self, listing: Lists) -> bool:
        if listing is Lists.INBOX:  # it judges the size of a call's layout
            return False
        if self.held_after or self.proposed or self.pictures():
            return True
        return sum(map(len, self.signed_diffs())) > _LISTED_DIFF_CHARS_MAX

    def removes_much_text(self) -> bool:
        """Whether a check has found that much of a text is removed."""
        return any(each.lost_text_json is not None for each in self._previews())

    def blocks(self) -> list[ArgumentBlock]:
        """Return `sections` laid out for a screen that shows only this request."""
        others = (ArgumentBlock(heading, rows) for heading, rows in self.sections().items() if heading != "Arguments")
        return [*argument_blocks(self.arguments), *others]

    def facts(self, without: Collection[str] = ()) -> list[tuple[str, str]]:
        return _fact_rows(self.subject, {*without, "arguments", "facts", "steps", "nested_sagas", MEDIA})

    def sections(self) -> dict[str, list[tuple[str, str]]]:
        found = {"Arguments": list(_exact_rows(self.subject["arguments"]))}
        for check, result in self.subject["facts"].items():
            if PreviewData.of(result["data"]).diff is not None or has_only_own_fields(result["data"]):
                continue
            result = {**result, "data": {name: each for name, each in result["data"].items() if name[:6] != "remit_"}}
            # A declared check repeats these fields in `data`, and without an ID it uses its own name.
            shown = {"id": check, **result["data"], "data": result["data"]}
            identity = {name: value for name, value in result.items() if value and value != shown.get(name)}
            found[check_heading(check)] = [*_exact_rows(identity), *_exact_rows(result["data"])]
        has_undo = self.can_be_undone or any(_is_undoable(result["data"]) for result in self.subject["facts"].values())
        steps = [{**step, "summary": _step_summary(step, self.arguments)} for step in self.subject["steps"]]
        found["Steps"] = [(step["name"], _step_text(step, has_undo=has_undo)) for step in steps]
        if note := _undo_on_request(self.subject["facts"]):
            found["Steps"] = [(step["name"], f"{step['summary']} ({step['system']}). {note}") for step in steps]
        for saga in self.subject.get("nested_sagas", ()):
            found[f"Nested saga {saga['name']}"] = _fact_rows(saga, ("name",))
        return found

    def risks(self) -> list[Risk]:
        risks = self._advised_risks()
        for risk in self._signed_risks():
            if risk.kind is RiskKind.UNKNOWN_EFFECT:  # the arguments or the steps of a single call may tell enough
                risks += risks_of_kind(risk.kind, [self.missing_diff_note()])
            else:
                risks.append(risk)
        return [*risks, *self._risks_of_history(), *argument_risks(self.subject["arguments"], self.arguments)]

    def _risks_of_history(self) -> Iterator[Risk]:
        earlier = self.saga.root.repeat_of
        never_ran = {each.command_id for each in self.recent if each.answers.executed == "no" and not each.repeat_of}
        if earlier and earlier not in never_ran:
            yield Risk(RiskKind.REPEAT, f"Every step runs again, even if it succeeded in {earlier}.")
        if self.same_values:
            yield Risk(RiskKind.SAME_VALUES, self.same_values)
        yield from unknown_outcome_risks(self.recent)


def argument_risks(signed: Mapping[str, Any], shown: Mapping[str, Any]) -> list[Risk]:
    """Return the risks of characters in a call's arguments. `shown` lacks the envelope of a wrapped tool."""
    hidden = [f"in {name}" for name, text in _exact_rows(signed) if escape_invisible(text) != text]
    return [*risks_of_kind(RiskKind.INVISIBLE, hidden), *risks_of_kind(RiskKind.LOOKALIKE, lookalike_warnings(shown))]


def by_heading(risks: Iterable[Risk]) -> dict[str, list[str]]:
    """Return the texts of the risks that have a heading. That of a plan's call starts with its position."""
    grouped: dict[str, list[str]] = {}
    for risk in risks:
        if risk.heading:
            text = risk.text if risk.call is None else f"Call {risk.call}: {risk.text}"
            grouped.setdefault(risk.heading, []).append(text)
    return grouped


def _collapsed(text: str) -> str:
    """Collapse long runs of whitespace. A text without any keeps the parts that it was joined from."""
    collapsed = collapse_whitespace(text)
    return text if collapsed == text else collapsed


def missing_diff_note(arguments: Mapping[str, Any]) -> str:
    """For a call without a diff, say that its effect is unknown. A name does not tell whether a tool destroys data."""
    if shows_replaced_text(arguments):
        return ""
    return "Remit cannot show what this replaces or deletes, if anything, and does not check for other people's edits."


def _is_undoable(data: Mapping[str, Any]) -> bool:
    return PreviewData.of(data).outlook.get("kind") == Reversibility.UNDOABLE


def _undo_on_request(results: Mapping[str, Any]) -> str:
    """Return the note of a call that counts as final, if its earlier values can still be put back."""
    notes = (PreviewData.of(each["data"]).outlook.get("note", "") for each in results.values())
    return next(filter(is_on_request, notes), "")


def _exact_rows(values: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for name, value in values.items():
        listed = value if isinstance(value, list) else ()
        for label, each in ({f"{name}[{index}]": item for index, item in enumerate(listed)} or {name: value}).items():
            yield label, collapse_whitespace(json.dumps(each, ensure_ascii=False))


def _step_summary(step: Mapping[str, Any], arguments: Mapping[str, Any]) -> str:
    """Return what the step does, with its item if it is part of a loop."""
    if "item" not in step:
        return _filled_in(step["summary"], arguments)
    name, index = step["item"]["argument"], step["item"]["index"]
    items = arguments.get(name)
    if not items:  # the arguments were erased
        return f"{_filled_in(step['summary'], arguments)} for {name}[{index}]"
    shown = collapse_whitespace(json.dumps(items[index], ensure_ascii=False))
    return f"{_filled_in(step['summary'], arguments, items[index])} for {name}[{index}] = {shown}"


def _filled_in(summary: str, arguments: Mapping[str, Any], item: object = None) -> str:
    """The signed summary of a declared step is a template. It is filled in only for display."""
    if "${" not in summary:
        return summary
    from server.intents.declared._previews.summaries import fill_in_summary  # only homes with such steps load this

    return fill_in_summary(summary, arguments, item)


def _step_text(step: Mapping[str, Any], *, has_undo: bool) -> str:
    effect = "can be undone on request" if has_undo and step["effect"] == "PIVOT" else _EFFECTS[step["effect"]]
    if step.get("harmless"):
        effect = "harmless if it is repeated or stays"
    notes = [step["system"], effect, *([] if step["verified"] else ["cannot be verified"])]
    if step.get("may_be_skipped"):
        notes.append("may be skipped, if its condition is false by then")
    known = ("name", "summary", "system", "effect", "verified", "harmless", "item", "may_be_skipped")
    notes += [f"{name}: {text}" for name, text in _fact_rows(dict(step), known)]
    return f"{step['summary']} ({'; '.join(notes)})"


def _same_term(first: str, second: str) -> bool:
    """WordPress ignores case in names, and `Care` may be short for `Tulips > Care`."""
    paths = (reversed(term.casefold().split(">")) for term in (first, second))
    return all(ours.strip() == theirs.strip() for ours, theirs in zip(*paths, strict=False))


def _flatten_fields(fields: Mapping[str, Any]) -> dict[str, str]:
    """Flatten the fields to text, with paths such as `target.url`."""
    found: dict[str, str] = {}
    for name, value in fields.items():
        inner = {f"{name}.{key}": each for key, each in value.items()} if isinstance(value, dict) else {name: value}
        found |= {path: _field_value_as_text(each) for path, each in inner.items()}
    return found


def _first_path_segment(path: str) -> str:
    return path.partition(".")[0]


def _field_value_as_text(value: Any) -> str:
    if isinstance(value, str):
        return value
    return json.dumps(value, indent=1, ensure_ascii=False) if value not in (None, [], {}) else ""


def _fact_rows(subject: dict[str, Any], without: Collection[str]) -> list[tuple[str, str]]:
    """Return one row per leaf, skipping empty fields."""
    given = ((name, value) for name, value in subject.items() if value not in (None, "", [], {}))
    rows = [
        leaf
        for name, value in given
        for leaf in _leaf_values(name, value)
        if leaf[0] not in without and name not in without
        if leaf != ("difference", "meta_description") or not subject.get("meta_description")  # its own row says so
    ]
    # An edit of the slug signs it twice: as the new value, and as part of the target.
    rows = [(path, text) for path, text in rows if path != "slug" or ("target.slug", text) not in rows]
    first = {name: place for place, name in enumerate(_NAMES)}
    rows.sort(key=lambda row: first.get(row[0], len(first)))
    lost = subject.get("difference") or ()
    return [
        (field_label(path) + (" (not stored by the site)" * _is_dropped_field(path, lost)), collapse_whitespace(text))
        for path, text in rows
    ]


def _is_dropped_field(path: str, lost: Any) -> bool:
    """Whether the field is dropped because core WordPress cannot store it."""
    return path == "meta_description" and path in lost


def field_label(path: str) -> str:
    """Return a field's label."""
    return _NAMES.get(path, path.removeprefix("fields.").removeprefix("settings.").replace("_", " "))


def _leaf_values(path: str, value: Any) -> Iterator[tuple[str, str]]:
    """Depth is bounded where proposals are read (`capabilities.strict_json`)."""
    match value:
        case None:
            return
        case dict() if value:
            for name, inner in value.items():
                yield from _leaf_values(f"{path}.{name}", inner)
        case list() if value:
            for inner in value:
                yield from _leaf_values(path, inner)
        case str() if value:
            yield path, value
        case _:
            yield path, json.dumps(value)
