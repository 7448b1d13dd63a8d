"""Arguments reach an MCP server and an HTTP API as they were proposed and shown, with their members in order."""

import json
import random

import pytest

from server.operations.approvals.argument_layout import argument_blocks
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.profiled import approved, serving, undo
from tests.support.sampling import sampled
from tests.support.wrapping.undo import enable, run
from tests.testbeds.tools_mcp import Upstream, tool

TEXTS = ["", " ", "a", "Z", "10", "2", "to", "from", "$sort", "a.b", "~/", "${key}", "null", "{}", '"\\', "\r\n\t"]
TEXTS += ["\x00", "\x7f", "\u00e9", "e\u0301", "\u2028", "\ufeff", "\uffff", "\U0001f600", "arguments", "_meta"]
NUMBERS = [0, -1, 1, 1.0, -0.0, 0.1, 1e22, 5e-324, 1.7976931348623157e308, 2**53 + 1, -(2**64), 10**70]
SORT = {"score": -1, "name": 1}
REVERSED = {"name": 1, "score": -1}


def any_value(rng, depth):
    kind = rng.choice(["object", "object", "list", "scalar"]) if depth else "scalar"
    if kind == "object":
        return any_object(rng, depth, rng.randrange(5))
    if kind == "list":
        return [any_value(rng, depth - 1) for _ in range(rng.randrange(4))]
    return rng.choice(rng.choice([TEXTS, NUMBERS, [None, True, False, {}, [], rng.uniform(-1e9, 1e9)]]))


def any_object(rng, depth, size):
    return {name: any_value(rng, depth - 1) for name in rng.sample(TEXTS, size)}


def exact(values):
    """Python's equality ignores the order of members, and takes 1, 1.0 and true for the same."""
    return [json.dumps(value) for value in values]


async def wrap_server(desk, tmp_path):
    server = Upstream(tmp_path / "server", tool("store", additionalProperties=True))
    await desk.wrapped("docs", command=server.command)
    return lambda: [call["arguments"] for call in server.received()]


async def wrap_api(desk, tmp_path, api):
    operation = {"operationId": "store", "requestBody": {"content": {"application/json": {"schema": {}}}}}
    file = tmp_path / "api.json"
    file.write_text(json.dumps({"openapi": "3.1.0", "paths": {"/items": {"post": operation}}}))
    api.routes["POST /items"] = (204, "")
    await desk.wrapped("docs", "--openapi", str(file), "--url", api.url)
    return lambda: [{"body": json.loads(request.body)} for request in api.sent("POST /items")]


async def propose_plan(agent, *values, **last):
    calls = [{"tool": "propose_docs_store", "arguments": each} for each in values]
    calls[-1] |= last
    return await agent.send("propose_plan", {"title": "Store", "calls": calls, "wait_seconds": 20})


@pytest.mark.parametrize("seed", range(sampled(1, full=20)))
@pytest.mark.parametrize("kind", ["mcp", "http"])
async def test_any_arguments_arrive_unchanged_alone_in_a_plan_and_after_a_restart(desk, tmp_path, api, kind, seed):
    rng = random.Random(f"{kind} {seed}")
    values = [any_object(rng, 5, 12) | {"none": None, "all": [TEXTS, NUMBERS]} for _ in range(6)]
    if kind == "http":
        values = [{"body": each} for each in (*values, {}, [], "", 0, False, None)]
        received = await wrap_api(desk, tmp_path, api)
    else:
        values.append({})
        received = await wrap_server(desk, tmp_path)
    shown = []

    async def approve(agent, alone, plan):
        assert (await approved(agent, alone))["state"] == "SUCCESS"
        shown.append(agent.desk.shown.arguments)
        assert (await approved(agent, plan))["state"] == "SUCCESS"
        shown.extend(call.arguments for call in agent.desk.shown.group.calls)

    async with serving(desk) as agent:
        await approve(agent, await agent.propose("docs_store", values[0]), await propose_plan(agent, *values[1:3]))
        waiting = [await agent.propose("docs_store", values[3]), await propose_plan(agent, *values[4:])]
    async with serving(desk) as agent:
        await approve(agent, *waiting)
    assert exact(received()) == exact(values)
    assert exact(shown) == exact(values)


