"""Two-person approval requires two distinct approvers."""

import asyncio
import json
import sqlite3
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from capabilities import base64url
from capabilities.issuer import RiskClass
from capabilities.keys import OperatorKey, sign_approval
from execution.admin.operations import OperationRefused, Operations
from execution.core.command import Approval
from execution.core.states import Verdict
from execution.policy.approvers import approval_statement
from execution.policy.people import Approver, Approvers
from execution.policy.risk import RiskMinimum
from tests.support.engine.tampering import plant, refused, tampered
from tests.support.operators import Known, key_of, signed
from tests.system.integration.passage import CANCEL, CREATE, PUBLISH, RECORD, STAGE, TRASH
from tests.system.integration.world import PROPOSER, World, proposal

OLIVIA, PAT = "operator:olivia", "operator:pat"
OF_TWO = replace(PROPOSER, approvals_required=2)


async def progress(world: World, command_id: str) -> tuple[str, str | None]:
    view = await world.view(command_id)
    return view.state, view.approval.progress


@pytest.mark.behaviour("approval.two-people")
async def test_publication_waits_for_the_second_approval_across_a_restart(world: World) -> None:
    command_id = await world.until_approval(proposer=OF_TWO)
    assert await progress(world, command_id) == ("AWAITING_APPROVAL", "0 of 2 approvals")
    first = await world.approve(command_id)
    async with world.another() as restarted:
        view = await world.settle(command_id, restarted)
        assert (view.state, view.live, view.approval.progress) == (
            "AWAITING_APPROVAL",
            False,
            "1 of 2 approvals (olivia)",
        )
        assert "waiting for the approval of 2 people, 1 of whom gave it" in view.say_to_user
        assert world.passage.sent == [CREATE, STAGE]
        second = await world.approve(command_id, PAT)
        assert (first.approval_id, first.state, second.state) == (second.approval_id, "PENDING", "APPROVED")
        assert (await world.settle(command_id, restarted)).live
    assert world.passage.sent == [CREATE, STAGE, PUBLISH, RECORD]
    facts = await world.facts(command_id)
    assert (facts.count("APPROVAL_SIGNED"), facts.count("APPROVED")) == (1, 1)


@pytest.mark.behaviour("approval.two-people")
async def test_concurrent_approvals_by_two_operators_both_count(world: World) -> None:
    command_id = await world.until_approval(proposer=OF_TWO)
    _, asked = await world.operations.pending(command_id)

    async def approve(operations: Operations, name: str) -> Approval:
        return await operations.approve(
            command_id,
            content_hash=asked.content_hash,
            operator=name,
            signature=signed(asked, name),
            approvers=Known(),
        )

    async with world.another() as console:
        both = await asyncio.gather(approve(world.operations, OLIVIA), approve(console.operations, PAT))
    assert sorted(each.state for each in both) == ["APPROVED", "PENDING"]
    assert (await world.settle(command_id)).live


def by_key(asked: Approval, name: str, key: OperatorKey) -> str:
    return base64url.encode(sign_approval(key, approval_statement(asked, name)))


def known(**others: Approver) -> Approvers:
    return {**Known(), **{f"operator:{name}": approver for name, approver in others.items()}}


ONE_PERSON: dict[str, tuple[str, Approvers]] = {
    "twice": (OLIVIA, known()),
    "by a name that she also goes by": (
        PAT,
        known(olivia=Approver(key=key_of("olivia").public_key(), aliases=("Pat",))),
    ),
    "by two names for one agent": (PAT, Known(aliases=("agent:helper",))),
    "with one key under two names": (
        PAT,
        known(olivia=Approver(key=replace(key_of("pat").public_key(), name="olivia"))),
    ),
}


@pytest.mark.behaviour("approval.two-people")
async def test_one_person_with_several_names_or_keys_counts_as_one_approver(world: World) -> None:
    """Neither where it is typed, nor for a worker whose configuration knows better than whoever took the yes."""
    command_id = await world.until_approval(proposer=OF_TWO)
    for how, (name, approvers) in ONE_PERSON.items():
        _, asked = await world.operations.pending(command_id)
        key = key_of("pat") if "one key" in how else key_of("olivia")
        first = by_key(asked, OLIVIA, key)
        said: dict[str, Any] = {"content_hash": asked.content_hash, "approvers": approvers}
        await world.operations.approve(command_id, operator=OLIVIA, signature=first, **said)
        with pytest.raises(OperationRefused, match="same_person"):
            await world.operations.approve(command_id, operator=name, signature=signed(asked, name), **said)
        world.first.worker.env = replace(world.first.worker.env, approvers=approvers)
        plant(world, asked, decided_by=f"{OLIVIA} {name}", signature=f"{first} {signed(asked, name)}")
        await refused(world, asked)
        world.clock.move_on(1)


REWRITTEN: dict[str, tuple[str, Callable[[Approval], dict[str, Any]]]] = {
    "one yes, called enough": ("too_few", lambda a: {"signature": signed(a, OLIVIA)}),
    "nobody's": ("too_few", lambda a: {"decided_by": None, "signature": None}),
    "one yes, and a name": (
        "bad_signature",
        lambda a: {"decided_by": f"{OLIVIA} {PAT}", "signature": signed(a, OLIVIA)},
    ),
    "one yes, under both names": (
        "bad_signature",
        lambda a: {"decided_by": f"{OLIVIA} {PAT}", "signature": f"{signed(a, OLIVIA)} {signed(a, OLIVIA)}"},
    ),
    "one yes, twice": (
        "same_person",
        lambda a: {"decided_by": f"{OLIVIA} {OLIVIA}", "signature": f"{signed(a, OLIVIA)} {signed(a, OLIVIA)}"},
    ),
    "a text that asks for one": (
        "not_what_was_shown",
        lambda a: {
            "signature": signed(a, OLIVIA),
            "subject": json.dumps({**json.loads(a.subject), "approvals": 1}),
        },
    ),
}


