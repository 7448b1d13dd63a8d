"""A revocation that follows a lost request ends in a review, and the request is not sent again."""

from functools import partial

import pytest
from pydantic import BaseModel

from execution.core.outcomes import Lost
from execution.engine import attempts
from execution.policy.fence import command_scopes
from execution.store.access import authority
from execution.store.commands import journal
from execution.views.review_case import build_review_case
from remit import Intent, Step
from remit.testing import Harness


class Refund(BaseModel):
    order: str = "order-1"


async def write(ctx):
    ctx.client.append({"id": len(ctx.client), "key": ctx.key})
    return ctx.client[-1]


async def find(ctx):
    return [row for row in ctx.client if row["key"] == ctx.key]


@pytest.fixture(autouse=True)
def revoke_when_a_request_is_lost(monkeypatch):
    record_response = attempts._record_response

    async def revoke_and_record(leased, attempt, outcome, late_s):
        if isinstance(outcome, Lost):
            scope = next(scope for scope in command_scopes(leased.saga.root, None) if "token" in scope)
            now_ms = leased.env.clock.now_ms()
            revoke = partial(authority.restrict, scope=scope, reason="leaked", by="olivia", now_ms=now_ms)
            await leased.env.store.transact(revoke)
        return await record_response(leased, attempt, outcome, late_s)

    monkeypatch.setattr(attempts, "_record_response", revoke_and_record)


@pytest.mark.parametrize(
    ("steps", "review", "writes"),
    [
        ([Step("pay", write, idempotent=True)], "OUTCOME_UNKNOWN", 0),
        ([Step("book", write, lookup=find), Step("pay", write, lookup=find, max_run_s=5)], "DEAD_LETTER", 1),
    ],
    ids=["pivot without a lookup", "step after the pivot"],
)
async def test_a_person_decides_about_a_lost_request_whose_token_was_revoked(steps, review, writes):
    shop = []
    intent = Intent("refund", summary="Refund an order", arguments=Refund, key="order", steps=steps)
    async with Harness(intent, client=shop) as harness:
        harness.lose_request("pay")
        command_id = await harness.propose()
        await harness.settle(command_id)
        await harness.approve(command_id)
        saga = await harness.saga(command_id)
        events = await harness.store.read(lambda conn: journal.saga_chain(conn, command_id))
    assert [each.kind for each in saga.reviews] == [review]
    assert len(shop) == writes
    case = build_review_case(saga, saga.reviews[0], events, None, harness.clock.now_ms())
    assert ("revoked" in case.asks) == (review == "DEAD_LETTER")
