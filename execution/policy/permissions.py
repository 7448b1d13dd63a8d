"""Answers "may this person do this?" for the console, the command line and the workers.

A person needs a role that allows the action, and limits that include its target. On a shared server, nobody permits
a write that they asked for, unless all of its systems allow self-approval or they use emergency access. Signatures are
verified elsewhere.
"""

from enum import StrEnum
from typing import Final, NamedTuple, assert_never

from _remit.error_codes import ErrorCode
from execution.core.command import Command, Review
from execution.core.person import access_signers_of, person_of, repeat_requester_of, undo_requester_of
from execution.core.principals import PERSON
from execution.core.reviews.verdicts import FINDINGS
from execution.core.states import Verdict
from execution.policy.people import (
    Approver,
    Approvers,
    barred_chain,
    is_in_chain,
    is_same_person,
    names_and_aliases,
    systems_of,
)

ROLE_MISSING: Final = ErrorCode.ROLE_MISSING
OUTSIDE_LIMITS: Final = ErrorCode.OUTSIDE_LIMITS
ACCESS_ENDED: Final = "access_ended"
NO_EMERGENCY_ACCESS: Final = ErrorCode.NO_EMERGENCY_ACCESS
SIGNED_ACCESS: Final = ErrorCode.SIGNED_ACCESS
OWN_CHANGE: Final = frozenset({ErrorCode.OWN_AGENT, ErrorCode.OWN_UNDO, ErrorCode.OWN_REPEAT, SIGNED_ACCESS})
"""The refusals of someone who had a part in asking for the write."""
CONNECT_OWN_AGENT: Final = "connect own agent"
"""Stands for the `use` role among a person's permitted verbs."""
_OPEN_DECISION: Final = "decision open"
_SEEING_ALL: Final = frozenset({_OPEN_DECISION, "review rule", "audit"})
"""One verb each of the roles `issue`, `repair` and `audit`."""


class Action(StrEnum):
    """What a person wants to do."""

    PROPOSE = "propose"
    """Give their own agent access."""
    READ = "read"
    APPROVE = "approve"
    """Approve, directly or by signing a rule."""
    APPROVE_IN_EMERGENCY = "approve in an emergency"
    """Approve, also what they asked for themselves."""
    REJECT = "reject"
    """Reject a proposal, or withdraw an approval."""
    RULE = "rule"
    """Rule on a review, with a verdict that lets nothing new be sent."""
    RULE_TO_WRITE = "rule to write"
    REPEAT = "repeat"
    UNDO = "undo"


class Place(NamedTuple):
    """The target of an action that is not about one command. `person` is whose agent made a read."""

    intent: str
    site: str
    person: str = ""


def refusal(people: Approvers, name: str, action: Action, target: Command | Place) -> str | None:
    """Return a code that says why the person (`operator:NAME`) may not do this, or None if they may."""
    person = people.get(name)
    if person is None:
        return "unknown_operator"
    if person.has_ended:
        return ACCESS_ENDED
    match action:
        case Action.PROPOSE:
            return _proposal_refusal(person, target)
        case Action.READ:
            owner = target.person if isinstance(target, Place) else person_of(target)
            return None if reads_everything(person) or PERSON + owner == name else _decision_refusal(person, target)
        case Action.APPROVE | Action.APPROVE_IN_EMERGENCY if isinstance(target, Command) and "approve" in person.may:
            return approver_refusal(people, name, target, is_emergency=action is Action.APPROVE_IN_EMERGENCY)
        case Action.APPROVE | Action.REJECT:
            return _decision_refusal(person, target)
        case Action.APPROVE_IN_EMERGENCY:
            return ROLE_MISSING
        case Action.RULE_TO_WRITE if isinstance(target, Command) and "review rule" in person.may:
            return ownership_refusal(people, name, target)
        case Action.RULE | Action.RULE_TO_WRITE:
            return None if "review rule" in person.may else ROLE_MISSING
        case Action.REPEAT:
            return None if "repeat" in person.may else ROLE_MISSING
        case Action.UNDO:
            return None if "repeat" in person.may else _decision_refusal(person, target)
        case _:
            assert_never(action)


