"""A connector for one text in a file. It does nothing about masks or long texts, which it leaves to Remit."""

from pathlib import Path

from pydantic import BaseModel

import remit


class Settings(BaseModel):
    path: Path
    key: remit.Secret


class Nothing(BaseModel):
    pass


class Text(BaseModel):
    text: str
    is_shown: bool = True


def preview(call):
    stored = call.client.read_text()
    before = stored if call.args.is_shown else None
    change = remit.Change(kind="page", name="a", action=remit.ChangeAction.CHANGE, before=before, after=call.args.text)
    return remit.Preview(remit.ChangeList((change,)), state=len(stored))


def apply(call):
    call.client.write_text(call.args.text)
    return remit.Result("a")


connector = remit.Connector(
    settings=Settings,
    connect=lambda settings: settings.path,
    target=lambda settings: "the page",
    tools=[
        remit.Read("get", lambda call: call.client.read_text(), summary="Read.", arguments=Nothing),
        remit.Write(
            "put",
            summary="Write.",
            arguments=Text,
            title=lambda *_: "Write",
            preview=preview,
            apply=apply,
            lookup=lambda call: None,
        ),
    ],
)
