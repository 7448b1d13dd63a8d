"""An intent over a JSON file, with the mistake that the setting `flaw` names."""

import json
from pathlib import Path

from pydantic import BaseModel

import remit


class Settings(BaseModel):
    data: Path
    flaw: str


class Sale(BaseModel):
    sale_id: str


def load(ctx):
    return json.loads(ctx.settings.data.read_text())


def write(ctx):
    data, flaw = load(ctx), ctx.settings.flaw
    if ctx.key not in data["moves"] or flaw == f"{ctx.step}_duplicates":
        data["moves"].append(ctx.key)
        data["stock"] += {"take": -1, "undo_take": 1}.get(ctx.step, 0)
    elif flaw == "restocks_again":
        data["stock"] += 1
    ctx.settings.data.write_text(json.dumps(data))
    return None if flaw == "restocks_again" else len(data["moves"])


def find(ctx):
    moves = load(ctx)["moves"]
    found = [number for number, key in enumerate(moves, start=1) if key == ctx.key]
    match ctx.settings.flaw.removeprefix(f"{ctx.step}_"):
        case "lookup_has_no_id" if ctx.step == "take":
            return bool(found)
        case "lookup_has_no_id" if ctx.step == "undo_take":
            return found or not ctx.results["take"].id.isdigit()
        case "always_found":
            return True
        case "never_found":
            return None
        case "finds_any":
            return bool(moves)
        case "needs_id":
            return ctx.step in ctx.results
        case "restocks_again":
            return bool(found)
        case "lags" if found and len(ctx.client) < 3:
            return ctx.client.append("stale read")
    return found


undo = remit.Compensation(write, lookup=find, lag_s=0, idempotent=True)
intent = remit.Intent(
    "sale",
    summary="Sell one item",
    arguments=Sale,
    key="sale_id",
    settings=Settings,
    connect=lambda settings: [],
    steps=[
        remit.Step("take", write, lookup=find, lag_s=0, max_run_s=10, compensation=undo),
        remit.Step("bill", write, lookup=find, lag_s=30, idempotent=True, on_rejected="review"),
        remit.Step("mail", write),
        remit.Step("gift", write, when=lambda args: False),
    ],
)
