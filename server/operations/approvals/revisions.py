"""Compares a proposal with the earlier one that an approver sent back or rejected."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from execution.core.calls.attachments import REQUEST_ID, full_subject
from execution.core.calls.requests import CORRECTS
from execution.core.calls.tools import wrapped_tool_name
from execution.core.command import Approval, Command, SagaState
from execution.core.principals import PERSON
from execution.core.root_kinds import Kind
from execution.core.states import RejectionReason, State
from execution.store.approvals import attention
from execution.store.batches.lockstep import read_each
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects import history as object_history
from server.operations.approvals.articles.live_article import with_revision
from server.operations.approvals.diff import stored_text, unified_diff
from server.operations.approvals.fields import FOR_MACHINES, SHOWN_SEPARATELY, fact_rows
from server.operations.approvals.request import RequestScreen
from server.runtime.installation import Installation

CALLS_MAX: Final = 50
CALLS_WITHIN_MS: Final = 7 * 86_400_000
_MISSING_TERMS: Final = frozenset({"new_tags", "new_categories"})
"""These change when another article creates the term. The page lists them, and the article's own terms are compared."""
_NOT_COMPARED: Final = FOR_MACHINES | SHOWN_SEPARATELY | _MISSING_TERMS | {"version", "authorized_until", "baseline"}


@dataclass(frozen=True, slots=True, kw_only=True)
class RevisionComparison:
    """What changed since a rejection.

    `changes` maps a field's label to its old and new text, and is None if the earlier values are no longer stored.
    `same_object` is false if the earlier call has another key, so that this proposal may be unrelated to it.
    """

    rejection: Approval
    same_object: bool
    changes: Mapping[str, tuple[str, str]] | None
    requested_changes: bool = True

    @property
    def decision(self) -> str:
        """What the approver did with the earlier proposal."""
        return "sent back" if self.requested_changes else "rejected"

    @property
    def heading(self) -> str:
        """Name what the proposal is compared with."""
        name = (self.rejection.decided_by or "").removeprefix(PERSON)
        earlier = "Changes since the version" if self.same_object else "Compared with a recent call"
        return f"{earlier} that {name} {self.decision}"

    @property
    def note(self) -> str:
        """Say why there is no difference to show, if there is none."""
        if self.changes is None:
            return "The earlier values were erased or archived."
        return "" if self.changes else "Nothing has changed."

    def diffs(self, *, whole: bool) -> dict[str, list[str]]:
        """Return a line diff for each changed field."""
        changes = (self.changes or {}).items()
        return {name: unified_diff(old, new, ("earlier", "proposed"), whole=whole) for name, (old, new) in changes}

    def document(self) -> dict[str, Any]:
        """Return the comparison for `--json`."""
        return {
            "command_id": self.rejection.root_id,
            "by": self.rejection.decided_by,
            "comment": self.rejection.reason,
            "same_object": self.same_object,
            "changes": None if self.changes is None else self.diffs(whole=True),
        }


async def compare_with_rejected(at: Installation, shown: RequestScreen) -> RevisionComparison | None:
    """Return the comparison, or None if the proposal does not follow a rejection."""
    return await at.store.read(lambda conn: read_comparison(conn, shown))


