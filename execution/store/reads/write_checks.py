"""Requests to read whether finished writes still show. A gateway holds no credential, so it asks a worker.

A request is a recheck (`rechecks`) with arguments. It belongs to the agent, so it counts against that agent's reads.
Its result says yes, no or nothing for each command, and never holds a value.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Final

from execution.proposal import Proposer
from execution.store.reads.reads import RECHECK, ReadRecord

TIMEOUT_MS: Final = 10_000
_COMMANDS: Final = "writes"
_ONLY_LOSSES: Final = "only_losses"


def new_write_check(
    request_id: str, command_ids: Sequence[str], proposer: Proposer, now_ms: int, *, only_losses: bool = False
) -> ReadRecord:
    """Return the request to add to the reads. With `only_losses`, it asks only whether the system has lost a write."""
    arguments = json.dumps({_COMMANDS: list(command_ids), _ONLY_LOSSES: only_losses})
    return ReadRecord(
        command_id=request_id,
        tenant=proposer.tenant,
        principal=proposer.principal,
        client_id=proposer.client_id,
        issuer=proposer.issuer,
        token_id=proposer.token_id,
        key_id=proposer.key_id,
        decision_id=proposer.decision_id,
        intent=RECHECK[0],
        place="",
        operation=RECHECK[1],
        scopes="",
        created_at_ms=now_ms,
        deadline_at_ms=now_ms + TIMEOUT_MS,
        size=len(arguments),
        arguments=arguments,
    )


def commands_to_check(request: ReadRecord) -> list[str]:
    """Return the commands that a request is about. The recheck of a diff has none."""
    return list(json.loads(request.arguments or "{}").get(_COMMANDS, ()))


def asks_only_for_losses(request: ReadRecord) -> bool:
    """Whether later changes of the objects are of no interest."""
    return bool(json.loads(request.arguments or "{}").get(_ONLY_LOSSES))


def write_check_result(shown: Mapping[str, bool | None]) -> str:
    """Return the result to store."""
    return json.dumps({_COMMANDS: dict(shown)})


def shown_writes(request: ReadRecord) -> dict[str, bool | None]:
    """Return whether each command's object shows its write. A request that failed says nothing."""
    return dict(json.loads(request.result or "{}").get(_COMMANDS, {}))
