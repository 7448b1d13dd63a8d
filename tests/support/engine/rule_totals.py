"""Fills a journal with sagas that rules approved, and changes their states at random."""

import random
from dataclasses import replace

from execution.core.command import Review
from execution.core.states import AttemptSettlement, ReviewKind, State
from execution.store.approvals import rule_usage
from execution.store.commands.units import apply_unit
from tests.execution.store.building import NOW, approval, attempt, draft_of, opened

RULES = ("rul_a", "rul_b")
AMOUNTS = ("0.000000001", "49.99", "7", "999999999999999.999999999")
ENDED = (State.SUCCESS, State.FAILED, State.COMPENSATED)


def approve(conn, number, rule, amount):
    unit, saga = opened(f"cmd_{number}")
    apply_unit(conn, unit)
    draft = draft_of(saga)
    draft.put_approval(approval(saga, approval_id=rule_usage.reservation_id(rule, f"apr_{number}"), subject=amount))
    apply_unit(conn, draft.unit())
    return draft.committed()


def change(conn, saga, chance):
    """End or reopen a saga, or give it an attempt, a late result or a review, whatever its state."""
    draft, root, step = draft_of(saga), saga.root.command_id, saga.members[0].command_id
    match chance.choice(["end", "end", "end", "reopen", "attempt", "attempt", "review"]):
        case "end":
            draft.set(root, state=chance.choice(ENDED), completed_at_ms=NOW + chance.randrange(20))
        case "reopen":
            draft.set(root, state=State.COMPENSATING, completed_at_ms=None)
        case "attempt" if saga.attempts:
            draft.put_attempt(replace(saga.attempts[0], settlement=chance.choice(list(AttemptSettlement))))
        case "attempt":
            draft.put_attempt(attempt(saga))
        case "review":
            ids = {"review_id": f"rev_{root}_{len(saga.reviews)}", "root_id": root, "command_id": step}
            draft.put_review(Review(**ids, kind=ReviewKind.DRIFT, facts="{}", verdicts="", opened_at_ms=NOW, owner=""))
    apply_unit(conn, draft.unit())
    return draft.committed()


def fill(conn, count):
    chance = random.Random(0)
    for number in range(count):
        change(conn, approve(conn, number, RULES[0], chance.choice(AMOUNTS)), chance)
