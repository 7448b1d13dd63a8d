"""What is one too many: a second object of ours beside the receipt's, or one that came after it was given up.

It happens where a system broke the limits that it declares. Nothing is removed by itself: a question names the objects
that nobody has edited, and a person may rule that they go. Each is then undone by its step's own compensation, planned
as a command of its own that expects the version of which the person was told. The step keeps its state and its receipt.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any

from execution.core.command import Command, Review
from execution.core.events import canonical
from execution.core.outcomes import Present, Receipt
from execution.core.states import CompensationState, EffectClass, ReviewKind, State


def is_beside(row: Command, receipt: Receipt) -> bool:
    """Whether an attempt that landed this late made something else than what its step has come to."""
    own = row.external_resource_id if row.state is State.SUCCESS else None
    return row.is_terminal and (row.effect_class is EffectClass.IRREVERSIBLE or receipt.resource_id != own)


def stands(row: Command) -> bool:
    """Whether the object in that step's receipt is to stay."""
    return row.state is State.SUCCESS and row.compensation_state is CompensationState.NOT_NEEDED


def counted(seen: Present, own: str | None, *, stays: bool) -> dict[str, Any]:
    """The facts for a person: how many there are, and which of them may be removed.

    own: the id in the step's receipt, which is never one of them. stays: it is to stand there; while it does not,
    nobody knows which one is too many.
    """
    known = not stays or own == seen.receipt.resource_id
    extra = [_named(one) for one in seen.unedited if known and one.resource_id != own]
    return {"rows": seen.rows, **({"extra": extra} if extra else {})}


def named_extra(review: Review) -> list[dict[str, str]]:
    """What a question names as too many, in its own words."""
    extra: list[dict[str, str]] = json.loads(review.facts).get("extra") or []
    return extra


def removable(review: Review) -> tuple[Receipt, ...]:
    """The objects that a question names as too many."""
    return tuple(map(_receipt, named_extra(review)))


def further(review: Review, row: Command, seen: Present) -> dict[str, Any]:
    """The facts of what came after that question; none when nothing did. Nobody was told of it, so nobody ruled."""
    known = {extra.resource_id for extra in removable(review)}
    facts = counted(seen, row.external_resource_id, stays=stands(row))
    extra = [named for named in facts.get("extra", ()) if named["id"] not in known]
    return {"code": review.cause, "rows": seen.rows, "extra": extra} if extra else {}


def told(reviews: Iterable[Review], row: Command, facts: Mapping[str, Any]) -> bool:
    """Whether a person was asked about as many already, and about each that these facts name."""
    return any(
        review.command_id == row.command_id
        and review.cause == facts["code"]
        and json.loads(review.facts).get("rows", 0) >= facts["rows"]
        and {named["id"] for named in facts.get("extra", ())} <= {extra.resource_id for extra in removable(review)}
        for review in reviews
        if review.kind is ReviewKind.DUPLICATE
    )


def removal(review: Review, extra: Receipt) -> str:
    """The `params` of the command that removes it: which object, and whose ruling stands behind it."""
    return canonical({"review_id": review.review_id, **_named(extra)})


def removed_by(row: Command) -> Receipt:
    """The object that such a command removes."""
    return _receipt(json.loads(row.params))


def ruled_in(row: Command) -> str:
    """The review in which a person ruled that it goes."""
    review_id: str = json.loads(row.params)["review_id"]
    return review_id


def _named(receipt: Receipt) -> dict[str, str]:
    return {"id": receipt.resource_id, "reference": receipt.reference, "version": receipt.version}


def _receipt(named: Mapping[str, str]) -> Receipt:
    return Receipt(resource_id=named["id"], reference=named["reference"], version=named["version"])
