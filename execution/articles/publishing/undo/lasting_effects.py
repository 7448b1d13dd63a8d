"""Tells the approver of an undo which effects of the original command it cannot recall."""

from execution.articles.publishing.params import NEW_CATEGORIES, TERMS, PublishParams
from execution.articles.publishing.planning.edit_undo import receipt_of
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.steps.mail import NOTIFY
from execution.articles.publishing.steps.monitoring import REGISTER
from execution.articles.publishing.steps.records import RECORD
from execution.articles.publishing.steps.webhook import SEND
from execution.core.command import SagaState, parse_params
from execution.core.follow_up import ADDED_STEPS


def lasting_effects(original: SagaState, params: PublishParams) -> list[str]:
    """Return a sentence for each. An edit is undone like any correction, so only its notifications are named."""
    effects = []
    if _was_attempted(original, NOTIFY):
        lists = ", ".join(name for name in params.notify if name != params.webhook)
        effects.append(f"The email to {lists} cannot be recalled.")
    if _was_attempted(original, SEND):
        effects.append(f"The call of the webhook {params.webhook} cannot be recalled.")
    if NEW_CATEGORIES in receipt_of(original, TERMS).data:
        effects.append("New categories stay on the site.")
    effects += [f"Whatever the step {name} has sent cannot be recalled." for name in _final_added_steps(original)]
    if params.edit and "status" not in params.named:
        return effects
    if receipt_of(original, PUBLISH).data.get("status") == "publish":
        effects.append(
            "Copies in feeds and search engines stay, as does whatever the site's plugins or a bot sent out."
        )
    if receipt_of(original, TERMS).data.get("new_tags"):
        effects.append("New tags stay on the site.")
    if _was_attempted(original, "UPLOAD_"):
        effects.append("Uploaded pictures stay in the media library, where their URLs are public.")
    if params.archive:
        effects.append("The text stays in the Git archive.")
    return effects


def outdated_records(original: SagaState) -> list[str]:
    """Name what a withdrawal would update, and an edit that hides the post does not."""
    records = {
        REGISTER: "The monitoring check still expects a public page. Remove it by hand.",
        RECORD: "The publications table still lists the article as published.",
    }
    return [sentence for step, sentence in records.items() if _was_attempted(original, step)]


def _final_added_steps(original: SagaState) -> list[str]:
    """This reads what was approved, because the undo must be the same proposal however far those steps have got."""
    subject = parse_params(original.approvals[-1].subject) if original.approvals else {}
    return [step["name"] for step in subject.get(ADDED_STEPS, {}).get("steps", ()) if not step["is_harmless"]]


def _was_attempted(saga: SagaState, prefix: str) -> bool:
    return any(row.command_type.startswith(prefix) and saga.attempts_of(row.command_id) for row in saga.members)
