"""The kinds of risk that a change can have, and what each means for pages, lists and approval rules.

Every way to approve reads these declarations, so none has a list of its own. The texts belong to the single risks.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, Flag, IntEnum, StrEnum, auto
from typing import Final, Self


class Gravity(IntEnum):
    """How serious a risk is, the worst first. The last two are no warnings."""

    LOSS = auto()
    IRREVERSIBLE = auto()
    DESTRUCTIVE = auto()
    UNUSUAL = auto()
    UNKNOWN = auto()
    LABEL = auto()
    """It follows from the tool or from what was asked for."""
    NOTE = auto()

    @property
    def is_grave(self) -> bool:
        """Whether it is a loss, or harm beyond what was asked for."""
        return self <= Gravity.DESTRUCTIVE

    @property
    def is_warning(self) -> bool:
        return self < Gravity.LABEL


class Lists(Flag):
    """The lists in which several changes are approved at once. `TERMINAL` is that of `remit approve --many`."""

    NONE = 0
    INBOX = 1
    TERMINAL = 2
    ALL = INBOX | TERMINAL


class ByRule(Enum):
    """What a rule does about a risk that is no `Refusal`."""

    APPROVES = auto()
    """The risk does not keep a rule from approving."""
    DECIDED_APART = auto()
    """No rule covers changes that can have it, or the rule's terms and the journal decide, as for a repeat."""


@dataclass(frozen=True, slots=True)
class Refusal:
    """No rule approves. `reason` completes "because …", and has no content, because agents read it."""

    reason: str


_LOSS, _IRREVERSIBLE, _DESTRUCTIVE, _UNUSUAL, _UNKNOWN, _LABEL, _NOTE = Gravity
_APPROVES, _APART = ByRule
_NONE: Final = Lists.NONE
_ALL: Final = Lists.ALL

_DESTROYS: Final = Refusal("the write may destroy something that Remit cannot show or save")
_STALE: Final = Refusal("a value may have changed since the agent read it")
_CUT: Final = Refusal("the write ends a text where a read cuts it")
_MASKED: Final = Refusal("the arguments have a mask or a cut text that Remit cannot compare")
_UNDECLARED: Final = Refusal("the call has an argument that the tool does not declare")
_UNREAD: Final = Refusal("Remit could not read what the call replaces or deletes")
_ALTERED: Final = Refusal("the server seems to mask or shorten a value that the call replaces, so there is no undo")
_FINAL: Final = Refusal("the change cannot be undone")
_PROVISIONAL: Final = Refusal("the preview is provisional")
_HARMS: Final = Refusal("the change may do harm that an undo does not repair, such as by granting access")
_UNLISTED_RECIPIENT: Final = Refusal("a recipient is not on the operator's list")
_EDITED: Final = Refusal("an editor has changed the draft")
_PUBLISHED: Final = Refusal("someone has published the draft")
_DROPPED: Final = Refusal("the site drops or changes part of the draft")
_SEARCH: Final = Refusal("the draft has a risk for search engines")

LOSS_HEADING: Final = "May be lost for good"
WARNING_HEADING: Final = "Check before approving"


