"""Intents for plans. Their system is a file with one line per effect, and files in the same folder inject faults."""

import json
import time
from pathlib import Path

from pydantic import BaseModel, Field

import remit


class Settings(BaseModel):
    folder: Path


class Item(BaseModel):
    name: str
    after: int = Field(default=0, ge=0, le=1000)
    """The number of another item."""


def effects(ctx):
    return [json.loads(line) for line in (ctx.settings.folder / "effects").read_text().splitlines()]


def has_fault(ctx, fault):
    return (ctx.settings.folder / f"{fault}-{ctx.args.name}").exists()


def record(ctx, verb):
    if has_fault(ctx, f"reject-{verb}"):
        raise remit.Rejected("refused")
    number = len(effects(ctx)) + 1
    with (ctx.settings.folder / "effects").open("a") as file:
        print(json.dumps({"verb": verb, "key": ctx.key, "number": number, **ctx.args.model_dump()}), file=file)
    while has_fault(ctx, f"hold-{verb}"):
        time.sleep(0.01)
    if has_fault(ctx, f"lose-{verb}"):
        raise ConnectionError
    return remit.Result(str(number), version="1")


def find(ctx):
    return [remit.Result(str(each["number"]), version="1") for each in effects(ctx) if each["key"] == ctx.key]


def is_allowed(ctx):
    if has_fault(ctx, "down"):
        raise ConnectionError
    return not has_fault(ctx, "ban")


options = {"lookup": find, "lag_s": 0, "max_run_s": 0.05, "timeout_s": 20}
shared = {"arguments": Item, "key": "name", "settings": Settings}
allowed = remit.Check("banned", is_allowed, message="That name is not allowed.")
remove = remit.Compensation(lambda ctx: record(ctx, "remove"), **options)
add = remit.Step("add", lambda ctx: record(ctx, "add"), compensation=remove, **options)
intent = remit.Intent("item", summary="Add an item", checks=[allowed], steps=[add], **shared)
mail = remit.Intent(
    "mail", summary="Send a mail", steps=[remit.Step("send", lambda ctx: record(ctx, "send"))], **shared
)
