"""A compensation empties a field again that had no value before its step."""

import json

import pytest

from tests.support.intents.http import one_step

STEPS = """request = "PATCH /task"
json = { owner = "ann" }
result = { earlier = "item.previous.owner" }
compensation = { request = "PATCH /task", json = { owner = "${results.SOURCE}" } }
[[steps]]
name = "close"
request = "POST /close"
[[checks]]
name = "read"
request = "GET /task"
require = "item.id == `1`"
result = { earlier = "item.owner", task = "item" }"""


async def owners_sent(api, source, task, response):
    api.routes |= {"GET /task": (200, task), "PATCH /task": (200, response), "POST /close": (400, {})}
    async with one_step(api, STEPS.replace("SOURCE", source)) as harness:
        await harness.run(ref="a")
    return [json.loads(each.body) for each in api.sent("PATCH /task")]


@pytest.mark.parametrize("source", ["read.earlier", "read.task.owner", "make.earlier"])
async def test_a_null_that_was_read_is_put_back(api, source):
    sent = await owners_sent(api, source, {"id": 1, "owner": None}, {"previous": {"owner": None}})
    assert sent == [{"owner": "ann"}, {"owner": None}]


async def test_a_field_that_the_check_did_not_find_is_emptied(api):
    assert await owners_sent(api, "read.earlier", {"id": 1}, {}) == [{"owner": "ann"}, {"owner": None}]


async def test_a_response_without_the_earlier_value_empties_nothing(api, short_waits):
    assert await owners_sent(api, "make.earlier", {"id": 1, "owner": "ben"}, {"previous": {}}) == [{"owner": "ann"}]
