"""One request's events arrive in order, and a receiver gets the pause that it asks for."""

from datetime import UTC, datetime

import pytest
from sqlalchemy import insert
from standardwebhooks import Webhook

from execution.core.plans.groups import progress_of
from execution.store.commands import outcome_queue
from execution.store.schema import OUTCOME_QUEUE
from server.configuration.loader import load_config
from server.jobs.outcome_posts import post_event
from tests.server.operations.people.conftest import editing, in_both, rename
from tests.support.access.people import ask_for_undo, ended, previewed, saga_when
from tests.support.outcome_events import OLIVIA, TEST_EVENT, drained, senders, set_webhook
from tests.support.outcome_events import receiver as receiver
from tests.system.integration.world import eventually

HOUR_MS = 3_600_000


async def corrected_ticket(team, agent, request_id, row):
    """Return a proposal that was sent back, and its correction, which has succeeded."""
    first = await agent.propose("shop_sql", rename("wrong", row), request_id=request_id)
    await team.run("request-changes", first["command_id"], "--comment", "Not that name", *OLIVIA)
    await agent.ended(first)
    second = await agent.propose("shop_sql", rename("right", row), request_id=request_id)
    assert await team.approve("ben", second) is None
    await agent.ended(second)
    return first, second


async def undo_as_operator(team, agent, command):
    proposed = await team.run("undo", command["command_id"], *OLIVIA)
    undo = await agent.settled(proposed.document)
    assert await team.approve("ben", undo) is None
    await agent.ended(undo)
    return undo


def accepted(receiver, request_id):
    """Return the request's accepted events in the order of their arrival, without duplicates."""
    posts = [each for each in receiver.posts if each.status == 200 and each.data["request_id"] == request_id]
    return list({each.headers["webhook-id"]: each.data for each in posts}.values())


def story(events):
    return [(each["command_id"], each["outcome"], each["undoes"]) for each in events]


async def add_note(team, command, **values):
    note = insert(OUTCOME_QUEUE).values(principal="agent:helper", root_id=command["command_id"], **values)
    await team.at.store.transact(lambda conn: conn.execute(note).rowcount, locks=outcome_queue.LOCKS)


async def test_a_refused_event_holds_back_its_correction_and_undo_but_no_other_request(team, receiver):
    await set_webhook(team, "helper", receiver.url)
    agent = await team.agent("helper")
    first, second = await corrected_ticket(team, agent, "T-1", 1)
    undo = await undo_as_operator(team, agent, second)
    other = await agent.propose("crm_sql", rename("x"), request_id="T-2")
    receiver.refused.add(first["command_id"])

    async def was_retried():
        return [each.status for each in receiver.posts].count(500) >= 2

    async with senders(team):
        await receiver.hears(other, "needs_approval")
        await eventually(was_retried, "a retry")
        assert accepted(receiver, "T-1") == []
        receiver.refused.clear()
        await drained(team)
    events = accepted(receiver, "T-1")
    assert story(events) == [
        (first["command_id"], "changes_requested", None),
        (second["command_id"], "succeeded", None),
        (undo["command_id"], "succeeded", second["command_id"]),
    ]
    times = [each["occurred_at_ms"] for each in events]
    assert times == sorted(set(times))


async def test_order_survives_a_killed_sender_and_the_retries_of_an_earlier_release(team, receiver):
    await set_webhook(team, "helper", receiver.url)
    agent = await team.agent("helper")
    killed = await corrected_ticket(team, agent, "killed", 1)
    retried = await corrected_ticket(team, agent, "retried", 2)
    now_ms = team.at.clock.now_ms()
    # 0.8.0 claimed and retried each command by itself, so the older command can have the newer note.
    await add_note(team, killed[0], due_ms=now_ms + 600_000, claim="claim_of_a_dead_worker")
    await add_note(team, retried[0], due_ms=now_ms + 600_000, error_code="http_503", failing_since_ms=now_ms)

    def expire_claim(conn):
        of_dead_worker = OUTCOME_QUEUE.update().where(OUTCOME_QUEUE.c.claim == "claim_of_a_dead_worker")
        conn.execute(of_dead_worker.values(due_ms=now_ms))

    async with senders(team):
        await receiver.hears(retried[1], "succeeded")
        assert accepted(receiver, "killed") == []
        await team.at.store.transact(expire_claim, locks=outcome_queue.LOCKS)
        await drained(team)
    for request_id in ("killed", "retried"):
        assert [each["outcome"] for each in accepted(receiver, request_id)] == ["changes_requested", "succeeded"]


