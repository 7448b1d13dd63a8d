"""Binds an undo to the arguments and results of the command that it reverses, from which its requests are built.

Their digest is in the undo's frozen plan, which the approval covers. Undos of earlier releases have none. Neither does
a rollback, because its plan was signed before there was a result.
"""

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from execution.core.calls.attachments import document_digest
from execution.core.calls.undo import ORIGINAL_DIGEST, undo_object_id
from execution.core.command import SagaState, parse_params
from execution.core.events import canonical
from execution.core.outcomes import FailureClass, Unprepared
from execution.proposal import Proposal
from execution.store.connection import Connection
from execution.store.objects.undone import undos_of


def bound_to_original(conn: Connection, undo: Proposal, original: SagaState) -> Proposal:
    """Add the digest to the proposal. An article's undo has its own content, and needs none."""
    if undo.object_id != undo_object_id(original.root.command_id):
        return undo
    frozen = json.loads(undo.content or b"{}")
    digest = _digest(original)
    for earlier in undos_of(conn, original.root):
        if earlier.object_version == undo.version:  # asking again must give a duplicate, also after an upgrade
            digest = parse_params(earlier.params)["plan"].get(ORIGINAL_DIGEST, "")
    if not frozen or not digest:
        return undo
    return replace(undo, content=canonical({**frozen, ORIGINAL_DIGEST: digest}).encode())


def require_same_original(undo_params: Mapping[str, Any], original: SagaState) -> None:
    """Raise Unprepared if the command is not as it was when its undo was proposed."""
    if ORIGINAL_DIGEST in undo_params and undo_params[ORIGINAL_DIGEST] != _digest(original):
        message = "The stored arguments or results of the original command have changed since this undo was proposed."
        raise Unprepared(FailureClass.PERMANENT, "artifact_altered", message=message)


def _digest(original: SagaState) -> str:
    """Erasable values count by their salted hashes, so the digest reveals nothing after an erasure."""
    root = original.root
    results = {row.command_type: row.receipt for row in original.members if row.receipt}
    plan = parse_params(root.params)["plan"]
    return document_digest(canonical([root.tenant, root.generation, plan, results]))
