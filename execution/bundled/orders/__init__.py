"""The bundled `propose_order`, which users import as `remit.orders`. It uses only the types of the public API.

Confirming the payment is the pivot and comes last, so a customer is never charged for an order that is rolled back.
Every step creates one record under its key, and its compensation cancels that record. Remit never asks a shop to add
stock, so a repeated compensation cannot add too much.
"""

from collections.abc import Callable, Mapping
from typing import Any, Literal, Protocol

from pydantic import BaseModel, ConfigDict, Field, field_validator

from execution.intents.model import Compensation, Conflict, Context, Intent, Saga, Step

Record = Mapping[str, Any]


class Item(BaseModel):
    model_config = ConfigDict(extra="forbid")

    sku: str = Field(min_length=1, max_length=100)
    quantity: int = Field(ge=1, le=1_000_000, strict=True)


class Order(BaseModel):
    order_id: str = Field(min_length=1, max_length=100, description="A stable ID. Each ID is placed only once.")
    customer: str = Field(min_length=1, max_length=320, description="The shop's customer ID or email address.")
    items: list[Item] = Field(min_length=1, max_length=100)
    total_cents: int = Field(ge=1, le=10**12, strict=True, description="The charge in the currency's smallest unit.")
    currency: str = Field(pattern=r"^[A-Z]{3}$", description="An ISO 4217 code such as EUR.")
    ship_to: str | None = Field(default=None, min_length=1, max_length=1000, description="Omit to ship nothing.")

    @field_validator("items")
    @classmethod
    def _distinct_skus(cls, items: list[Item]) -> list[Item]:
        if len({item.sku for item in items}) < len(items):
            raise ValueError("list each sku once, with its total quantity")
        return items


class Settings(BaseModel):
    """The section `[intent.order]`. Subclass it to add your shop's URLs and secrets."""

    shipping_failure: Literal["fail", "continue", "ask"] = "fail"


class Shop(Protocol):
    """Your systems. A write that changes nothing raises `remit.Rejected` or `remit.Unavailable`."""

    async def create(self, collection: str, key: str, fields: Record) -> object:
        """Store the record and apply its effect atomically, unless the key exists. Return the record or its ID."""

    async def find(self, collection: str, key: str) -> Record | None:
        """Return the record's `id` and `state` ("active" or "cancelled"), or None. Raise if you cannot tell."""

    async def cancel(self, collection: str, key: str) -> object:
        """If the record is active, mark it cancelled and reverse its effect atomically. Return it or its ID."""


_Context = Context[Order, Shop]
_Fields = Callable[[_Context], Record]


def build(
    connect: Callable[[Any], Shop],
    *,
    settings: type[Settings] = Settings,
    max_run_s: float | None = None,
    lag_s: float | None = None,
) -> Intent:
    """Return the order intent for a shop.

    Args:
        connect: Takes the settings and returns the shop.
        settings: The model of `[intent.order]`.
        max_run_s: See `remit.Step`. Without it, an operator must confirm a rollback that follows a lost request.
        lag_s: How long `find` can miss a finished write. The default is 5.
    """
    options: dict[str, Any] = {"idempotent": True, "max_run_s": max_run_s, "lag_s": lag_s}

    def build_step(name: str, summary: str, system: str, write: dict[str, Any], undo: dict[str, Any] | None) -> Step:
        compensation = Compensation(**undo, **options) if undo else None
        return Step(name, summary=summary, system=system, compensation=compensation, **write, **options)

    def cancellable_step(name: str, summary: str, system: str, collection: str, fields: _Fields) -> Step:
        return build_step(
            name, summary, system, _create_step_options(collection, fields), _cancel_step_options(collection, name)
        )

    order = _record_fields("customer", "items", "total_cents", "currency", "ship_to")
    reservation = _record_fields("customer", "total_cents", "currency")
    capture = _create_step_options(
        "captures", _record_fields("total_cents", "currency", reservation_key="reserve_payment")
    )
    shipping = [
        cancellable_step(
            "create_shipment", "Create the shipment", "shipping", "shipments", _record_fields("items", "ship_to")
        ),
        cancellable_step(
            "book_pickup", "Book its pickup", "shipping", "pickups", _record_fields(shipment_key="create_shipment")
        ),
    ]
    return Intent(
        "order",
        summary="Place an order: deduct stock, arrange shipping, notify the customer and charge them.",
        arguments=Order,
        key="order_id",
        title=lambda args: f"Order {args.order_id} for {args.customer}",
        past="placed",
        erasable=True,
        plain_key=True,
        settings=settings,
        connect=connect,
        steps=[
            cancellable_step("create_order", "Create the order", "orders", "orders", order),
            cancellable_step(
                "deduct_stock", "Deduct stock if enough is left", "inventory", "deductions", _record_fields("items")
            ),
            cancellable_step("reserve_payment", "Reserve the payment", "payments", "reservations", reservation),
            Saga("shipping", shipping, on_failure=lambda s: s.shipping_failure, when=lambda a: bool(a.ship_to)),
            build_step(
                "notify",
                "Notify the customer",
                "notices",
                _create_step_options("notices", _acceptance_notice),
                _create_step_options("notices", _correction_notice),
            ),
            build_step("confirm_payment", "Charge the reserved payment", "payments", capture, None),
        ],
    )


def _record_fields(*arguments: str, **steps: str) -> _Fields:
    """Select arguments of the order, and refer to earlier steps' records by their keys."""
    return lambda ctx: ctx.args.model_dump(include=set(arguments)) | {n: ctx.key_of(s) for n, s in steps.items()}


def _acceptance_notice(ctx: _Context) -> Record:
    shipping = "failed" if "shipping" in ctx.failed_sagas else "booked" if ctx.args.ship_to else "none"
    return {"kind": "accepted", "customer": ctx.args.customer, "shipping": shipping}


def _correction_notice(ctx: _Context) -> Record:
    return {"kind": "correction", "customer": ctx.args.customer, "notice_key": ctx.key_of("notify")}


def _create_step_options(collection: str, fields: _Fields) -> dict[str, Any]:
    async def create_record(ctx: _Context) -> object:
        order = {"order_id": ctx.args.order_id, "order_key": ctx.key_of("create_order")}
        return await ctx.client.create(collection, ctx.key, {**order, **fields(ctx)})

    async def find_record(ctx: _Context) -> Record | None:
        record = await ctx.client.find(collection, ctx.key)
        if record is not None and record["state"] == "cancelled" and f"undo_{ctx.step}" not in ctx.results:
            raise Conflict("cancelled_in_shop")
        return record

    return {"action": create_record, "lookup": find_record}


def _cancel_step_options(collection: str, step: str) -> dict[str, Any]:
    async def cancel_record(ctx: _Context) -> object:
        return await ctx.client.cancel(collection, ctx.key_of(step))

    async def find_cancelled_record(ctx: _Context) -> Record | None:
        record = await ctx.client.find(collection, ctx.key_of(step))
        return record if record is not None and record["state"] == "cancelled" else None

    return {"action": cancel_record, "lookup": find_cancelled_record}
