"""A review in the middle of a loop says which item it is about, and what happened to every step."""

from server.console.app import console_app
from tests.server.console.visitor import Visitor, text
from tests.support.intents.rollouts import rollouts as rollouts


async def failed_upgrade(rollouts):
    rollouts.api.routes["POST /upgrades"] = (422, {})
    [review] = (await rollouts.run(await rollouts.started(nodes=["node-a", "node-b"]), after_s=60)).reviews
    return review.review_id


async def test_the_page_names_the_item_the_tenant_who_may_answer_and_each_source(rollouts):
    review_id = await failed_upgrade(rollouts)
    olivia = Visitor(console_app(rollouts.at))
    await olivia.logs_in()
    page = await olivia.get(f"/reviews/{review_id}")
    headline = page.text.partition("<h1>")[2].partition("</h1>")[0]
    assert "item 1 of nodes: node-a" in headline
    shown = text(page)
    assert "tenant acme" in shown
    assert "who may answer olivia" in shown
    assert "cluster, after the write" in shown
    assert "Drain 1 done" in shown
    assert "Upgrade 1 failed" in shown
    assert "Restore 1 waiting" in shown


async def test_the_terminal_has_the_same_outcomes(rollouts):
    review_id = await failed_upgrade(rollouts)
    shown = await rollouts.remit(f"review show {review_id}")
    assert [record["outcome"] for record in shown["records"]] == ["standing", "failed", *["waiting"] * 4]