async def test_the_undo_of_a_plan_or_of_one_call_belongs_to_the_plans_request(team, receiver):
    await set_webhook(team, "helper", receiver.url)
    agent = await team.agent("helper")
    plans = {}
    for row, request_id in enumerate(("whole", "part"), start=1):
        plans[request_id] = await agent.plan(*in_both("p", row), request_id=request_id)
        assert await team.approve("ben", plans[request_id]) is None
        await agent.ended(plans[request_id])
    whole, part = (plans[each]["command_id"] for each in ("whole", "part"))
    last_call = (await team.at.status.view(part)).group.calls[-1].command_id
    undo_of_plan = await undo_as_operator(team, agent, plans["whole"])
    undo_of_call = await undo_as_operator(team, agent, {"command_id": last_call})
    async with senders(team):
        await drained(team)
    assert story(accepted(receiver, "whole")) == [
        (whole, "succeeded", None),
        (undo_of_plan["command_id"], "succeeded", whole),
    ]
    assert story(accepted(receiver, "part")) == [
        (part, "succeeded", None),
        (undo_of_call["command_id"], "succeeded", last_call),
    ]


async def test_retry_after_pauses_the_whole_receiver_and_no_other(team, receiver):
    async def paused_until_ms():
        backlog = (await team.at.store.read(outcome_queue.backlogs)).get("agent:helper")
        return backlog and backlog.paused_until_ms

    for name in ("helper", "other"):
        await set_webhook(team, name, receiver.url)
    agent = await team.agent("helper")
    first = await agent.propose("shop_sql", rename("x"))
    receiver.status = 503
    receiver.retry_after = "9" * 30
    began_ms = team.at.clock.now_ms()
    async with senders(team, 1):
        await eventually(paused_until_ms, "the pause")
    assert began_ms + HOUR_MS <= await paused_until_ms() <= team.at.clock.now_ms() + HOUR_MS
    assert "Retry-After" in (await team.run("webhook", "ls")).document["webhooks"][0]["problem"]

    receiver.status = 200
    second = await agent.propose("crm_sql", rename("y"))
    async with senders(team):  # the pause outlasts the sender that was asked for it
        await receiver.hears(await (await team.agent("other")).propose("shop_sql", rename("z", 3)), "needs_approval")
        assert [each.data["agent"] for each in receiver.posts] == ["helper", "other"]
        await team.run("webhook", "test", "helper")
        await receiver.hears(first, "needs_approval")
        await receiver.hears(second, "needs_approval")


async def test_a_new_secret_overlaps_with_the_old_one(team, receiver):
    class Later:
        def __init__(self, hours):
            self.now_ms = lambda: team.at.clock.now_ms() + hours * HOUR_MS

    async def verifying(*hooks, after_hours=0):
        """Return for each secret whether it has signed a new event."""
        assert await post_event(load_config(team.desk.home), Later(after_hours), "helper", TEST_EVENT) is None
        post = receiver.posts[-1]
        return [has_signed(each["webhook_secret"], post) for each in hooks]

    old = await set_webhook(team, "helper", receiver.url)
    new = await set_webhook(team, "helper", receiver.url, "--new-secret")
    await set_webhook(team, "helper", receiver.url)
    assert await verifying(old, new) == [True, True]
    for hook in (old, new):
        Webhook(hook["webhook_secret"]).verify(receiver.posts[-1].body, receiver.posts[-1].headers)
    assert await verifying(old, new, after_hours=23) == [True, True]
    assert await verifying(old, new, after_hours=25) == [False, True]
    assert old["webhook_secret"] not in team.desk.settings.read_text()

    for options in (("--overlap", "1h"), ("--new-secret", "--overlap", "31d"), ("--new-secret", "--overlap", "soon")):
        assert (await team.desk.asks("webhook", "set", "helper", receiver.url, *OLIVIA, *options)).error == "usage"
    newest = await set_webhook(team, "helper", receiver.url, "--new-secret", "--overlap", "0")
    assert await verifying(old, new, newest) == [False, False, True]
    assert not list(team.desk.home.glob("secrets/webhook-*old*"))
    await set_webhook(team, "helper", receiver.url, "--new-secret")
    await team.run("webhook", "remove", "helper", *OLIVIA)
    assert not list(team.desk.home.glob("secrets/webhook-*"))