@pytest.mark.behaviour("approval.two-people")
async def test_database_tampering_cannot_forge_or_waive_the_second_approval(
    world: World, caplog: pytest.LogCaptureFixture
) -> None:
    command_id = await world.until_approval(proposer=OF_TWO)
    for forged, (why, forge) in REWRITTEN.items():
        _, asked = await world.operations.pending(command_id)
        plant(world, asked, **forge(asked))
        await refused(world, asked)
        assert f"{asked.approval_id} of {command_id} is invalid: {why}" in caplog.text, forged
        world.clock.move_on(1)
    _, asked = await world.operations.pending(command_id)
    with sqlite3.connect(world.database, isolation_level=None) as raw:
        two, one = '"approvals_required":2', '"approvals_required":1'
        raw.execute("UPDATE commands SET params = replace(params, ?, ?)", (two, one))
    raw.close()
    plant(world, asked, signature=signed(asked, OLIVIA))
    await refused(world, asked)
    assert f"{asked.approval_id} of {command_id} is invalid: too_few" in caplog.text


@pytest.mark.behaviour("policy.risk")
@pytest.mark.parametrize(("people", "chain"), [(2, ()), (1, (OLIVIA,))])
async def test_configured_approval_policy_overrides_tampered_command_parameters(
    world: World, people: int, chain: tuple[str, ...]
) -> None:
    strict = replace(world.publish.sites["blog"], least=RiskMinimum(risk=RiskClass.HIGH, approvals=people))
    world.publish = replace(world.publish, sites={**world.publish.sites, "blog": strict})
    async with world.another() as process:
        command_id = (await process.intake.propose(proposal(), replace(PROPOSER, chain=chain))).command_id
        for asked, written in (('_required":2', '_required":1'), ('"four_eyes":true', '"four_eyes":false')):
            lowered = "UPDATE commands SET params = replace(params, ?, ?) WHERE parent_id IS NULL"
            tampered(world, lowered, asked, written)
        await world.settle(command_id, process)
        await world.approve(command_id, OLIVIA)
        assert (await world.settle(command_id, process)).state == "AWAITING_APPROVAL"
        await world.approve(command_id, PAT)
        assert (await world.settle(command_id, process)).live


@pytest.mark.behaviour("approval.two-people")
@pytest.mark.parametrize("at_the_fence", [False, True])
async def test_withdrawing_one_approval_blocks_publication_and_keeps_the_other(
    world: World, at_the_fence: bool
) -> None:
    command_id = await world.until_approval(proposer=OF_TWO)

    async def unapprove() -> None:
        assert await world.operations.unapprove(command_id, operator=OLIVIA, reason="the lawyer called")

    await world.approve(command_id)
    await world.approve(command_id, PAT)
    if at_the_fence:
        world.passage.before_fence[PUBLISH] = unapprove
    else:
        await unapprove()
    await world.settle(command_id)
    assert await progress(world, command_id) == ("AWAITING_APPROVAL", "1 of 2 approvals (pat)")
    assert world.passage.sent == [CREATE, STAGE]
    await world.approve(command_id)
    assert (await world.settle(command_id)).live
    assert len((await world.saga(command_id)).approvals) == 1


@pytest.mark.behaviour("approval.two-people")
async def test_partial_approval_ends_on_unapprove_rejection_or_expiry(world: World) -> None:
    command_id = await world.until_approval(proposer=OF_TWO)
    await world.approve(command_id)
    assert await world.operations.unapprove(command_id, operator=PAT, reason="somebody else's yes")
    await world.settle(command_id)
    assert await progress(world, command_id) == ("AWAITING_APPROVAL", "0 of 2 approvals")
    await world.approve(command_id)
    await world.operations.reject(command_id, operator=PAT, reason="wrong picture")
    assert (await world.settle(command_id)).ending == "rejected"
    again = await world.until_approval(proposal(version=2, content="# Two"), OF_TWO)
    await world.approve(again)
    world.clock.move_on(72 * 3600 + 1)
    assert (await world.settle(again)).ending == "approval_expired"
    assert world.passage.sent == 2 * [CREATE, STAGE, CANCEL, TRASH]


@pytest.mark.behaviour("approval.two-people")
async def test_draft_edit_voids_both_approvals(world: World) -> None:
    command_id = await world.until_approval(proposer=OF_TWO)
    await world.approve(command_id)
    await world.approve(command_id, PAT)
    post = await world.step(command_id, "CREATE_WORDPRESS_DRAFT")
    await world.edit(int(post.external_resource_id or "0"), content="A person's words")
    await world.settle(command_id)
    await world.rule(command_id, Verdict.REBASE)
    assert await progress(world, command_id) == ("AWAITING_APPROVAL", "0 of 2 approvals")
    await world.approve(command_id)
    assert not (await world.settle(command_id)).live
    assert PUBLISH not in world.passage.sent
