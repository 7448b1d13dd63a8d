"""Once a grant is invalid, each remaining step needs its own single-use operator authorization."""

import contextlib
import json
import sqlite3
from dataclasses import replace
from typing import Any

import pytest

from capabilities.revocation import RevocationKind, RevocationScope
from execution.core.states import Verdict
from execution.store.commands import acts
from server.simulation.sandbox.faults import FaultKind
from tests.support.operators import Known, acting
from tests.system.integration.passage import CANCEL, CREATE, NOTIFY, PUBLISH, RECORD, STAGE, TRASH
from tests.system.integration.world import PROPOSER, World, proposal

KEY = "revoked:key:acme-2026"
TOKEN = "revoked:token:https://issuer.example tok_1"


async def turns(world: World, command_id: str, count: int = 4) -> str:
    for _ in range(count):
        await world.turn(command_id)
        world.clock.move_on(10.0)
    return str((await world.view(command_id)).state)


async def lapsed(world: World) -> str:
    """Approved, and its grant ended before the pivot."""
    ending = replace(PROPOSER, grant_until_s=world.clock.now_ms() // 1000 + 3600)
    command_id = await world.until_approval(proposal(notify=["team"]), ending)
    world.clock.move_on(3700)
    await world.approve(command_id)
    assert await turns(world, command_id) == "AWAITING_AUTHORIZATION"
    return command_id


@pytest.mark.behaviour("authority.anew")
async def test_only_the_reauthorized_command_continues_while_its_key_is_revoked(world: World) -> None:
    honest = await world.until_approval(proposal(notify=["team"]))
    forged = await world.until_approval(proposal(article="article-0029", slug="forged"))
    await world.restrict(KEY)
    for command_id in (honest, forged):
        await world.approve(command_id)
        assert await turns(world, command_id) == "HELD"
    assert await world.reauthorize(honest) == (
        "PUBLISH_WORDPRESS_POST",
        "RECORD_PUBLICATION",
        "SEND_NOTIFICATION",
    )
    assert (await world.settle(honest)).state == "SUCCESS"
    fenced = [event for event in await world.events(honest) if event.type == "FENCED"]
    used = [json.loads(event.body).get("authorization") for event in fenced]
    assert [word is None for word in used] == [True, True, False, False, False]
    assert len(set(used[2:])) == 3
    assert await turns(world, forged) == "HELD"
    assert len(world.reality().live) == 1


@pytest.mark.behaviour("authority.anew")
async def test_reauthorization_allows_compensation_while_the_key_stays_revoked(world: World) -> None:
    command_id = await world.until_approval()
    await world.restrict(KEY)
    await world.operations.cancel(command_id, operator="operator:olivia", reason="nobody here proposed it")
    assert await turns(world, command_id) == "HELD"
    assert await world.reauthorize(command_id) == ("CANCEL_PUBLICATION_RECORD", "TRASH_WORDPRESS_DRAFT")
    assert (await world.settle(command_id)).state == "COMPENSATED"
    assert world.passage.sent == [CREATE, STAGE, CANCEL, TRASH]


async def test_step_revoked_after_the_pivot_runs_once_reauthorized(world: World) -> None:
    async def revoke() -> None:
        await world.restrict(TOKEN)

    world.passage.before_fence[RECORD] = revoke
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    assert (await world.settle(command_id)).state == "NEEDS_REVIEW"
    assert (await world.review(command_id)).kind == "REVOKED_AFTER_PIVOT"
    assert await world.reauthorize(command_id) == ("SEND_NOTIFICATION",)
    assert (await world.rule(command_id, Verdict.CONTINUE)).state == "SUCCESS"
    assert world.passage.sent == [CREATE, STAGE, PUBLISH, RECORD, NOTIFY]


@pytest.mark.parametrize("scope", ["freeze:all", "freeze:site:blog"])
async def test_reauthorization_does_not_override_a_freeze(world: World, scope: str) -> None:
    command_id = await lapsed(world)
    await world.restrict(scope)
    await world.reauthorize(command_id)
    assert await turns(world, command_id) == "HELD"
    await world.lift(scope)
    assert (await world.settle(command_id)).live


@pytest.mark.behaviour("authority.revoked-later")
async def test_later_revocation_voids_even_a_used_reauthorization(world: World) -> None:
    command_id = await lapsed(world)
    leaked = RevocationScope(tenant="acme", kind=RevocationKind.KEY, value="acme-2026")

    async def revoke() -> None:
        async with world.another() as other:
            await other.operations.revoke(leaked, operator="operator:olivia", reason="leaked")

    world.arm("POST /wp-json/wp/v2/posts/", FaultKind.STATUS_BEFORE, status=429)
    world.passage.after_send[PUBLISH] = revoke
    await world.reauthorize(command_id)
    assert await turns(world, command_id) == "HELD"
    assert world.passage.sent == [CREATE, STAGE, PUBLISH], "the same bytes are not sent again"
    await world.reauthorize(command_id)
    assert (await world.settle(command_id)).live


@pytest.mark.behaviour("authority.revoked-later")
async def test_signed_revocation_voids_reauthorization_not_marked_void_in_the_database(world: World) -> None:
    command_id = await lapsed(world)
    await world.reauthorize(command_id)
    world.clock.move_on(1.0)
    act = acting("olivia", "revoke", world.clock.now_ms())(KEY, reason="leaked")
    await world.store.transact(lambda conn: acts.record(conn, act))
    await world.restrict(KEY)  # and no word is marked as taken back
    await world.first.worker.sweep()
    assert await turns(world, command_id) == "AWAITING_AUTHORIZATION"
    assert world.passage.sent == [CREATE, STAGE]


FORGERIES = {
    "another time": "UPDATE acts SET what = replace(what, '\"until_ms\":', '\"until_ms\":9')",
    "another step": "UPDATE acts SET what = replace(what, 'SEND_NOTIFICATION', 'PUBLISH_WORDPRESS_POST')",
    "another operator": "UPDATE acts SET by = 'operator:pat'",
    "another article": 'UPDATE commands SET params = replace(params, \'"title":"\', \'"title":"X\')',
}


@pytest.mark.behaviour("authority.anew")
@pytest.mark.parametrize("forgery", FORGERIES.values(), ids=FORGERIES)
async def test_reauthorization_forged_in_the_database_is_ignored(world: World, forgery: str) -> None:
    command_id = await lapsed(world)
    await world.reauthorize(command_id)
    with contextlib.closing(sqlite3.connect(world.database)) as other, other:
        if "SEND_NOTIFICATION" in forgery:
            other.execute("DELETE FROM acts WHERE what NOT LIKE '%SEND_NOTIFICATION%'")
        assert other.execute(forgery).rowcount > 0
    assert await turns(world, command_id) == "AWAITING_AUTHORIZATION"
    assert world.passage.sent == [CREATE, STAGE]


async def test_reauthorization_by_an_operator_without_permission_is_ignored(world: World) -> None:
    class Repairing(Known):
        def __getitem__(self, named: str) -> Any:
            return replace(super().__getitem__(named), may=frozenset({"review rule"}))

    worker = world.first.worker
    worker.env = replace(worker.env, operators=Repairing())
    command_id = await lapsed(world)
    await world.reauthorize(command_id)
    assert await turns(world, command_id) == "AWAITING_AUTHORIZATION"
    worker.env = replace(worker.env, operators=Known())
    assert (await world.settle(command_id)).live


async def test_unused_reauthorization_expires(world: World) -> None:
    command_id = await lapsed(world)
    await world.restrict("freeze:all")
    await world.reauthorize(command_id)
    world.clock.move_on(3700)
    await world.lift("freeze:all")
    assert await turns(world, command_id) == "AWAITING_AUTHORIZATION"
