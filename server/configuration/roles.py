"""Operator roles, and the role that each action requires.

`issue` grants or reinstates authority. `approve` approves and rejects. `repair` stops commands, revokes authority and
rules on reviews. `audit` compares the journal with the external systems. `use` signs access for the person's own
agents, within the limits in `server.operations.access.own_agents`.
"""

from collections.abc import Collection, Mapping
from enum import StrEnum
from types import MappingProxyType
from typing import Final


class OperatorRole(StrEnum):
    """What operators may do."""

    ISSUE = "issue"
    APPROVE = "approve"
    REPAIR = "repair"
    AUDIT = "audit"
    USE = "use"


class OperatorVerb(StrEnum):
    """An operator action, as typed on the command line."""

    TOKEN_ISSUE = "token issue"  # noqa: S105 (a verb)
    TOKEN_REVOKE = "token revoke"  # noqa: S105 (a verb)
    DECISION_OPEN = "decision open"
    DECISION_CLOSE = "decision close"
    KEYS_ROTATE = "keys rotate"
    KEYS_RETIRE = "keys retire"
    REAUTHORIZE = "reauthorize"
    REVOKE = "revoke"
    REINSTATE = "reinstate"
    APPROVE = "approve"
    UNAPPROVE = "unapprove"
    REJECT = "reject"
    RULE_ADD = "rule add"
    RULE_REVOKE = "rule revoke"
    CANCEL = "cancel"
    HOLD = "hold"
    RESUME = "resume"
    FREEZE_ON = "freeze on"
    FREEZE_OFF = "freeze off"
    WITHDRAW = "withdraw"
    REPEAT = "repeat"
    UNDO = "undo"
    REVIEW_TAKE = "review take"
    REVIEW_ASSIGN = "review assign"
    REVIEW_RULE = "review rule"
    INBOX_ADD = "inbox add"
    ARTIFACT_PUT = "artifact put"
    ARTIFACT_ERASE = "artifact erase"
    GIVE = "give"
    ARCHIVE = "archive"
    AUDIT = "audit"
    CHECKPOINT = "checkpoint"
    CLOCK = "clock"
    CONFIRM_MOVE = "confirm-move"
    PEOPLE_CHANGE = "people change"


ROLES: Final[Mapping[OperatorVerb, OperatorRole]] = MappingProxyType(
    {
        OperatorVerb.TOKEN_ISSUE: OperatorRole.ISSUE,
        OperatorVerb.TOKEN_REVOKE: OperatorRole.REPAIR,
        OperatorVerb.DECISION_OPEN: OperatorRole.ISSUE,
        OperatorVerb.DECISION_CLOSE: OperatorRole.ISSUE,
        OperatorVerb.KEYS_ROTATE: OperatorRole.ISSUE,
        OperatorVerb.KEYS_RETIRE: OperatorRole.ISSUE,
        OperatorVerb.REAUTHORIZE: OperatorRole.ISSUE,
        OperatorVerb.REVOKE: OperatorRole.REPAIR,
        OperatorVerb.REINSTATE: OperatorRole.ISSUE,
        OperatorVerb.APPROVE: OperatorRole.APPROVE,
        OperatorVerb.UNAPPROVE: OperatorRole.APPROVE,
        OperatorVerb.REJECT: OperatorRole.APPROVE,
        OperatorVerb.RULE_ADD: OperatorRole.APPROVE,
        OperatorVerb.RULE_REVOKE: OperatorRole.APPROVE,
        OperatorVerb.CANCEL: OperatorRole.REPAIR,
        OperatorVerb.HOLD: OperatorRole.REPAIR,
        OperatorVerb.RESUME: OperatorRole.REPAIR,
        OperatorVerb.FREEZE_ON: OperatorRole.REPAIR,
        OperatorVerb.FREEZE_OFF: OperatorRole.REPAIR,
        OperatorVerb.WITHDRAW: OperatorRole.REPAIR,
        OperatorVerb.REPEAT: OperatorRole.REPAIR,
        OperatorVerb.UNDO: OperatorRole.REPAIR,
        OperatorVerb.REVIEW_TAKE: OperatorRole.REPAIR,
        OperatorVerb.REVIEW_ASSIGN: OperatorRole.REPAIR,
        OperatorVerb.REVIEW_RULE: OperatorRole.REPAIR,
        OperatorVerb.INBOX_ADD: OperatorRole.REPAIR,
        OperatorVerb.ARTIFACT_PUT: OperatorRole.ISSUE,
        OperatorVerb.ARTIFACT_ERASE: OperatorRole.REPAIR,
        OperatorVerb.GIVE: OperatorRole.ISSUE,
        OperatorVerb.ARCHIVE: OperatorRole.REPAIR,
        OperatorVerb.AUDIT: OperatorRole.AUDIT,
        OperatorVerb.CHECKPOINT: OperatorRole.AUDIT,
        OperatorVerb.CLOCK: OperatorRole.REPAIR,
        OperatorVerb.CONFIRM_MOVE: OperatorRole.REPAIR,
        OperatorVerb.PEOPLE_CHANGE: OperatorRole.ISSUE,
    }
)
"""The role that each action requires."""
STOPPING_VERBS: Final = frozenset({OperatorVerb.HOLD, OperatorVerb.RESUME, OperatorVerb.CANCEL})


def verbs_of(roles: Collection[OperatorRole]) -> frozenset[OperatorVerb]:
    """Return the actions that these roles allow. Approvers can also stop and undo changes of their own systems."""
    verbs = frozenset(verb for verb, role in ROLES.items() if role in roles)
    if OperatorRole.USE in roles:
        verbs |= {OperatorVerb.GIVE}  # only to their own agents
    return verbs | {OperatorVerb.UNDO, *STOPPING_VERBS} if OperatorRole.APPROVE in roles else verbs
