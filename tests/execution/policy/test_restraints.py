"""A restriction ends only with a signed act, not when its row is deleted."""

import contextlib
import sqlite3

import pytest

from execution.policy.fence import hold_scope
from execution.policy.restrictions import ENDING, ITSELF, PUT_BACK, freeze_everything, restriction_of
from execution.store.access import authority
from execution.store.commands import acts
from tests.support.operators import acting
from tests.system.integration.passage import CREATE
from tests.system.integration.world import World

FREEZE = "freeze:site:blog"


async def said(world: World, verb: str, subject: str, name: str = "olivia") -> None:
    """An operator signs it, and it is done, as `server.operations.repair.apply_act` does; what Remit does by itself
    nobody signs."""
    now_ms = world.clock.now_ms()
    if name == ITSELF:
        await world.store.transact(lambda conn: freeze_everything(conn, "act_itself", reason="restored", now_ms=now_ms))
        return
    act = acting(name, verb, now_ms)(subject, reason="smoke")
    await world.store.transact(lambda conn: acts.record(conn, act))
    await (world.lift if verb in ENDING else world.restrict)(restriction_of(act))


def tampered(world: World, *statements: str) -> None:
    with contextlib.closing(sqlite3.connect(world.database)) as other, other:
        for statement in statements:
            assert other.execute(statement).rowcount > 0, statement


async def state(world: World, command_id: str) -> str:
    for _ in range(3):
        await world.turn(command_id)
        world.clock.move_on(10.0)
    return str((await world.view(command_id)).state)


NO_ROW = "DELETE FROM restrictions"
FORGED = "UPDATE acts SET verb = CASE verb WHEN 'hold' THEN 'resume' ELSE 'freeze off' END, at_ms = at_ms + 1"


@pytest.mark.behaviour("restriction.signed-end")
@pytest.mark.parametrize(
    ("verb", "subject", "end", "name", "statements"),
    [
        ("freeze on", FREEZE, "freeze off", "olivia", (NO_ROW, FORGED)),
        ("revoke", "revoked:key:acme-2026", "reinstate", "olivia", (NO_ROW,)),
        ("revoke", "revoked:key:acme-2026", "reinstate", "olivia", (NO_ROW, "DELETE FROM acts")),
        ("hold", "", "resume", "olivia", (NO_ROW, FORGED)),
        ("freeze on", "freeze:all", "freeze off", ITSELF, (NO_ROW, "DELETE FROM acts")),
        ("freeze on", "freeze:all", "freeze off", ITSELF, (NO_ROW, FORGED)),
    ],
)
async def test_restriction_lifted_only_in_the_database_is_enforced_and_restored(
    world: World, verb: str, subject: str, end: str, name: str, statements: tuple[str, ...]
) -> None:
    command_id = await world.accepted()
    worker = world.first.worker
    scope = subject or hold_scope(command_id)
    await said(world, verb, subject or command_id, name)
    await worker.sweep()
    tampered(world, *statements)
    assert await state(world, command_id) == "HELD", "at the very next fence"
    await worker.sweep()
    (put_back,) = await world.store.read(authority.restrictions)
    assert (put_back.scope, put_back.reason) == (scope, PUT_BACK)
    assert await state(world, command_id) == "HELD"
    assert world.passage.sent == []
    await said(world, end, subject or command_id, "pat")
    await worker.sweep()
    assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"


async def test_hold_on_an_unknown_command_is_not_restored(world: World) -> None:
    held = acting("olivia", "hold", world.clock.now_ms())("acme:remit:publish:blog:article-0028:v1", reason="a key")
    await world.store.transact(lambda conn: acts.record(conn, held))
    await world.first.worker.sweep()
    assert await world.store.read(authority.restrictions) == ()


@pytest.mark.behaviour("restriction.signed-end")
@pytest.mark.parametrize("name", ["olivia", ITSELF])
async def test_new_worker_enforces_a_freeze_whose_row_was_deleted(world: World, name: str) -> None:
    command_id = await world.accepted()
    await said(world, "freeze on", FREEZE, name)
    tampered(world, NO_ROW)
    async with world.another() as other:
        await other.worker.sweep()
    assert await state(world, command_id) == "HELD"


async def test_freeze_lifted_by_a_former_operator_stays_lifted(world: World) -> None:
    await said(world, "freeze on", FREEZE)
    world.clock.move_on(1.0)
    await said(world, "freeze off", FREEZE, "who-has-left")
    async with world.another() as other:
        await other.worker.sweep()
    command_id = await world.until_approval()
    assert world.passage.sent[0] == CREATE
    assert (await world.view(command_id)).state == "AWAITING_APPROVAL"
