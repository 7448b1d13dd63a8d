"""Plans, added steps and rules send nothing once a signature, its signer or the shown text has been tampered with.

The attacker can write to the journal, and has no operator's key. To test another kind of approval, add it to `KINDS`.
"""

import hashlib

import pytest

from capabilities import base64url
from capabilities.keys import sign_approval
from execution.core.command import plan_hash
from tests.support.access.waiting_undos import UNDO_KINDS, refusal_code
from tests.support.access.waiting_writes import KINDS, NAME, added_step, call_of_a_plan, propose_plan
from tests.support.access.waiting_writes import stepped_home as stepped_home
from tests.support.operators import key_of

OLIVIA = "[operator.olivia]\n"
APPROVED_ARGUMENT = f'"name":"{NAME}"'
OTHER_ARGUMENT = '"name":"evil"'
COPIES_OF_SIGNATURES = {"approvals": ("signature", "decided_by"), "acts": ("signature", "by"), "commands": ("receipt",)}


@pytest.fixture(params=KINDS)
async def waiting_write(request, stepped_home):
    return await request.param(stepped_home)


def is_signed_as_act(write):
    return bool(write.home.sql("SELECT 1 FROM acts WHERE act_id = ?", write.signed_id))


def signature_of(write):
    query = "SELECT signature FROM approvals WHERE root_id = ? UNION SELECT signature FROM acts WHERE act_id = ?"
    ((signature,),) = write.home.sql(query, write.signed_id, write.signed_id)
    return signature


def replace_every_copy(write, old, new):
    """The copies still agree with each other afterwards, so only verifying the signature can show the change."""
    for table, columns in COPIES_OF_SIGNATURES.items():
        for column in columns:
            write.home.sql(f"UPDATE {table} SET [{column}] = replace([{column}], ?, ?)", old, new)


def alter_approval(home, command_id, assignments, *values):
    home.alter(f"UPDATE approvals SET {assignments} WHERE root_id = ?", *values, command_id)


def recompute_hash(home, command_id):
    for (subject,) in home.sql("SELECT subject FROM approvals WHERE root_id = ?", command_id):
        alter_approval(home, command_id, "content_hash = ?", hashlib.sha256(subject.encode()).hexdigest())


async def signature_of_another_text(write):
    other = sign_approval(key_of("olivia"), b"another request")
    replace_every_copy(write, signature_of(write), base64url.encode(other))


async def signature_removed(write):
    replace_every_copy(write, signature_of(write), "")


async def another_approver_named(write):
    replace_every_copy(write, "operator:olivia", "operator:pat")


async def signer_has_a_new_key(write):
    write.home.desk.rewrite(key_of("olivia").public_key().encode(), key_of("new").public_key().encode())


async def signer_lost_the_role(write):
    write.home.desk.rewrite(OLIVIA, f'{OLIVIA}roles = ["audit"]\n')


async def signer_limited_to_another_intent(write):
    write.home.desk.rewrite(OLIVIA, f'{OLIVIA}roles = ["approve"]\nintents = ["mail"]\n')


async def signed_text_altered(write):
    if is_signed_as_act(write):
        write.home.alter("UPDATE acts SET what = json_set(what, '$.reason', 'x') WHERE act_id = ?", write.signed_id)
    else:
        alter_approval(write.home, write.signed_id, "subject = json_set(subject, '$.title', 'x')")


async def signed_text_and_its_hash_altered(write):
    await signed_text_altered(write)
    recompute_hash(write.home, write.signed_id)


async def own_text_altered(write):
    alter_approval(write.home, write.command_id, "subject = json_set(subject, '$.note', 'x')")


async def arguments_altered(write):
    """An undo takes them from the command that it undoes."""
    statement = "UPDATE commands SET params = replace(params, ?, ?) WHERE instr(params, ?)"
    write.home.alter(statement, APPROVED_ARGUMENT, OTHER_ARGUMENT, APPROVED_ARGUMENT)


async def arguments_and_own_approval_altered(write):
    """The command and its own approval agree in everything. Only what Olivia signed differs."""
    home = write.home
    old_digest = plan_hash((await home.at.status.saga(write.command_id)).root)
    await arguments_altered(write)
    new_digest = plan_hash((await home.at.status.saga(write.command_id)).root)
    alter_approval(home, write.command_id, "request_digest = ?", new_digest)
    for old, new in ((old_digest, new_digest), (APPROVED_ARGUMENT, OTHER_ARGUMENT)):
        alter_approval(home, write.command_id, "subject = replace(subject, ?, ?)", old, new)
    recompute_hash(home, write.command_id)


