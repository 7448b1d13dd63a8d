"""Intents whose external system is a folder with one file for each seat or payout."""

from pathlib import Path

from pydantic import BaseModel, Field

import remit


class Settings(BaseModel):
    folder: Path
    has_versions: bool = False


class Seat(BaseModel):
    customer: str
    holder: str
    price: int = Field(default=0, description="Price in cents")


class Payout(BaseModel):
    payee: str
    amount: float


class Payouts(BaseModel):
    run: str
    lines: list[Payout] = Field(max_length=200)


def write(ctx):
    (ctx.settings.folder / ctx.key).write_text(ctx.args.model_dump_json())
    return find(ctx)


def find(ctx):
    path = ctx.settings.folder / ctx.key
    if not path.exists():
        return None
    if getattr(ctx.args, "holder", "") == "timeout":
        raise TimeoutError
    return remit.Result(ctx.key, version=str(len(path.read_text())) if ctx.settings.has_versions else "")


_CANCEL = remit.Compensation(write, lookup=find, lag_s=0)

seat = remit.Intent(
    "seat",
    summary="Assign a seat",
    arguments=Seat,
    key="customer",
    settings=Settings,
    steps=[remit.Step("assign", write, summary="Assign the seat", lookup=find, lag_s=0, compensation=_CANCEL)],
)
payouts = remit.Intent(
    "payouts",
    summary="Pay the week's payouts",
    arguments=Payouts,
    key="run",
    settings=Settings,
    steps=[remit.Step("pay", write, summary="Pay one line", lookup=find, lag_s=0, for_each="lines", max_items=200)],
)
