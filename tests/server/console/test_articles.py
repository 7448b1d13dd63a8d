"""The console's pages about an article: its fields at approval, a broken public page, and its withdrawal."""

from adapters.wordpress import WordPressSite
from execution.articles.ports.wordpress import PublicPage
from tests.server.console.visitor import text
from tests.system.integration.world import proposal


async def test_an_article_is_withdrawn_without_a_terminal(world, office, olivia):
    place = f"/commands/{await world.published()}"
    started = await olivia.does(await olivia.get(place), "withdraw", reason="wrong price")
    withdrawal = started.json()["go"].removeprefix("/commands/")
    assert ((await world.settle(withdrawal)).state, len(world.reality().live)) == ("AWAITING_APPROVAL", 1)
    page = await olivia.get(f"/approvals/{withdrawal}")
    assert "wrong price" in text(page)
    await olivia.submit(page, f"/approvals/{withdrawal}", slug="how-to-brew-coffee")
    assert "Approved “How to brew coffee” (withdrawal)." in text(await olivia.get("/"))
    assert ((await world.settle(withdrawal)).state, world.reality().live) == ("SUCCESS", [])
    assert "Withdraw article" not in text(await olivia.get(place))


async def test_a_withdrawal_needs_a_signature(world, office, olivia):
    page = await olivia.get(f"/commands/{await world.published()}")
    olivia.key = None
    assert (await olivia.does(page, "withdraw", reason="wrong price")).json()["error"] == "bad_signature"


async def test_approval_page_shows_the_author_name_instead_of_the_id(world, office, olivia):
    command_id = await world.until_approval(proposal(author="3", comment_status="closed"))
    assert "Author author1 Comments closed" in text(await olivia.get(f"/approvals/{command_id}"))


async def test_a_blank_public_page_is_not_called_an_outside_change(world, office, olivia, monkeypatch):
    async def blank(*_, **__):
        return PublicPage(html="")

    monkeypatch.setattr(WordPressSite, "public_page", blank)
    command_id = await world.until_approval()
    await world.approve(command_id)
    (review,) = (await world.settle(command_id)).reviews
    for place in ("/", f"/commands/{command_id}", f"/reviews/{review.review_id}"):
        shown = text(await olivia.get(place))
        assert ("Public page does not show" in shown, "outside Remit" in shown) == (True, False), place
