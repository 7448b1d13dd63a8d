"""A third party's intent that imports only `remit`. Its external system is a file with one line per effect."""

import json
import os
import signal
from pathlib import Path

from pydantic import BaseModel, Field

import remit


class Settings(BaseModel):
    ledger: Path
    api_key: remit.Secret


class Line(BaseModel):
    sku: str
    count: int = 1


class Refund(BaseModel):
    order_id: str
    cents: int = Field(gt=0)
    lines: list[Line] = []
    note: str = "none"
    notify: bool = False


def pay(ctx):
    """Pay the money back."""
    if ctx.args.cents > 10_000:
        raise remit.Rejected("too_much")
    with ctx.settings.ledger.open("a") as ledger:
        print(json.dumps({"id": ctx.key, "cents": ctx.args.cents, "key": ctx.settings.api_key.get()}), file=ledger)
    if ctx.args.note == "crash":
        os.kill(os.getpid(), signal.SIGKILL)
    return ctx.key


def find(ctx):
    return [entry for entry in map(json.loads, ctx.settings.ledger.read_text().splitlines()) if entry["id"] == ctx.key]


shared = {"summary": "Refund an order", "arguments": Refund, "key": "order_id", "settings": Settings, "past": "paid"}
paid = remit.Check("not_paid", lambda ctx: ctx.args.order_id != "unpaid", message="The order was never paid.")
intent = remit.Intent("refund", checks=[paid], steps=[remit.Step("pay", pay, lookup=find, lag_s=0)], **shared)
unverified = remit.Intent("credit", steps=[remit.Step("pay", pay)], **shared)
