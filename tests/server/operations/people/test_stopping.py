"""Who may pause, resume and cancel a change, and which buttons they get."""

import asyncio
import contextlib
import re
import sqlite3
from dataclasses import replace

from adapters.database.batches import pacing
from adapters.database.batches.job import Job
from execution.policy.restrictions import acts_in_force
from execution.policy.signed_acts import signed_act
from execution.store.commands.acts import OperatorAct
from server.permissions.operators import known_operators
from tests.adapters.database.batches.running import in_batches
from tests.server.console.visitor import forms, text
from tests.server.operations.people.conftest import rename
from tests.support.operators import key_of


def buttons(page):
    return {form.fields["verb"] for form in forms(page) if "verb" in form.fields}


async def test_approvers_stop_changes_of_their_systems_and_resume_only_their_own_pause(team):
    agent = await team.agent("helper")
    status = await agent.propose("shop_sql", rename("x"))
    ann, ben, dan, olivia = [await team.console(name) for name in ("ann", "ben", "dan", "olivia")]

    async def refusal(name, verb):
        return (await team.desk.asks(verb, status["command_id"], "--operator", name)).error

    for verb in ("hold", "resume", "cancel"):
        assert (await refusal("carla", verb), await refusal("dan", verb)) == ("outside_limits", "role_missing")
    assert buttons(await dan.command(status)) == set()
    assert buttons(await ben.command(status)) == {"hold", "cancel"}

    await ben.does(await ben.command(status), "hold", reason="busy")
    assert buttons(await ben.command(status)) == {"resume", "cancel"}
    assert buttons(await ann.command(status)) == {"cancel"}
    assert await refusal("ann", "resume") == "role_missing"
    await team.run("hold", status["command_id"], "--operator", "olivia")
    assert await refusal("ben", "resume") == "role_missing"

    await olivia.does(await olivia.command(status), "resume")
    await ben.does(await ben.command(status), "hold", reason="busy again")
    await ben.approves(status)
    assert team.names()[0] == "a"
    await ben.does(await ben.command(status), "resume")
    assert ((await agent.ended(status))["state"], team.names()[0]) == ("SUCCESS", "x")

    undo = f"/undo/{status['command_id']}"
    assert undo in (await ben.command(status)).text
    freezes = await olivia.get("/freezes")
    assert re.findall('<option value="freeze:(.*?)"', freezes.text) == ["all", "system:crm", "system:shop"]
    await olivia.does(freezes, "freeze on", subject="freeze:all", reason="incident")
    assert undo not in (await ben.command(status)).text


async def test_a_worker_keeps_a_hold_that_an_approver_tries_to_lift_through_the_journal(team):
    people = known_operators(team.at.config.settings)

    def act(name, verb, at_ms):
        unsigned = OperatorAct(act_id=f"act_{at_ms}", verb=verb, subject="cmd_1", by="", at_ms=at_ms, what="{}")
        return signed_act(replace(unsigned, by=f"operator:{name}"), key_of(name))

    def holders(*steps):
        acts = [act(name, verb, at_ms) for at_ms, (name, verb) in enumerate(steps)]
        known = {}
        for count in range(len(acts)):
            known = acts_in_force(acts[: count + 1], people, known)
        return [each.by for each in known.values()]

    assert holders(("ben", "hold"), ("ben", "resume")) == []
    assert holders(("ben", "hold"), ("olivia", "resume")) == []
    assert holders(("ben", "hold"), ("ann", "hold"), ("ann", "resume")) == ["operator:ben"]
    assert holders(("olivia", "hold"), ("ben", "hold"), ("ben", "resume")) == ["operator:olivia"]
    assert holders(("ben", "hold"), ("olivia", "hold"), ("ben", "resume")) == ["operator:olivia"]


async def test_the_approver_of_a_change_in_batches_cancels_it_halfway(team, monkeypatch):
    rows = 4 * pacing.FIRST_ROWS
    with contextlib.closing(sqlite3.connect(team.desk.home.parent / "shop.db")) as db, db:
        db.executemany("INSERT INTO customer VALUES (?, 'n')", [(key,) for key in range(4, rows + 1)])
    reached = asyncio.Event()
    released = asyncio.Event()
    apply = Job.apply

    async def wait_in_second_batch(job):
        if job.call.progress and job.call.progress.done:
            reached.set()
            await released.wait()
        return await apply(job)

    monkeypatch.setattr(Job, "apply", wait_in_second_batch)
    monkeypatch.setattr(pacing, "ROWS_MAX", pacing.FIRST_ROWS)
    agent = await team.agent("ann.claude-code")
    status = await agent.propose("shop_sql", in_batches("UPDATE customer SET name = 'x'", rows))
    ben = await team.console("ben")
    await ben.approves(status)
    await asyncio.wait_for(reached.wait(), 60)
    try:
        page = await ben.command(status)
        assert buttons(page) == {"hold", "cancel"}
        await ben.does(page, "cancel", reason="wrong rows")
    finally:
        released.set()
    assert (await agent.ended(status))["state"] == "PARTLY_DONE"
    assert 0 < team.names().count("x") < rows
    assert "did not write" not in text(await ben.command(status))
    undo = text(await ben.proposal(await agent.propose_undo(status)))
    assert ("not atomic" in undo, "lost for good" in undo) == (True, False)


async def test_the_first_of_two_approvals_is_shown_and_leaves_the_other_page_valid(team):
    await team.run("people", "two-approvers", "--rows", "0")
    agent = await team.agent("helper")
    status = await agent.propose("shop_sql", rename("x"))
    path = f"/approvals/{status['command_id']}"
    ann, ben = [await team.console(name) for name in ("ann", "ben")]
    opened = await ann.get(path)
    await ben.approves(status)
    assert path not in [form.action for form in forms(await ben.get(path))]
    news = await ann.get(f"{path}?again")
    assert re.search('data-version=".*?"', opened.text)[0] in news.text
    assert "ben" in text(news)
    await ann.submit(opened, path)
    assert (await agent.ended(status))["state"] == "SUCCESS"
