"""Reads what the checks of waiting calls have found, without loading their sagas."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from sqlalchemy import Connection, select

from execution.core.calls.attachments import SEALED_SUBJECT
from execution.core.states import ApprovalState
from execution.store import schema
from execution.store.commands.attachments import sealed_documents_of

_APPROVAL: Final = schema.APPROVALS.c
_ARTIFACT: Final = schema.ARTIFACTS.c


def results_of_pending(conn: Connection, command_ids: Sequence[str]) -> Iterator[tuple[str, list[Mapping[str, Any]]]]:
    """Yield each command's ID with the data of its checks, in the given order.

    A request that was decided, erased or altered is left out, because nobody can approve it.
    """
    pending = select(_APPROVAL.root_id, _APPROVAL.subject).where(
        _APPROVAL.root_id.in_(command_ids), _APPROVAL.state == ApprovalState.PENDING.value
    )
    subjects = {command_id: json.loads(subject) for command_id, subject in conn.execute(pending)}
    digests = [subject[SEALED_SUBJECT] for subject in subjects.values() if SEALED_SUBJECT in subject]
    contents = conn.execute(select(_ARTIFACT.content).where(_ARTIFACT.sha256.in_(digests))).all()
    documents = sealed_documents_of(contents)
    for command_id in command_ids:
        subject = subjects.get(command_id)
        if subject is not None and SEALED_SUBJECT in subject:
            document = documents.get(subject[SEALED_SUBJECT])
            subject = json.loads(document)["subject"] if document else None
        if subject is not None:
            yield command_id, [result["data"] for result in subject.get("facts", {}).values()]
