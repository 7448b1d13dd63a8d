"""Every page, alert and report says of an unknown outcome, and of a plan that ran in part, what the system shows."""

import re

from server.jobs.alerts.digest import WRITTEN_WITHIN_MS, claim_due_alerts
from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating
from tests.system.integration.plans.conftest import call, items, planning


async def printed(shelf, *words):
    return " ".join((await shelf.desk.asks(*words, as_json=False)).stdout.split())


async def review_of(shelf, status):
    return (await shelf.desk.asks("status", status["command_id"])).document["reviews"][0]["review_id"]


async def rule(shelf, agent, status, verdict):
    await shelf.operator("review", "rule", await review_of(shelf, status), verdict, "--reason", "checked")
    return await agent.ended(status)


async def undo(shelf, agent, status):
    asked = await agent.settled(await agent.send("propose_undo", {"command_id": status["command_id"]}))
    await shelf.desk.approve(asked)
    assert (await agent.ended(asked))["state"] == "SUCCESS"


async def badges(operator):
    return re.findall(r'class="result"><span class="state \w+">(.*?)<', (await operator.get("/history")).text)


async def failure_summaries(operator):
    alerts = await claim_due_alerts(operator.at, operator.at.clock.now_ms() + WRITTEN_WITHIN_MS)
    return [alert.summary for alert in alerts if alert.kind == "commands.failed"]


async def test_a_write_whose_response_was_lost_is_never_called_a_failure(shelf):
    shelf.fault("lose-send-m")
    async with planning(shelf.desk) as agent, operating(shelf.desk) as operator:
        mail = await agent.settled(await agent.send("propose_mail", {"name": "m"}))
        following = await agent.settled(await agent.send("propose_item", {"name": "a"}))
        await operator.approves(mail)
        await agent.ended(mail, or_state="NEEDS_REVIEW")
        assert shelf.effects() == ["send m"]
        assert "which you approved, may have had an effect" in text(await operator.proposal(following))

        await shelf.desk.asks("reject", following["command_id"], "--reason", "No.")
        await agent.ended(following)
        await rule(shelf, agent, mail, "abandon")
        assert sorted(await badges(operator)) == ["outcome unknown", "rejected"]
        assert await failure_summaries(operator) == ["1 approved change may have had an effect"]
        assert "FAILED, outcome unknown" in await printed(shelf, "ls")
        report = await printed(shelf, "history", "--since", "1h")
    assert "Outcome unknown: 1" in report
    assert "No change stands" not in report


async def test_a_write_that_was_ruled_to_have_happened_has_no_error(shelf):
    shelf.fault("lose-send-m")
    async with planning(shelf.desk) as agent, operating(shelf.desk) as operator:
        mail = await agent.settled(await agent.send("propose_mail", {"name": "m"}))
        await shelf.desk.approve(mail)
        await agent.ended(mail, or_state="NEEDS_REVIEW")
        review_id = await review_of(shelf, mail)
        done = await rule(shelf, agent, mail, "present")
        assert done["state"] == "SUCCESS"
        assert "cannot_be_asked" not in str(done)
        assert await badges(operator) == ["done"]

        assert "answered “It happened”: checked" in text(await operator.get(f"/reviews/{review_id}"))
        page = text(await operator.command(mail))
        assert "(answered “It happened”)" in page
        assert "Error cannot_be_asked" not in page
        refusal = (await shelf.desk.asks("cancel", mail["command_id"], "--reason", "Late.")).stdout
    assert "according to a person's ruling" in refusal
    assert "on ruled" not in refusal


async def test_a_plan_whose_rollback_stops_counts_every_call_that_is_in_effect_until_it_is_undone(shelf):
    shelf.fault("reject-add-c")
    obstacle = shelf.fault("reject-remove-b")
    async with planning(shelf.desk) as agent, operating(shelf.desk) as operator:
        plan = await agent.run_plan(*items("abc"))
        assert shelf.effects() == ["add a", "add b"]
        review = text(await operator.get(f"/reviews/{await review_of(shelf, plan)}"))
        assert "Call 1 ran and stays. Call 2 ran and could not be undone." in review
        await rule(shelf, agent, plan, "continue")
        assert await failure_summaries(operator) == ["1 approved change ran in part"]
        assert "Went wrong" in text(await operator.get("/"))
        report = await printed(shelf, "history", "--since", "1h")
        assert "Partly done: 1" in report
        assert "No change stands" not in report

        obstacle.unlink()
        await undo(shelf, agent, plan)
        assert shelf.effects()[2:] == ["remove b", "remove a"]
        undone = await agent.settled(plan)
        assert "ran in part, and was undone later" in undone["say_to_user"]
        assert "fix" not in undone
        assert "undone" in await badges(operator)
        assert "Went wrong" not in text(await operator.get("/"))


async def test_the_undo_of_a_plan_does_not_cover_a_call_that_was_left_unknown(shelf):
    shelf.fault("lose-send-m")
    async with planning(shelf.desk) as agent, operating(shelf.desk) as operator:
        plan = await agent.run_plan(*items("a"), call("mail", name="m"), *items("b"))
        await rule(shelf, agent, plan, "abandon")
        assert await badges(operator) == ["partly done"]
        await undo(shelf, agent, plan)
        assert shelf.effects() == ["add a", "send m", "remove a"]
        said = (await agent.settled(plan))["say_to_user"]
        assert "only partly undone later. Call 2 may have had an effect." in said
        assert "partly undone" in await badges(operator)
        assert "Went wrong" in text(await operator.get("/"))


async def test_a_plan_whose_only_sent_call_was_left_unknown_is_not_called_partly_done(shelf):
    shelf.fault("lose-send-m")
    async with planning(shelf.desk) as agent, operating(shelf.desk) as operator:
        plan = await agent.run_plan(call("mail", name="m"), *items("b"))
        ended = await rule(shelf, agent, plan, "abandon")
        assert ended["say_to_user"].startswith('Plan "Tidy up" may have had an effect.')
        assert await badges(operator) == ["outcome unknown"]