def approver_refusal(approvers: Approvers, name: str, root: Command, *, is_emergency: bool = False) -> str | None:
    """Like `refusal` for an approval, among people who are known to have the approve role."""
    approver = approvers.get(name)
    if is_in_chain(names_and_aliases(name, approvers), barred_chain(root)):
        return ErrorCode.PROPOSER_CANNOT_APPROVE
    if approver is None:
        return ErrorCode.UNKNOWN_APPROVER
    if approver.has_ended:
        return ACCESS_ENDED
    if is_emergency and not approver.has_emergency_access:
        return NO_EMERGENCY_ACCESS
    own = None if is_emergency else ownership_refusal(approvers, name, root)
    return own or (None if approver.covers_command(root) else OUTSIDE_LIMITS)


def ownership_refusal(people: Approvers, name: str, root: Command) -> str | None:
    """Return how the person had a part in asking for the write, if they may therefore not permit it."""
    person = people.get(name)
    if person is None or person.self_approval is None:
        return None
    parts = (code for code, each in _who_asked(root, person) if each and is_same_person(name, PERSON + each, people))
    code = next(parts, None)
    return None if code is None or systems_of(root).issubset(person.self_approval) else code


def _who_asked(root: Command, person: Approver) -> list[tuple[str, str]]:
    """An undo is its requester's alone. Whoever signed an agent's access may hold its token, whatever its name."""
    if requester := undo_requester_of(root):
        return [(ErrorCode.OWN_UNDO, requester)]
    owner = person_of(root)
    is_confirmed = (owner, root.decision_id) in person.confirmed_access
    signers = () if is_confirmed else access_signers_of(root)
    return [
        (ErrorCode.OWN_AGENT, owner),
        (ErrorCode.OWN_REPEAT, repeat_requester_of(root)),
        *((SIGNED_ACCESS, s) for s in signers),
    ]


def ruling_action(root: Command, review: Review, verdict: str | None) -> Action:
    """Classify a ruling. `continue` only acknowledges a finding if its command has ended."""
    acknowledges = verdict == Verdict.CONTINUE and review.kind in FINDINGS and root.is_terminal
    return Action.RULE if acknowledges or verdict in (Verdict.PRESENT, Verdict.ABANDON) else Action.RULE_TO_WRITE


def emergency_review_refusal(people: Approvers, name: str, approver: str, root: Command | None) -> str | None:
    """Return why the person may not review that approver's emergency approval. An archived command is None."""
    if name not in people or is_same_person(name, approver, people):
        return ROLE_MISSING
    if reads_everything(people[name]):
        return None
    return OUTSIDE_LIMITS if root is None else refusal(people, name, Action.REJECT, root)


def reads_everything(person: Approver) -> bool:
    """Whether no command or read is hidden from the person."""
    if person.has_ended:
        return False
    has_limits = (person.systems, person.intents, person.sites) != (None, None, None)
    return ("approve" in person.may and not has_limits) or not _SEEING_ALL.isdisjoint(person.may)


def _proposal_refusal(person: Approver, target: Command | Place) -> str | None:
    if _OPEN_DECISION in person.may:
        return None
    if CONNECT_OWN_AGENT not in person.may:
        return ROLE_MISSING
    return None if isinstance(target, Place) and person.covers_use(target.intent, target.site) else OUTSIDE_LIMITS


def _decision_refusal(person: Approver, target: Command | Place) -> str | None:
    """Check the approve role and its limits."""
    if "approve" not in person.may:
        return ROLE_MISSING
    is_covered = (
        person.covers(target.intent, target.site) if isinstance(target, Place) else person.covers_command(target)
    )
    return None if is_covered else OUTSIDE_LIMITS
