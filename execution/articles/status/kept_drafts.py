"""Notes about drafts that were left in WordPress because someone had worked on them or published them."""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.command import Command, SagaState, parse_params, parse_receipt
from execution.core.editor_changes import latest_revision
from execution.core.identity import ARTICLE
from execution.core.kinds import DRAFT_KEPT
from execution.core.states import State
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects import history as object_history
from execution.text.phrases import Link, join_phrases, phrase

_EARLIER_MAX: Final = 10


def kept_draft_note(saga: SagaState) -> str:
    """Return a sentence about the draft that the saga left in WordPress, or an empty string."""
    from execution.core.draft_state import UNSAVED  # a home without a site does not need it

    for row in saga.members:
        if row.command_type.startswith("TRASH_") and row.receipt and was_left_in_place(row):
            receipt = parse_receipt(row.receipt)
            did = "has unsaved changes in" if receipt.data.get(UNSAVED) else "changed"
            return (
                f"Someone {did} the draft of version {row.object_version}, so it was kept in WordPress as post "
                f"{receipt.resource_id}."
            )
    return ""


def was_left_in_place(removal: Command) -> bool:
    """Whether this step succeeded without removing its draft or picture."""
    if removal.object_kind != ARTICLE or not removal.receipt:
        return False
    return bool(parse_receipt(removal.receipt).data.get(DRAFT_KEPT))


def _kept_pictures(saga: SagaState) -> dict[str, list[str]]:
    """Return the URLs of the uploads that a rollback left on the site, by what uses them. The draft is unnamed."""
    from execution.core.draft_state import USED_BY, USED_BY_TITLE  # a home without a site does not need it

    kept: dict[str, list[str]] = {}
    for row in saga.members:
        if row.compensates and row.command_type.startswith("DELETE_") and row.receipt and was_left_in_place(row):
            receipt = parse_receipt(row.receipt)
            post_id = receipt.data.get(USED_BY)
            title = str(receipt.data.get(USED_BY_TITLE) or "").replace('"', "'")
            user = f'"{title}" (post {post_id})' if title else f"post {post_id}" if post_id else "the site"
            kept.setdefault("" if post_id is None else user, []).append(receipt.reference)
    return kept


def used_pictures_note(saga: SagaState) -> str:
    """Return a sentence for each post for which a rollback has left pictures on the site, or an empty string."""
    notes = []
    for user, urls in _kept_pictures(saga).items():
        if user and len(urls) == 1:
            notes.append(f"A picture stays in the media library, because {user} uses it.")
        elif user:
            notes.append(f"{len(urls)} pictures stay in the media library, because {user} uses them.")
    return " ".join(notes)


def kept_pictures_note(saga: SagaState) -> str:
    """Return a sentence about the pictures that a rollback left together with their draft, or an empty string."""
    urls = _kept_pictures(saga).get("", [])
    if not urls:
        return ""
    stay = "picture stays until it is" if len(urls) == 1 else f"{len(urls)} pictures stay until they are"
    return phrase(
        "The draft's {stay} deleted from the media library: {urls}", stay=stay, urls=join_phrases(map(Link, urls))
    )


def is_preview_draft(saga: SagaState) -> bool:
    """Whether the saga's draft only previews a change of another post, instead of becoming the post."""
    if parse_params(saga.root.params)["plan"]["mode"] == "first":
        return False
    found = saga.find_part("FIND_EXISTING_POST")
    # Otherwise the draft takes the place of a deleted post.
    return found is None or not found.receipt or parse_receipt(found.receipt).data.get("status") != "gone"


def public_draft_url(saga: SagaState) -> str:
    """Return the URL of the saga's draft if someone has published it in WordPress, and Remit has not seen it go."""
    draft = saga.find_part("CREATE_WORDPRESS_DRAFT")
    removals = [row for row in saga.members if row.command_type.startswith("TRASH_")]
    if draft is None or not draft.receipt or any(row.state is State.SUCCESS for row in removals):
        return ""
    if url := latest_revision(saga).get("public_at"):
        return str(url)
    return parse_receipt(draft.receipt).reference if any(row.error_code == ErrorCode.LIVE for row in removals) else ""


def public_duplicate(saga: SagaState) -> str:
    """Return a sentence about the draft of a change to an existing post, if someone has published that draft."""
    url = public_draft_url(saga)
    if not url or not is_preview_draft(saga):
        return ""
    return (
        f"Someone published the draft in WordPress, so a duplicate of the article is public at {url}. "
        "Remit does not remove it: set its status back to Draft in WordPress."
    )


def earlier_kept_drafts(conn: Connection, root: Command) -> tuple[str, ...]:
    """Return the notes about the drafts that were kept since the article's last successful command."""
    roots = object_history.roots_since_success(conn, root.tenant, root.workflow_id)
    since_ms = max((each.created_at_ms for each in roots if each.state is State.SUCCESS), default=0)
    ended = [each for each in roots if each.ending and each.created_at_ms > since_ms]
    latest = sorted(ended, key=lambda each: each.created_at_ms)[-_EARLIER_MAX:]
    return tuple(filter(None, (kept_draft_note(registry.load_saga(conn, each.command_id)) for each in latest)))
