"""Someone who can write to the journal cannot stretch a person's request for an undo to another write.

`test_tampered_approvals` spoils the signature itself. Here it is valid, and the rows around it are altered.
"""

import json
from dataclasses import replace

import pytest

from execution.core.plans.groups import link_of
from execution.core.root_kinds import STEP_LINK
from execution.intents.undo import requests
from execution.policy.signed_acts import signed_act
from execution.store.commands import acts
from tests.support.access.waiting_undos import (
    UNDO_KINDS,
    added_item,
    approve_as_pat,
    call_of_a_plan_of_undos,
    published_article,
    refusal_code,
    revoke_and_ask_for_undo,
    step_after_an_undo,
    undo_of_a_call,
)
from tests.support.access.waiting_writes import NAME, WaitingWrite
from tests.support.access.waiting_writes import stepped_home as stepped_home
from tests.support.operators import key_of


async def sign_instead(write, **fields):
    """Replace the act with another one that Olivia has really signed."""
    act = await write.home.at.store.read(lambda conn: acts.find(conn, write.signed_id))
    write.home.alter("DELETE FROM acts WHERE act_id = ?", write.signed_id)
    other = signed_act(replace(act, **fields), key_of("olivia"))
    await write.home.at.store.transact(lambda conn: acts.record(conn, other))


def set_parameter(home, command_id, path, value):
    statement = "UPDATE commands SET params = json_set(params, ?, json(?)) WHERE command_id = ?"
    home.alter(statement, f"$.{path}", json.dumps(value), command_id)


def name_requester(home, command_id, name):
    home.alter("UPDATE commands SET capability_id = ? WHERE root_id = ?", f"operator:{name}", command_id)


def revive(home, command_id):
    """Take back what the revocation did to the agent's waiting command, and say that Olivia asked for it."""
    home.alter("UPDATE commands SET ending = NULL, error_code = NULL WHERE command_id = ?", command_id)
    name_requester(home, command_id, "olivia")


@pytest.mark.parametrize("kind", UNDO_KINDS)
async def test_without_tampering_the_write_is_sent_once(stepped_home, kind):
    write = await kind(stepped_home)
    earlier = stepped_home.effects()
    assert (await write.run()).root.state == "SUCCESS"
    assert stepped_home.effects() == [*earlier, write.effect]


@pytest.mark.parametrize(
    "fields",
    [
        pytest.param({"act_id": "act_other"}, id="for another undo of the same command"),
        pytest.param({"what": '{"commands":["cmd_other"]}'}, id="for another command"),
        pytest.param({"what": "{}"}, id="of an earlier release"),
        pytest.param({"verb": "repeat"}, id="with another verb"),
    ],
)
async def test_another_signed_act_gives_no_authority(stepped_home, fields):
    write = await undo_of_a_call(stepped_home)
    await sign_instead(write, **fields)
    assert await refusal_code(write) == "revoked"


async def test_an_unsigned_undo_runs_while_its_agent_is_not_revoked(stepped_home):
    write = await undo_of_a_call(stepped_home)
    stepped_home.alter("DELETE FROM acts WHERE act_id = ?", write.signed_id)
    agent = (await stepped_home.at.status.saga(write.command_id)).root.principal
    await stepped_home.remit(f"reinstate agent {agent}")
    await write.run()
    assert stepped_home.effects()[-1] == write.effect


async def test_the_request_does_not_replace_the_approval(stepped_home):
    write = await undo_of_a_call(stepped_home)
    stepped_home.alter("UPDATE approvals SET signature = 'forged' WHERE root_id = ?", write.command_id)
    saga = await write.run()
    assert write.effect not in stepped_home.effects()
    assert [approval.state for approval in saga.approvals] == ["VOID", "PENDING"]


@pytest.mark.parametrize("row", ["call", "plan"])
async def test_the_rows_must_name_the_signer_as_the_requester(stepped_home, row):
    write = await call_of_a_plan_of_undos(stepped_home)
    call = (await stepped_home.at.status.saga(write.command_id)).root
    name_requester(stepped_home, call.command_id if row == "call" else link_of(call).group_id, "somebody")
    assert await refusal_code(write) == "revoked"


async def test_the_agents_own_undo_gains_nothing_by_naming_a_person(stepped_home):
    home = stepped_home
    await home.open("--intent item")
    other_id = await added_item(home, "figs")
    own_undo_id = await home.submit("propose_undo", command_id=await added_item(home))
    await approve_as_pat(home, own_undo_id)
    _, act_id = await revoke_and_ask_for_undo(home, other_id)
    revive(home, own_undo_id)
    assert await refusal_code(WaitingWrite(home, own_undo_id, act_id)) == "revoked"


