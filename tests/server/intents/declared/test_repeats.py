"""An agent with the default token gets updates and recurring actions done by following the advice in responses."""

import asyncio
import json
import shutil
from dataclasses import replace

import pytest

from execution.core.identity import generation_suffix
from execution.proposal import AcceptedProposal
from execution.store import schema
from execution.store.commands import registry
from server.gateway.repeats.duplicates import as_duplicate
from server.gateway.results import status_result
from tests.repo.tree import ROOT
from tests.support.intents.http import RESTART
from tests.system.e2e.agent_home import advised, home_with, session

SET = """summary = "Set a value"
key = %s
arguments = { name = "string", value = "string" }
[[steps]]
name = "put"
request = "PUT /keys/${args.name}"
json = { value = "${args.value}" }
lookup = { request = "GET /keys/${args.name}", match = "item.value == args.value" }"""


@pytest.fixture
def desk(api, tmp_path):
    api.routes["POST /restart"] = 200, {}
    return home_with(tmp_path, api.url, restart=RESTART)


@pytest.mark.parametrize("key", ['["name", "value"]', '"name"'])
async def test_value_can_be_set_back_and_forth_and_late_retries_do_not_run(api, tmp_path, key):
    written, calls = [], []
    api.routes["PUT /keys/mode"] = lambda request: (200, written.append(json.loads(request.body)["value"]) or {})
    api.routes["GET /keys/mode"] = lambda _: (200, {"value": written[-1]}) if written else (404, {})
    async with session(home_with(tmp_path, api.url, set=SET % key)) as s:
        for value in "ABABA":
            calls.append({"name": "mode", "value": value})
            answer = await s.call("propose_set", **calls[-1])
            if answer.get("state") != "AWAITING_APPROVAL":
                assert answer.get("say_to_user", answer.get("fix")).startswith("Nothing was done now")
                assert not answer.get("live")
                assert not answer.get("verified")
                calls.append(calls[-1] | advised(answer))
            assert (await s.run("propose_set", **calls[-1]))["live"]
        for call in calls:
            retry = await s.call("propose_set", **call)
            assert retry.get("deduplicated") or "code" in retry
    assert written == list("ABABA")


async def test_restart_call_can_be_repeated_and_its_parallel_retries_deduplicate(api, desk, monkeypatch):
    monkeypatch.setattr(registry, "GENERATIONS_MAX", 2)  # finding the newest must not follow every repeat
    async with session(desk) as s:
        first = await s.run("propose_restart", service="web")
        for _ in range(4):
            again = advised(await s.call("propose_restart", service="web"))
            answers = await asyncio.gather(*(s.call("propose_restart", service="web", **again) for _ in range(3)))
            (command,) = {answer["command_id"] for answer in answers}
            await s.approve(command)
        stale = await s.call("propose_restart", service="web", repeat_of=first["command_id"])
    assert (stale["code"], advised(stale)) == ("repeat_of_not_newest", {"repeat_of": command})
    assert len(api.sent("POST /restart")) == 5


def copy_as_repeats(conn, first, count):
    """Store a chain of finished repeats without running them, and return the ID of the last."""
    rows = conn.execute(schema.COMMANDS.select().order_by("position")).mappings().all()
    copies, previous = [], first
    for number in range(1, count + 1):
        root, suffix = f"cmd_{number:024}00", generation_suffix(previous)
        for row in rows:
            ids = {"command_id": f"{root[:-1]}{row['position']}", "parent_id": row["parent_id"] and root}
            key = {"idempotency_key": row["idempotency_key"] + suffix, "generation": suffix, "repeat_of": previous}
            copies.append({**row, **ids, **key, "root_id": root, "created_at_ms": row["created_at_ms"] + 1})
        previous = root
    conn.execute(schema.COMMANDS.insert(), copies)
    return previous


async def test_business_key_can_be_repeated_more_than_a_thousand_times(api, desk):
    async with session(desk) as s:
        first = (await s.run("propose_restart", service="web"))["command_id"]
        last = await s.at.store.transact(lambda conn: copy_as_repeats(conn, first, 1_100))
        assert advised(await s.call("propose_restart", service="web")) == {"repeat_of": last}
        assert (await s.run("propose_restart", service="web", repeat_of=last))["state"] == "SUCCESS"
        assert (await s.call("propose_restart", service="web", repeat_of=last))["deduplicated"]
    assert len(api.sent("POST /restart")) == 2