class RiskKind(StrEnum):
    """A kind of risk. Its code is in JSON output, and previews store some codes, so none may change.

    Attributes:
        gravity: How serious it is in a single change. See also `gravity_in_plan`.
        offered_in: The lists that may offer the change. They then name the risk.
        by_rule: What an approval rule does.
        heading: Introduces the texts, and is their key among the `cautions`. Without one, each text stands alone.
    """

    gravity: Gravity
    offered_in: Lists
    by_rule: ByRule | Refusal
    heading: str

    def __new__(cls, code: str, gravity: Gravity, offered_in: Lists, by_rule: ByRule | Refusal, heading: str) -> Self:
        kind = str.__new__(cls, code)
        kind._value_ = code
        kind.gravity = gravity
        kind.offered_in = offered_in
        kind.by_rule = by_rule
        kind.heading = heading
        return kind

    # The warnings of a call's checks
    STALE_HELD = "stale_held", _LOSS, _NONE, _STALE, LOSS_HEADING
    STALE_ALLOWED = "stale_allowed", _LOSS, _NONE, _APPROVES, LOSS_HEADING  # only previews up to 0.13.0 have it
    STALE_NOTE = "stale_note", _NOTE, _ALL, _APPROVES, ""  # the call replaces nothing of what has changed
    POSSIBLE_LOSS = "possible_loss", _LOSS, _NONE, _DESTROYS, LOSS_HEADING
    WARNING = "warning", _UNUSUAL, _NONE, _DESTROYS, WARNING_HEADING
    DOUBT = "doubt", _UNUSUAL, _NONE, _APPROVES, WARNING_HEADING  # every call on such an object has it
    PLACEHOLDER = "placeholder", _LOSS, _NONE, _MASKED, LOSS_HEADING
    UNDO_DOUBT = "undo_doubt", _UNUSUAL, _ALL, _APART, ""
    UNDECLARED = "undeclared", _UNUSUAL, _NONE, _UNDECLARED, "Arguments that this tool does not have"
    EDIT_NOTICE = "edit_notice", _UNUSUAL, _NONE, _APART, WARNING_HEADING  # of an intent that previews itself in a plan

    # What a connector's preview can find, besides a general warning or a possible loss
    BROKEN_VALUE = "broken_value", _DESTRUCTIVE, _NONE, _DESTROYS, WARNING_HEADING
    LEFT_OUT_VALUE = "left_out_value", _UNUSUAL, _NONE, _DESTROYS, WARNING_HEADING  # the agent has not seen it
    UNLISTED_CHANGES = "unlisted_changes", _UNUSUAL, _NONE, _DESTROYS, WARNING_HEADING
    SAMPLE_ONLY = "sample_only", _UNUSUAL, _NONE, _DESTROYS, WARNING_HEADING
    UNNOTICED_EDITS = "unnoticed_edits", _UNUSUAL, _NONE, _DESTROYS, WARNING_HEADING
    MAY_FAIL = "may_fail", _UNUSUAL, _NONE, _DESTROYS, WARNING_HEADING
    UNDO_MAY_FAIL = "undo_may_fail", _UNUSUAL, _NONE, _DESTROYS, WARNING_HEADING
    NOT_ATOMIC = "not_atomic", _UNUSUAL, _NONE, _DESTROYS, WARNING_HEADING
    RAN_BEFORE = "ran_before", _UNUSUAL, _NONE, _DESTROYS, WARNING_HEADING
    LATER_FAILURE = "later_failure", _UNUSUAL, _ALL, _APPROVES, ""  # it works, but can make another write fail
    UNGUARDED = "unguarded", _LABEL, _ALL, _APPROVES, ""  # nothing notices another person's edit
    UNLISTED_RECIPIENT = "unlisted_recipient", _UNUSUAL, _NONE, _UNLISTED_RECIPIENT, ""
    DETAIL = "detail", _NOTE, _ALL, _APPROVES, ""  # a note that asks nothing of the approver, so lists fold it

    # A call's list of changes
    IRREVERSIBLE = "irreversible", _IRREVERSIBLE, _ALL, _FINAL, ""  # a connector has found that for this call
    DECLARED_FINAL = "declared_final", _IRREVERSIBLE, _ALL, _APPROVES, ""  # an intent says it of its own calls
    CAUTION = "caution", _DESTRUCTIVE, _ALL, _APPROVES, ""  # any caution whose preview stores no kind
    BLIND = "blind", _DESTRUCTIVE, _ALL, _UNREAD, ""
    ALTERED_READ = "altered_read", _DESTRUCTIVE, _ALL, _ALTERED, ""
    LASTING_HARM = "lasting_harm", _DESTRUCTIVE, _ALL, _HARMS, ""
    LOST_VALUE = "lost_value", _DESTRUCTIVE, _NONE, _APPROVES, ""
    CUT_OFF = "cut_off", _UNUSUAL, _ALL, _CUT, ""
    EXCEPTION = "exception", _UNUSUAL, _ALL, _APPROVES, ""
    PROVISIONAL = "provisional", _LABEL, _ALL, _PROVISIONAL, ""
    DELETION = "deletion", _LABEL, _ALL, _APPROVES, ""
    UNKNOWN_EFFECT = "unknown_effect", _LABEL, _ALL, _APPROVES, ""
    NO_UNDO = "no_undo", _LABEL, _ALL, _APPROVES, ""
    UNDO_ON_REQUEST = "undo_on_request", _LABEL, _ALL, _APPROVES, ""
    HARMLESS_STAYS = "harmless_stays", _LABEL, _ALL, _APPROVES, ""  # no undo removes it, but a plan can still roll back
    LIMITED_UNDO = "limited_undo", _LABEL, _ALL, _APPROVES, ""
    SUMMARY = "summary", _NOTE, _ALL, _APPROVES, ""
    NOTE = "note", _NOTE, _ALL, _APPROVES, ""  # such as a trigger that also runs

    # A call's arguments and history
    INVISIBLE = "invisible", _UNUSUAL, _NONE, _APPROVES, "Invisible characters"
    LOOKALIKE = "lookalike", _UNUSUAL, _NONE, _APPROVES, "Letters that only look Latin"
    REPEAT = "repeat", _UNUSUAL, _NONE, _APART, "Deliberate repeat"
    SAME_VALUES = "same_values", _UNUSUAL, _NONE, _APART, "Same values as another request"
    EARLIER_UNKNOWN = "earlier_unknown", _UNUSUAL, _NONE, _APART, "Earlier calls with an unknown outcome"
    SERVER_RESTARTED = "server_restarted", _UNUSUAL, _ALL, _APPROVES, "May now act on another object"

    # Plans
    UNSEEN_RESULT = "unseen_result", _UNKNOWN, _NONE, _APART, "Values that you cannot see"
    PIVOT = "pivot", _LABEL, _NONE, _APART, "Point of no return"

    # Articles
    MAYBE_SENT = "maybe_sent", _DESTRUCTIVE, _NONE, _APART, "May have been sent already"
    VISIBILITY_CHANGE = "visibility_change", _DESTRUCTIVE, _NONE, _PUBLISHED, "Changes who can read this post"
    VISIBILITY = "visibility", _UNUSUAL, _NONE, _APPROVES, "Visibility"
    SITE_DROPS = "site_drops", _DESTRUCTIVE, _NONE, _DROPPED, "The site drops or changes this content"
    SITE_ADDS = "site_adds", _NOTE, _ALL, _APPROVES, "The site adds this content"  # many plugins add to every post
    SEARCH = "search", _UNUSUAL, _NONE, _SEARCH, "Affects search results"
    SEARCH_IGNORED = "search_ignored", _UNUSUAL, _NONE, _APPROVES, "Search fields that this site ignores"
    CONTENT = "content", _UNUSUAL, _NONE, _APPROVES, "Content warnings"
    SITE_WARNING = "site_warning", _UNUSUAL, _NONE, _APPROVES, "Found on the site"
    STAYS = "stays", _UNUSUAL, _NONE, _APART, "The undo cannot recall this"
    TEXT_NOTE = "text_note", _UNUSUAL, _ALL, _APPROVES, "May not read as written"
    PICTURE_NOTE = "picture_note", _UNUSUAL, _NONE, _APPROVES, "A picture gives away a location"
    CLAIM = "claim", _UNUSUAL, _NONE, _APPROVES, "Claims that readers do not see"
    RATING = "rating", _UNUSUAL, _NONE, _APPROVES, "New or higher rating"
    TAKE_OVER = "take_over", _DESTRUCTIVE, _NONE, _APART, "Overwrites content that Remit did not create"
    CORRECTED = "corrected", _NOTE, _NONE, _EDITED, "Includes an editor's changes to the draft"
    NOT_APPLIED = "not_applied", _UNUSUAL, _NONE, _APART, "Saved in the draft, but not applied to the article"
    KEPT_DRAFT = "kept_draft", _UNUSUAL, _NONE, _APPROVES, "May lack an editor's changes to an earlier draft"
    DRAFT_STATE = (
        "draft_state",
        _DESTRUCTIVE,
        _NONE,
        _APART,
        "The draft's state has changed",
    )  # see `own_heading`
    REVERTED = "reverted", _DESTRUCTIVE, _NONE, _APPROVES, "Reverts or drops a person's correction"
    OUTDATED_DATA = "outdated_data", _UNUSUAL, _NONE, _APART, "The structured data lacks the editor's changes"
    LOST_TEXT = "lost_text", _DESTRUCTIVE, _NONE, _APART, "Removes much of a text"
    REMOVAL = "removal", _UNUSUAL, _NONE, _APART, "Removed from the live article"
    WHITESPACE = (
        "whitespace",
        _UNUSUAL,
        _NONE,
        _APPROVES,
        "Long runs of whitespace (collapsed here, published as they are)",
    )
    REMOVED_HTML = "removed_html", _LABEL, _NONE, _APPROVES, ""
    NOTIFICATION = "notification", _LABEL, _ALL, _APART, ""

    # Added steps
    STEP_PROBLEM = "step_problem", _UNUSUAL, _NONE, _APART, "Steps that may not deliver everything"
    FINAL_STEP = "final_step", _LABEL, _NONE, _APART, ""
    OUTDATED_STEP = "outdated_step", _DESTRUCTIVE, _NONE, _APART, "Sends an outdated version of the article"
    WAITING_STEP = "waiting_step", _UNUSUAL, _NONE, _APART, "Unfinished steps have the old version"
    OUTDATED_RUN = "outdated_run", _UNUSUAL, _NONE, _APART, "The article has changed since this was requested"
    COPIES_STAY = "copies_stay", _UNUSUAL, _NONE, _APART, "Copies elsewhere stay"

    OTHER = "other", _UNUSUAL, _NONE, _APART, WARNING_HEADING

    @property
    def gravity_in_plan(self) -> Gravity:
        """How serious it is in one of a plan's calls, or in an added step."""
        return _GRAVITY_IN_PLAN.get(self, self.gravity)


