"""The words of a page that moderates or answers comments: one list of plain texts for each outcome. No I/O."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple

from adapters.upkeep.plain_text import plain_text
from remit import WordedChange, WordedItem

Comment = Mapping[str, Any]
MAIL_NOTE: Final = "WordPress or a plugin may email the post's author or subscribers. An undo recalls no mail."
_UNDO_NOTE: Final = "An undo works until WordPress or a spam filter deletes the comment for good."
_OUTCOMES: Final = {
    "approved": WordedChange(verb="Publish", noun="comment", notes=(MAIL_NOTE,)),
    "pending": WordedChange(verb="Hold", noun="comment", result="for moderation"),
    "spam": WordedChange(verb="Mark", noun="comment", result="as spam", notes=(_UNDO_NOTE,)),
    "trash": WordedChange(verb="Trash", noun="comment", notes=(_UNDO_NOTE,)),
}
_PRESENT: Final = {"approved": "public until now", "spam": "spam until now", "trash": "in the trash until now"}
_HIDDEN_CHARS_MAX: Final = 500
_QUOTED_CHARS_MAX: Final = 300


class StatusChange(NamedTuple):
    comment: Comment
    old: str
    new: str


def moderation_wording(
    changed: Sequence[StatusChange], gone: Sequence[int], *, is_undo: bool
) -> Iterator[WordedChange]:
    """`gone` has the IDs of the comments that no longer exist."""
    for status, outcome in _OUTCOMES.items():
        items = [_item(each) for each in changed if each.new == status]
        if items:
            yield replace(outcome, count=len(items), items=items, notes=() if is_undo else outcome.notes)
    if gone:
        yield WordedChange(
            verb="Skip",
            noun="comment",
            count=len(gone),
            result="deleted for good",
            notes=(gone_note(gone),),
            is_consequence=True,
        )


def reply_wording(comment: Comment, account: str, website: str, text: str) -> WordedChange:
    """The reply is plain text already."""
    detail = " · ".join(filter(None, [f"on {post_name(comment)}", website]))
    item = WordedItem(name=account, detail=detail, quotation=_answering(comment, _HIDDEN_CHARS_MAX), text=text)
    return WordedChange(verb="Publish", noun="reply", notes=(MAIL_NOTE,), items=(item,))


def gone_note(comment_ids: Sequence[int]) -> str:
    """Name the comments that are left out."""
    listed = ", ".join(map(str, comment_ids))
    if len(comment_ids) == 1:
        return f"Comment {listed} is no longer on the site, so it is left out."
    return f"Comments {listed} are no longer on the site, so they are left out."


def post_name(comment: Comment) -> str:
    """Name the post of a comment."""
    name = f'"{plain_text(comment["post_title"])}"' if comment["post_title"] else f"post {comment['post_id']}"
    return name if comment["post_is_public"] else f"{name} (not public)"


def _item(change: StatusChange) -> WordedItem:
    """Only a text that becomes public is shown whole."""
    comment = change.comment
    text = plain_text(comment["text"])
    kind = "" if comment["type"] == "comment" else comment["type"]
    facts = [kind, _PRESENT.get(change.old), f"on {post_name(comment)}", f"#{comment['id']}", comment["website"]]
    return WordedItem(
        name=_author(comment),
        detail=" · ".join(filter(None, facts)),
        quotation=_parent(comment),
        text=text if change.new == "approved" else _cut(text, _HIDDEN_CHARS_MAX),
    )


def _parent(comment: Comment) -> str:
    """Version 1.6 of the plugin gives only the parent's ID."""
    if parent := comment.get("parent"):
        return _answering(parent, _QUOTED_CHARS_MAX)
    return f"In reply to comment {comment['parent_id']}" if comment["parent_id"] else ""


def _answering(parent: Comment, chars_max: int) -> str:
    return f"In reply to {_author(parent)}: {_cut(' '.join(plain_text(parent['text']).split()), chars_max)}"


def _author(comment: Comment) -> str:
    return " ".join(plain_text(comment["author"]).split()) or "Anonymous"


def _cut(text: str, chars_max: int) -> str:
    return text if len(text) <= chars_max else f"{text[:chars_max]}… ({len(text):,} characters in all)"
