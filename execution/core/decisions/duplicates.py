"""Identifies duplicate objects, which appear when a system exceeds its declared time bounds.

Nothing is removed automatically. A review lists the unedited duplicates, and an operator can rule to remove them. Each
removal is a separate compensation that expects the version the operator saw. The step keeps its state and receipt.
"""

import json
from collections.abc import Iterable, Mapping
from typing import Any

from execution.core.command import Command, Review
from execution.core.events import canonical
from execution.core.outcomes import Present, Receipt
from execution.core.states import CompensationState, EffectClass, ReviewKind, State


def is_duplicate_object(row: Command, receipt: Receipt) -> bool:
    """Whether a late attempt created an object other than the step's own."""
    own = row.external_resource_id if row.state is State.SUCCESS else None
    return row.is_terminal and (row.effect_class is EffectClass.IRREVERSIBLE or receipt.resource_id != own)


def must_keep_own_object(row: Command) -> bool:
    """Whether the object in the step's receipt must be kept."""
    return row.state is State.SUCCESS and row.compensation_state is CompensationState.NOT_NEEDED


def count_duplicates(seen: Present, own: str | None, *, stays: bool) -> dict[str, Any]:
    """Return the number of objects and the removable ones, which never include `own`.

    If `own` should stay but was not found, none is removable.
    """
    known = not stays or own == seen.receipt.resource_id
    extra = [_receipt_to_fact(one) for one in seen.unedited if known and one.resource_id != own]
    return {"rows": seen.rows, **({"extra": extra} if extra else {})}


def duplicates_as_facts(review: Review) -> list[dict[str, str]]:
    """Return the duplicates as the review's facts list them."""
    extra: list[dict[str, str]] = json.loads(review.facts).get("extra") or []
    return extra


def removable_duplicates(review: Review) -> tuple[Receipt, ...]:
    """Return the duplicates that the review names."""
    return tuple(map(_fact_to_receipt, duplicates_as_facts(review)))


def newer_duplicate_facts(review: Review, row: Command, seen: Present) -> dict[str, Any]:
    """Return the facts about duplicates that appeared after the review, if any."""
    known = {extra.resource_id for extra in removable_duplicates(review)}
    facts = count_duplicates(seen, row.external_resource_id, stays=must_keep_own_object(row))
    extra = [named for named in facts.get("extra", ()) if named["id"] not in known]
    return {"code": review.cause, "rows": seen.rows, "extra": extra} if extra else {}


def is_already_reported(reviews: Iterable[Review], row: Command, facts: Mapping[str, Any]) -> bool:
    """Whether an earlier review already covers these duplicates."""
    return any(
        review.command_id == row.command_id
        and review.cause == facts["code"]
        and json.loads(review.facts).get("rows", 0) >= facts["rows"]
        and {named["id"] for named in facts.get("extra", ())}
        <= {extra.resource_id for extra in removable_duplicates(review)}
        for review in reviews
        if review.kind is ReviewKind.DUPLICATE
    )


def removal_params(review: Review, extra: Receipt) -> str:
    """Return the `params` of a removal: the object and the review that allows it."""
    return canonical({"review_id": review.review_id, **_receipt_to_fact(extra)})


def removal_target(row: Command) -> Receipt:
    """Return the receipt of the object that a removal command deletes."""
    return _fact_to_receipt(json.loads(row.params))


def removal_review_id(row: Command) -> str:
    """Return the id of the review that allows the removal."""
    review_id: str = json.loads(row.params)["review_id"]
    return review_id


def _receipt_to_fact(receipt: Receipt) -> dict[str, str]:
    return {"id": receipt.resource_id, "reference": receipt.reference, "version": receipt.version}


def _fact_to_receipt(named: Mapping[str, str]) -> Receipt:
    return Receipt(resource_id=named["id"], reference=named["reference"], version=named["version"])
