"""Workers verify approvals against their own configuration. An APPROVED row alone is not enough."""

import hashlib
import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from capabilities import base64url
from capabilities.keys import generate_operator_key, sign_approval
from execution.admin.operations import OperationRefused
from execution.core.command import Approval, StepContext
from execution.core.definition import ApprovalGate
from execution.core.outcomes import CannotTell
from execution.engine.gates import approval_subject
from execution.engine.performer import Performer
from execution.policy.approvers import approval_statement
from execution.policy.people import Approver, Approvers
from execution.ports import Ports
from tests.support.engine.tampering import OLIVIA, plant, refused, tampered
from tests.support.operators import Known, key_of, signed
from tests.system.integration.passage import CREATE, PUBLISH, RECORD, STAGE
from tests.system.integration.world import World, proposal

Forge = Callable[[Approval], dict[str, Any]]


def retold(approval: Approval) -> dict[str, Any]:
    """Olivia's own signature over the hash that she was told, under another text."""
    text = json.dumps(approval_subject(approval) | {"title": "Something harmless"})
    return {"subject": text, "signature": signed(approval, OLIVIA)}


def about_another(approval: Approval) -> dict[str, Any]:
    """Signed and hashed well; but the text names another request."""
    text = json.dumps(approval_subject(approval) | {"request_digest": "0" * 64})
    other = replace(approval, subject=text, content_hash=hashlib.sha256(text.encode()).hexdigest())
    return {"subject": text, "content_hash": other.content_hash, "signature": signed(other, OLIVIA)}


def of_a_new_key(approval: Approval) -> str:
    key = generate_operator_key("olivia")
    return base64url.encode(sign_approval(key, approval_statement(approval, OLIVIA)))


FORGED: dict[str, tuple[str, Forge]] = {
    "unsigned": ("bad_signature", lambda a: {"signature": None}),
    "not base64url": ("bad_signature", lambda a: {"signature": "signed!"}),
    "64 zero bytes": ("bad_signature", lambda a: {"signature": base64url.encode(bytes(64))}),
    "a key of that name that is not configured": ("bad_signature", lambda a: {"signature": of_a_new_key(a)}),
    "another operator's signature": ("bad_signature", lambda a: {"signature": signed(a, "operator:pat")}),
    "a signature for another command": (
        "bad_signature",
        lambda a: {"signature": signed(replace(a, root_id="cmd_other"), OLIVIA)},
    ),
    "a longer life than was signed": (
        "bad_signature",
        lambda a: {"signature": signed(a, OLIVIA), "expires_at_ms": a.expires_at_ms + 1},
    ),
    "another text than was hashed": ("not_what_was_shown", retold),
    "no text at all": ("not_what_was_shown", lambda a: {"subject": "", "signature": signed(a, OLIVIA)}),
    "a text about another request": ("not_what_was_shown", about_another),
    "nobody": ("unknown_approver", lambda a: {"decided_by": None, "signature": signed(a, OLIVIA)}),
    "a stranger with a good signature": (
        "unknown_approver",
        lambda a: {"decided_by": "operator:mallory", "signature": signed(a, "operator:mallory")},
    ),
}


async def sent_after_a_real_yes(world: World, command_id: str) -> list[str]:
    await world.approve(command_id)
    assert (await world.settle(command_id)).state == "SUCCESS"
    return world.passage.sent


@pytest.mark.behaviour("approval.forged")
async def test_approval_forged_in_the_database_publishes_nothing(
    world: World, caplog: pytest.LogCaptureFixture
) -> None:
    command_id = await world.until_approval()
    for forged, (why, forge) in FORGED.items():
        _, approval = await world.operations.pending(command_id)
        plant(world, approval, **forge(approval))
        await refused(world, approval)
        assert f"{approval.approval_id} of {command_id} is invalid: {why}" in caplog.text, forged
        world.clock.move_on(1)
    assert await sent_after_a_real_yes(world, command_id) == [CREATE, STAGE, PUBLISH, RECORD]


NOT_THEIRS: dict[str, Approvers] = {
    "retired": Known("pat"),
    "nobody is configured": {},
    "has another key now": {OLIVIA: Approver(key=key_of("pat").public_key())},
    "acts as the agent": Known(aliases=("agent:writer",)),
    "acts as the agent, spelt otherwise": Known(aliases=("Writer",)),
    "acts as the agent's host": Known(aliases=("mcp-host:desk",)),
}


@pytest.mark.behaviour("approval.forged")
async def test_approval_signed_by_an_unauthorized_operator_publishes_nothing(world: World) -> None:
    """As the worker knows its operators, whatever the process knew in which it was signed."""
    command_id = await world.until_approval()
    worker = world.first.worker
    for standing in NOT_THEIRS.values():
        approval = await world.approve(command_id)
        worker.env = replace(worker.env, approvers=standing)
        await refused(world, approval)
        world.clock.move_on(1)
    worker.env = replace(worker.env, approvers=Known())
    assert await sent_after_a_real_yes(world, command_id) == [CREATE, STAGE, PUBLISH, RECORD]


