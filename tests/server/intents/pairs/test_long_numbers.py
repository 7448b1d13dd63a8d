"""A number that a 64-bit float cannot hold keeps its digits when it is written back, or the write is refused."""

import json

import pytest

from execution.core.outcomes import Unprepared
from server.intents.declared.exact_json import encode_exactly
from server.intents.declared.long_numbers import digits_of, with_digits
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import serving, undo
from tests.support.intents.http import one_step
from tests.support.wrapping.one_resource import CURRENT, PAIR, PATH, edit, page_of, wrap_zone
from tests.support.wrapping.tracker import tracker as tracker
from tests.support.wrapping.tracker import update

BALANCE = "1234567.123456789012"
ACCOUNT = f'{{"id":1,"balance":{BALANCE},"note":"Old"}}'
DECLARED = {"current": CURRENT | {"partial": False}, "undo": [{"request": f"PUT {PATH}", "json": "${before}"}]}


def exactly(text):
    return json.loads(text, parse_float=str)


@pytest.mark.slow
@pytest.mark.parametrize("keys", [{"pair": PAIR}, DECLARED], ids=["pair", "current"])
async def test_a_put_and_its_undo_keep_the_digits(desk, api, keys):
    stored = [ACCOUNT]
    api.routes["GET /zones/1"] = lambda _: (200, stored[-1])
    api.routes["PUT /zones/1"] = lambda request: stored.append(request.body) or (204, "")
    await wrap_zone(desk, api, "PUT", **keys)
    async with serving(desk) as agent:
        done = await agent.run(*edit(**json.loads(ACCOUNT) | {"note": "New"}))
        assert exactly(stored[-1]) == exactly(ACCOUNT) | {"note": "New"}
        done = await agent.run(*edit(id=1, balance=2.5, note="New"))
        assert exactly(stored[-1])["balance"] == "2.5"
        await undo(agent, done)
    assert exactly(stored[-1])["balance"] == BALANCE


@pytest.mark.slow
async def test_a_tool_gets_no_rounded_number(desk, tracker):
    tracker.set(read_result=f'{{"number": 1, "title": "Pay", "labels": [{BALANCE}], "body": "Old"}}')
    async with serving(desk) as agent:
        refused = await agent.propose(*update(1, labels=[float(BALANCE), 2]))
        assert refused.get("error_code") == "number_rounded"
        assert "update_issue" not in tracker.calls()
        shown, _ = await page_of(desk, await agent.propose(*update(1, labels=[2.5])))
        assert "more digits" in shown


@pytest.mark.parametrize("body", ["json", "form"])
async def test_a_compensation_keeps_the_digits(api, body):
    api.routes |= {"GET /account": (200, ACCOUNT), "PUT /account": (204, ""), "POST /close": (400, {})}
    steps = f"""request = "PUT /account"
        {body} = {{ amount = 0 }}
        compensation = {{ request = "PUT /account", {body} = {{ amount = "${{results.read.earlier}}" }} }}
        [[steps]]
        name = "close"
        request = "POST /close"
        [[checks]]
        name = "read"
        request = "GET /account"
        require = "item.id == `1`"
        result = {{ earlier = "item.balance" }}"""
    async with one_step(api, steps) as harness:
        await harness.run(ref="a")
    assert BALANCE in api.sent("PUT /account")[-1].body


@pytest.mark.parametrize(
    ("read", "sent", "expected"),
    [
        (
            '{"rate": 5.000000000000000001, "count": 5}',
            {"rate": 5, "count": 5},
            '{"rate":5.000000000000000001,"count":5}',
        ),
        (f'{{"a": {{"sums": [1.5, {BALANCE}]}}}}', {"b": [float(BALANCE)]}, f'{{"b":[{BALANCE}]}}'),
        ('{"rate": 1.50000000000000000000}', {"rate": 1.5}, '{"rate":1.5}'),
    ],
)
def test_only_the_number_that_was_read_gets_its_digits(read, sent, expected):
    digits = digits_of(json.loads(read), read)
    assert encode_exactly(with_digits(sent, [digits])) == expected


@pytest.mark.parametrize("sent", [{"rate": 5.0}, {"text": '{"rate": 5.0}'}])
def test_a_number_whose_digits_cannot_be_kept_is_refused(sent):
    read = '[{"rate": 5.000000000000000001}, {"rate": 5.0}]'
    with pytest.raises(Unprepared) as refused:
        with_digits(sent, [digits_of(json.loads(read), read)])
    assert refused.value.code == "number_rounded"
