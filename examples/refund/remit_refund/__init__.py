"""Refund an order: hold its shipment, pay the money back, and notify the customer."""

from pydantic import BaseModel, Field

import remit
from remit_refund.shop import Declined, Shop


class Settings(BaseModel):
    url: str
    api_key: remit.Secret


class Refund(BaseModel):
    order_id: str = Field(description="The order to refund.")
    cents: int = Field(gt=0, description="The amount in cents.")


Context = remit.Context[Refund, Shop]


def hold(ctx: Context) -> object:
    """Hold the shipment."""
    return ctx.client.create("holds", order=ctx.args.order_id, reference=ctx.key)


def pay(ctx: Context) -> object:
    """Pay the money back."""
    try:
        return ctx.client.create("refunds", order=ctx.args.order_id, cents=ctx.args.cents, reference=ctx.key)
    except Declined as error:
        raise remit.Rejected("refund_declined") from error


def notify(ctx: Context) -> object:
    """Email the customer."""
    return ctx.client.create("emails", order=ctx.args.order_id, text=f"Refund {ctx.results['pay'].id} is on its way.")


release = remit.Compensation(
    lambda ctx: ctx.client.delete("holds", ctx.results["hold"].id),
    lookup=lambda ctx: not ctx.client.find("holds", ctx.key_of("hold")),
)

intent = remit.Intent(
    "refund",
    summary="Refund an order and notify the customer.",
    arguments=Refund,
    key="order_id",
    settings=Settings,
    connect=lambda settings: Shop(settings.url, settings.api_key.get()),
    steps=[
        remit.Step("hold", hold, lookup=lambda ctx: ctx.client.find("holds", ctx.key), compensation=release),
        remit.Step("pay", pay, lookup=lambda ctx: ctx.client.find("refunds", ctx.key), effect=remit.Effect.PIVOT),
        remit.Step("notify", notify, effect=remit.Effect.IRREVERSIBLE),
    ],
)
