"""`remit confirm-move` returns every command to where it was, and refuses a journal that has lost history."""

import shutil

import pytest

from execution.engine.orchestrator import run_saga
from execution.store import incarnation
from server.gateway.records import token_refusal
from tests.support.desk import OPERATOR, Desk
from tests.system.integration.passage import NOTIFY
from tests.system.integration.world import proposal


def copy_of(world, office):
    home = world.path / "moved"
    home.mkdir(mode=0o700)
    for folder in ("keys", "operators", "secrets"):
        shutil.copytree(office.home / folder, home / folder)
    shutil.copy(office.settings, home)
    world.store_copied_to(home / "remit.db")
    return Desk(home)


async def work(world, process, commands, turns):
    for _ in range(turns):
        world.clock.move_on(100)
        for command_id in commands:
            await run_saga(process.worker.env, command_id)
    return [await process.status.view(command_id) for command_id in commands]


@pytest.mark.parametrize("turns", [None, 0, 1, 14], ids=["unopened", "opened", "reconciling", "reviews open"])
async def test_confirm_move_resumes_every_command(world, office, turns):
    waiting = await world.until_approval(proposal(article="waiting", slug="waiting", notify=["team"]))
    approved = await world.until_approval(proposal(notify=["team"]))
    await world.approve(approved)
    commands = [waiting, approved, await world.accepted(proposal(article="new", slug="new"))]
    moved = copy_of(world, office)
    if turns is not None:
        await moved.asks("ls")
        async with world.another("m", moved.home / "remit.db") as process:
            views = await work(world, process, commands, turns)
        assert {view.phase for view in views} == {"POST_PIVOT"}
        assert turns < 14 or all(view.reviews for view in views)

    result = (await moved.asks("confirm-move")).document
    assert (result["confirmed"], result["still"]) == (True, [])
    async with world.another("m", moved.home / "remit.db") as process:
        assert not process.changed
        views = await work(world, process, commands, 3)
        assert await process.store.read(lambda conn: token_refusal(conn, (), issued_s=1, expires_s=2**40)) is None
        assert [view.state for view in views] == ["AWAITING_APPROVAL", "SUCCESS", "AWAITING_APPROVAL"]
        assert not any(view.reviews for view in views)
        assert (len(world.reality().posts), len(world.reality().live), len(world.reality().messages)) == (3, 1, 1)
        assert (await moved.asks("reject", waiting)).code == 0
        assert (await work(world, process, [waiting], 3))[0].state == "COMPENSATED"
    (act,) = [act for act in (await moved.asks("acts")).document["acts"] if act["verb"] == "confirm-move"]
    assert (act["by"], act["signature"]) == (f"operator:{OPERATOR}", "holds")
    assert (await moved.asks("verify")).code == 0
    assert (await moved.asks("confirm-move")).document["confirmed"] is False


async def test_a_message_in_flight_before_the_move_is_not_sent_again(world, office):
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    copies = []

    async def copy():
        copies.append(copy_of(world, office))

    world.passage.after_send[NOTIFY] = copy
    await world.settle(command_id)
    await copies[0].asks("ls")
    assert (await copies[0].asks("confirm-move")).document["resumed"] == [command_id]
    async with world.another("m", copies[0].home / "remit.db") as process:
        (view,) = await work(world, process, [command_id], 3)
    assert [review.kind for review in view.reviews] == ["OUTCOME_UNKNOWN"]
    assert len(world.reality().messages) == 1


@pytest.mark.parametrize("opened", [False, True])
async def test_a_journal_older_than_its_side_file_is_refused(world, office, opened):
    moved = copy_of(world, office)
    await world.accepted()
    await incarnation.record_position(world.store)
    shutil.copy(f"{world.database}.incarnation", moved.home)
    if opened:
        await moved.asks("ls")
    assert (await moved.asks("confirm-move")).error == "history_lost"
    assert (await moved.asks("freeze", "ls")).document["restrictions"]


async def test_a_journal_older_than_its_checkpoints_is_refused(world, office):
    office.rewrite("[site.blog]\n", '[checkpoints]\nfile = "checkpoints/journal.notes"\n[site.blog]\n')
    moved = copy_of(world, office)
    await world.accepted()
    assert (await office.asks("checkpoint")).code == 0
    shutil.copytree(office.home / "checkpoints", moved.home / "checkpoints")
    assert (await moved.asks("confirm-move")).error == "history_lost"


async def test_move_is_not_confirmed_for_a_copy_whose_article_is_already_published(world, office):
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    moved = copy_of(world, office)
    await world.settle(command_id)
    async with world.another("m", moved.home / "remit.db") as process:
        await work(world, process, [command_id], 2)
    assert (await moved.asks("confirm-move")).error == "history_lost"


async def test_confirm_move_keeps_a_freeze_set_by_an_operator(world, office):
    await world.accepted()
    moved = copy_of(world, office)
    await moved.asks("freeze", "on", "--all")
    assert (await moved.asks("confirm-move")).document["still"] == ["freeze:all"]