async def test_the_order_is_signed_and_a_duplicate_in_another_order_says_so(desk, tmp_path):
    received = await wrap_server(desk, tmp_path)
    async with serving(desk) as agent:
        first = await agent.run("docs_store", {"sort": SORT})
        signed = json.loads(agent.desk.shown.approval.subject)
        assert signed["member_order"] == agent.desk.shown.document()["subject"]["member_order"]
        plan = await propose_plan(agent, {"index": SORT})
        for value in (SORT, REVERSED):
            again = [await agent.propose("docs_store", {"sort": value}), await propose_plan(agent, {"index": value})]
            assert [each["command_id"] for each in again] == [first["command_id"], plan["command_id"]]
            assert ["another order" in each["say_to_user"] for each in again] == [value is REVERSED] * 2
        await agent.run("docs_store", {"sort": REVERSED}, repeat_of=first["command_id"])
        assert "member_order" not in agent.desk.shown.approval.subject
    assert exact(received()) == exact([{"sort": SORT}, {"sort": REVERSED}])


async def test_the_order_survives_a_reference_and_an_operators_repeat(desk, tmp_path):
    received = await wrap_server(desk, tmp_path)
    async with serving(desk) as agent:
        use = [{"call": 1, "from": "/text/id", "into": "/sort/name"}]
        done = await approved(agent, await propose_plan(agent, {"id": 7}, {"sort": SORT}, use=use))
        assert done["state"] == "SUCCESS", done
        first = await agent.run("docs_store", {"index": SORT})
        key = str(next(desk.home.glob("operators/*.pem")))
        repeat = await desk.asks("repeat", first["command_id"], "--reason", "Again", "--operator-key", key)
        await approved(agent, await agent.settled(repeat.document))
    assert exact(received()[1:]) == exact([{"sort": {"score": -1, "name": 7}}, {"index": SORT}, {"index": SORT}])


async def test_a_declared_intent_and_its_undo_keep_the_order(desk, api):
    def store(request):
        api.routes["GET /view"] = (200, request.body)
        return 204, ""

    earlier = {"year": 1, "month": 1}
    api.routes |= {"GET /view": (200, earlier), "PUT /view": store}
    text = f"""name = "view"
        summary = "Sort a view"
        key = "ticket"
        arguments = {{ ticket = "string", sort = "json" }}
        systems.api.url = "{api.url}"
        current = {{ request = "GET /view", proposed = "args.sort" }}
        undo = {{ request = "PUT /view", json = "${{before}}" }}
        steps = [{{ name = "put", request = "PUT /view", json = "${{args.sort}}" }}]"""
    enable(desk, "view", "view.toml", text)
    async with serving(desk) as agent:
        await undo(agent, await run(agent, "view", ticket="a", sort=SORT))
    assert exact(json.loads(each.body) for each in api.sent("PUT /view")) == exact([SORT, earlier])


def test_the_page_does_not_rearrange_nested_members():
    (block,) = argument_blocks({"sort": {"date": 1, "from": 1}, "steps": [SORT, REVERSED]})
    paths = ["sort.date", "sort.from", "steps[0].score", "steps[0].name", "steps[1].name", "steps[1].score"]
    assert [path for path, _ in block.rows] == paths
    (table,) = argument_blocks({"keys": [{"date": 1, "url": 1}]})
    assert table.columns == ["date", "url"]


async def test_a_long_decimal_in_arguments_that_arrive_as_text_is_refused_and_not_rounded(desk, tmp_path):
    received = await wrap_server(desk, tmp_path)
    long_text = '{"amount": 1234567.123456789012}'
    calls_text = f'[{{"tool": "propose_docs_store", "arguments": {long_text}}}]'
    async with serving(desk) as agent:
        refusals = [
            await agent.send("propose_docs_store", {"arguments": long_text}),
            await propose_plan(agent, long_text),
            await agent.send("propose_plan", {"title": "Store", "calls": calls_text}),
        ]
        assert [each.get("code") for each in refusals] == ["invalid_argument"] * 3
        assert all("more digits" in each["fix"] for each in refusals)
        await agent.run("docs_store", '{"amount": 19.90}')
    assert received() == [{"amount": 19.9}]