async def test_duplicate_proposal_does_not_claim_that_the_old_effect_still_exists(api, tmp_path):
    api.routes["PUT /keys/mode"] = lambda _: (200, api.routes.update({"GET /keys/mode": (200, {"value": "A"})}) or {})
    async with session(home_with(tmp_path, api.url, set=SET % '"name"')) as s:
        command = (await s.run("propose_set", name="mode", value="A"))["command_id"]
        built_in = AcceptedProposal(command_id=command, idempotency_key="", deduplicated=True, original_at_ms=0)
        view = await s.tools.gateway.status_of(built_in)
    drifted = replace(view, done=False, answers=replace(view.answers, diverged=True))
    for shown, age_s, live in [(view, 30, True), (view, 3_600, False), (drifted, 0, False)]:
        answer = as_duplicate(status_result(shown), shown, built_in, view.answers.checked_at_ms + age_s * 1000)
        assert (answer.live, "verified" in answer.say_to_user) == (live, live)


async def test_an_unknown_outcome_cannot_be_repeated(api, desk):
    api.routes["POST /restart"] = 500, {}
    async with session(desk) as s:
        command = (await s.run("propose_restart", service="web"))["command_id"]
        assert "to_repeat" not in await s.call("propose_restart", service="web")
        for revision in (1, 2):
            assert "code" in await s.call("propose_restart", service="web", repeat_of=command, revision=revision)
    assert len(api.sent("POST /restart")) == 1


async def test_a_second_agent_gets_the_id_only_if_its_token_may_repeat(api, desk):
    async with session(desk) as s:
        await s.run("propose_restart", service="web")
        await s.remit("token", "issue", "--agent", "other", "--out", str(desk.home / "tokens/current"))
        refused = await s.call("propose_restart", service="web")
        assert "cmd_" not in str(refused)
        assert "--repeat" in refused["fix"]
        await s.become("other")
        await s.run("propose_restart", service="web", **advised(await s.call("propose_restart", service="web")))
    assert len(api.sent("POST /restart")) == 2


@pytest.mark.parametrize(("options", "state"), [((), "AWAITING_APPROVAL"), (("--repeats",), "SUCCESS")])
async def test_a_rule_approves_repeats_only_if_that_was_signed(desk, options, state):
    async with session(desk, allow_rules=True) as s:
        await s.remit("rule", "add", "routine", "--intent", "restart", "--count", "9", *options)
        first = await s.call("propose_restart", service="web")
        second = await s.call("propose_restart", service="web", repeat_of=first["command_id"])
    assert (first["state"], second["state"]) == ("SUCCESS", state)


async def test_a_python_intent_runs_again_with_other_values(tmp_path):
    desk = home_with(tmp_path)
    shutil.copy(ROOT / "tests/testbeds/wallet_intent.py", tmp_path)
    desk.rewrite("[engine]", '[intent.refund]\nfile = "wallet_intent.py"\nledger = "ledger"\n[engine]')
    (tmp_path / "ledger").touch()
    async with session(desk) as s:
        await s.run("propose_refund", order_id="a", amount=1)
        again = advised(await s.call("propose_refund", order_id="a", amount=2))
        assert (await s.call("propose_refund", order_id="a", amount=2, revision=2))["code"] == "already_done"
        await s.run("propose_refund", order_id="a", amount=2, **again)
        assert (await s.call("propose_refund", order_id="a", amount=2, **again))["deduplicated"]
    assert (tmp_path / "ledger").read_text().count("pay a") == 2


async def test_one_token_covers_sixty_intents(api, tmp_path):
    api.routes["POST /restart"] = 200, {}
    names = [f"restart_service_{number}" for number in range(60)]
    async with session(home_with(tmp_path, api.url, **dict.fromkeys(names, RESTART))) as s:
        for name in names[-3:]:
            assert (await s.run(f"propose_{name}", service="web"))["state"] == "SUCCESS"
        options = ("--intent", ",".join(names[:21]), "--uses", "500", "--out", str(tmp_path / "tokens/current"))
        await s.remit("token", "issue", "--agent", "writer", *options)
        assert (await s.call(f"propose_{names[20]}", service="web"))["state"] == "AWAITING_APPROVAL"
        assert (await s.call(f"propose_{names[21]}", service="web"))["code"] == "intent_not_granted"
    assert len(api.sent("POST /restart")) == 3
