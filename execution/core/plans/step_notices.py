"""What the approver of an added step must know about its article, as a part of the text that they sign."""

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace

from _remit.error_codes import ErrorCode
from execution.core.calls.attachments import document_digest
from execution.core.command import Approval, SagaState, parse_params
from execution.core.events import canonical
from execution.core.follow_up import STEP_NOTICE
from execution.core.plans.groups import APPROVAL_SUFFIX


@dataclass(frozen=True, slots=True, kw_only=True)
class StepNotice:
    """What has happened since the article was approved. With the defaults, nothing has.

    lapse: why none of the article's steps may be sent any more.
    changed: the article's values that were edited, if the step sends them or uses a result that was made from them.
    edit_digest: identifies what would be sent for the edited article, so that a further edit can be told from this one.
    site_digest: identifies the values among them that someone edited on the site. It is empty if there are none.
    is_restored: the step may have been sent after the backup from which the journal was restored.
    may_have_arrived: one of its requests got no response.
    """

    lapse: str = ""
    changed: Sequence[str] = ()
    edit_digest: str = ""
    site_digest: str = ""
    is_restored: bool = False
    may_have_arrived: bool = False

    @staticmethod
    def of(approval: Approval) -> StepNotice:
        """Return what the request tells its approver. Nobody has read one that repeats the article's signatures."""
        if approval.approval_id.endswith(APPROVAL_SUFFIX):
            return StepNotice()
        return StepNotice(**parse_params(approval.subject).get(STEP_NOTICE, {}))

    @property
    def objection(self) -> str:
        """A clause that says why the step is outdated. It is empty if the step is not."""
        if self.site_digest:
            return f"an edit in WordPress has changed the article's {name_values(self.changed)}"
        if self.changed:
            return f"an edit has changed the article's {name_values(self.changed)}"
        return self.lapse

    def has_same_objection(self, other: StepNotice) -> bool:
        """Whether both describe the same state of the article."""
        return self.has_same_history(other) and self.site_digest == other.site_digest

    def has_same_history(self, other: StepNotice) -> bool:
        """Whether both describe the same changes through Remit, which is all that the journal knows."""
        return (self.lapse, self.edit_digest) == (other.lapse, other.edit_digest)

    def added_to(self, request: Approval) -> Approval:
        """Return the request with this notice in its signed text."""
        if self == StepNotice():
            return request
        notice = asdict(self)
        if not self.site_digest:
            del notice["site_digest"]  # the text is signed, so its form stays
        subject = canonical({**json.loads(request.subject), STEP_NOTICE: notice})
        return replace(request, subject=subject, content_hash=document_digest(subject))


def may_have_run_before_restore(command: SagaState) -> bool:
    """Whether a step that this journal has never sent may have been sent after the backup."""
    if command.attempts:
        return False
    was_asked = any(StepNotice.of(approval).is_restored for approval in command.approvals)
    return was_asked or command.root.error_code == ErrorCode.JOURNAL_RESTORED


def name_values(names: Sequence[str]) -> str:
    """Name values of an article for a person, as in "text and title"."""
    labels = {"html": "text", "url": "URL", "urls": "URL", "picture": "featured image", "picture_url": "featured image"}
    return " and ".join(dict.fromkeys(labels.get(name, name) for name in names))
