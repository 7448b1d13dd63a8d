"""A page names its object, and the other commands on it, as they are."""

import pytest

from server.intents.pairs.naming import name_of, ordered_name
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import serving
from tests.support.wrapping.one_resource import PAIR, Zone, edit, page_of, wrap_zone
from tests.support.wrapping.paired_calls import call_with

RANGE = {"start": "${args.start}", "end": "${args.end}"}


@pytest.mark.parametrize(
    ("request_line", "shown"), [("PUT /rows/${args.start}/${args.end}", "2/3"), (None, "start 2, end 3")]
)
def test_the_numbers_of_an_address_are_not_reordered_on_the_page(request_line, shown):
    call = call_with({"start": 2, "end": 3, "body": {}}, request=request_line, arguments=RANGE)
    assert ordered_name(call) == shown
    assert name_of(call, None) == "3/2"  # waiting commands have signed its digest


@pytest.mark.slow
async def test_a_command_that_was_sent_is_not_said_to_wait(desk, api):
    zone = Zone(api, {"id": 1, "title": "Shop"})
    await wrap_zone(desk, api, pair=PAIR)

    def fail_with_another_value(request):
        zone.stored = zone.stored | {"title": "Neither"}
        return 504, {}

    api.routes["PATCH /zones/1"] = fail_with_another_value
    async with serving(desk) as agent:
        sent = await agent.run(*edit(title="First"))
        assert sent["state"] == "NEEDS_REVIEW", sent
        waiting = await agent.propose(*edit(title="Second"))
        page, _ = await page_of(desk, waiting)
        for said in (page, " ".join(waiting["warnings"])):
            assert (sent["command_id"] in said, "already been sent" in said, "under review" in said) == (True,) * 3
            assert ("lso waiting" in said, "reject the other" in said) == (False, False), said

        third = await agent.propose(*edit(title="Third"))
        (about_waiting,) = (each for each in third["warnings"] if "Also waiting" in each)
        assert (waiting["command_id"] in about_waiting, sent["command_id"] in about_waiting) == (True, False)
        assert "reject the other" in (await page_of(desk, third))[0]
