"""Gives an undo the authority of the command that it reverses."""

from dataclasses import replace

from execution.core.calls.tools import required_token_action
from execution.core.identity import resource_name
from execution.proposal import Proposal, Proposer


def undo_proposer(proposer: Proposer, undo: Proposal) -> Proposer:
    """Add the undo's own object to the grant. The caller has checked that the proposer may change the original's."""
    action = required_token_action(undo.intent)
    if action == undo.intent:  # the undo is an ordinary proposal for the original's object
        return proposer
    resource = resource_name(action.removeprefix("propose_"), undo.site, undo.object_id)
    details = (
        {**detail, "resources": [*detail["resources"], resource]} if action in detail["actions"] else detail
        for detail in proposer.details
    )
    return replace(proposer, details=tuple(details))
