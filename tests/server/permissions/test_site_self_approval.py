"""Self-approval on a WordPress site, whose system is named after the site and not the intent."""

from dataclasses import replace

from tests.support.administration import configure
from tests.system.integration.world import PROPOSER


async def test_a_person_can_approve_their_own_article_only_once_the_site_allows_it(world, office):
    configure(office, '[team]\nurl = "https://remit.example.org"')
    command_id = await world.until_approval(proposer=replace(PROPOSER, person="olivia"))
    _, request = await world.operations.pending(command_id)
    signed = ("--hash", request.content_hash, "--operator-key", str(office.home / "operators/olivia.pem"))
    assert (await office.asks("approve", command_id, *signed)).error == "own_agent"
    assert (await office.asks("people", "self-approval", "blog")).code == 0
    assert (await office.asks("approve", command_id, *signed)).code == 0
