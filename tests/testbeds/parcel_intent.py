"""An erasable intent whose system repeats the arguments in IDs, results and errors. It logs only the step keys."""

from pathlib import Path

from pydantic import BaseModel

import remit


class Settings(BaseModel):
    ledger: Path


class Parcel(BaseModel):
    order_id: str
    amount: int
    address: str = ""
    fault: str = ""


def label(ctx):
    data = {"label": f"canary-label for {ctx.args.address[:40]}"}
    return remit.Result(
        f"parcels/{ctx.args.order_id}", url="https://post.example/canary-url", data=data, output="canary-output"
    )


def pay(ctx):
    if ctx.args.fault == "refused":
        raise remit.Rejected("bad_address", "<b>canary-refusal</b> \x1b[31m")
    with ctx.settings.ledger.open("a") as ledger:
        ledger.write(f"pay {ctx.args.amount} {ctx.key}\n")
    return remit.Lost(code="no_answer", message="canary-timeout") if ctx.args.fault == "lost" else label(ctx)


intent = remit.Intent(
    "refund",
    summary="Refund the postage of a parcel",
    arguments=Parcel,
    key="order_id",
    title=lambda args: args.order_id.replace("key", "title"),
    settings=Settings,
    erasable=True,
    target="address",
    checks=[remit.Check("known", lambda ctx: remit.Result("owner", data={"name": "canary-fact"}))],
    steps=[
        remit.Step(
            "pay",
            pay,
            lookup=lambda ctx: ctx.key in ctx.settings.ledger.read_text() and label(ctx),
            lag_s=0,
            on_rejected="review",
        )
    ],
)
