"""`remit up` tells its operator where to approve and review."""

from server.app import open_installation
from server.cli.run.up_notices import WaitingNotices
from server.configuration.loader import load_config
from tests.system.integration.world import proposal


async def test_each_approval_and_review_gets_a_console_link(world, office, caplog):
    published = await world.published()
    review = (await office.asks("reports", "add", "gone", "--about", published)).document["review_id"]
    waiting = await world.until_approval(proposal(article="next", slug="next"))
    office.rewrite("[gateway]", "[alerts]\ndesktop = false\n[console]\nenabled = true\nport = 8767\n[gateway]")
    async with open_installation(load_config(office.home)) as at:
        with caplog.at_level("INFO", logger="remit.up"):
            await WaitingNotices(at, None).announce()
        assert {record.message for record in caplog.records if record.name == "remit.up"} == {
            f"Waiting for your approval: http://remit.localhost:8767/approvals/{waiting}",
            f"Waiting for your review: http://remit.localhost:8767/reviews/{review}",
        }