def read_comparison(conn: Connection, shown: RequestScreen) -> RevisionComparison | None:
    """Like `compare_with_rejected`, in a snapshot that is already open."""
    root = shown.saga.root
    candidates = _rejected_version(root, conn)
    corrected_id = shown.subject.get(CORRECTS)
    if not candidates and corrected_id and root.saga_kind is not Kind.PLAN:
        candidates = _if_rejected(corrected_id, conn)
    # With a request ID, there is no need to guess: the agent's other calls belong to other requests.
    if not candidates and "arguments" in shown.subject and REQUEST_ID not in shown.subject:
        candidates = _calls_awaiting_revision(root, conn)
    if not candidates:
        return None
    new = _comparable_texts(conn, root, shown.subject)
    revisions: list[RevisionComparison] = []
    for saga in candidates:
        rejection, changes = saga.approvals[-1], None
        if (subject := full_subject(saga, rejection)) is not None:
            old = _comparable_texts(conn, root, with_revision(subject))
            for old_url, new_url in _pictures_uploaded_again(subject, shown.subject):
                old = {name: text.replace(old_url, new_url) for name, text in old.items()}
            pairs = {name: (old.get(name, ""), new.get(name, "")) for name in new | old}
            changes = {name: pair for name, pair in pairs.items() if pair[0] != pair[1]}
        same_object = saga.root.workflow_id == root.workflow_id or saga.root.command_id == corrected_id
        requested_changes = saga.root.error_code == RejectionReason.CHANGES_REQUESTED.code
        revisions.append(
            RevisionComparison(
                rejection=rejection, same_object=same_object, changes=changes, requested_changes=requested_changes
            )
        )
    return min(revisions, key=lambda each: (each.changes is None, len(each.changes or ())))


def _rejected_version(root: Command, conn: Connection) -> list[SagaState]:
    """Find the object's last rejected version, unless a later one succeeded."""
    roots = object_history.roots_since_success(conn, root.tenant, root.workflow_id)
    for other in sorted(roots, key=lambda each: (each.created_at_ms, each.command_id), reverse=True):
        if other.state is State.SUCCESS:
            break
        if other.command_type == root.command_type and (other.error_code or "").startswith("rejected_"):
            saga = registry.load_saga(conn, other.command_id)
            if saga.approvals and saga.approvals[-1].state == "REJECTED":
                return [saga]
    return []


def _if_rejected(command_id: str, conn: Connection) -> list[SagaState]:
    saga = registry.load_saga(conn, command_id)
    return [saga] if saga.approvals and saga.approvals[-1].state == "REJECTED" else []


def _calls_awaiting_revision(root: Command, conn: Connection) -> list[SagaState]:
    """Find the agent's calls of this tool that await a revision, newest first. A revision may have a new key."""
    calls = attention.latest_calls_like(conn, root, root.created_at_ms - CALLS_WITHIN_MS, CALLS_MAX)
    done = (call for call in calls if call.state == State.SUCCESS and (call.completed_at_ms or 0) < root.created_at_ms)
    answered_ms = max((call.created_at_ms for call in done), default=0)
    returned = [call.command_id for call in calls if call.error_code == RejectionReason.CHANGES_REQUESTED.code]
    sagas = read_each(conn, returned, registry.load_saga)
    return [saga for saga in sagas if answered_ms < (saga.approvals[-1].decided_at_ms or 0) <= root.created_at_ms]


def _comparable_texts(conn: Connection, root: Command, subject: dict[str, Any]) -> dict[str, str]:
    if "arguments" in subject:
        arguments = subject["arguments"]
        wrapped = wrapped_tool_name(root.command_type) and arguments.keys() == {"arguments"}
        return dict(_arguments_as_text(arguments["arguments"] if wrapped else arguments))
    texts: dict[str, str] = {}
    for label, text in fact_rows(subject, _NOT_COMPARED):
        texts[label] = f"{texts[label]}\n{text}" if label in texts else text
    if reference := subject.get("content_ref"):
        texts["content"] = stored_text(conn, reference)
    return texts


def _pictures_uploaded_again(earlier: Mapping[str, Any], proposed: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the old and the new URL of each picture with the same bytes. A rejection deletes the first upload."""
    old_urls = _picture_urls(earlier)
    for sha256, new_url in _picture_urls(proposed).items():
        if sha256 in old_urls:
            yield old_urls[sha256], new_url


def _picture_urls(subject: Mapping[str, Any]) -> dict[str, str]:
    pictures = subject.get("pictures") or ()
    return {each["sha256"]: each["url"] for each in pictures if each.get("sha256") and each.get("url")}


def _arguments_as_text(values: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Strings keep their line breaks, and are quoted so that "1" differs from 1."""
    for name, value in values.items():
        yield name, f'"{value}"' if isinstance(value, str) else json.dumps(value, indent=1, ensure_ascii=False)