async def test_an_undo_that_the_signed_plan_has_not_admitted_is_stopped(stepped_home):
    write = await call_of_a_plan_of_undos(stepped_home)
    statement = "UPDATE commands SET receipt = replace(receipt, ?, 'cmd_other') WHERE instr(receipt, ?)"
    stepped_home.alter(statement, write.command_id, write.command_id)
    await approve_as_pat(stepped_home, write.command_id)
    assert await refusal_code(write) == "revoked"


@pytest.mark.parametrize("is_article", [False, True])
async def test_a_write_that_only_claims_to_undo_the_signed_command_is_stopped(stepped_home, is_article):
    home = stepped_home
    original_id = await published_article(home)
    await home.token("--intent item")
    if not is_article:
        original_id = await added_item(home)
    write_id = await home.submit("propose_item", name="figs")
    _, act_id = await revoke_and_ask_for_undo(home, original_id)
    write = WaitingWrite(home, write_id, act_id)
    revive(home, write_id)
    set_parameter(home, write_id, "plan.undoes", original_id)
    await sign_instead(write, act_id=write_id.replace("cmd_", "act_"))  # as if the write had taken the undo's ID
    await approve_as_pat(home, write_id)
    assert await refusal_code(write) == "revoked"


@pytest.mark.parametrize("altered", ["arguments", "link", "article's approval"])
async def test_a_write_that_only_claims_to_follow_the_undo_is_stopped(stepped_home, altered):
    write = await step_after_an_undo(stepped_home)
    if altered == "arguments":
        set_parameter(stepped_home, write.command_id, "plan.arguments.name", "figs")
    elif altered == "link":
        set_parameter(stepped_home, write.command_id, f"{STEP_LINK}.name", "other")
    else:
        stepped_home.alter("UPDATE approvals SET signature = 'forged' WHERE decided_by = 'operator:pat'")
    await approve_as_pat(stepped_home, write.command_id)
    assert await refusal_code(write) == "revoked"


async def test_a_takedown_needs_the_signers_repair_role_at_its_fence(stepped_home):
    undo_id, act_id = await revoke_and_ask_for_undo(stepped_home, await published_article(stepped_home))
    stepped_home.desk.rewrite("[operator.olivia]\n", '[operator.olivia]\nroles = ["approve"]\n')
    assert await refusal_code(WaitingWrite(stepped_home, undo_id, act_id)) == "revoked"


async def test_a_persons_withdrawal_and_its_step_run_after_the_revocation(stepped_home):
    home = stepped_home
    article_id = await published_article(home)
    article = (await home.at.status.saga(article_id)).root
    await home.remit(f"revoke agent {article.principal}")
    withdrawal_id = (await home.remit(f"withdraw {article.command_id} --reason wrong"))["command_id"]
    await approve_as_pat(home, withdrawal_id)
    assert (await home.run(withdrawal_id)).root.state == "SUCCESS"
    await home.run(home.newest_command())
    assert home.effects() == [f"add {NAME}"] * 2


async def test_a_request_waits_until_the_agents_own_undo_has_been_stopped(stepped_home):
    home = stepped_home
    await home.open("--intent item")
    item = (await home.at.status.saga(await added_item(home))).root
    own_undo_id = await home.submit("propose_undo", command_id=item.command_id)
    await home.remit(f"revoke agent {item.principal}")
    assert (await home.desk.asks("undo", item.command_id)).error == "not_undoable_yet"
    await home.run(own_undo_id)
    assert (await home.remit(f"undo {item.command_id}"))["command_id"] != own_undo_id


@pytest.mark.parametrize("altered", ["arguments", "result", "arguments and digest"])
async def test_an_approved_undo_sends_nothing_once_its_original_is_altered(stepped_home, altered):
    home = stepped_home
    await home.open("--intent item")
    original_id = await added_item(home)
    undo_id, _ = await revoke_and_ask_for_undo(home, original_id)
    if altered == "result":
        statement = "UPDATE commands SET receipt = json_set(receipt, '$.data.name', 'figs')"
        home.alter(f"{statement} WHERE root_id = ? AND receipt IS NOT NULL", original_id)
    else:
        set_parameter(home, original_id, "plan.arguments.name", "figs")
    if altered == "arguments and digest":
        statement = "UPDATE commands SET params = json_remove(params, '$.plan.original_sha256') WHERE command_id = ?"
        home.alter(statement, undo_id)
    assert (await home.run(undo_id)).attempts == ()
    assert home.effects() == [f"add {NAME}"]


@pytest.mark.parametrize("kind", [undo_of_a_call, call_of_a_plan_of_undos])
async def test_an_undo_that_was_proposed_without_the_digest_finishes(stepped_home, monkeypatch, kind):
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(requests, "bound_to_original", lambda conn, undo, original: undo)
        write = await kind(stepped_home)
    await write.run()
    assert stepped_home.effects()[-1] == write.effect
