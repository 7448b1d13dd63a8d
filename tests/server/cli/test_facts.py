"""`inbox`, `ls --articles` and `status`: inbound reports, article state and follow-ups."""

import pytest

from tests.support.desk import Desk
from tests.system.integration.world import World, proposal


@pytest.mark.behaviour("inbox.once")
async def test_contradicting_operator_report_is_stored_once_and_opens_a_review(world: World, office: Desk) -> None:
    command_id = await world.published()
    seen = ("reports", "add", "gone", "--about", command_id, "--code", "page_missing")
    first = (await office.asks(*seen)).document
    assert (first["outcome"], first["again"], first["source"]) == ("contradicts", False, "operator:olivia")
    assert (await office.asks("review", "show", first["review_id"])).code == 0
    assert (await office.asks(*seen)).document == {**first, "again": True}
    told = await office.asks(*seen, as_json=False)
    assert f"remit review show {first['review_id']}" in told.stdout
    listed = (await office.asks("reports", "ls")).document["facts"]
    assert [(fact["delivery_id"], fact["says"], fact["code"]) for fact in listed] == [
        (first["delivery_id"], "gone", "page_missing")
    ]
    assert (await world.view(command_id)).state == "SUCCESS"
    assert len(world.reality().live) == 1


async def test_bounce_is_matched_to_its_command_by_message_id(world: World, office: Desk) -> None:
    command_id = await world.published(proposal(notify=["team"]))
    message = (await world.step(command_id, "SEND_NOTIFICATION")).external_resource_id
    bounce = ("reports", "add", "gone", "--code", "bounced", "--message")
    assert (await office.asks(*bounce, f"mail={message}")).document["root_id"] == command_id
    assert (await office.asks(*bounce, "mail=<nobody@x>")).document["outcome"] == "unmatched"
    assert "matches no command" in (await office.asks(*bounce, "mail=<nobody@x>", as_json=False)).stdout
    unmatched = (await office.asks("reports", "ls", "--unmatched")).document["facts"]
    assert [fact["about"] for fact in unmatched] == ["mail=<nobody@x>"]


@pytest.mark.parametrize(
    ("words", "code", "error"),
    [
        (("perhaps", "--about", "CMD"), 2, "usage"),
        (("gone",), 2, "invalid_fact"),
        (("gone", "--about", "CMD", "--message", "mail=<x>"), 2, "invalid_fact"),
        (("gone", "--about", "CMD", "--code", "No Code"), 2, "invalid_fact"),
        (("gone", "--about", "cmd_none"), 1, "unknown_command"),
        (("gone", "--about", "CMD", "--step", "NOTHING"), 1, "unknown_step"),
        (("gone", "--about", "CMD", "--delivery", "one"), 1, "delivery_conflict"),
    ],
)
async def test_inbox_add_refuses_invalid_reports(
    world: World, office: Desk, words: tuple[str, ...], code: int, error: str
) -> None:
    command_id = await world.accepted()
    assert (await office.asks("reports", "add", "there", "--about", command_id, "--delivery", "one")).code == 0
    done = await office.asks("reports", "add", *(command_id if word == "CMD" else word for word in words))
    assert (done.code, done.error) == (code, error)
    assert len((await office.asks("reports", "ls")).document["facts"]) == 1


@pytest.mark.behaviour("article.content")
async def test_ls_articles_shows_the_state_of_each_article(world: World, office: Desk) -> None:
    assert "No articles yet" in (await office.asks("ls", "--articles", as_json=False)).stdout
    command_id = await world.published()
    later = await world.until_approval(proposal(version=2, content="Better"))
    (article,) = (await office.asks("ls", "--articles", "--site", "blog")).document["articles"]
    assert (article["article_id"], article["content"], article["version"]) == ("article-0028", "PUBLISHED (live)", 1)
    assert (article["command_id"], article["url"]) == (command_id, world.sandbox.url + "/how-to-brew-coffee/")
    assert article["under_way"] == [{"command_id": later, "version": 2, "state": "AWAITING_APPROVAL"}]
    told = (await office.asks("ls", "--articles", as_json=False)).stdout
    assert "PUBLISHED" in told
    assert (await office.asks("ls", "--articles", "--site", "shop")).document["articles"] == []
    assert (await office.asks("ls", "--articles", "--agent", "writer")).error == "usage"


@pytest.mark.behaviour("article.duties")
async def test_status_and_why_show_manual_follow_ups(world: World, office: Desk) -> None:
    down = await world.withdrawal(await world.published())
    await world.settle(down)
    await world.approve(down, "operator:pat")
    await world.settle(down)
    document = (await office.asks("status", down)).document
    assert (document["content"], [duty["name"] for duty in document["follow_ups"]]) == (
        "WITHDRAWN",
        ["ASK_SEARCH_ENGINES"],
    )
    for verb in ("status", "why"):
        assert "Follow-up for the site owner" in (await office.asks(verb, down, as_json=False)).stdout
