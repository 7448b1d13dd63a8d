"""Planning validates the arguments as a worker will load them, and does that only once for the same values."""

from unittest.mock import Mock

import pytest
from pydantic import BaseModel

import remit
from execution.catalog import Place, PreviousVersion
from execution.intents import planning


class Note(BaseModel):
    note_id: str
    body: str = ""


async def unused(ctx):
    raise AssertionError("planning runs no step")


@pytest.mark.parametrize(("given", "validations"), [({"note_id": "a", "body": "b"}, 1), ({"note_id": "a"}, 2)])
def test_arguments_are_validated_again_only_if_defaults_were_added(monkeypatch, given, validations):
    step = remit.Step("add", action=unused, lookup=unused, max_run_s=1)
    intent = remit.Intent("note", summary="Add a note", arguments=Note, key="note_id", steps=[step])
    proposal = planning.build_proposal(intent, "default", Note(**given))
    validate = Mock(wraps=planning.frozen_arguments)
    monkeypatch.setattr(planning, "frozen_arguments", validate)
    plan = planning.plan_intent(intent, {"default": Place()}, proposal, "", PreviousVersion())
    assert validate.call_count == validations
    assert validate.call_args.args[1] == plan.params["arguments"] == {"body": "", **given}
