"""An agent's webhook hears how its commands end, on both journals and with two senders."""

import asyncio
import contextlib
import sqlite3

from standardwebhooks import Webhook

from execution.outcome_events.sender import SLOTS_PER_AGENT
from execution.store.commands import outcome_queue
from server.jobs import outcome_posts
from server.jobs.alerts.outages import outage_alerts
from tests.server.operations.people.conftest import in_both, rename
from tests.support.outcome_events import OLIVIA, drained, senders, set_webhook
from tests.support.outcome_events import receiver as receiver
from tests.system.integration.world import eventually
from tests.testbeds.outcome_receiver import outcome_receiver


async def test_each_outcome_is_posted_signed_and_without_rows(team, receiver):
    agent = await team.agent("helper")
    approved = await agent.propose("shop_sql", rename("Private Name"), request_id="ticket é/1")
    async with senders(team):
        hook = await set_webhook(team, "helper", receiver.url, "--header", "X-Key")
        rejected, sent_back, cancelled, outdated = [await agent.propose("crm_sql", rename(each)) for each in "wxyz"]
        plan = await agent.plan(*in_both("p", 2))
        await (await team.agent("other")).propose("shop_sql", rename("o", 3))
        waiting = await receiver.hears(approved, "needs_approval")
        assert (waiting.data["console_url"], waiting.data["done"]) == (approved["console_url"], False)

        await team.run("reject", rejected["command_id"], "--reason", "Not this one", *OLIVIA)
        changes = ("--because", "changes_requested", "--reason", 'Use "Ünal"')
        await team.run("reject", sent_back["command_id"], *changes, *OLIVIA)
        await team.run("cancel", cancelled["command_id"], "--reason", "unwanted", *OLIVIA)
        with contextlib.closing(sqlite3.connect(team.desk.home.parent / "crm.db", isolation_level=None)) as database:
            database.execute("DELETE FROM customer WHERE id = 1")
        for command in (outdated, approved, plan):
            assert await team.approve("ben", command) is None

        done = await receiver.hears(approved, "succeeded")
        assert (done.type, done.data["request_id"], done.data["done"]) == (
            "remit.command.succeeded",
            "ticket é/1",
            True,
        )
        assert done.data["verified"] is True
        assert (await receiver.hears(rejected, "rejected")).data["comment"] == "Not this one"
        assert (await receiver.hears(sent_back, "changes_requested")).data["comment"] == 'Use "Ünal"'
        assert (await receiver.hears(outdated, "failed")).data["executed"] == "no"
        await receiver.hears(cancelled, "cancelled")
        await receiver.hears(plan, "succeeded")
        await drained(team)
    assert team.names() == ["Private Name", "p", "c"]
    assert len({post.data["command_id"] for post in receiver.posts}) == 6
    assert len({post.headers["webhook-id"] for post in receiver.posts if post.data["done"]}) == 6
    for post in receiver.posts:
        Webhook(hook["webhook_secret"]).verify(post.body, post.headers)
        assert post.headers["x-key"] == hook["webhook_header_value"]
        assert b"Private Name" not in post.body
    assert "private-part" not in team.desk.settings.read_text()


async def test_a_failing_receiver_is_reported_and_loses_nothing(team, receiver, monkeypatch):
    async def is_in_inbox():
        return "The webhook of helper keeps failing" in (await console.get("/")).text

    monkeypatch.setattr("server.runtime.conditions.webhooks.FAILING_AFTER_MS", 0)
    console = await team.console("olivia")
    receiver.status = 409
    hook = await set_webhook(team, "helper", receiver.url, "--header", "Authorization: Bearer abc")
    agent = await team.agent("helper")
    command = await agent.propose("shop_sql", rename("x"))
    assert await team.approve("ben", command) is None
    await agent.ended(command)
    async with senders(team):
        refused = await receiver.hears(command, "succeeded", 409)
        await eventually(is_in_inbox, "the notice")
        assert (await agent.settled(command))["done"]
        assert "HTTP 409" in (await team.desk.asks("webhook", "test", "helper")).stderr
        assert (await team.run("webhook", "ls")).document["webhooks"][0]["retrying"] == 1
        later_ms = team.at.clock.now_ms() + 120_000
        alerts = [each for _ in range(2) for each in await outage_alerts(team.at.store, team.at.catalog, later_ms)]
        assert [each.kind for each in alerts] == ["webhook.failing"]
        with outcome_receiver() as moved:
            await set_webhook(team, "helper", moved.url)
            accepted = await moved.hears(command, "succeeded")
            await drained(team)
    assert (accepted.body, accepted.headers["webhook-id"]) == (refused.body, refused.headers["webhook-id"])
    assert accepted.headers["authorization"] == "Bearer abc"
    Webhook(hook["webhook_secret"]).verify(accepted.body, accepted.headers)
    assert not await is_in_inbox()


