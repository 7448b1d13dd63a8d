"""`remit up` tells its operator where to approve and review."""

from server.app import opened
from server.cli.up import Session
from server.configuration.loader import load_config
from tests.integration.world import proposal


async def test_each_approval_and_review_gets_a_console_link(world, office):
    published = await world.published()
    review = (await office.asks("inbox", "add", "gone", "--about", published)).document["review_id"]
    waiting = await world.until_approval(proposal(article="next", slug="next"))
    office.rewrite("[gateway]", "[console]\nenabled = true\nport = 8767\n[gateway]")
    async with opened(load_config(office.home)) as at:
        assert await Session(at, None, None, None, None)._waiting() == {
            f"Waiting for your approval: http://remit.localhost:8767/approvals/{waiting}",
            f"Waiting for your review: http://remit.localhost:8767/reviews/{review}",
        }
