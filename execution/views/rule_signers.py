"""Finds who signed the rules that approved a command."""

import json

from execution.core.command import Approval
from execution.core.events import FactType
from execution.store.approvals.rule_usage import rule_id_of
from execution.store.commands import acts, journal
from execution.store.connection import Connection


def rule_signers(conn: Connection, approval: Approval, known: dict[str, str]) -> tuple[str, ...]:
    """Return the signers of the rules that gave this approval. `known` keeps them by rule, since they never change."""
    signers = []
    for rule_id in _rule_ids(conn, approval):
        if signer := known.get(rule_id) or acts.operator_of(conn, rule_id):
            known[rule_id] = signer
            signers.append(signer)
    return tuple(dict.fromkeys(signers))


def _rule_ids(conn: Connection, approval: Approval) -> list[str]:
    """A call's approval has its rule in its ID. Only the event of a plan's start names the plan's rules."""
    if rule_id := rule_id_of(approval.approval_id):
        return [rule_id]
    events = journal.events_of_types(conn, approval.command_id, (FactType.APPROVED,))
    return [rule_id for event in events[-1:] for rule_id in json.loads(event.body).get("rule_ids", ())]
