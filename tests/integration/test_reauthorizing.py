"""Once a grant is invalid, each remaining step needs its own single-use operator authorization."""

import contextlib
import json
import sqlite3
from dataclasses import replace
from typing import Any

import pytest

from adapters.sandbox.faults import FaultKind
from capabilities.revocation import RevocationKind, RevocationScope
from execution.core.states import Verdict
from execution.store import acts
from tests.integration.passage import CANCEL, CREATE, NOTIFY, PUBLISH, RECORD, STAGE, TRASH
from tests.integration.world import PROPOSER, World, proposal
from tests.operators import Known, acting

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
async def test_an_honest_command_goes_on_while_its_key_stays_revoked_and_others_are_held(world: World) -> None:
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
async def test_what_was_forged_is_undone_while_its_key_stays_revoked(world: World) -> None:
    command_id = await world.until_approval()
    await world.restrict(KEY)
    await world.operations.cancel(command_id, operator="operator:olivia", reason="nobody here proposed it")
    assert await turns(world, command_id) == "HELD"
    assert await world.reauthorize(command_id) == ("CANCEL_PUBLICATION_RECORD", "TRASH_WORDPRESS_DRAFT")
    assert (await world.settle(command_id)).state == "COMPENSATED"
    assert world.passage.sent == [CREATE, STAGE, CANCEL, TRASH]


async def test_what_needs_new_authority_after_a_revocation_gets_it_from_an_operator(world: World) -> None:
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
async def test_no_word_for_a_step_ends_a_freeze(world: World, scope: str) -> None:
    command_id = await lapsed(world)
    await world.restrict(scope)
    await world.reauthorize(command_id)
    assert await turns(world, command_id) == "HELD"
    await world.lift(scope)
    assert (await world.settle(command_id)).live


@pytest.mark.behaviour("authority.revoked-later")
async def test_what_is_revoked_later_takes_back_every_word_also_one_that_was_used(world: World) -> None:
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
async def test_a_word_from_before_a_revocation_counts_no_more_whatever_the_database_says(world: World) -> None:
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
async def test_a_word_that_the_database_says_and_nobody_signed_lets_nothing_through(world: World, forgery: str) -> None:
    command_id = await lapsed(world)
    await world.reauthorize(command_id)
    with contextlib.closing(sqlite3.connect(world.database)) as other, other:
        if "SEND_NOTIFICATION" in forgery:
            other.execute("DELETE FROM acts WHERE what NOT LIKE '%SEND_NOTIFICATION%'")
        assert other.execute(forgery).rowcount > 0
    assert await turns(world, command_id) == "AWAITING_AUTHORIZATION"
    assert world.passage.sent == [CREATE, STAGE]


async def test_who_may_not_give_authority_has_given_none(world: World) -> None:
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


async def test_authority_that_is_not_used_in_time_is_over(world: World) -> None:
    command_id = await lapsed(world)
    await world.restrict("freeze:all")
    await world.reauthorize(command_id)
    world.clock.move_on(3700)
    await world.lift("freeze:all")
    assert await turns(world, command_id) == "AWAITING_AUTHORIZATION"
