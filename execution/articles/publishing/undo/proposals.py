"""Chooses the proposal that undoes a command of `propose_publish`.

A post that only became public is withdrawn. Any other gets its earlier fields back through an edit. Either is the
article's next version, and applies only while the post is as the command left it.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from capabilities.scope import WITHDRAW_ACTION
from execution.admission.precedence import next_version
from execution.articles.ports.site_parts import CUSTOMIZED
from execution.articles.publishing.params import ATTACH_TAGS, DRAFT, PublishMode, PublishParams, guarded_stamps
from execution.articles.publishing.planning.edit_plan import FINAL
from execution.articles.publishing.planning.edit_undo import receipt_of, recorded_stamps, reversal_of_edit
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.undo.lasting_effects import lasting_effects, outdated_records
from execution.articles.publishing.undo.replacement import reversal_of_replacement
from execution.catalog import UndoOutlook
from execution.core.calls.undo import NOT_UNDOABLE, NOT_YET
from execution.core.command import Command, SagaState, parse_params
from execution.core.identity import generation_suffix
from execution.core.outcomes import Receipt
from execution.core.root_kinds import UNDOES
from execution.core.states import Phase, State
from execution.proposal import IntakeRefused, Proposal
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.undone import undone_by, undos_of
from execution.text.phrases import with_agent_advice

_NO_ROLLBACK: Final = "A plan does not roll back an edit that publishes a post. You can undo it afterwards."


class ArticleUndo:
    """`execution.catalog.UndoSupport` for `propose_publish`."""

    def outlook(self, params: Mapping[str, Any], results: Mapping[str, Receipt]) -> UndoOutlook:
        if reason := _obstacle(params):
            return UndoOutlook(kind="final", note=reason)
        if not params.get("edit") or "status" in params["named"]:
            if DRAFT not in results:  # a plan judges its calls before they have drafts
                return UndoOutlook(kind="final", note=_NO_ROLLBACK)
            return UndoOutlook(kind="undoable", note="Notifications and copies in feeds stay after an undo.")
        if CUSTOMIZED in params.get("warnings", ()):
            return UndoOutlook(kind="undoable", note="The text is restored in the copy of the theme's version.")
        if params.get("create_categories"):
            return UndoOutlook(kind="undoable", note="New categories, tags and uploaded pictures stay on the site.")
        leaves = params.get("pictures") or (params["tags"] and params["create_tags"])
        return UndoOutlook(kind="undoable", note="New tags and uploaded pictures stay on the site." if leaves else "")

    def is_undone(self, conn: Connection, root: Command) -> bool:
        return undone_by(conn, root) is not None

    def proposal(self, conn: Connection, original: SagaState) -> Proposal:
        root = original.root
        _require_applied(original)
        frozen = parse_params(root.params)["plan"]
        if reason := _obstacle(frozen):
            raise IntakeRefused(NOT_UNDOABLE, detail=reason)
        params = PublishParams.of(frozen)
        version = _version_of_undo(conn, root)
        stays = lasting_effects(original, params)
        if params.edit:
            reversal = reversal_of_edit(conn, original, params)
        elif params.mode is PublishMode.FIRST or _published_own_draft(original):
            return _withdrawal(original, params, version, stays)
        else:
            reversal = reversal_of_replacement(conn, original, params)
        if not reversal.hides_post:
            return replace(reversal, stays=stays).as_proposal(root, version)
        if not root.role.is_in_plan and reversal.before.status == "draft" and reversal.stamps.keys() == {"status"}:
            return _withdrawal(original, params, version, stays)
        if registry.is_in_unfinished_plan(conn, root):
            raise IntakeRefused(NOT_UNDOABLE, detail=_NO_ROLLBACK)
        return replace(reversal, stays=[*stays, *outdated_records(original)]).as_proposal(root, version)


def _require_applied(original: SagaState) -> None:
    root = original.root
    if not root.is_terminal:
        detail = "It has not finished. Wait for its result."
        if root.phase is Phase.PRE_PIVOT:
            detail = f"It has not run yet. To stop it, run `remit cancel {root.command_id}`."
        raise IntakeRefused(NOT_YET, detail=detail, retryable=True)
    pivot = original.find_part(PUBLISH)
    if pivot is None or pivot.state is not State.SUCCESS:
        raise IntakeRefused(NOT_UNDOABLE, detail="Only a publication or an edit that was applied can be undone.")


def _obstacle(params: Mapping[str, Any]) -> str:
    if params.get(UNDOES):
        return with_agent_advice("An undo cannot be undone.", "Propose the change again.")
    if params["mode"] == PublishMode.FIRST and params.get("status") == "draft":
        return "It only saves a new draft, which readers cannot see. Delete that in WordPress if it is not needed."
    return " ".join((params.get("edit") or {}).get(FINAL, ()))


def _published_own_draft(original: SagaState) -> bool:
    """A later version creates a new post if the earlier one was deleted."""
    return receipt_of(original, DRAFT).resource_id == receipt_of(original, PUBLISH).resource_id


def _version_of_undo(conn: Connection, root: Command) -> int:
    """Asking again finds the same undo, unless that one has failed."""
    last = next(reversed(undos_of(conn, root)), None)
    if last is not None and (last.state is State.SUCCESS or not (last.is_terminal or last.ending)):
        return last.object_version
    return next_version(conn, root.tenant, root.workflow_id)


def _withdrawal(original: SagaState, params: PublishParams, version: int, stays: list[str]) -> Proposal:
    root = original.root
    written = receipt_of(original, PUBLISH)
    visibility = guarded_stamps(params) if params.edit else {}  # an edit records only the fields that it wrote
    left = {
        "post_id": written.resource_id,
        "version": receipt_of(original, ATTACH_TAGS).version or written.version,
        "raw_hash": written.data.get("raw_hash"),
        "stamps": visibility | recorded_stamps(original),
    }
    return Proposal(
        intent=WITHDRAW_ACTION,
        site=root.site,
        object_id=root.object_id,
        version=version,
        generation=generation_suffix("unpublish"),
        arguments={"unpublish": True, UNDOES: root.command_id, "left": left, "stays": stays},
        content=b"unpublish",
        content_media_type="text/plain",
    )
