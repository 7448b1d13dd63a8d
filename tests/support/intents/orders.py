"""Small sagas whose system is a list of the steps that have been sent."""

from pydantic import BaseModel

import remit
from execution.views.review_case import load_review_case


class Order(BaseModel):
    order_id: str = "o1"


async def write(ctx):
    ctx.client.append(ctx.step)


async def find(ctx):
    return ctx.step in ctx.client


async def decline(ctx):
    raise remit.Rejected("declined")


def order(*steps):
    return remit.Intent("order", summary="Order", arguments=Order, key="order_id", steps=steps)


async def open_case(harness, command_id):
    review = next(each for each in (await harness.saga(command_id)).reviews if each.closed_at_ms is None)
    return await load_review_case(harness.store, harness.catalog, harness.clock, review)


RECORD = remit.Step("record", write, lookup=find, compensation=remit.Compensation(write, lookup=find))
