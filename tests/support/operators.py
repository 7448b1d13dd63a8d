"""Test operators, with keys derived from their names so that every process has them."""

import hashlib
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from capabilities import base64url
from capabilities.keys import OperatorKey, sign_approval
from execution.core.command import Approval, Review
from execution.core.events import canonical
from execution.core.states import Verdict
from execution.policy import signed_acts
from execution.policy.approvers import approval_statement
from execution.policy.people import Approver
from execution.store.commands.acts import OperatorAct
from server.configuration.roles import OperatorVerb

NAMES = ("olivia", "pat")


def key_of(name: str) -> OperatorKey:
    seed = hashlib.sha256(f"operator {name}".encode()).digest()
    return OperatorKey(name=name, private=Ed25519PrivateKey.from_private_bytes(seed))


def signed(approval: Approval, operator: str) -> str:
    """That operator's signature under a yes."""
    return base64url.encode(sign_approval(key_of(operator.rpartition(":")[2]), approval_statement(approval, operator)))


def ruled(review: Review, verdict: Verdict, name: str, reason: str, at_ms: int, key: OperatorKey | None = None) -> Any:
    """What a person who rules says, with their signature."""
    by = f"operator:{name}"
    act = signed_acts.ruling_act(
        review.review_id, by=by, at_ms=at_ms, **signed_acts.ruling_payload(review, verdict=verdict, reason=reason)
    )
    signature = signed_acts.signed_act(act, key or key_of(name)).signature
    return {"verdict": verdict, "operator": by, "reason": reason, "at_ms": at_ms, "signature": signature}


def acting(name: str, verb: str, now_ms: int) -> Callable[..., OperatorAct]:
    """What makes a signed act of that operator of a subject and its particulars."""

    def sign(subject: str, **what: Any) -> OperatorAct:
        text = canonical(what)
        act_id = "act_" + hashlib.sha256(f"{name} {verb} {subject} {now_ms} {text}".encode()).hexdigest()[:26]
        act = OperatorAct(act_id=act_id, verb=verb, subject=subject, by=f"operator:{name}", at_ms=now_ms, what=text)
        return signed_acts.signed_act(act, key_of(name))

    return sign


class Known(Mapping[str, Approver]):
    """The operators whom a worker believes."""

    def __init__(self, *names: str, aliases: tuple[str, ...] = ()) -> None:
        self._names = tuple(f"operator:{name}" for name in names or NAMES)
        self._aliases = aliases

    def __getitem__(self, named: str) -> Approver:
        if named not in self._names:
            raise KeyError(named)
        key = key_of(named.rpartition(":")[2]).public_key()
        return Approver(key=key, aliases=self._aliases, may=frozenset(OperatorVerb))

    def __iter__(self) -> Iterator[str]:
        return iter(self._names)

    def __len__(self) -> int:
        return len(self._names)