@pytest.mark.behaviour("approval.forged")
async def test_deleting_the_approval_step_from_the_database_publishes_nothing(world: World) -> None:
    command_id = await world.until_approval()
    tampered(world, "DELETE FROM commands WHERE command_type = 'HUMAN_APPROVAL'")
    tampered(world, "UPDATE commands SET blockers = '' WHERE parent_id IS NULL")
    assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"
    assert world.passage.sent == [CREATE, STAGE]


@pytest.mark.behaviour("approval.forged")
async def test_approval_of_a_tampered_subject_does_not_authorize_the_real_request(world: World) -> None:
    """The approver is shown another article than the one whose request they sign for."""
    command_id = await world.until_approval()
    _, asked = await world.operations.pending(command_id)
    text = json.dumps(approval_subject(asked) | {"title": "Something harmless"})
    digest = hashlib.sha256(text.encode()).hexdigest()
    tampered(world, "UPDATE approvals SET subject = ?, content_hash = ? WHERE state = 'PENDING'", text, digest)
    await refused(world, await world.approve(command_id))
    assert PUBLISH not in world.passage.sent


@pytest.mark.behaviour("approval.forged")
async def test_notification_with_tampered_recipients_is_not_sent(world: World) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    await world.restrict("freeze:system:mail")
    for _ in range(3):
        await world.turn(command_id)
    tampered(world, "UPDATE commands SET params = replace(params, 'team@', 'stranger@') WHERE parent_id IS NULL")
    await world.lift("freeze:system:mail")
    view = await world.settle(command_id)
    assert (view.state, view.live, world.reality().messages) == ("NEEDS_REVIEW", True, ())


async def test_restoring_the_approval_row_does_not_override_a_rejection(world: World) -> None:
    command_id = await world.until_approval()
    approval = await world.approve(command_id)
    await world.operations.reject(command_id, operator=OLIVIA, reason="wrong picture")
    plant(world, approval, signature=approval.signature)
    view = await world.settle(command_id)
    assert (view.state, view.ending, PUBLISH in world.passage.sent) == ("COMPENSATED", "rejected", False)


@pytest.mark.behaviour("approval.forged")
@pytest.mark.behaviour("approval.withdrawn")
async def test_withdrawn_approval_cannot_be_replayed_through_the_database(world: World) -> None:
    """Its signature is as good as it was; that it was taken back stands in the journal."""
    command_id = await world.until_approval()
    yes = await world.approve(command_id)
    assert await world.operations.unapprove(command_id, operator=OLIVIA, reason="the lawyer called")
    plant(world, yes, signature=yes.signature)
    await refused(world, yes)
    world.clock.move_on(1)
    assert await sent_after_a_real_yes(world, command_id) == [CREATE, STAGE, PUBLISH, RECORD]


@pytest.mark.behaviour("threat.11")
async def test_approval_of_one_command_is_invalid_for_another(world: World) -> None:
    first = await world.until_approval()
    theirs = await world.approve(first)
    await world.settle(first)
    world.passage.sent.clear()
    second = await world.until_approval(proposal(version=2, content="# Two"))
    _, asked = await world.operations.pending(second)
    plant(world, asked, signature=theirs.signature, content_hash=theirs.content_hash, subject=theirs.subject)
    assert (await world.settle(second)).state == "AWAITING_APPROVAL"
    assert PUBLISH not in world.passage.sent
    with pytest.raises(OperationRefused, match="already_decided: CONSUMED"):
        await world.operations.approve(
            first,
            content_hash=theirs.content_hash,
            operator=OLIVIA,
            signature=theirs.signature or "",
            approvers=Known(),
        )


@pytest.mark.behaviour("approval.one-open")
async def test_concurrent_workers_create_only_one_approval_request(world: World) -> None:
    """The first has read what it will show when its lease ends; the second asks; then the first goes on."""
    command_id = await world.accepted()
    worker = world.first.worker
    async with world.another() as second:

        class Slow(Performer):
            async def subject(self, gate: ApprovalGate[Ports], context: StepContext) -> dict[str, Any] | CannotTell:
                found = await super().subject(gate, context)
                world.clock.move_on(60)
                await world.settle(command_id, second)
                return found

        known = worker.env.performer
        slow = Slow(ports=known.ports, observe_deadline_s=known.observe_deadline_s)
        worker.env = replace(worker.env, performer=slow)
        await world.settle(command_id)
        worker.env = replace(worker.env, performer=known)
    assert [each.state for each in (await world.saga(command_id)).approvals] == ["PENDING"]
    await world.approve(command_id)
    assert (await world.settle(command_id)).live