async def withdrawal_reverted(write):
    """Put back every row that a withdrawal changes. Only the chain of events still shows it."""
    home = write.home
    columns = "state, decided_at_ms, decided_by, signature, reason"
    (approved,) = home.sql(f"SELECT {columns} FROM approvals WHERE root_id = ?", write.command_id)
    await home.remit(f"unapprove {write.command_id}")
    alter_approval(home, write.command_id, f"({columns}) = (?, ?, ?, ?, ?)", *approved)


async def test_without_tampering_the_write_is_sent_once(waiting_write):
    await waiting_write.run_until_approved()
    earlier = waiting_write.home.effects()
    saga = await waiting_write.run()
    assert waiting_write.home.effects() == [*earlier, waiting_write.effect]
    assert saga.root.state == "SUCCESS"


@pytest.mark.parametrize("tamper", [signature_of_another_text, signed_text_altered, arguments_altered])
async def test_tampering_before_the_approval_leaves_it_to_a_person(waiting_write, tamper):
    earlier = waiting_write.home.effects()
    await tamper(waiting_write)
    saga = await waiting_write.run()
    assert waiting_write.home.effects() == earlier
    assert [approval.state for approval in saga.approvals] == ["PENDING"]


@pytest.mark.parametrize(
    "tamper",
    [
        signature_of_another_text,
        signature_removed,
        another_approver_named,
        signer_has_a_new_key,
        signer_lost_the_role,
        signer_limited_to_another_intent,
        signed_text_altered,
        signed_text_and_its_hash_altered,
        own_text_altered,
        arguments_altered,
        arguments_and_own_approval_altered,
        withdrawal_reverted,
    ],
)
async def test_tampering_after_the_approval_voids_it_at_the_fence(waiting_write, tamper):
    await waiting_write.run_until_approved()
    earlier = waiting_write.home.effects()
    await tamper(waiting_write)
    saga = await waiting_write.run()
    assert waiting_write.home.effects() == earlier
    assert [approval.state for approval in saga.approvals] == ["VOID", "PENDING"]


@pytest.mark.parametrize("kind", [call_of_a_plan, added_step])
async def test_a_commands_own_approval_cannot_name_somebody_who_did_not_sign(stepped_home, kind):
    write = await kind(stepped_home)
    await write.run_until_approved()
    alter_approval(stepped_home, write.command_id, "decided_by = 'operator:pat'")
    saga = await write.run()
    assert stepped_home.effects() == []
    assert [approval.state for approval in saga.approvals] == ["VOID", "PENDING"]


@pytest.mark.parametrize("kind", [call_of_a_plan, added_step])
async def test_a_signature_covers_only_the_command_that_its_plan_or_article_lists(stepped_home, kind):
    write = await kind(stepped_home)
    await write.run_until_approved()
    stepped_home.alter("UPDATE commands SET receipt = replace(receipt, ?, 'cmd_other')", write.command_id)
    saga = await write.run()
    assert stepped_home.effects() == []
    assert [approval.state for approval in saga.approvals] == ["VOID", "PENDING"]


@pytest.mark.parametrize("kind", UNDO_KINDS)
@pytest.mark.parametrize(
    "tamper",
    [
        signature_of_another_text,
        signature_removed,
        another_approver_named,
        signer_has_a_new_key,
        signer_lost_the_role,
        signer_limited_to_another_intent,
        signed_text_altered,
    ],
)
async def test_tampering_with_a_persons_request_leaves_the_undo_of_a_revoked_agent_stopped(stepped_home, kind, tamper):
    write = await kind(stepped_home)
    await tamper(write)
    assert await refusal_code(write) == "revoked"


async def test_a_plan_that_nobody_signed_starts_no_call(stepped_home):
    plan_id = await propose_plan(stepped_home)
    await stepped_home.run(plan_id)
    alter_approval(stepped_home, plan_id, "state = 'APPROVED', decided_by = 'operator:olivia', signature = 'AAAA'")
    stepped_home.alter("UPDATE commands SET next_check_at_ms = 0 WHERE parent_id IS NULL")
    plan = await stepped_home.run(plan_id)
    assert stepped_home.newest_command() == plan_id
    assert [approval.state for approval in plan.approvals] == ["VOID", "PENDING"]


async def test_a_plan_is_rolled_back_if_the_document_of_its_next_call_was_altered(stepped_home):
    first = await call_of_a_plan(stepped_home)
    await first.run()
    altered = "CAST(replace(CAST(content AS TEXT), 'figs', 'evil') AS BLOB)"
    second = "SELECT json_extract(subject, '$.calls[1].sha256') FROM approvals"
    stepped_home.alter(f"UPDATE artifacts SET content = {altered} WHERE sha256 IN ({second})")
    await stepped_home.run(first.signed_id)
    await stepped_home.run(stepped_home.newest_command())
    plan = await stepped_home.run(first.signed_id)
    assert stepped_home.effects() == [f"add {NAME}", f"remove {NAME}"]
    assert plan.root.error_code == "plan_damaged"
