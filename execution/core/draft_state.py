"""What has become of an article's waiting draft in WordPress. Nothing here is signed."""

import json
from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import Any, Final

from execution.core.outcomes import Receipt

UNSAVED: Final = "unsaved_work"
"""In the receipt of a draft that Remit left in place: the reason was an autosave."""
ADMIN_URL: Final = "admin_url"
"""In the receipt of a draft that a person must attend to: where the site's administration pages are."""
UNLISTED: Final = "unlisted"
"""In the receipt of an uploaded picture: visitors cannot list it while its article waits."""
USED_BY: Final = "used_by"
"""In the receipt of a picture that is in use: the ID of a post that has it, or nothing if the use is no post's."""
USED_BY_TITLE: Final = "used_by_title"
"""The title of that post, if it is public."""
SCHEDULED_POST: Final = "scheduled_post"
"""Among the facts of a review: the post that was found scheduled, and its time."""


class DraftState(StrEnum):
    """The values are WordPress's names of a post's status, except for the last two."""

    DRAFT = "draft"
    PENDING = "pending"
    SCHEDULED = "future"
    PRIVATE = "private"
    PUBLISHED = "publish"
    TRASHED = "trash"
    DELETED = "deleted"
    OTHER = "other"
    """A status that a plugin has added."""

    @classmethod
    def of(cls, status: object) -> DraftState:
        """Return the state of a post with this status."""
        return next((state for state in cls if state == status), cls.OTHER)


@dataclass(frozen=True, slots=True, kw_only=True)
class DraftLookup:
    """A draft as Remit last found it.

    blocks_approval: an approval could not be carried out while the draft is in this state.
    has_unsaved_work: WordPress has an autosave that the draft lacks. `unsaved_by` names its author, if the site does.
    scheduled_at: when WordPress publishes a scheduled draft, in UTC without a zone.
    has_changed_post: someone has changed the post that an edit is for, so the edit would not be applied.
    """

    state: DraftState
    blocks_approval: bool = False
    has_unsaved_work: bool = False
    unsaved_by: str = ""
    scheduled_at: str = ""
    admin_url: str = ""
    has_changed_post: bool = False

    @property
    def is_ordinary(self) -> bool:
        """Whether there is nothing to tell an approver."""
        return self.state is DraftState.DRAFT and not self.has_unsaved_work and not self.has_changed_post

    def to_json(self) -> str:
        """Return the text that `from_json` reads."""
        return json.dumps(asdict(self))

    @classmethod
    def from_json(cls, text: str) -> DraftLookup:
        """Read a stored lookup."""
        stored = json.loads(text)
        return cls(**{**stored, "state": DraftState.of(stored["state"])})


def scheduled_post_facts(found: Receipt) -> dict[str, Any]:
    """Return the facts for a review about a post that WordPress will publish by itself. Any other object has none."""
    if found.data.get("status") != DraftState.SCHEDULED or "scheduled_at" not in found.data:
        return {}
    post = {"post_id": found.resource_id, "at": found.data["scheduled_at"]}
    if ADMIN_URL in found.data:
        post[ADMIN_URL] = found.data[ADMIN_URL]
    return {SCHEDULED_POST: post}
