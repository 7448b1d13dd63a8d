"""Approval requests: what the approver is shown, and recording a signed approval.

The subject comes from the journal: what will be sent, where, and how the site rendered the draft. The signed statement
names one request and one hash. Its signature is verified against the configured public key before anything is written.
"""

from __future__ import annotations

import json
import re
from collections.abc import AsyncIterator, Collection, Iterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from typing import Any, Final

from capabilities import base64url
from capabilities.issuer import RiskClass
from capabilities.keys import OperatorKey, sign_approval
from execution.admin.operations import OperationRefused
from execution.api._compare import DIFF_FIELD
from execution.core._attachments import full_subject
from execution.core._tools import tool_of
from execution.core.command import Approval, Saga
from execution.core.identity import ARTICLE
from execution.core.states import State, Verdict
from execution.engine.gates import subject_of
from execution.policy.approvers import approval_statement
from execution.proposal import ApprovalView, CommandView
from execution.sagas.publishing._draft_revision import revised_subject
from execution.sagas.publishing._kept_drafts import earlier_kept_drafts
from execution.sagas.publishing.inline_images import InlineImage, inline_images
from execution.sagas.publishing.params import artifact_ref
from execution.text.invisible_chars import visible
from execution.views.deadline import approve_by_ms
from execution.views.status import approval_of
from server.admin._approval_pictures import ShownPicture, shown_pictures
from server.admin._argument_layout import Block, argument_blocks
from server.admin.blockers import authorization_problem, blockers_of
from server.admin.diff import LINES_MAX, collapse_whitespace, read_text, unified
from server.admin.html_text import as_read
from server.agent_api.results import moment
from server.configuration.loader import load_config
from server.configuration.roles import Verb
from server.exits import WHICH_COMMAND, CommandFailed, Exit
from server.installation import Installation
from server.operators import approvers_of, check_role

