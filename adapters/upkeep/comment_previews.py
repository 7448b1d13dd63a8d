"""What the approver sees of a change of comments, given what the plugin has found. No I/O."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from adapters.upkeep.comment_wording import (
    MAIL_NOTE,
    Comment,
    StatusChange,
    gone_note,
    moderation_wording,
    post_name,
    reply_wording,
)
from adapters.upkeep.guarded import CHANGED_SINCE, Found, SiteCall
from remit import Change, ChangeAction, ChangeList, Finding, Preview, Rejected, RiskKind

_STATUSES: Final = ("pending", "approved", "spam", "trash")
_APPROVED: Final = "approved"
_TOO_LONG: Final = (
    "The approval page cannot show all the text that would become public. Approve fewer comments in each call, and "
    "a very long one in a call of its own. A plan can have several calls."
)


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
    """Describe giving each comment its status. One that has been deleted for good is left out."""
    gone = found.get("gone", [])  # version 1.6 of the plugin has these among the missing ones
    is_own_proposal = call.original is None and call.memo is None and not call.plan_id
    _require_comments(found, "unknown_comment", may_be_gone=bool(found["comments"]) or not is_own_proposal)
    planned = _Planned.of(call)
    versions = dict(found["versions"])
    changed = []
    for comment in found["comments"]:
        comment_id = comment["id"]
        old = planned.status(comment)
        new = statuses[comment_id]
        versions[f"status {comment_id}"] = old
        versions[f"replies {comment_id}"] = str(planned.count_replies(comment))
        if old != new:
            _require_possible(found, comment_id, old, new)
            changed.append(StatusChange(comment, old, new))
    for comment, _, new in changed:
        planned.set_status(comment, new)
    versions = _as_approved(versions, remembered(call, "versions"), found)
    parents = {comment["id"]: comment["parent_id"] for comment in found["comments"] if comment["parent_id"]}
    remaining_replies = sum(planned.count_replies(comment) for comment, old, _ in changed if old == _APPROVED)
    publishes = any(new == _APPROVED for _, _, new in changed)
    notes = [*([MAIL_NOTE] if publishes else []), *([gone_note(gone)] if gone else [])]
    wording = tuple(moderation_wording(changed, gone, is_undo=call.original is not None))
    unchanged = "Each comment already has that status, so no action is needed." if found["comments"] else ""
    return Preview(
        ChangeList(tuple(_status_change(*each) for each in changed), notes=tuple(notes), wording=wording),
        state=versions,
        facts={
            "comments": len(changed),
            "old_status": sorted({old for _, old, _ in changed}),
            "new_status": sorted({new for _, _, new in changed}),
        },
        memo={"versions": json.dumps(versions), "parents": json.dumps(parents)},
        has_lasting_harm=publishes,
        if_cut=_TOO_LONG if publishes and call.original is None else "",
        if_unchanged=f"{unchanged} {gone_note(gone) if gone else ''}".strip() or "The write changed no comment.",
        findings=_remaining_replies(remaining_replies, is_nested=found.get("nests_comments", True)),
    )


def remembered(call: SiteCall, name: str) -> dict[str, Any]:
    """Return a value from the memo of the preview that the approver sees."""
    return dict(json.loads((call.memo or {}).get(name, "{}")))


def result_notice(result: Found) -> str:
    """Name the comments that a write or its undo has left out, and those that the site has deleted in response."""
    sentences = [gone_note(result["gone"])] if "gone" in result else []
    if deleted := ", ".join(map(str, result.get("deleted_by_site", ()))):
        sentences.append(
            f"A plugin of the site has deleted these comments for good, so no undo restores them: {deleted}."
        )
    return " ".join(sentences)


def _as_approved(versions: Mapping[str, str], approved: Mapping[str, str], found: Found) -> dict[str, str]:
    """Keep the approved versions that only a deletion has changed. The plugin's write ignores the same differences."""
    kept = dict(versions)
    for comment_id in found.get("gone", ()):
        names = (f"{aspect} {comment_id}" for aspect in ("comment", "status", "replies"))
        kept |= {name: approved[name] for name in names if name in approved}
    for comment in found["comments"]:
        name = f"replies {comment['id']}"
        kept[name] = max(kept[name], approved.get(name, "0"), key=int)
    return kept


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
        caution="the reply becomes public",
        irreversible="" if found["has_trash"] else "The site has no trash to which an undo could move the reply.",
        context={"comment": comment["text"], "comment by": comment["author"], "post": post_name(comment)},
    )
    worded = reply_wording(comment, found["account"], found["account_website"], call.args.text)
    return Preview(
        ChangeList((change,), notes=(MAIL_NOTE,), wording=(worded,)),
        state={**found["versions"], f"status {comment['id']}": status, "same reply": "0"},
        has_lasting_harm=True,
        if_cut="The reply is too long for the approval page. Shorten it.",
    )


def describe_reply_undo(call: SiteCall, found: Found) -> Preview:
    """Describe trashing the reply."""
    reply_id = found["written"]["id"]
    _require_as_written(call, found, {reply_id: (_APPROVED, found["written"]["digest"])})
    return describe_moderation(call, found, {reply_id: "trash"})


def _require_comments(found: Found, code: str, *, may_be_gone: bool = False) -> None:
    gone = () if may_be_gone else found.get("gone", ())
    if missing := ", ".join(map(str, [*found["missing"], *gone])):
        raise Rejected(code, f"The site has no comment that Remit's account may moderate with the ID {missing}.")


def _require_as_written(call: SiteCall, found: Found, written: Mapping[int, tuple[str, str]]) -> None:
    _require_comments(found, CHANGED_SINCE, may_be_gone=True)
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
    post = {"post": post_name(comment)}
    publishes = new == _APPROVED
    return Change(
        kind="comment",
        name=f"#{comment['id']}",
        action=ChangeAction.CHANGE,
        before={"status": old},
        after={"status": new, **(content if publishes else {})},
        caution="approved comments become public" if publishes else "",
        context=post if publishes else {**content, **post},
    )


def _remaining_replies(count: int, *, is_nested: bool) -> list[Finding]:
    """A post's page omits the replies to a hidden comment only if the site nests comments."""
    if not count:
        return []
    replies = "1 published reply" if count == 1 else f"{count} published replies"
    places = "on the post's page, in comment feeds and in the REST API"
    if is_nested:
        places = "in comment feeds and in the REST API, but the post's page stops showing the thread"
    text = f"What is hidden has {replies}. Replies stay public {places}. To hide them everywhere, moderate them too."
    return [Finding(RiskKind.UNLISTED_CHANGES, text, count)]
