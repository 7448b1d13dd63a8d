"""Tell the approver and the agent who can read a post before and after a publication."""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final

_STATES: Final = {"publish": "public", "draft": "a draft", "pending": "pending review", "private": "private"}
_DUE_WITHIN_MS: Final = 60_000
"""WordPress publishes a scheduled post on saving if its time is less than a minute away."""
_SOON_MS: Final = 7 * 86_400_000


def visibility_notes(post: Mapping[str, Any], status: str, *, is_new: bool, now_ms: int = 0) -> dict[str, list[str]]:
    """Return the subject's `visibility_change` and `visibility`, given the post's field values and its next status.

    `post` has the date that it will have after the write.
    """
    states = _STATES | {"future": f"scheduled for {str(post['date_gmt']).replace('T', ' ')} UTC"}
    before, after = (states.get(each, each) for each in (post["status"], status))
    changes, notes = [], []
    if is_new and post["status"] == "publish":
        changes.append(f"Someone published the draft in WordPress at {post['url']} before it was approved.")
    elif is_new:
        notes += [] if status == "publish" else ["This only saves a draft. Readers will not see it."]
    elif status == "future" and post["date_gmt"] <= utc_text(now_ms + _DUE_WITHIN_MS):
        changes.append(f"The post was {after} and is still hidden. Saving it makes WordPress publish it now.")
    elif before != after:
        changes.append(f"This changes the post from {before} to {after}.")
    elif status != "publish":
        is_soon = status == "future" and post["date_gmt"] <= utc_text(now_ms + _SOON_MS)
        notes.append(
            f"The post stays {after}." + " If it is still hidden after that time, saving it publishes it." * is_soon
        )
    if post["protected"]:
        notes.append("The post is protected by a password, and it stays protected.")
    return {name: lines for name, lines in (("visibility_change", changes), ("visibility", notes)) if lines}


def utc_text(at_ms: int) -> str:
    """Format a time like WordPress's `date_gmt`."""
    return datetime.fromtimestamp(at_ms // 1000, UTC).replace(tzinfo=None).isoformat()
