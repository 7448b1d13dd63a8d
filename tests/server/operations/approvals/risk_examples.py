"""An example of each kind of risk, as the values that a preview signs or that the journal adds to a screen."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from execution.articles.status.draft_states import DraftNotice
from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.findings import Finding, findings_to_json
from execution.core.calls.refusals import MASKS
from execution.core.calls.risk_kinds import OF_FINDINGS, Risk, RiskKind
from execution.core.calls.shown_values import LIMITED, ON_REQUEST
from execution.core.draft_state import DraftState
from server.operations.approvals.request import LiveArticle

ALONE, IN_PLAN, UNDO, UNDO_IN_PLAN = FORMS = ("alone", "in a plan", "undo", "undo in a plan")
PROPOSED = (ALONE, IN_PLAN)
SAID = "Quince jam is at stake"


@dataclass(frozen=True, kw_only=True)
class Example:
    """`says` is what an entrance shows of it, and `says_in` what the named entrances show instead.

    screen: fields of the approval screen. In a plan, `unsigned_risks` belong to the plan as a whole.
    """

    says: str = SAID
    says_in: Mapping[str, str] = field(default_factory=dict)
    screen: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class CallExample(Example):
    """result: the data of its check. outlook: that of its undo. in_plan, root: fields of its call and its row."""

    forms: tuple[str, ...] = FORMS
    result: Mapping[str, Any] = field(default_factory=lambda: checked())
    arguments: Mapping[str, Any] = field(default_factory=dict)
    outlook: tuple[str, str] = ("undoable", "")
    undeclared: tuple[str, ...] = ()
    notices: tuple[str, ...] = ()
    in_plan: Mapping[str, Any] = field(default_factory=dict)
    root: Mapping[str, Any] = field(default_factory=dict)
    follows_unknown_outcome: bool = False


@dataclass(frozen=True, kw_only=True)
class ArticleExample(Example):
    """subject: further signed fields. live: builds the article that it replaces from its own subject."""

    subject: Mapping[str, Any] = field(default_factory=dict)
    live: Callable[[Mapping[str, Any]], LiveArticle] | None = None


def checked(change=None, listed=None, **preview):
    """Return the result of a check that shows one edited row."""
    row = Change(**{"kind": "row", "name": "jam 1", "action": ChangeAction.CHANGE, **(change or {})})
    changes = ChangeList((row,), target="the shop", **(listed or {})).to_json()
    return PreviewData(changes_json=changes, diff="--- current\n+++ proposed\n@@ -1 +1 @@\n-a\n+b", **preview).stored()


def call(change=None, listed=None, **preview):
    return CallExample(result=checked(change, listed, **preview))


def found(kind):
    finding = Finding(kind, SAID)
    return call(warning=SAID if finding.is_warning else None, findings_json=findings_to_json([finding]))


def signed(name):
    return ArticleExample(subject={name: [SAID]})


def from_journal(kind):
    return ArticleExample(screen={"unsigned_risks": (Risk(kind, SAID),)})


def with_step(**fields):
    step = {"name": "toot", "intent": "toot", "place": "default", "occasions": [], "arguments": {}, "reads": []}
    step |= {"is_harmless": True, "summary": "Post it", "sends": {}, "definition": 1, "policy_hash": "", **fields}
    return {"added_steps": {"occasion": "publication", "article": {"url": "u"}, "steps": [step]}}


def with_data(document):
    return {"proposed": f'<p>Boil the plums.</p><script type="application/ld+json">{document}</script>'}


_PRIVATE = DraftNotice(
    state=DraftState.PRIVATE, label="private", heading="Private", text=SAID, url="", is_risk=True, blocks_approval=False
)
_RATED = '{"@type": "Product", "name": "Jam", "aggregateRating": {"ratingValue": 4.9, "ratingCount": 812}}'
_QUESTION = '{"@type": "Question", "name": "Does it cure colds?", "acceptedAnswer": {"text": "It cures all colds."}}'
_LONG = "".join(f"<p>Paragraph {number} is about plums, pears and quinces.</p>\n" for number in range(60))

EXAMPLES = {
    **{kind: found(kind) for kind in OF_FINDINGS - {RiskKind.WARNING, RiskKind.POSSIBLE_LOSS}},
    RiskKind.STALE_HELD: call(stale_warning=SAID, is_held_as_stale=True),
    RiskKind.STALE_ALLOWED: call(stale_warning=SAID),
    RiskKind.STALE_NOTE: call(stale_note=SAID),
    RiskKind.POSSIBLE_LOSS: call(warning=SAID, warning_kind="loss"),
    RiskKind.WARNING: call(warning=SAID, warning_kind="caution"),
    RiskKind.DOUBT: call(doubt=SAID),
    RiskKind.PLACEHOLDER: CallExample(
        forms=PROPOSED, result={}, arguments={"password": MASKS[0]}, says="stands for a secret"
    ),
    RiskKind.UNDO_DOUBT: CallExample(forms=(UNDO, UNDO_IN_PLAN), result=checked(others={"warning": SAID})),
    RiskKind.UNDECLARED: CallExample(forms=PROPOSED, undeclared=("dry_run",), says="does not declare the argument"),
    RiskKind.EDIT_NOTICE: CallExample(forms=(IN_PLAN, UNDO_IN_PLAN), notices=(SAID,)),
    RiskKind.IRREVERSIBLE: call({"irreversible": SAID}, facts_json="{}"),
    RiskKind.DECLARED_FINAL: call({"irreversible": SAID}),
    RiskKind.CAUTION: call({"caution": SAID}),
    RiskKind.BLIND: call({"caution": SAID}, caution_kind="blind"),
    RiskKind.ALTERED_READ: CallExample(result=checked(caution_kind="altered_read"), says="may not have read all"),
    RiskKind.LASTING_HARM: call({"caution": SAID}, caution_kind="lasting_harm"),
    RiskKind.LOST_VALUE: call(lost_text_json=f'[["", "{SAID}"]]'),
    RiskKind.CUT_OFF: CallExample(result=checked(is_cut_off=True), says="where a read cuts it"),
    RiskKind.EXCEPTION: call(listed={"summary": (f"Exception: {SAID}",)}),
    RiskKind.PROVISIONAL: CallExample(
        forms=(ALONE, UNDO), result=checked(is_unseen=True, facts_json="{}"), says="is provisional"
    ),
    RiskKind.DELETION: CallExample(
        result=checked({"action": ChangeAction.DELETE}), says="1 row deleted", says_in={"many": "Deletes 1 row"}
    ),
    RiskKind.UNKNOWN_EFFECT: CallExample(forms=PROPOSED, result={}, says="Remit cannot show"),
    RiskKind.NO_UNDO: CallExample(forms=PROPOSED, outlook=("final", SAID)),
    RiskKind.UNDO_ON_REQUEST: CallExample(forms=PROPOSED, outlook=("final", f"{ON_REQUEST} {SAID}")),
    RiskKind.HARMLESS_STAYS: CallExample(forms=PROPOSED, outlook=("stays", SAID)),
    RiskKind.LIMITED_UNDO: CallExample(forms=PROPOSED, outlook=("undoable", f"{LIMITED} {SAID}")),
    RiskKind.SUMMARY: call(listed={"summary": (SAID,)}),
    RiskKind.NOTE: call(listed={"notes": (SAID,)}),
    RiskKind.INVISIBLE: CallExample(arguments={"path": "a\u200bb"}, says="Invisible characters"),
    RiskKind.LOOKALIKE: CallExample(arguments={"path": "p\u0430ypal"}, says="CYRILLIC SMALL LETTER A"),
    RiskKind.REPEAT: CallExample(
        root={"repeat_of": "cmd_first"}, in_plan={"repeat_of": "cmd_first"}, says="runs again"
    ),
    RiskKind.SAME_VALUES: CallExample(screen={"same_values": SAID}),
    RiskKind.EARLIER_UNKNOWN: CallExample(forms=(ALONE,), follows_unknown_outcome=True, says="may have taken effect"),
    RiskKind.SERVER_RESTARTED: CallExample(screen={"unsigned_risks": (Risk(RiskKind.SERVER_RESTARTED, SAID),)}),
    RiskKind.UNSEEN_RESULT: CallExample(forms=(IN_PLAN,), in_plan={"references": (SAID,)}),
    RiskKind.PIVOT: CallExample(forms=(IN_PLAN,), in_plan={"is_pivot": True}, says="point of no return"),
    RiskKind.OTHER: CallExample(screen={"unsigned_risks": (Risk(RiskKind.OTHER, SAID),)}),
    RiskKind.MAYBE_SENT: signed("earlier_copies"),
    RiskKind.VISIBILITY_CHANGE: signed("visibility_change"),
    RiskKind.VISIBILITY: signed("visibility"),
    RiskKind.SITE_DROPS: signed("losses"),
    RiskKind.SITE_ADDS: signed("additions"),
    RiskKind.SEARCH: signed("search_risks"),
    RiskKind.CONTENT: signed("warnings"),
    RiskKind.SITE_WARNING: signed("site_warnings"),
    RiskKind.STAYS: signed("stays"),
    RiskKind.TEXT_NOTE: signed("text_notes"),
    RiskKind.PICTURE_NOTE: signed("picture_notes"),
    RiskKind.CLAIM: ArticleExample(
        screen=with_data(f'{{"@type": "FAQPage", "mainEntity": [{_QUESTION}]}}'), says="readers do not see"
    ),
    RiskKind.RATING: ArticleExample(screen=with_data(_RATED), says="New or higher rating"),
    RiskKind.TAKE_OVER: ArticleExample(subject={"target": {"mode": "take_over"}}, says="Remit did not create"),
    RiskKind.CORRECTED: ArticleExample(subject={"revision": {"changed": ["slug"]}}, says="slug was changed"),
    RiskKind.KEPT_DRAFT: ArticleExample(screen={"kept_drafts": (SAID,)}),
    RiskKind.LOST_TEXT: ArticleExample(
        live=lambda subject: LiveArticle(fields=subject, content=_LONG), says="Removes much of a text"
    ),
    RiskKind.REMOVAL: ArticleExample(live=lambda subject: LiveArticle(fields=subject | {"tags": [SAID]}, content="")),
    RiskKind.WHITESPACE: ArticleExample(screen={"proposed": f"<pre>a{' ' * 4_000}b</pre>"}, says="Long runs"),
    RiskKind.REMOVED_HTML: signed("removed"),
    RiskKind.NOTIFICATION: signed("recipients"),
    RiskKind.STEP_PROBLEM: ArticleExample(subject=with_step(losses=[SAID])),
    RiskKind.FINAL_STEP: ArticleExample(subject=with_step(is_harmless=False), says="does not recall it"),
    RiskKind.SEARCH_IGNORED: from_journal(RiskKind.SEARCH_IGNORED),
    RiskKind.DRAFT_STATE: ArticleExample(screen={"draft": _PRIVATE}),
    RiskKind.NOT_APPLIED: from_journal(RiskKind.NOT_APPLIED),
    RiskKind.REVERTED: from_journal(RiskKind.REVERTED),
    RiskKind.OUTDATED_DATA: from_journal(RiskKind.OUTDATED_DATA),
    RiskKind.OUTDATED_STEP: from_journal(RiskKind.OUTDATED_STEP),
    RiskKind.WAITING_STEP: from_journal(RiskKind.WAITING_STEP),
    RiskKind.OUTDATED_RUN: from_journal(RiskKind.OUTDATED_RUN),
    RiskKind.COPIES_STAY: from_journal(RiskKind.COPIES_STAY),
}
