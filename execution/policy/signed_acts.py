"""Signs and verifies operator actions.

Neither a name on the command line nor a database row proves who acted. Each action is therefore signed with the
operator's key, stored with its signature, and verified again by the worker that carries it out.
"""

import hashlib
from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities.keys import ACT_DOMAIN, OperatorKey, sign_act
from execution.core.command import Review
from execution.core.decisions.duplicates import duplicates_as_facts
from execution.core.events import canonical
from execution.core.states import Verdict
from execution.policy.people import Approvers
from execution.store.commands.acts import OperatorAct

RULE: Final = "review rule"
"""The verb of a ruling."""
TAKING: Final = ("review assign", "review take")
"""The verbs that assign a review to an operator."""
REAUTHORIZE: Final = "reauthorize"
"""The verb of authority that is given anew (`engine.approval.reauthorization`). Its subject is the command."""


def act_statement(act: OperatorAct) -> bytes:
    """Return the bytes to sign. Later releases rebuild them to verify, so existing fields must not change."""
    body = {
        "act_id": act.act_id,
        "verb": act.verb,
        "subject": act.subject,
        "by": act.by,
        "at_ms": act.at_ms,
        "what": act.what,
    }
    return canonical(body).encode()


def signed_act(act: OperatorAct, key: OperatorKey) -> OperatorAct:
    """Return a signed copy of the act."""
    return replace(act, signature=base64url.encode(sign_act(key, act_statement(act))))


def signature_problem(act: OperatorAct, believed: Approvers) -> str | None:
    """Return unknown_operator or bad_signature if the act is not authentic, otherwise None."""
    known = believed.get(act.by)
    if known is None:
        return "unknown_operator"
    return None if known.has_signed(ACT_DOMAIN + act_statement(act), act.signature) else ErrorCode.BAD_SIGNATURE


def act_refusal(act: OperatorAct, operators: Approvers) -> str | None:
    """Return why a worker must refuse the act (a code from `signature_problem`, or role_missing), or None."""
    return signature_problem(act, operators) or (None if act.verb in operators[act.by].may else ErrorCode.ROLE_MISSING)


def ruling_act(review_id: str, *, by: str, at_ms: int, signature: str = "", **what: Any) -> OperatorAct:
    """Build the act for a ruling on a review.

    `at_ms` is when the operator checked the system. It is signed because effects without a lookup are judged by it.
    `what` comes from `ruling_payload`.
    """
    said = canonical(what)
    return OperatorAct(
        act_id=review_id, verb=RULE, subject=review_id, by=by, at_ms=at_ms, what=said, signature=signature
    )


def ruling_payload(review: Review, *, verdict: str, reason: str) -> dict[str, Any]:
    """Build a ruling's payload, bound to one review by its digest. A removal lists each object by id and version."""
    asked = canonical({"command_id": review.command_id, "kind": review.kind, "facts": review.facts})
    removes = {"removes": duplicates_as_facts(review)} if verdict == Verdict.COMPENSATE else {}
    return {"verdict": verdict, "reason": reason, "question": hashlib.sha256(asked.encode()).hexdigest(), **removes}


def recorded_ruling(review: Review) -> OperatorAct:
    """Return the ruling recorded on the review."""
    return ruling_act(
        review.review_id,
        by=review.closed_by or "",
        at_ms=review.answered_at_ms or 0,
        signature=review.signature or "",
        **ruling_payload(review, verdict=review.verdict or "", reason=review.reason or ""),
    )
