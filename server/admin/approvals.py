"""What an approver sees, and the signed yes.

The subject comes from the journal: what would be sent, where, and what the site stored already. The statement that is
signed names one request for approval and one hash; the signature is verified with the configured public half before
anything is written, so that a key nobody configured approves nothing.
"""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Collection, Iterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from typing import Any, Final

from capabilities import base64url
from capabilities.keys import OperatorKey, sign_approval
from execution.admin.operations import OperationRefused
from execution.core.command import Approval, Saga
from execution.core.identity import ARTICLE
from execution.core.states import Verdict
from execution.engine.gates import subject_of
from execution.policy.approvers import approval_statement
from execution.proposal import ApprovalView
from execution.sagas.publishing.params import artifact_ref
from execution.views.deadline import approve_by_ms
from execution.views.status import approval_of
from server.admin.blockers import authorization_problem, blockers_of
from server.admin.diff import LINES_MAX, read_text, unified
from server.agent_api.results import moment
from server.configuration.loader import load_config
from server.configuration.roles import Verb
from server.exits import WHICH_COMMAND, CommandFailed, Exit
from server.installation import Installation
from server.operators import approvers_of, check_role

_SIDES: Final = ("live", "proposed")
_OWN: Final = frozenset(
    {
        "approvals",
        "baseline",
        "command_id",
        "content_bytes",
        "content_ref",
        "content_sha256",
        "difference",
        "hidden",
        "image.media_id",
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
"""What every version has of its own, or what Remit noted about it: shown, and compared with nothing."""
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
"""Digests and ids of what people are shown. Whatever is not in this list they are shown, also what is new."""
_NAMES: Final = {
    "title": "title",
    "target.url": "address",
    "publish_at": "not before",
    "publish_at_local": "on the site's clock",
    "recipients": "notifies",
    "webhooks": "notifies the receiver",
    "reason": "reason",
    "excerpt": "excerpt",
    "meta_description": "meta description",
    "categories": "categories",
    "tags": "tags",
    "sources": "sources",
    "featured_image": "image",
    "image.url": "image on the site",
    "baseline.preview": "draft",
    "difference": "stored differently",
    "removed": "removed from HTML",
    "hidden": "hidden characters",
    "customer": "customer",
    "product": "product",
    "message": "message",
    "article_id": "article",
    "application_id": "application",
    "version": "version",
    "site": "site",
    "target.mode": "what it does",
    "target.slug": "slug",
    "approvals": "people who must say yes",
}
"""What people read first, in this order; every other field follows under its own name."""
_AUTH: Final = frozenset(
    {"proposer_cannot_approve", "unknown_approver", "bad_signature", "not_what_was_shown", "same_person"}
)
_FIXES: Final = {
    "unknown_command": WHICH_COMMAND,
    "unknown_review": "`remit review ls` lists the open ones.",
    "not_awaiting_approval": "See `remit why`.",
    "hash_differs": "What is asked for has changed: look at it again (`remit approve COMMAND --show`).",
    "not_approved": "See `remit why`; `remit reject` says no.",
    "already_withdrawn": "See `remit review ls`.",
    "already_ended": "See `remit why`.",
    "approval_expired": "It was not approved in time; propose it again.",
    "proposer_cannot_approve": "Somebody else must approve it.",
    "same_person": "One person says yes once, by whatever name or key: somebody else must approve it too.",
    "unknown_approver": "The configured key of that operator cannot be read: see `remit doctor`.",
    "not_what_was_shown": "Somebody changed the journal: see `remit verify`.",
    "bad_signature": "That key is not the one that is configured for its name.",
    "not_held": "See `remit freeze ls`.",
    "too_late": "See `remit why`; what is public is corrected by the next version.",
    "verdict_not_offered": "See `remit review show`.",
    "artifact_missing": "Check the reference.",
    "artifact_erased": "Only its hash is kept.",
    "artifact_in_use": "Wait until those commands have ended, or cancel them.",
    "already_taken": "`remit review assign` gives it to somebody else.",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Live:
    """What stands there now, as far as the journal knows it: the same fields that a subject has, and the content."""

    fields: Mapping[str, Any]
    content: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Shown:
    """One request for approval: what would be done, and the difference to what is live."""

    approval: Approval
    subject: dict[str, Any]
    proposed: str
    live: Live | None
    saga: Saga
    approve_by_ms: int | None = None
    unauthorized: str | None = None
    """Why the command needs `remit reauthorize` as well as approval."""

    @property
    def deadline_ms(self) -> int:
        """When the request or the command's authorization expires, whichever is first."""
        return self.approve_by_ms or self.approval.expires_at_ms

    @property
    def slug(self) -> str:
        """What an approver types: an article's stands in the address that readers see, whatever an agent calls it."""
        return str(self.subject["target"]["slug"] or self.saga.root.object_id)

    @property
    def about(self) -> str:
        """Which object it is, and where."""
        root = self.saga.root
        return f"{root.object_id} v{root.object_version} on {root.site}"

    def document(self) -> dict[str, Any]:
        """For programs: everything."""
        return {
            "command_id": self.approval.root_id,
            "content_hash": self.approval.content_hash,
            "expires_at": moment(self.deadline_ms),
            "subject": self.subject,
            "content": self.proposed,
            "diff": self.diff(whole=True),
            "changes": {name: self.difference(name, whole=True) for name in self.changes()},
        }

    def facts(self, without: Collection[str] = ()) -> list[tuple[str, str]]:
        """Everything that the approved hash covers, by name, but for those paths. The fields are those that the subject
        has, found by walking it, so that nothing is approved which was not shown."""
        return _facts(self.subject, without)

    def diff(self, *, whole: bool) -> list[str]:
        """Lines of a unified difference between the content that is live and that which is proposed."""
        return unified(self.live.content if self.live else "", self.proposed, _SIDES, whole=whole)

    def changes(self) -> tuple[str, ...]:
        """Names of the fields beside the content in which what is live is something else."""
        live, subject = (_parts(self.live.fields) if self.live else {}), _parts(self.subject)
        known = set(self.live.fields) & set(self.subject) if self.live else set()
        names = {name: None for name in (*subject, *live) if _head(name) in known and _head(name) not in _OWN}
        return tuple(name for name in names if name not in _OWN and live.get(name) != subject.get(name))

    def difference(self, name: str, *, whole: bool) -> list[str]:
        """Lines of a unified difference of one such field."""
        before, after = _parts(self.live.fields if self.live else {}), _parts(self.subject)
        return unified(before.get(name, ""), after.get(name, ""), _SIDES, whole=whole)

    def is_long(self) -> bool:
        """Whether some difference is shown whole only to whoever asks for that."""
        every = [self.diff(whole=False), *(self.difference(name, whole=False) for name in self.changes())]
        return any(len(lines) > LINES_MAX for lines in every)


def _parts(fields: Mapping[str, Any]) -> dict[str, str]:
    """Every field as a text, those inside a field as `target.url`; what is not there is the empty text."""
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
    """Each leaf in a row of its own. What is not there at all says nothing."""
    given = ((name, value) for name, value in subject.items() if value not in (None, "", [], {}))
    rows = [leaf for name, value in given for leaf in _leaves(name, value) if leaf[0] not in without]
    first = {name: place for place, name in enumerate(_NAMES)}
    rows.sort(key=lambda row: first.get(row[0], len(first)))
    lost = subject.get("difference") or ()
    return [(named(path) + (" (not kept)" * _is_lost(path, lost)), text) for path, text in rows]


def _is_lost(path: str, lost: Any) -> bool:
    """Core WordPress has no place for it."""
    return path == "meta_description" and path in lost


def named(path: str) -> str:
    """What people call that field."""
    return _NAMES.get(path, path.replace("_", " "))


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
    """An operation that is refused becomes a line for the operator."""
    try:
        yield
    except OperationRefused as error:
        exit_code = Exit.AUTH if error.code in _AUTH else Exit.FAILED
        message = f"Nothing was changed: {error.code.replace('_', ' ')}"
        detail = f" ({error.detail})" if error.detail else ""
        raise CommandFailed(error.code, f"{message}{detail}.", _FIXES.get(error.code, ""), exit_code) from None


def held_until(at: Installation, shown: Shown) -> str | None:
    """The end of the freeze window that it would wait for, were it approved now."""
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
    """What waits for a yes."""
    async with operating():
        saga, approval = await at.operations().pending(command_id)
    subject = subject_of(approval)
    return Shown(
        approval=approval,
        subject=subject,
        proposed=await _text(at, subject.get("content_ref")),
        live=await _live(at, saga),
        saga=saga,
        approve_by_ms=await at.store.read(lambda conn: approve_by_ms(conn, saga, approval)),
        unauthorized=await authorization_problem(at, saga),
    )


def statement(shown: Shown, name: str) -> bytes:
    """What that operator has to sign for a yes."""
    return approval_statement(shown.approval, f"operator:{name}")


def signed(shown: Shown, key: OperatorKey) -> str:
    """The signature of an operator whose key lies here."""
    return base64url.encode(sign_approval(key, statement(shown, key.name)))


async def approve(at: Installation, shown: Shown, content_hash: str, name: str, signature: str) -> ApprovalView:
    """Judge that operator's signed yes, and record it: the request as it stands then. The configuration is read anew,
    as workers do: whoever was added since this process began counts."""
    settings = load_config(at.config.home).settings
    if name not in settings.operator:
        fix = f"Add [operator.{name}] with the public half of the key, or use a key that is configured."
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


async def _live(at: Installation, saga: Saga) -> Live | None:
    """What is live: that of the newest version which our journal knows, with the texts that a person's ruling `rebase`
    took for the new baseline."""
    from execution.store.registry import Filter

    root, rebased = saga.root, _rebased_on(saga)
    if root.object_kind != ARTICLE:
        return None
    wanted = Filter(tenant=root.tenant, site=root.site, object_id=root.object_id)
    views = [view for view in await at.status.listed(wanted, 100) if view.live and view.command_id != root.command_id]
    newest = max(views, key=lambda view: view.object_version, default=None)
    known = await at.status.saga(newest.command_id) if newest is not None else None
    if known is None and not rebased:
        return None
    fields = _approved(known) if known is not None else {}
    texts = {name: await read_text(at.store, ref) for name, ref in rebased.items()}
    content = texts.pop("content", None)
    return Live(
        fields={**fields, **texts}, content=await _text(at, fields.get("content_ref")) if content is None else content
    )


def _approved(saga: Saga) -> dict[str, Any]:
    """What was approved for it; what was accepted, where nobody was asked."""
    if saga.approvals:
        return subject_of(saga.approvals[-1])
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
    """That content; nothing where nothing is named, and a word where it is not there."""
    return await read_text(at.store, ref) if ref else ""
