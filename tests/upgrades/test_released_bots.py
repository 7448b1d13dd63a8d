"""A release's bot keeps its client secret and its webhook, and hears of what ended while its receiver was down."""

import httpx
import pytest
from standardwebhooks import Webhook

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.writing import arguments
from tests.support.releases import RELEASED, running_up
from tests.support.sampling import sampled
from tests.system.e2e.http_world import http_agent
from tests.system.e2e.world import Home, answer
from tests.testbeds.bots import GRANT
from tests.testbeds.outcome_receiver import outcome_receiver
from tests.upgrades.connector_history import wrapped_home

pytestmark = pytest.mark.xdist_group(__name__)


def sign_in(bot):
    login = (bot["client_id"], bot["client_secret"])
    response = httpx.post(bot["token_url"], data=GRANT, auth=login, trust_env=False, timeout=120)
    return response.raise_for_status().json()["access_token"]


async def propose(agent, ticket):
    change = arguments(f"INSERT INTO fee VALUES ({ticket})")
    proposed = answer(await agent.call("propose_shop_sql", arguments=change, request_id=f"ticket-{ticket}"))
    return await agent.settled(proposed["command_id"])


@pytest.mark.parametrize("release", sampled(["0da69a13"], full=["0da69a13", "339c33d7", "22eabc42"]), indirect=True)
async def test_a_released_bot_signs_in_and_gets_its_undelivered_event(release, lite, tmp_path):
    lite.sql("CREATE TABLE fee (id integer PRIMARY KEY)")
    old = wrapped_home(release, tmp_path, "shop", "--database", lite.path)
    new = Home(old.path)
    with outcome_receiver() as receiver:
        receiver.status = 503
        with running_up(old, RELEASED, old.variables) as url:
            bot = old.remit("bot", "add", "tickets", "--system", "shop", "--secret", "--webhook", receiver.url).document
            released_token = sign_in(bot)
            async with http_agent(url, released_token) as agent:
                done, waiting = [await propose(agent, ticket) for ticket in (1, 2)]
            assert old.approve(done["command_id"]).code == 0
            refused = await receiver.hears(done, "succeeded", status=503)

        receiver.status = 200
        with running_up(new) as url:
            delivered = await receiver.hears(done, "succeeded")
            for token in (released_token, sign_in(bot)):
                async with http_agent(url, token) as agent:
                    for ticket, status in ((1, done), (2, waiting)):
                        assert (await propose(agent, ticket))["command_id"] == status["command_id"]
            async with http_agent(url, sign_in(bot)) as agent:
                respelled = await propose(agent, " 2 ")
            shown = new.remit("approve", respelled["command_id"], "--show").document
            assert shown["subject"]["same_values_as"] == waiting["command_id"]
            assert new.approve(waiting["command_id"]).code == 0
            later = await receiver.hears(waiting, "succeeded")

    # A receiver recognizes a repeated event by its ID.
    assert delivered.headers["webhook-id"] == refused.headers["webhook-id"]
    assert refused.data.keys() <= delivered.data.keys()
    for post in (delivered, later):
        assert Webhook(bot["webhook_secret"]).verify(post.body, post.headers)["data"]["executed"] == "yes"
    assert lite.sql("SELECT id FROM fee ORDER BY id") == [(1,), (2,)]
    assert new.remit("verify").code == 0
