"""A connector whose first write loses its response. Each call of a function that writes is a line in a file."""

from pathlib import Path

from pydantic import BaseModel

import remit


class Settings(BaseModel):
    log: Path


class Label(BaseModel):
    lookup_finds: str
    completion: str = "works"


def sent(call):
    return call.client.read_text().split() if call.client.exists() else []


def send(call, request):
    call.client.write_text(" ".join([*sent(call), request]))


def preview(call):
    change = remit.Change(kind="label", name="a", action=remit.ChangeAction.CREATE, after={"value": 1})
    return remit.Preview(remit.ChangeList((change,)), state=1)


def apply(call):
    send(call, "apply")
    raise ConnectionError


def lookup(call):
    if not sent(call):
        return None
    if call.args.lookup_finds == "data":
        return remit.Result("a", data={"unfinished": "3 jobs", "remit_partial": True})
    if call.args.completion == "is_lost" and "complete" in sent(call):
        return remit.Result("a")
    return remit.Incomplete(remit.Result("a"), "The label has no owner.")


def complete(call):
    send(call, "complete")
    if call.args.completion == "is_refused":
        raise remit.Rejected("forbidden")
    if call.args.completion == "is_lost":
        raise ConnectionError


def write(name, **options):
    functions = {"preview": preview, "apply": apply, "lookup": lookup}
    return remit.Write(name, summary="Label.", arguments=Label, title=lambda *_: "Label", **functions, **options)


connector = remit.Connector(
    settings=Settings,
    connect=lambda settings: settings.log,
    target=lambda settings: "the labels",
    tools=[write("completed", complete=complete), write("plain")],
)
