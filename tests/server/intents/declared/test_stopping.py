"""A person stops a rolling upgrade on the command line and in the console."""

import json

import pytest
import typer

from execution.policy.restrictions import restriction_acts
from server.cli.approvals import cancel
from server.console.app import console_app
from tests.server.console.visitor import Visitor, forms, text
from tests.support.intents.rollouts import applied
from tests.support.intents.rollouts import rollouts as rollouts

TWO_NODES = [f"{step} {node}" for node in "ab" for step in ("drains", "upgrades", "restores")]


async def test_a_script_must_say_that_it_keeps_what_is_done(rollouts):
    command_id = await rollouts.paused_after_second_node()
    refused = await rollouts.desk.asks("cancel", command_id)
    assert refused.error == "too_late"
    assert "--keep-done" in refused.stdout

    await rollouts.remit(f"cancel {command_id} --keep-done")
    view = await rollouts.run(command_id)
    assert (view.state, view.error_code) == ("PARTLY_DONE", "stopped_early")
    assert "half done" not in view.say_to_user
    assert (await rollouts.remit("freeze ls"))["restrictions"] == []
    assert applied(rollouts.api) == TWO_NODES
    for words in (("status", command_id), ("why", command_id)):
        shown = (await rollouts.desk.asks(*words, as_json=False)).stdout
        assert "partly done" in shown.lower().replace("_", " ")
        assert "another plan" not in shown


@pytest.mark.parametrize(("confirms", "state"), [(True, "PARTLY_DONE"), (False, "HELD")])
async def test_a_terminal_lists_what_stays_and_asks(rollouts, monkeypatch, confirms, state):
    command_id = await rollouts.paused_after_second_node()
    monkeypatch.setattr(cancel, "on_terminal", lambda: True)
    monkeypatch.setattr(typer, "confirm", lambda *_, **__: confirms)
    shown = (await rollouts.desk.asks("cancel", command_id, as_json=False)).stdout
    stays, _, left_out = " ".join(shown.lower().replace("_", " ").split()).partition("will not be done")
    assert "restore 2" in stays
    assert "drain 3" in left_out
    assert (await rollouts.run(command_id)).state == state


async def test_a_withdrawn_approval_is_not_undone_by_resuming(rollouts):
    command_id = await rollouts.paused_after_second_node()
    assert "remit cancel" in (await rollouts.desk.asks("unapprove", command_id, as_json=False)).stdout
    await rollouts.remit(f"resume {command_id}")
    [review] = (await rollouts.run(command_id)).reviews
    assert "--keep-done" in (await rollouts.desk.asks("review", "show", review.review_id, as_json=False)).stdout
    await rollouts.remit(f"cancel {command_id} --keep-done")
    assert (await rollouts.run(command_id)).state == "PARTLY_DONE"
    assert applied(rollouts.api) == TWO_NODES


async def test_the_same_proposal_claims_no_success_and_its_repeat_needs_a_person(rollouts):
    command_id = await rollouts.paused_after_second_node()
    await rollouts.remit(f"cancel {command_id} --keep-done")
    await rollouts.run(command_id)
    duplicate = await rollouts.call()
    assert (duplicate.command_id, duplicate.state, duplicate.to_repeat) == (command_id, "PARTLY_DONE", None)
    assert "only partly done" in duplicate.say_to_user

    await rollouts.remit("rule add again --intent rollout --repeats --count 5")
    repeat = await rollouts.run((await rollouts.call(repeat_of=command_id)).command_id)
    assert "stopped halfway" in repeat.approval.why_manual
    shown = json.dumps(await rollouts.remit(f"approve {repeat.command_id} --show"))
    assert "a second time: drain_1, upgrade_1, restore_1, drain_2, upgrade_2, restore_2." in shown


async def test_a_review_offers_to_stop_here_and_names_the_half_done_node(rollouts):
    rollouts.api.routes["POST /upgrades"] = (422, {})
    command_id = await rollouts.started()
    [review] = (await rollouts.run(command_id, after_s=60)).reviews
    olivia = Visitor(console_app(rollouts.at))
    await olivia.logs_in()
    assert any(form.fields.get("keep_done") for form in forms(await olivia.get(f"/commands/{command_id}")))

    asked = await olivia.submit(await olivia.get(f"/reviews/{review.review_id}"), "/acts", verb="cancel", reason="red")
    confirmation = await olivia.get(asked.json()["go"])
    assert "Item 1 of nodes (a) is half done" in text(confirmation)
    await olivia.submit(confirmation, asked.json()["go"])

    view = await rollouts.run(command_id)
    assert (view.state, view.reviews) == ("PARTLY_DONE", ())
    assert applied(rollouts.api) == ["drains a", "upgrades a"]
    page = await olivia.get(f"/commands/{command_id}")
    assert "Drain 1 done" in text(page)
    assert not any(form.fields.get("keep_done") for form in forms(page))


async def test_a_pause_point_is_set_before_the_approval_and_is_no_restriction(rollouts):
    command_id = (await rollouts.call()).command_id
    await rollouts.run(command_id)
    await rollouts.remit(f"hold {command_id} --after restore_2")
    assert await rollouts.at.store.read(restriction_acts) == ()
    assert (await rollouts.approve(command_id)).state == "HELD"
    assert f"remit resume {command_id}" in (await rollouts.desk.asks("why", command_id, as_json=False)).stdout
    olivia = Visitor(console_app(rollouts.at))
    await olivia.logs_in()
    offered = [form.fields.get("verb") for form in forms(await olivia.get(f"/commands/{command_id}"))]
    assert {"resume", "cancel"} <= set(offered)

    await rollouts.remit(f"cancel {command_id} --keep-done")
    assert (await rollouts.run(command_id)).state == "PARTLY_DONE"
    assert applied(rollouts.api) == TWO_NODES
