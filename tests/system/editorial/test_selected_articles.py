"""Articles that are approved together succeed or fail separately."""

from server.console.app import console_app
from tests.server.console.visitor import Visitor
from tests.support.console.signing import selection
from tests.support.wordpress.editing import Site


async def test_an_article_whose_draft_was_deleted_does_not_stop_the_others(room):
    site = Site(room)
    articles = [await site.article(name, title=name, tags=["jam"]) for name in ("figs", "pears", "plums")]
    visitor = Visitor(console_app(room.at))
    await visitor.logs_in()
    signed = await selection(visitor, *(each["command_id"] for each in articles))
    (await room.person.delete(f"posts/{await site.draft(articles[0])}?force=true")).raise_for_status()
    await visitor.post("/queue", signed)

    deleted, *others = [await site.status(each) for each in articles]
    assert (deleted["state"], deleted["error_code"], deleted["live"]) == ("NEEDS_REVIEW", "gone", False)
    assert [each["state"] for each in others] == ["SUCCESS", "SUCCESS"]
    (tag,) = (await room.person.get("tags?search=jam")).json()
    public = {post["slug"]: post["tags"] for post in (await room.person.get("posts")).json()}
    assert public == {"pears": [tag["id"]], "plums": [tag["id"]]}
