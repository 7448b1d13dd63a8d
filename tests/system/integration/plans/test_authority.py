"""What a plan's approval covers, and how operators stop a plan."""

import shutil

import pytest

from tests.system.integration.plans.conftest import call, items, planning

ROLLED_BACK = ["add a", "add b", "remove b", "remove a"]


@pytest.mark.parametrize("verb", ["cancel", "reject", "revoke"])
async def test_stopping_a_running_plan_rolls_it_back(shelf, verb):
    async with planning(shelf.desk) as agent:
        async with shelf.holding(agent, *items("abc"), at="b") as status:
            target = ("agent", "writer", "--reason", "test") if verb == "revoke" else (status["command_id"],)
            await shelf.operator(verb, *target)
        ended = await shelf.ended(status)
    assert (ended["state"], ended["calls"]) == ("FAILED", {"UNDONE": "1-2", "NOT_RUN": "3"})
    assert shelf.effects() == ROLLED_BACK


async def test_a_freeze_pauses_the_plan_before_its_next_call(shelf):
    async with planning(shelf.desk) as agent:
        async with shelf.holding(agent, *items("ab"), at="a") as status:
            await shelf.operator("freeze", "on", "--reason", "incident")
        assert ((await agent.settled(status))["state"], shelf.effects()) == ("HELD", ["add a"])
        await shelf.operator("freeze", "off")
        assert (await agent.ended(status))["state"] == "SUCCESS"
    assert shelf.effects() == ["add a", "add b"]


async def test_a_hold_on_the_plan_stops_its_call_until_the_plan_is_resumed(shelf):
    async with planning(shelf.desk) as agent:
        async with shelf.holding(agent, *items("ab"), at="a") as status:
            await shelf.operator("freeze", "on", "--reason", "keeps the second call at its fence")
        await agent.settled(status)
        await shelf.operator("hold", status["command_id"], "--reason", "check")
        await shelf.operator("freeze", "off")
        assert ((await agent.settled(status))["state"], shelf.effects()) == ("HELD", ["add a"])
        await shelf.operator("resume", status["command_id"])
        assert (await agent.ended(status))["state"] == "SUCCESS"


async def test_the_strictest_call_sets_the_approvers_and_each_must_cover_every_call(shelf):
    desk = shelf.desk
    desk.rewrite("[intent.mail]\n", '[intent.mail]\nrisk = "high"\n')
    desk.rewrite("[engine]\n", "[policy]\napprovals = 2\n[engine]\n")
    for name, limit in (("anna", ""), ("ben", ""), ("carl", 'intents = ["item"]')):
        section = f'[operator.{name}]\nkey = "{desk.staffed(name)}"\nroles = ["approve"]\n{limit}\n'
        desk.settings.write_text(desk.settings.read_text() + section)
    async with planning(desk, "--operator", "olivia") as agent:
        status = await agent.plan(*items("a"), call("mail", name="m"))

        def approve(name):
            signed = (
                "--hash",
                status["approval"]["content_hash"],
                "--operator-key",
                f"{desk.home}/operators/{name}.pem",
            )
            return desk.asks("approve", status["command_id"], *signed)

        assert (await approve("carl")).error == "outside_limits"
        assert (await approve("olivia")).error == "proposer_cannot_approve"
        assert [(await approve(name)).document["approved"] for name in ("anna", "ben")] == [False, True]
        assert ((await agent.settled(status))["state"], shelf.effects()) == ("SUCCESS", ["add a", "send m"])


async def test_after_a_withdrawal_the_next_call_asks_for_its_own_approval(shelf):
    async with planning(shelf.desk) as agent:
        async with shelf.holding(agent, *items("ab"), at="a") as status:
            withdrawn = await shelf.desk.asks("unapprove", status["command_id"], as_json=False)
            assert "each remaining call" in " ".join(withdrawn.stdout.split())
        waiting = await agent.settled(status)
        assert (waiting["state"], waiting["calls"]) == ("AWAITING_APPROVAL", {"DONE": "1", "WAITING": "2"})
        shown = await shelf.desk.asks("status", status["command_id"])
        assert shown.code == 6
        await shelf.operator("reject", shown.document["plan"][1]["command_id"])
        assert (await agent.ended(status))["state"] == "FAILED"
    assert shelf.effects() == ["add a", "remove a"]


async def test_a_rule_approves_neither_a_plan_nor_the_calls_of_a_rejected_one(shelf):
    key = str(shelf.desk.home / "operators/olivia.pem")
    await shelf.operator("rule", "add", "items", "--intent", "item", "--count", "9", "--operator-key", key)
    async with planning(shelf.desk, "--allow-rules") as agent:
        status = await agent.plan(*items("ab"))
        assert status["state"] == "AWAITING_APPROVAL"
        await shelf.operator("request-changes", status["command_id"], "--comment", "Leave out b")
        assert "Leave out b" in (await agent.settled(status))["problems"][0]
        singles = [await agent.settled(await agent.send("propose_item", {"name": name})) for name in "bc"]
    assert ([each["state"] for each in singles], shelf.effects()) == (["AWAITING_APPROVAL", "SUCCESS"], ["add c"])


@pytest.mark.parametrize("verdict", ["abandon", "continue"])
async def test_a_restored_plan_waits_for_a_ruling(shelf, verdict, tmp_path):
    async with planning(shelf.desk) as agent:
        status = await agent.plan(*items("ab"))
    await shelf.desk.approve(status)
    copy = shutil.copy(journal := shelf.desk.home / "remit.db", tmp_path / "backup.db")
    if verdict == "abandon":
        async with planning(shelf.desk) as agent:
            await agent.settled(status)
    shutil.move(copy, journal)
    restored = (await shelf.desk.asks("status", status["command_id"])).document
    assert (restored["state"], restored["calls"]) == ("NEEDS_REVIEW", {"UNCERTAIN": "1-2"})
    await shelf.operator("freeze", "off")
    async with planning(shelf.desk):
        await shelf.operator("review", "rule", restored["reviews"][0]["review_id"], verdict, "--reason", "checked")
        ended = await shelf.ended(status)
    assert ended["state"] == {"abandon": "PARTLY_DONE", "continue": "SUCCESS"}[verdict]
    assert shelf.effects() == ["add a", "add b"]


async def test_erasing_a_plan_erases_its_calls_and_their_undos(shelf):
    source = shelf.desk.home / "shelf_intent.py"
    source.write_text(source.read_text().replace('"key": "name",', '"key": "name", "erasable": True,'))
    shelf.fault("reject-add-b")
    async with planning(shelf.desk) as agent:
        ended = await agent.run_plan(*items(["ada-lovelace", "b"]), title="For ada-lovelace")
    assert shelf.effects() == ["add ada-lovelace", "remove ada-lovelace"]
    assert '"For ada-lovelace" (plan)' in (await shelf.desk.asks("ls", as_json=False)).stdout
    await shelf.operator("artifact", "erase", ended["command_id"], "--reason", "request", "--yes")
    listed = (await shelf.desk.asks("ls", as_json=False)).stdout
    assert ("Plan of 2 calls" in listed, "For ada" in listed) == (True, False)
    assert b"lovelace" not in b"".join(path.read_bytes() for path in shelf.desk.home.glob("remit.db*"))
    assert (await shelf.operator("status", ended["command_id"]))["calls"] == ended["calls"]
