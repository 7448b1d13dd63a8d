"""Compares a proposal with the command that already has its key: a duplicate, a conflict or a deliberate repeat."""

from collections.abc import Mapping
from typing import Any

from _remit.error_codes import ErrorCode
from execution.admission.expired import expired_to_repeat
from execution.admission.new_saga import PlannedProposal
from execution.core.calls.attachments import full_params, is_erased
from execution.core.command import Command
from execution.core.identity import differing_arguments, fingerprint, generation_suffix
from execution.core.states import AttemptSettlement
from execution.proposal import IntakeRefused
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.reads.new_reads import is_new_after_read


def repetition_key_suffix(conn: Connection, newest: Command | None, incoming: PlannedProposal) -> str:
    """The suffix of a deliberate repetition; empty for the first proposal of a version.

    A custom intent's new revision can also repeat the key's last successful command, with other values.
    """
    wanted = incoming.proposal.repeat_of
    if wanted is None:
        return ""
    if newest is None:
        if incoming.intent.tool is None or wanted != incoming.previous.command_id:
            raise IntakeRefused("repeat_of_unknown", field="repeat_of")
    elif newest.command_id != wanted:
        raise IntakeRefused(ErrorCode.REPEAT_OF_NOT_NEWEST, field="repeat_of", command_id=newest.command_id)
    else:
        check_same_arguments(conn, newest, incoming)
    if not (incoming.proposer.may_repeat or incoming.proposer.operator or _asks_again(conn, newest, incoming)):
        raise IntakeRefused("repeat_not_granted", field="repeat_of")
    saga = registry.load_saga(conn, wanted)
    if not saga.root.is_terminal or any(a.settlement is AttemptSettlement.OPEN for a in saga.attempts):
        raise IntakeRefused(ErrorCode.NOT_REPEATABLE_YET, field="repeat_of", retryable=True)
    return "" if newest is None else generation_suffix(wanted)


def _asks_again(conn: Connection, newest: Command | None, incoming: PlannedProposal) -> bool:
    """An agent's own proposal that has only ever expired or been stale never ran, so it needs no right to repeat."""
    if newest is None or newest.principal != incoming.proposer.principal:
        return False
    if is_new_after_read(conn, newest, incoming.proposer.principal, incoming.proposal.based_on):
        return True
    intents = {call.intent.name: call.intent for call in incoming.calls}
    return expired_to_repeat(conn, newest, None, intents) is not None


def check_same_arguments(conn: Connection, known: Command, incoming: PlannedProposal) -> None:
    """A version has the same arguments in every generation. A change needs a new version."""
    if known.request_fingerprint == incoming.fingerprint:
        return
    saga = registry.load_saga(conn, known.command_id)
    stored = full_params(saga)["arguments"]
    if is_erased(saga) or fingerprint(_without_blanks(stored)) != incoming.fingerprint:
        check_owner(known, incoming)
        fields = () if is_erased(saga) else differing_arguments(incoming.proposal.arguments, stored)
        raise IntakeRefused(ErrorCode.IDEMPOTENCY_CONFLICT, differing=fields, command_id=known.command_id)


def _without_blanks(arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Commands stored by release 0.1.0 may hold empty optional strings, which the gateway now drops."""
    return {name: value for name, value in arguments.items() if not isinstance(value, str) or value.strip()}


def check_owner(known: Command, incoming: PlannedProposal) -> None:
    """Hide the differing arguments from other agents, who could otherwise guess the values one by one."""
    if known.principal != incoming.proposer.principal:
        raise IntakeRefused(ErrorCode.ALREADY_PROPOSED, command_id=known.command_id)