async def test_a_hanging_receiver_delays_no_other(team, receiver, monkeypatch):
    async def has_every_slot():
        return len(hanging.posts) == SLOTS_PER_AGENT

    monkeypatch.setattr("server.jobs.outcome_posts.DEADLINE_S", 600)
    with outcome_receiver() as hanging:
        hanging.responds.clear()
        await set_webhook(team, "stuck", hanging.url)
        await set_webhook(team, "helper", receiver.url)
        stuck = await team.agent("stuck")
        commands = [await stuck.propose("crm_sql", rename(f"n{each}")) for each in range(SLOTS_PER_AGENT + 1)]
        async with senders(team, 1):
            await eventually(has_every_slot, "the hanging posts")
            await receiver.hears(await (await team.agent("helper")).propose("shop_sql", rename("x")), "needs_approval")
            assert await has_every_slot()
            # This ends while its earlier event is in flight.
            await team.run("cancel", commands[0]["command_id"], "--reason", "unwanted", *OLIVIA)
            await stuck.ended(commands[0])
            hanging.responds.set()
            await hanging.hears(commands[0], "cancelled")
            await hanging.hears(commands[-1], "needs_approval")


def rename_as_colleague(team, name):
    with contextlib.closing(sqlite3.connect(team.desk.home.parent / "shop.db", isolation_level=None)) as database:
        database.execute("UPDATE customer SET name = ? WHERE id = 1", [name])


async def test_a_ticket_can_be_sent_again_after_its_failed_event_but_not_after_its_success(team, receiver):
    await set_webhook(team, "helper", receiver.url)
    agent = await team.agent("helper")
    first = await agent.propose("shop_sql", rename("x"), request_id="T-1")
    rename_as_colleague(team, "theirs")
    async with senders(team):
        assert await team.approve("ben", first) is None
        await receiver.hears(first, "failed")
        await drained(team)
        second = await agent.propose("shop_sql", rename("x"), request_id="T-1")
        assert second["state"] == "AWAITING_APPROVAL"
        assert await team.approve("ben", second) is None
        await receiver.hears(second, "succeeded")
        await drained(team)
    rename_as_colleague(team, "later")
    for options in ({}, {"request_id": "T-1"}):
        assert (await agent.propose("shop_sql", rename("x"), **options))["command_id"] == second["command_id"]
    assert team.names()[0] == "later"


async def test_a_receiver_can_send_the_ticket_again_before_it_responds(team, receiver, monkeypatch):
    resent = asyncio.Queue()

    async def handle_event(config, clock, name, event):
        if event.data["outcome"] == "failed":
            resent.put_nowait(await agent.propose("shop_sql", rename("x"), request_id="T-1"))

    await set_webhook(team, "helper", receiver.url)
    monkeypatch.setattr(outcome_posts, "post_event", handle_event)
    agent = await team.agent("helper")
    first = await agent.propose("shop_sql", rename("x"), request_id="T-1")
    rename_as_colleague(team, "theirs")
    async with senders(team):
        assert await team.approve("ben", first) is None
        assert (await asyncio.wait_for(resent.get(), 30))["state"] == "AWAITING_APPROVAL"


async def test_a_failed_event_that_was_not_accepted_leaves_the_ticket_a_duplicate(team, receiver, monkeypatch):
    monkeypatch.setattr("execution.outcome_events.sender.FIRST_RETRY_MS", outcome_queue.DELAY_MAX_MS)
    await set_webhook(team, "helper", receiver.url)
    agent = await team.agent("helper")
    first = await agent.propose("shop_sql", rename("x"), request_id="T-1")
    rename_as_colleague(team, "theirs")
    async with senders(team):
        await receiver.hears(first, "needs_approval")
        await drained(team)
        receiver.status = 503
        assert await team.approve("ben", first) is None
        await receiver.hears(first, "failed", 503)
        await eventually(lambda: team.at.store.read(outcome_queue.backlogs), "the failed delivery")
    assert (await agent.propose("shop_sql", rename("x"), request_id="T-1"))["command_id"] == first["command_id"]