RECENT_CALLS_MAX: Final = 5
RECENT_MS: Final = 7 * 86_400_000
_SIDES: Final = ("live", "proposed")
_NO_CATEGORY: Final = ["Uncategorized"]
"""What WordPress reports by default for a post that was given no category."""
_CAUTIONS: Final = {
    "visibility_change": "Changes who can read this post",
    "visibility": "Visibility",
    "losses": "The site drops or changes this content",
    "additions": "The site adds this content",
    "warnings": "Content warnings",
    "site_warnings": "Found on the site",
    "hidden": "Invisible characters",
}
SHOWN_SEPARATELY: Final = frozenset({*_CAUTIONS, "replaces", "revision"})
"""Fields that have a section of their own on the approval screens."""
_NOT_COMPARED: Final = frozenset(
    {
        *SHOWN_SEPARATELY,
        "new_tags",
        "settings",
        "authorized_until",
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
        "approvals",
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
_NAMES: Final = {
    "title": "title",
    "edits": "changes only",
    "target.url": "URL",
    "target.url_note": "URL note",
    "post_type": "type",
    "publish_at": "not before",
    "publish_at_local": "site time",
    "recipients": "notifies",
    "webhooks": "calls webhook",
    "reason": "reason",
    "excerpt": "excerpt",
    "meta_description": "meta description",
    "categories": "categories",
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
    "protected": "The draft's password was changed. It applies to that draft's post only.",
}
_EFFECTS: Final = {
    "COMPENSABLE": "can be compensated",
    "PIVOT": "point of no return",
    "RETRYABLE": "retried if it fails",
    "IRREVERSIBLE": "cannot be undone",
}
_AUTH: Final = frozenset(
    {
        "proposer_cannot_approve",
        "unknown_approver",
        "bad_signature",
        "not_what_was_shown",
        "same_person",
        "outside_limits",
    }
)
_REFUSALS: Final = {
    "unknown_command": ("the command does not exist", WHICH_COMMAND),
    "unknown_review": ("the review does not exist", "Run `remit review ls` to list open reviews."),
    "not_awaiting_approval": ("the command is not awaiting approval", "Run `remit why COMMAND`."),
    "hash_differs": ("the hash does not match the current request", "Run `remit approve COMMAND --show` again."),
    "not_approved": ("the command has no approval to withdraw", "To reject it, run `remit reject COMMAND`."),
    "already_withdrawn": ("the approval was already withdrawn", "Run `remit review ls`."),
    "already_decided": ("someone has already decided", "Run `remit why COMMAND`."),
    "already_ended": (
        "the command has already ended",
        "Run `remit why COMMAND`. To unpublish an article, run `remit withdraw COMMAND`.",
    ),
    "approval_expired": ("the approval request has expired", "Run `remit repeat COMMAND` to request approval again."),
    "proposer_cannot_approve": ("you cannot approve your own proposal", "Ask another approver."),
    "outside_limits": ("you cannot approve proposals for this intent or site", "Ask another approver."),
    "same_person": ("you have already approved this", "The next approval must come from a different person."),
    "unknown_approver": ("the operator's configured public key cannot be read", "Run `remit doctor`."),
    "not_what_was_shown": ("the approval request was altered in the journal", "Run `remit verify`."),
    "bad_signature": (
        "the key does not match the operator's configured public key",
        "Pass the right key with --operator-key.",
    ),
    "not_held": ("the command is not paused", "Run `remit freeze ls` to list holds and freezes."),
    "too_late": (
        "the command has gone too far for this action",
        "Run `remit why COMMAND`. To unpublish an article, run `remit withdraw COMMAND`.",
    ),
    "until_is_past": ("the end time is in the past", "Use a future time."),
    "reason_too_long": ("the reason has too many characters", "Shorten it."),
    "busy": ("the command kept changing during the operation", "Try again."),
    "ruling_under_way": ("an earlier ruling is still being applied", "Run `remit why COMMAND`."),
    "verdict_not_offered": (
        "this review does not offer that verdict",
        "Run `remit review show REVIEW` to list its verdicts.",
    ),
    "artifact_missing": ("the artifact does not exist", "Check the reference."),
    "artifact_erased": ("the artifact was already erased", "Only its hash is kept."),
    "artifact_in_use": ("the artifact is in use", "Wait for those commands to finish, or cancel them."),
    "already_taken": ("the review is already assigned", "Run `remit review assign` to reassign it."),
}
"""The cause and the next step for each refusal code."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Live:
    """The article that will be replaced: the same fields as a subject, and its content."""

    fields: Mapping[str, Any]
    content: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Shown:
    """One approval request, and its difference from the live article."""

    approval: Approval
    subject: dict[str, Any]
    proposed: str
    live: Live | None
    saga: Saga
    approve_by_ms: int | None = None
    unauthorized: str | None = None
    """Why the command needs `remit reauthorize` as well as approval."""
    recent: tuple[CommandView, ...] = ()
    """The latest other calls of a custom intent's tool in this place. A reworded retry is a separate command."""
    high_risk: bool = False
    kept_drafts: tuple[str, ...] = ()
    """Notes about the drafts of earlier proposals that hold an editor's work."""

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
        """The object's short name, which is also accepted as confirmation. An article's is part of its URL."""
        return str(self.subject["target"]["slug"] or self.saga.root.object_id)

    @property
    def about(self) -> str:
        """Describe the object and its site."""
        root = self.saga.root
        return f"{root.object_id} v{root.object_version} on {root.site}"

    @property
    def action(self) -> str:
        """What the request does: `edit`, `draft`, `publish_draft` or the target's mode. Empty if it has no target."""
        if "edits" in self.subject:
            return "publish_draft" if self.subject.get("status") == "publish" else "edit"
        return "draft" if self.subject.get("status") == "draft" else self.subject.get("target", {}).get("mode", "")

    def document(self) -> dict[str, Any]:
        """Return the whole request, for `--json`."""
        return {
            "command_id": self.approval.root_id,
            "content_hash": self.approval.content_hash,
            "expires_at": moment(self.deadline_ms),
            "subject": subject_of(self.approval) if {"revision", "settings"} & self.subject.keys() else self.subject,
            "content": self.proposed,
            "cautions": self.cautions(),
            "diff": self.diff(whole=True),
            "changes": {name: self.difference(name, whole=True) for name in self.changes()},
        }

    def facts(self, without: Collection[str] = ()) -> list[tuple[str, str]]:
        """Return a labelled row for each signed field not in `without`. Unknown fields are included too."""
        return _facts(self.subject, without)

    def sections(self) -> dict[str, list[tuple[str, str]]]:
        """Return the rows, by heading, of signed fields that `facts` leaves out."""
        return {}

    def diff(self, *, whole: bool) -> list[str]:
        """Return the diff from the live source to the proposed source."""
        return unified(self.live.content if self.live else "", self.proposed, _SIDES, whole=whole)

    def text_diff(self, *, whole: bool) -> list[str]:
        """Return the diff of the readable text, or of the source if only the markup differs."""
        before, after = ("\n".join(as_read(html)) for html in (self.live.content if self.live else "", self.proposed))
        return unified(before, after, _SIDES, whole=whole) or self.diff(whole=whole)

    def cautions(self) -> dict[str, list[str]]:
        """Return what the approver must not overlook, by heading."""
        found = {heading: list(self.subject.get(name) or ()) for name, heading in _CAUTIONS.items()}
        if self.subject.get("target", {}).get("mode") == "take_over":
            found["Overwrites content that Remit did not create"] = [
                self.subject.get("replaces", {}).get("title", self.slug)
            ]
        if changed := self.subject.get("revision", {}).get("changed"):
            found["Includes an editor's changes to the draft"] = [
                _NOT_KEPT.get(name) or named(name) for name in changed
            ]
        found["May lack an editor's changes to an earlier draft"] = list(self.kept_drafts)
        found["Removed from the live article"] = list(self._removals())
        texts = {"content": self.proposed, **_parts(self.subject)}
        found["Long runs of whitespace (collapsed here, published as they are)"] = [
            f"in {named(name)}" for name, text in texts.items() if collapse_whitespace(text) != text
        ]
        return {heading: [collapse_whitespace(item) for item in items] for heading, items in found.items() if items}

    def needs_individual_approval(self) -> bool:
        """Whether a bulk list would hide something. Additions do not count: many plugins add to every post."""
        cautions = self.cautions().keys() - {_CAUTIONS["additions"]}
        images = self.images() or any(one["use"] != "featured" for one in self.subject.get("pictures", ()))
        return bool(cautions or self.subject.get("removed") or self.subject.get("new_tags") or images)

    def _removals(self) -> Iterator[str]:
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
        for name in ("featured_image", "excerpt", "meta_description", "structured_data"):
            if self.live.fields.get(name) and not self.subject.get(name):
                yield name.replace("_", " ")

    def images(self) -> tuple[InlineImage, ...]:
        """Return the stored images that the content shows."""
        return inline_images(self.proposed)

    def pictures(self) -> tuple[ShownPicture, ...]:
        """Return the featured image and the images that the content adds, from any source."""
        return shown_pictures(self.subject, self.proposed, self.live.content if self.live else "")

    def changes(self) -> tuple[str, ...]:
        """Return the fields, other than the content, that differ from the live article."""
        live, subject = (_parts(self.live.fields) if self.live else {}), _parts(self.subject)
        known = set(self.live.fields) & set(self.subject) if self.live else set()
        if self.live and self.live.fields.get("categories") == _NO_CATEGORY and not self.subject.get("categories"):
            known.discard("categories")
        names = {name: None for name in (*subject, *live) if _head(name) in known and _head(name) not in _NOT_COMPARED}
        return tuple(name for name in names if name not in _NOT_COMPARED and live.get(name) != subject.get(name))

    def difference(self, name: str, *, whole: bool) -> list[str]:
        """Return the diff of one field."""
        return unified(*self.texts(name), _SIDES, whole=whole)

    def texts(self, name: str) -> tuple[str, str]:
        """Return one field's live and proposed value as text."""
        if self.live and name in ("categories", "tags"):
            old, new = ("\n".join(fields.get(name) or ()) for fields in (self.live.fields, self.subject))
            return old, new
        before, after = _parts(self.live.fields if self.live else {}), _parts(self.subject)
        return before.get(name, ""), after.get(name, "")

    def is_long(self) -> bool:
        """Whether any diff is shortened by default."""
        every = [
            self.diff(whole=False),
            self.text_diff(whole=False),
            *(self.difference(name, whole=False) for name in self.changes()),
        ]
        return any(len(lines) > LINES_MAX for lines in every)


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomShown(Shown):
    """The request of a custom intent. Values are shown as JSON, so that empty ones and their types are visible."""

    @property
    def slug(self) -> str:
        """A wrapped tool's name, or the object's ID without the hash that some keys need."""
        root = self.saga.root
        readable = re.sub(r"(^key)?--[0-9a-f]{24}$", "", root.object_id) or root.object_kind
        return tool_of(root.command_type) or readable

    def document(self) -> dict[str, Any]:
        recent = [
            {"command_id": each.command_id, "title": each.title, "state": each.state, "at": moment(each.created_at_ms)}
            for each in self.recent
        ]
        return Shown.document(self) | {"recent_calls": recent}

    def diff(self, *, whole: bool) -> list[str]:
        """Return the diffs that checks made. They are signed, so they are never shortened here."""
        diffs = (result["data"].get(DIFF_FIELD) for result in self.subject["facts"].values())
        return [line for diff in diffs if diff for line in str(diff).split("\n")]

    def needs_individual_approval(self) -> bool:
        return bool(self.cautions() or self.diff(whole=True))

    def blocks(self) -> list[Block]:
        """Return `sections` laid out for a screen that shows only this request."""
        arguments = self.subject["arguments"]
        if tool_of(self.saga.root.command_type) and arguments.keys() == {"arguments"}:  # a wrapped tool
            arguments = arguments["arguments"]
        others = (Block(heading, rows) for heading, rows in self.sections().items() if heading != "Arguments")
        return [*argument_blocks(arguments), *others]

    def facts(self, without: Collection[str] = ()) -> list[tuple[str, str]]:
        return _facts(self.subject, {*without, "arguments", "facts", "steps", "nested_sagas"})

    def sections(self) -> dict[str, list[tuple[str, str]]]:
        found = {"Arguments": list(_exact_rows(self.subject["arguments"]))}
        for check, result in self.subject["facts"].items():
            if DIFF_FIELD in result["data"]:
                continue
            # A declared check repeats these fields in `data`, and without an ID it uses its own name.
            shown = {"id": check, **result["data"], "data": result["data"]}
            identity = {name: value for name, value in result.items() if value and value != shown.get(name)}
            found[f"Read by the check {check}"] = [*_exact_rows(identity), *_exact_rows(result["data"])]
        found["Steps"] = [(step["name"], _step_text(step)) for step in self.subject["steps"]]
        for saga in self.subject.get("nested_sagas", ()):
            found[f"Nested saga {saga['name']}"] = _facts(saga, ("name",))
        return found

    def cautions(self) -> dict[str, list[str]]:
        found, arguments = {}, _exact_rows(self.subject["arguments"])
        if earlier := self.saga.root.repeat_of:
            found["Deliberate repeat"] = [f"Every step runs again, even if it succeeded in {earlier}."]
        stalled = (each for each in self.recent if not each.done and each.state != State.RUNNING)
        unknown = [each for each in stalled if each.answers.executed == "unknown"]
        if unknown:
            found["Earlier calls with an unknown outcome"] = [
                f"{each.command_id} may have taken effect. Check that this is not a retry of it." for each in unknown
            ]
        if hidden := [f"in {name}" for name, text in arguments if visible(text) != text]:
            found[_CAUTIONS["hidden"]] = hidden
        return found


def _exact_rows(values: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for name, value in values.items():
        listed = value if isinstance(value, list) else ()
        for label, each in ({f"{name}[{index}]": item for index, item in enumerate(listed)} or {name: value}).items():
            yield label, collapse_whitespace(json.dumps(each, ensure_ascii=False))


def _step_text(step: Mapping[str, Any]) -> str:
    notes = [step["system"], _EFFECTS[step["effect"]], *([] if step["verified"] else ["cannot be verified"])]
    known = ("name", "summary", "system", "effect", "verified")
    notes += [f"{name}: {text}" for name, text in _facts(dict(step), known)]
    return f"{step['summary']} ({'; '.join(notes)})"


def _same_term(first: str, second: str) -> bool:
    """WordPress ignores case in names, and `Care` may be short for `Tulips > Care`."""
    paths = (reversed(term.casefold().split(">")) for term in (first, second))
    return all(ours.strip() == theirs.strip() for ours, theirs in zip(*paths, strict=False))


def _parts(fields: Mapping[str, Any]) -> dict[str, str]:
    """Flatten the fields to text, with paths such as `target.url`."""
    found: dict[str, str] = {}
    for name, value in fields.items():
        inner = {f"{name}.{key}": each for key, each in value.items()} if isinstance(value, dict) else {name: value}
        found |= {path: _as_text(each) for path, each in inner.items()}
    return found


def _head(path: str) -> str:
    return path.partition(".")[0]


def _as_text(value: Any) -> str:
    if isinstance(value, str):
        return value
    return json.dumps(value, indent=1, ensure_ascii=False) if value not in (None, [], {}) else ""


def _facts(subject: dict[str, Any], without: Collection[str]) -> list[tuple[str, str]]:
    """Return one row per leaf, skipping empty fields."""
    given = ((name, value) for name, value in subject.items() if value not in (None, "", [], {}))
    rows = [
        leaf for name, value in given for leaf in _leaves(name, value) if leaf[0] not in without and name not in without
    ]
    first = {name: place for place, name in enumerate(_NAMES)}
    rows.sort(key=lambda row: first.get(row[0], len(first)))
    lost = subject.get("difference") or ()
    return [
        (named(path) + (" (not stored by the site)" * _is_lost(path, lost)), collapse_whitespace(text))
        for path, text in rows
    ]


def _is_lost(path: str, lost: Any) -> bool:
    """Whether the field is dropped because core WordPress cannot store it."""
    return path == "meta_description" and path in lost


def named(path: str) -> str:
    """Return a field's label."""
    return _NAMES.get(path, path.removeprefix("fields.").removeprefix("settings.").replace("_", " "))


def _leaves(path: str, value: Any) -> Iterator[tuple[str, str]]:
    """Depth is bounded where proposals are read (`capabilities.strict_json`)."""
    match value:
        case None:
            return
        case dict() if value:
            for name, inner in value.items():
                yield from _leaves(f"{path}.{name}", inner)
        case list() if value:
            for inner in value:
                yield from _leaves(path, inner)
        case str() if value:
            yield path, value
        case _:
            yield path, json.dumps(value)


@asynccontextmanager
async def operating() -> AsyncIterator[None]:
    """Convert OperationRefused into an error for the operator."""
    try:
        yield
    except OperationRefused as error:
        exit_code = Exit.AUTH if error.code in _AUTH else Exit.FAILED
        cause, fix = _REFUSALS.get(error.code, (error.code.replace("_", " "), ""))
        fix = fix.replace("COMMAND", error.command_id or "COMMAND")
        detail = f" ({error.detail})" if error.detail else ""
        raise CommandFailed(error.code, f"Nothing was changed: {cause}{detail}.", fix, exit_code) from None


def held_until(at: Installation, shown: Shown) -> str | None:
    """Return the end of the freeze window that would delay the command if it were approved now."""
    root = shown.saga.root
    definition = at.catalog.like(root.command_type, root.definition_version)
    if definition is None:
        return None
    windows = at.engine.windows.before_pivot(definition, root.site)
    closed = windows.closed(max(at.clock.now_ms(), root.not_before_ms or 0))
    return closed.until_local if closed else None


async def remaining_blockers(at: Installation, shown: Shown) -> list[str]:
    """Describe everything that blocks or delays the command once it is approved."""
    found = list(await blockers_of(at, shown.saga))
    if (scheduled_ms := shown.saga.root.not_before_ms or 0) > at.clock.now_ms():
        found.append(f"The change is scheduled for {moment(scheduled_ms)}.")
    if until := held_until(at, shown):
        found.append(f"A freeze window delays the change until {until}.")
    return found


async def pending(at: Installation, command_id: str) -> Shown:
    """Load a command's pending approval request."""
    async with operating():
        saga, approval = await at.operations().pending(command_id)
    subject = full_subject(saga, approval)
    if subject is None:
        what = f"The arguments of {command_id} were erased or are damaged, so it cannot be approved."
        raise CommandFailed("artifact_missing", what, f"Cancel it with `remit cancel {command_id}`.")
    subject = subject if "arguments" in subject else revised_subject(subject)
    return (CustomShown if "arguments" in subject else Shown)(
        approval=approval,
        subject=subject,
        proposed=await _text(at, subject.get("content_ref")),
        live=await _live(at, saga, subject),
        saga=saga,
        approve_by_ms=await at.store.read(lambda conn: approve_by_ms(conn, saga, approval)),
        unauthorized=await authorization_problem(at, saga),
        recent=await _recent_calls(at, saga) if "arguments" in subject else (),
        high_risk=await _is_high_risk(at, saga),
        kept_drafts=await at.store.read(lambda conn: earlier_kept_drafts(conn, saga.root)) if "tags" in subject else (),
    )


async def _is_high_risk(at: Installation, saga: Saga) -> bool:
    from execution.store.authority import find_decision

    decision = await at.store.read(lambda conn: find_decision(conn, saga.root.decision_id))
    return RiskClass.HIGH in (at.catalog.least(saga.root).risk, decision and decision.risk_class)


async def _recent_calls(at: Installation, saga: Saga) -> tuple[CommandView, ...]:
    from execution.store.registry import Filter

    root = saga.root
    since_ms = root.created_at_ms - RECENT_MS
    wanted = Filter(tenant=root.tenant, command_type=root.command_type, site=root.site, since_ms=since_ms)
    views = await at.status.listed(wanted, RECENT_CALLS_MAX + 1)
    return tuple(view for view in views if view.command_id != root.command_id)[:RECENT_CALLS_MAX]


def statement(shown: Shown, name: str) -> bytes:
    """Return the bytes that an operator signs to approve."""
    return approval_statement(shown.approval, f"operator:{name}")


def signed(shown: Shown, key: OperatorKey) -> str:
    """Sign the approval with a local key."""
    return base64url.encode(sign_approval(key, statement(shown, key.name)))


async def approve(at: Installation, shown: Shown, content_hash: str, name: str, signature: str) -> ApprovalView:
    """Verify and record a signed approval. The configuration is reloaded, so newly added operators count."""
    settings = load_config(at.config.home).settings
    if name not in settings.operator:
        fix = f"Add [operator.{name}] with the public key to remit.toml, or use a configured operator's key."
        raise CommandFailed("unknown_operator", f"No operator {name} is configured.", fix, Exit.AUTH)
    check_role(settings, name, Verb.APPROVE)
    async with operating():
        decided = await at.operations().approve(
            shown.approval.root_id,
            content_hash=content_hash,
            operator=f"operator:{name}",
            signature=signature,
            approvers=approvers_of(settings),
        )
    return approval_of(replace(shown.saga, approvals=(decided,)))


async def _live(at: Installation, saga: Saga, subject: Mapping[str, Any]) -> Live | None:
    """Return the article to compare with: as read from the site, or else the newest live version in the journal.

    Texts that a `rebase` ruling accepted as the new baseline override the journal's.
    """
    from execution.store.registry import Filter

    root, rebased = saga.root, _rebased_on(saga)
    if root.object_kind != ARTICLE or subject.get("target", {}).get("mode") == "recreate":
        return None
    wanted = Filter(tenant=root.tenant, workflow_id=root.workflow_id)
    views = [view for view in await at.status.listed(wanted, 100) if view.live and view.command_id != root.command_id]
    newest = max(views, key=lambda view: view.object_version, default=None)
    known = await at.status.saga(newest.command_id) if newest is not None else None
    fields = _approved(known) if known is not None and "edits" not in subject else {}
    if replaced := subject.get("replaces"):
        return Live(fields={**fields, **replaced}, content=await _text(at, replaced["content_ref"]))
    if known is None and not rebased:
        return None
    texts = {name: await read_text(at.store, ref) for name, ref in rebased.items()}
    content = texts.pop("content", None)
    return Live(
        fields={**fields, **texts}, content=await _text(at, fields.get("content_ref")) if content is None else content
    )


def _approved(saga: Saga) -> dict[str, Any]:
    """Return a saga's approved fields, or its plan if it has no approval."""
    if saga.approvals:
        return revised_subject(subject_of(saga.approvals[-1]))
    plan: dict[str, Any] = json.loads(saga.root.params)["plan"]
    return {**plan, "content_ref": artifact_ref(plan["content_sha256"])}


def _rebased_on(saga: Saga) -> dict[str, str | None]:
    """References of the texts that somebody else wrote, by field."""
    for review in reversed(saga.reviews):
        if review.verdict == Verdict.REBASE and review.closed_at_ms is not None:
            compared = json.loads(review.facts).get("three_way") or ()
            return {each["field"]: each["live"] for each in compared}
    return {}


async def _text(at: Installation, ref: str | None) -> str:
    """Return the referenced content, or an empty string if there is no reference."""
    return await read_text(at.store, ref) if ref else ""
