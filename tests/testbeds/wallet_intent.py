"""A three-step refund whose external system is a file with one line per write. It does not validate its amount."""

import os
import signal
from pathlib import Path
from typing import Any

from pydantic import BaseModel

import remit


class Settings(BaseModel):
    ledger: Path


class Payee(BaseModel):
    country: str = "DE"


class Refund(BaseModel):
    order_id: str
    amount: Any = None
    currency: str = "EUR"
    payee: Payee = Payee()
    fault: str = ""


def write(ctx):
    fault = ctx.args.fault if ctx.step == "pay" else ""
    if fault == "refused":
        raise remit.Rejected("card_expired")
    if fault != "lost_request":
        with ctx.settings.ledger.open("a") as ledger:
            ledger.write(f"{ctx.step} {ctx.args.order_id} {ctx.key}\n")
    if fault == "kill":
        os.kill(os.getpid(), signal.SIGKILL)
    if fault.startswith("lost"):
        raise TimeoutError
    return ctx.key


def find(ctx):
    return ctx.key if ctx.key in ctx.settings.ledger.read_text() else None


intent = remit.Intent(
    "refund",
    summary="Refund an order",
    arguments=Refund,
    key="order_id",
    settings=Settings,
    checks=[remit.Check("priced", lambda ctx: remit.Result("price", data={"total": 30}))],
    steps=[
        remit.Step("hold", write, lookup=find, lag_s=0, compensation=remit.Compensation(write, lookup=find, lag_s=0)),
        remit.Step("pay", write, lookup=find, lag_s=0, system="bank"),
        remit.Step("notify", write, effect=remit.Effect.IRREVERSIBLE, system="mail"),
    ],
)