def has_signed(secret, post):
    sent_at = datetime.fromtimestamp(int(post.headers["webhook-timestamp"]), UTC)
    signature = Webhook(secret).sign(post.headers["webhook-id"], sent_at, post.body.decode())
    return signature in post.headers["webhook-signature"].split(" ")


async def test_the_undo_of_an_agents_work_has_one_event_for_each_request(team, receiver):
    await set_webhook(team, "helper", receiver.url)
    agent = await team.agent("helper")
    requests = {
        "T-1": await agent.propose("shop_sql", rename("x", 1), request_id="T-1"),
        "T-2": await agent.plan(*in_both("y", 2), request_id="T-2"),
        "T-3": await agent.propose("shop_sql", rename("z", 3), request_id="T-3"),
    }
    for status in requests.values():
        assert await team.approve("ben", status) is None
        await ended(team, status)
    kept_id = requests.pop("T-3")["command_id"]
    asked = await team.run("undo", "--agent", "helper", "--since", "1h", "--except", kept_id, *OLIVIA)
    undo = await previewed(team, asked.document["command_id"])
    assert await team.approve("ben", undo) is None
    await ended(team, undo)
    assert team.names() == ["a", "b", "z"]

    async with senders(team):
        await drained(team)
    for request_id, status in requests.items():
        heard = [(each["outcome"], each["undoes"]) for each in accepted(receiver, request_id)]
        assert heard == [("succeeded", None), ("succeeded", status["command_id"])]
    assert story(accepted(receiver, "T-3")) == [(kept_id, "succeeded", None)]
    assert accepted(receiver, None) == []


async def test_a_request_of_which_only_a_part_was_undone_is_reported_as_such(team, receiver):
    await set_webhook(team, "helper", receiver.url)
    plan = await (await team.agent("helper")).plan(*in_both("x"), request_id="T-1")
    assert await team.approve("ben", plan) is None
    await ended(team, plan)
    asked = await team.run("undo", "--agent", "helper", "--since", "1h", *OLIVIA)
    undo = await previewed(team, asked.document["command_id"])
    await team.run("freeze", "on", "--scope", "system:shop", "--reason", "busy", *OLIVIA)
    assert await team.approve("ben", undo) is None
    await saga_when(team, undo["command_id"], lambda saga: len(progress_of(saga).calls) == 2)

    async with senders(team):
        await drained(team)
        await team.run("cancel", undo["command_id"], *OLIVIA)
        await ended(team, undo)
        await drained(team)
    assert (team.names()[0], team.names("crm")[0]) == ("x", "a")
    heard = [(each["outcome"], each["undoes"]) for each in accepted(receiver, "T-1")]
    assert heard == [("succeeded", None), ("partly_done", plan["command_id"])]


@pytest.mark.parametrize("way", ["agent", "client", "decision", "person's last day"])
async def test_the_webhook_of_an_agent_without_access_hears_only_that_its_commands_have_ended(team, receiver, way):
    await set_webhook(team, "helper", receiver.url)
    agent = await team.agent("helper")
    done, rejected, waiting = [await agent.propose("shop_sql", rename("x", row)) for row in (1, 2, 3)]
    assert await team.approve("ben", done) is None
    root = await ended(team, done)
    await team.run("reject", rejected["command_id"], "--reason", "Private remark", *OLIVIA)
    await ended(team, rejected)
    if way == "person's last day":
        with editing(team.desk) as settings:
            settings["operator"]["dan"]["until"] = "2020-01-01T00:00:00Z"
    else:
        await team.run("revoke", way, root.decision_id if way == "decision" else "helper", *OLIVIA)
        await ended(team, waiting)
    undo = await ask_for_undo(team, done)
    assert await team.approve("ben", undo) is None
    await ended(team, undo)

    async with senders(team, 1):
        await drained(team)
    heard = {post.data["command_id"]: post.data for post in receiver.posts}
    if way != "person's last day":
        assert heard.pop(waiting["command_id"])["outcome"] == "cancelled"
    assert heard.keys() == {done["command_id"], rejected["command_id"]}
    identifying = dict.fromkeys(("command_id", "request_id", "occurred_at_ms"))
    first, second = (each | identifying for each in heard.values())
    assert first == second
    assert (first["outcome"], first["done"], first["executed"]) == ("ended", True, "unknown")