_GRAVITY_IN_PLAN: Final = {
    RiskKind.DELETION: Gravity.DESTRUCTIVE,
    RiskKind.UNKNOWN_EFFECT: Gravity.UNKNOWN,
    RiskKind.UNGUARDED: Gravity.UNKNOWN,
    RiskKind.NO_UNDO: Gravity.IRREVERSIBLE,
}
"""The title of a single call says what it does, but in a plan it is one of many. Without an undo, it ends rollback."""

OF_PREVIEW_WARNINGS: Final = frozenset(kind for kind in RiskKind if kind.by_rule is _DESTROYS)
"""The kinds whose texts form the warning of a preview."""
OF_FINDINGS: Final = OF_PREVIEW_WARNINGS | {
    RiskKind.LATER_FAILURE,
    RiskKind.UNGUARDED,
    RiskKind.UNLISTED_RECIPIENT,
    RiskKind.DETAIL,
}
"""The kinds that a connector can give to a finding."""

MUST_BE_SEEN: Final = frozenset({RiskKind.UNLISTED_RECIPIENT})
"""The approval of a plan or an article covers these only if its page showed them, although they lose nothing."""

NOT_IN_STEPS: Final = frozenset({RiskKind.DOUBT, RiskKind.DECLARED_FINAL, RiskKind.UNDECLARED})
"""These follow from the tool and the templates that an operator has chosen, so every article would have them."""
OF_REPLACED_VALUES: Final = frozenset(
    {RiskKind.LOST_VALUE, RiskKind.CAUTION, RiskKind.ALTERED_READ, RiskKind.EXCEPTION}
)
"""A step does not have these if it replaces only what steps have written, as in a file for the latest article."""

