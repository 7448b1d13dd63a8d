"""What every approval request shows. Articles, calls and plans each extend it with a screen of their own."""

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from execution.articles.text.reading.html_text import readable_lines
from execution.core.calls.choices import Choice
from execution.core.calls.risk_kinds import Lists, Risk, RiskKind
from execution.core.command import Approval, SagaState
from execution.core.draft_state import DraftState
from execution.core.follow_up import ADDED_STEPS
from execution.core.root_kinds import Kind
from execution.engine.gates import approval_subject
from execution.proposal import CommandView
from execution.views.titles import article_verb, command_title
from server.gateway.results import format_time
from server.operations.approvals.diff import LINES_MAX, collapse_whitespace, unified_diff
from server.operations.approvals.fields import FOR_MACHINES, SHOWN_SEPARATELY, fact_rows, field_label, flatten_fields
from server.operations.approvals.pictures import ShownPicture, featured_among, shown_pictures

if TYPE_CHECKING:
    from execution.articles.publishing.content.inline_images import InlineImage
    from execution.articles.status.draft_states import DraftNotice
    from execution.catalog import UndoOutlook
    from server.operations.approvals.added_steps import StepsView
    from server.operations.approvals.search_view import SearchView

DIFF_SIDES: Final = ("live", "proposed")
_REFERENCES: Final = frozenset({"baseline.preview", "edits", "featured_image", "image", "image_type", "target.mode"})
"""Fields that name something by Remit's own reference to it, and that pages show in another way."""
_STORED_FILE: Final = re.compile(r'"artifact://sha256/[0-9a-f]{64}"')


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
    repeated_steps: tuple[str, ...] = ()
    """If it repeats a command that was stopped, its steps that were done in that command or may have been."""
    with_other_keys: frozenset[str] = frozenset()
    """The IDs of the `recent` calls of unknown outcome that have another business key, so this one is no retry."""
    high_risk: bool = False
    kept_drafts: tuple[str, ...] = ()
    """Notes about the drafts of earlier proposals that hold an editor's work."""
    notes: tuple[str, ...] = ()
    """What has happened since the proposal."""
    held_after: str | None = None
    """The command whose failure withdrew this one's approval. The first note then says so."""
    undeclared: tuple[str, ...] = ()
    step_conditions: Mapping[str, str] = field(default_factory=dict)
    """The arguments that the tool's schema does not declare."""
    same_values: str = ""
    """Names another request that has the same values."""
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
    def writes_post(self) -> bool:
        """Whether the request publishes or edits one post."""
        return False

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
        return fact_rows(self.subject, without)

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
        return list(self.unsigned_risks)

    def cautions(self) -> dict[str, list[str]]:
        """Return what the approver must not overlook, by heading."""
        return by_heading(self.risks())

    def hides_content(self, listing: Lists) -> bool:
        """Whether it has content, such as a picture, that this list cannot show."""
        return True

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

    def choices(self) -> list[Choice]:
        """Return what triggers change during an undo, which the approver keeps or has put back."""
        return []

    def added_steps(self) -> StepsView | None:
        """Return the steps that follow an article's write, if the site has any for it."""
        if ADDED_STEPS not in self.subject:
            return None
        from server.operations.approvals.added_steps import steps_view

        return steps_view(self.subject[ADDED_STEPS], is_run=self.saga.kind is Kind.STEP_RUN)

    def sends_for_good(self) -> bool:
        """Whether an article is followed by a step or a notification that its undo does not recall."""
        added = self.added_steps()
        return bool(self.subject.get("recipients") or self.subject.get("webhooks") or (added and added.has_final_step))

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
        from execution.articles.text.reading.view import link_targets

        return link_targets(self.proposed)

    def featured_picture(self) -> ShownPicture | None:
        """Return the featured image, if the request sets one or makes one public."""
        return featured_among(self.pictures())

    def changed_pictures(self) -> list[ShownPicture]:
        """Return the pictures with a copy that the content of the live article does not have."""
        if self.live is None:
            return []
        from execution.articles.publishing.content.picture_markup import image_sources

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
        return unified_diff(*self.live_and_proposed_text(name), DIFF_SIDES, whole=whole)

    def live_and_proposed_text(self, name: str) -> tuple[str, str]:
        """Return one field's present and proposed value as text."""
        return "", flatten_fields(self.subject).get(name, "")

    def has_shortened_diff(self) -> bool:
        """Whether any diff is shortened by default."""
        every = [
            self.diff(whole=False),
            self.text_diff(whole=False),
            *(self.difference(name, whole=False) for name in self.changes()),
        ]
        return any(len(lines) > LINES_MAX for lines in every)


def by_heading(risks: Iterable[Risk]) -> dict[str, list[str]]:
    """Return the texts of the risks that have a heading. That of a plan's call starts with its position."""
    grouped: dict[str, list[str]] = {}
    for risk in risks:
        if risk.heading:
            text = risk.text if risk.call is None else f"Call {risk.call}: {risk.text}"
            grouped.setdefault(risk.heading, []).append(text)
    return grouped
