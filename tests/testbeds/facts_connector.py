"""A connector whose preview has the facts that the call gives it. Each write is a file in the folder."""

from pathlib import Path
from typing import Any, Literal

from pydantic import BaseModel

import remit


class Settings(BaseModel):
    folder: Path


class Edit(BaseModel):
    facts: dict[str, Any]
    warning: str = ""
    irreversible: str = ""
    note: str = ""


class Facts(BaseModel):
    statements: list[Literal["insert", "update", "delete"]]
    columns: list[str]
    rows: int
    name: str
    replicas: int | None = None


def preview(call):
    change = remit.Change(kind="row", name="1", action=remit.ChangeAction.CHANGE, irreversible=call.args.irreversible)
    return remit.Preview(remit.ChangeList((change,)), state=1, facts=call.args.facts, warning=call.args.warning)


def apply(call):
    (call.client / f"{call.key}.written").touch()
    return remit.Result("1")


def write(name, **options):
    return remit.Write(
        name,
        summary="Change a row.",
        arguments=Edit,
        title=lambda args, settings: "Change a row",
        preview=preview,
        apply=apply,
        lookup=lambda call: None,
        similar=("statements", "columns", "rows", "replicas"),
        **options,
    )


connector = remit.Connector(
    settings=Settings,
    connect=lambda settings: settings.folder,
    target=lambda settings: "a folder",
    tools=[write("edit", facts=Facts), write("plain")],
)