SIGNED_IN_ARTICLES: Final = {
    "earlier_copies": RiskKind.MAYBE_SENT,
    "visibility_change": RiskKind.VISIBILITY_CHANGE,
    "visibility": RiskKind.VISIBILITY,
    "losses": RiskKind.SITE_DROPS,
    "additions": RiskKind.SITE_ADDS,
    "search_risks": RiskKind.SEARCH,
    "warnings": RiskKind.CONTENT,
    "site_warnings": RiskKind.SITE_WARNING,
    "stays": RiskKind.STAYS,
    "hidden": RiskKind.INVISIBLE,
    "text_notes": RiskKind.TEXT_NOTE,
    "picture_notes": RiskKind.PICTURE_NOTE,
}
"""The fields of an article's approval subject that list the texts of a risk."""


@dataclass(frozen=True, slots=True)
class Risk:
    """One risk of a change.

    call: in a plan, the position of the call that has it. own_heading: replaces that of its kind.
    is_of_step: an article's added step has it. Like a plan's call, a step is not what the title describes.
    count, unit: how many objects it concerns if that is known, and their singular noun.
    """

    kind: RiskKind
    text: str
    call: int | None = None
    own_heading: str = ""
    is_of_step: bool = False
    count: int = 0
    unit: str = ""

    @property
    def heading(self) -> str:
        return self.own_heading or self.kind.heading

    @property
    def gravity(self) -> Gravity:
        if self.call is not None or self.is_of_step:
            return self.kind.gravity_in_plan
        return self.kind.gravity

    @property
    def sentence(self) -> str:
        """The text, for a place that shows no headings."""
        return f"{self.heading}: {self.text}" if self.heading else self.text

    def document(self) -> dict[str, str | int | None]:
        """Return it as JSON data."""
        return {"kind": self.kind.value, "gravity": self.gravity.name.lower(), "text": self.sentence, "call": self.call}


def risks_of_kind(kind: RiskKind, texts: Iterable[str | None]) -> list[Risk]:
    """Return a risk for each text that is not empty."""
    return [Risk(kind, text) for text in texts if text]


def withheld_from(listing: Lists, risks: Iterable[Risk]) -> list[Risk]:
    """Return the risks because of which this list must not offer the change."""
    return [risk for risk in risks if listing not in risk.kind.offered_in]


def refusal_by_rules(kinds: Iterable[RiskKind]) -> str | None:
    """Return why no rule may approve a change with such risks, or None."""
    for kind in kinds:
        if isinstance(kind.by_rule, Refusal):
            return kind.by_rule.reason
    return None
