"""Raw pairs of an HTTP API: what their statuses say, and which words of a sentence they guard."""

import itertools

import pytest

from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, plan, serving
from tests.support.wrapping.one_resource import PAIR, Zone, edit, page_of, wrap_zone

pytestmark = pytest.mark.slow
RAW = PAIR | {"raw": True}


async def test_a_status_says_once_that_the_result_was_not_checked(desk, api):
    Zone(api, {"id": 1, "ttl": 60}, stale_reads=0)
    await wrap_zone(desk, api, pair=RAW)
    async with serving(desk) as agent:
        single = await agent.run(*edit(ttl=30))
        planned = await plan(agent, "Shorten", [edit(ttl=20), edit(ttl=10)])
    for said in (single["say_to_user"], planned["say_to_user"]):
        assert (said.count("could not predict"), "could not verify" in said) == (1, False), said


@pytest.mark.parametrize("in_json", [False, True])
async def test_only_the_tokens_that_differ_between_two_reads_of_a_sentence_are_unguarded(desk, api, in_json):
    zone = Zone(api, {"note": "Expires in 60 days"})
    served = itertools.count(8)

    def read(request):
        number = next(served)
        text = f"{zone.stored['note']}. Fetched in {number}.5 ms (request 7f3a-{number})."
        return 200, {"messages": [text]} if in_json else text

    api.routes["GET /zones/1"] = read
    await wrap_zone(desk, api, pair=RAW)
    async with serving(desk) as agent:
        waiting = await agent.propose(*edit(note="Ends in 30 days"))
        page, _ = await page_of(desk, waiting)
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
        assert "not guard the value after `Fetched in`" in page, page
        planned = await plan(agent, "Reword", [edit(note="Due in 2 or in 3 weeks"), edit(note="Ends in 5 days")])
        assert planned["state"] == "SUCCESS", planned

        waiting = await agent.propose(*edit(note="Mine"))
        zone.stored = {"note": "Ends in 6 days"}
        assert (await approved(agent, waiting))["error_code"] == "current_value_changed"
    assert len(api.sent("PATCH /zones/1")) == 3


async def test_a_change_after_http_202_is_not_taken_for_the_finished_write(desk, api):
    zone = Zone(api, {"id": 1, "ttl": 60}, update=lambda stored, sent: stored | {"job": "queued"}, stale_reads=0)
    await wrap_zone(desk, api, pair=RAW)
    async with serving(desk) as agent:
        done = await agent.run(*edit(ttl=30))
    assert (zone.stored["ttl"], "may not have finished" in done["say_to_user"]) == (60, True), done
