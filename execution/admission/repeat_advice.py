"""Works out which arguments make a custom intent run again for a key that it has already handled.

A late retry looks exactly like a new request with the same values, so Remit never decides by time or order. The agent
states the difference by naming the earlier command in `repeat_of`. That call has its own key and is safe to retry.
"""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.admission.history import load_object_state
from execution.admission.precedence import next_version
from execution.catalog import CatalogEntry
from execution.core.command import Command
from execution.core.identity import workflow_id
from execution.proposal import IntakeRefused, Proposal, Proposer
from execution.store.commands import registry
from execution.store.connection import Connection

_REASONS: Final = {
    "already_done": "an earlier command with this key has succeeded",
    "already_proposed": "another agent or an operator already proposed this key",
    "idempotency_conflict": "this key was already proposed with other values",
    "repeat_of_not_newest": "that command was already repeated, or belongs to another request",
    "repeat_of_unknown": "`repeat_of` is not the last successful command with this key",
    "stale_version": "a later revision with this key exists",
}
ADVISED_CODES: Final = frozenset(_REASONS)


def advice_for_duplicate(conn: Connection, intent: CatalogEntry, known: Command, proposer: Proposer) -> str:
    """Say how to run the values of `known` again."""
    standing = load_object_state(conn, known.tenant, known.workflow_id)
    if standing is None or standing.version == known.object_version:
        return _repeat_advice(f'repeat_of="{known.command_id}"', proposer)
    if intent.revised_by:
        return _repeat_advice(_next_revision(conn, intent, known.tenant, known.workflow_id, standing.root_id), proposer)
    if standing.version < known.object_version:
        return _repeat_advice(f'repeat_of="{known.command_id}"', proposer)
    return f"Version {standing.version} has replaced it. To apply these values again, propose a higher version."


def add_repeat_advice(
    error: IntakeRefused, intent: CatalogEntry, proposal: Proposal, proposer: Proposer, conn: Connection
) -> None:
    """Replace a refusal's advice if the proposal would be accepted as a deliberate repeat.

    The advice can name another agent's command, but only to a token that may repeat it. It does not depend on whether
    the values match, so it reveals nothing about them.
    """
    workflow = workflow_id(proposer.tenant, intent.object_kind, proposal.site, proposal.object_id)
    standing = load_object_state(conn, proposer.tenant, workflow)
    known = registry.find(conn, error.command_id) if error.command_id else None
    if intent.revised_by and standing is not None and error.code != ErrorCode.REPEAT_OF_NOT_NEWEST:
        arguments = _next_revision(conn, intent, proposer.tenant, workflow, standing.root_id)
    elif known and known.is_terminal and error.next_version is None and error.code != ErrorCode.IDEMPOTENCY_CONFLICT:
        arguments = f'repeat_of="{known.command_id}"'
    else:
        return
    advice = _repeat_advice(arguments if proposer.may_repeat else "repeat_of", proposer)
    error.detail = f"Nothing was done now: {_REASONS[error.code]}. {advice}"


def _next_revision(conn: Connection, intent: CatalogEntry, tenant: str, workflow: str, succeeded_id: str) -> str:
    return f'{intent.revised_by}={next_version(conn, tenant, workflow)} and repeat_of="{succeeded_id}"'


def _repeat_advice(arguments: str, proposer: Proposer) -> str:
    advice = (
        "If this call was a retry, do nothing more. If the user's request needs it to run again, send the same call "
        f"with {arguments}. That needs a new approval."
    )
    if proposer.may_repeat:
        return advice
    return f"{advice} First ask the user for a token that allows it (`remit up`, or `remit token issue --repeat`)."
