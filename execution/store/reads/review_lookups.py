"""Requests to look up a review's steps again. The console holds no credential, so it asks a worker.

A request is a recheck (`rechecks`) whose argument is the review. Its result has each step's verdict, and no value.
"""

import json
from typing import Final

from execution.core.command import Command
from execution.store.reads.reads import RECHECK, ReadRecord

TIMEOUT_MS: Final = 10_000
_REVIEW: Final = "review"


def new_lookup_request(request_id: str, review_id: str, root: Command, operator: str, now_ms: int) -> ReadRecord:
    """Return the request to add to the reads."""
    arguments = json.dumps({_REVIEW: review_id})
    return ReadRecord(
        command_id=request_id,
        tenant=root.tenant,
        principal=operator,
        client_id="",
        issuer="",
        token_id="",
        key_id="",
        decision_id="",
        intent=RECHECK[0],
        place=root.site,
        operation=RECHECK[1],
        scopes="",
        created_at_ms=now_ms,
        deadline_at_ms=now_ms + TIMEOUT_MS,
        size=len(arguments),
        arguments=arguments,
    )


def review_to_look_up(request: ReadRecord) -> str:
    """Return the ID of the review that a request is about. Other rechecks have none."""
    return str(json.loads(request.arguments or "{}").get(_REVIEW, ""))
