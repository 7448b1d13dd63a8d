"""What the approver sees of a change of comments, given what the plugin has found. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from adapters.upkeep.guarded import CHANGED_SINCE, Found, SiteCall
from remit import Change, ChangeAction, ChangeList, Finding, Preview, Rejected, RiskKind

Comment = Mapping[str, Any]
_STATUSES: Final = ("pending", "approved", "spam", "trash")
_APPROVED: Final = "approved"
_PUBLIC: Final = "becomes public"
_TOO_LONG: Final = (
    "The approval page cannot show all the text that would become public. Approve fewer comments in each call, and "
    "a very long one in a call of its own. A plan can have several calls."
)
_MAIL_NOTE: Final = "WordPress or a plugin may email the post's author or subscribers. An undo recalls no mail."


@dataclass
class _Planned:
    """What the earlier calls of a plan will have done."""

    statuses: dict[int, str] = field(default_factory=dict)
    parents: dict[int, int] = field(default_factory=dict)
    replies: list[tuple[int, str]] = field(default_factory=list)

    @staticmethod
    def of(call: SiteCall) -> _Planned:
        planned: _Planned = call.planned.setdefault("comments", _Planned())
        return planned

    def status(self, comment: Comment) -> str:
        return str(self.statuses.get(comment["id"], comment["status"]))

    def set_status(self, comment: Comment, status: str) -> None:
        self.statuses[comment["id"]] = status
        self.parents[comment["id"]] = comment["parent_id"]

    def count_replies(self, comment: Comment) -> int:
        """Count the approved direct replies."""
        known = {*comment["reply_ids"], *(each for each, parent in self.parents.items() if parent == comment["id"])}
        approved = sum(self.statuses.get(each, _APPROVED) == _APPROVED for each in known)
        return approved + [parent for parent, _ in self.replies].count(comment["id"])


def describe_moderation(call: SiteCall, found: Found, statuses: Mapping[int, str]) -> Preview:
    """Describe giving each comment its status."""
    _require_comments(found, "unknown_comment")
    planned = _Planned.of(call)
    comments = {comment["id"]: comment for comment in found["comments"]}
    versions = dict(found["versions"])
    changed = []
    for comment_id, new in statuses.items():
        comment = comments[comment_id]
        old = planned.status(comment)
        versions[f"status {comment_id}"] = old
        versions[f"replies {comment_id}"] = str(planned.count_replies(comment))
        if old != new:
            _require_possible(found, comment_id, old, new)
            changed.append((comment, old, new))
    for comment, _, new in changed:
        planned.set_status(comment, new)
    hidden_replies = sum(planned.count_replies(comment) for comment, old, _ in changed if old == _APPROVED)
    publishes = any(new == _APPROVED for _, _, new in changed)
    return Preview(
        ChangeList(tuple(_status_change(*each) for each in changed), notes=(_MAIL_NOTE,) if publishes else ()),
        state=versions,
        facts={
            "comments": len(changed),
            "old_status": sorted({old for _, old, _ in changed}),
            "new_status": sorted({new for _, _, new in changed}),
        },
        has_lasting_harm=publishes,
        if_cut=_TOO_LONG if publishes and call.original is None else "",
        findings=_hidden_replies(hidden_replies),
    )


def describe_moderation_undo(call: SiteCall, found: Found) -> Preview:
    """Describe restoring the earlier statuses."""
    written = {int(comment_id): each for comment_id, each in found["written"].items()}
    _require_as_written(call, found, {key: (each["after"], each["digest"]) for key, each in written.items()})
    return describe_moderation(call, found, {key: each["before"] for key, each in written.items()})


def describe_reply(call: SiteCall, found: Found) -> Preview:
    """Describe publishing a reply."""
    _require_comments(found, "unknown_comment")
    planned = _Planned.of(call)
    comment = found["comments"][0]
    status = planned.status(comment)
    if status != _APPROVED:
        advice = "Approve it first, for example in an earlier call of the same plan."
        raise Rejected("comment_not_approved", f"Comment {comment['id']} has the status {status}. {advice}")
    reply = (comment["id"], call.args.text)
    same_id = found["same_reply_id"]
    if reply in planned.replies or (same_id and planned.statuses.get(same_id, _APPROVED) == _APPROVED):
        raise Rejected("already_replied", f"Comment {comment['id']} already has this reply.")
    planned.replies.append(reply)
    fields = {"author": found["account"], "website": found["account_website"], "text": call.args.text}
    change = Change(
        kind="reply",
        name=f"to comment {comment['id']}",
        action=ChangeAction.CREATE,
        after={name: value for name, value in fields.items() if value},
        caution=_PUBLIC,
        irreversible="" if found["has_trash"] else "The site has no trash to which an undo could move the reply.",
        context={"comment": comment["text"], "comment by": comment["author"], "post": _post_name(comment)},
    )
    return Preview(
        ChangeList((change,), notes=(_MAIL_NOTE,)),
        state={**found["versions"], f"status {comment['id']}": status, "same reply": "0"},
        has_lasting_harm=True,
        if_cut="The reply is too long for the approval page. Shorten it.",
    )


def describe_reply_undo(call: SiteCall, found: Found) -> Preview:
    """Describe trashing the reply."""
    reply_id = found["written"]["id"]
    _require_as_written(call, found, {reply_id: (_APPROVED, found["written"]["digest"])})
    return describe_moderation(call, found, {reply_id: "trash"})


def _require_comments(found: Found, code: str) -> None:
    if missing := ", ".join(map(str, found["missing"])):
        raise Rejected(code, f"The site has no comment that Remit's account may moderate with the ID {missing}.")


def _require_as_written(call: SiteCall, found: Found, written: Mapping[int, tuple[str, str]]) -> None:
    _require_comments(found, CHANGED_SINCE)
    for comment in found["comments"]:
        status, digest = written[comment["id"]]
        present = _Planned.of(call).status(comment)
        if present != status:
            raise Rejected(CHANGED_SINCE, f"Comment {comment['id']} now has the status {present}.")
        if found["versions"][f"comment {comment['id']}"] != digest:
            raise Rejected(CHANGED_SINCE, f"Someone has edited comment {comment['id']}.")


def _require_possible(found: Found, comment_id: int, old: str, new: str) -> None:
    if old not in _STATUSES:
        reason = "is in the trash with its post" if old == "post-trashed" else "has a status of another plugin"
        raise Rejected("comment_unavailable", f"Comment {comment_id} {reason}.")
    if new == "trash" and not found["has_trash"]:
        advice = "Mark it as spam or hold it instead."
        raise Rejected("trash_disabled", f"The site has no trash, so comment {comment_id} would be deleted. {advice}")


def _status_change(comment: Comment, old: str, new: str) -> Change:
    """What becomes public goes in `after`, because a page cuts `context`."""
    content = {name: comment[name] for name in ("author", "website", "text") if comment[name]}
    post = {"post": _post_name(comment)}
    publishes = new == _APPROVED
    return Change(
        kind="comment",
        name=f"#{comment['id']}",
        action=ChangeAction.CHANGE,
        before={"status": old},
        after={"status": new, **(content if publishes else {})},
        caution=_PUBLIC if publishes else "",
        context=post if publishes else {**content, **post},
    )


def _post_name(comment: Comment) -> str:
    name = comment["post_title"] or f"post {comment['post_id']}"
    return str(name) if comment["post_is_public"] else f"{name} (not public)"


def _hidden_replies(count: int) -> list[Finding]:
    if not count:
        return []
    replies = "1 published reply" if count == 1 else f"{count} published replies"
    text = f"Hiding a comment also hides its thread from readers. This affects {replies}, and any replies below."
    return [Finding(RiskKind.UNLISTED_CHANGES, text, count)]
