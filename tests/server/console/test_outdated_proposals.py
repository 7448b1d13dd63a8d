"""What an approver is offered once someone has changed the object of a waiting proposal."""

import pytest

from server.console.app import console_app
from tests.server.console.visitor import Visitor, forms, text
from tests.support.console.refunds import refund_shop
from tests.support.wordpress.editing import Site
from tests.system.reads.conftest import room as room

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def patient_pages(monkeypatch):
    """A page gives a worker only a moment, which a busy machine can miss. These workers send no heartbeat."""
    for module in ("recheck", "articles.draft_check"):
        monkeypatch.setattr(f"server.operations.approvals.{module}.is_worker_running", lambda *_: True)
    for name in ("_CLAIM_WAIT_S", "_RESULT_WAIT_S", "_SELECTION_WAIT_S"):
        monkeypatch.setattr(f"server.operations.approvals.recheck.{name}", 60)
    for name in ("_CLAIM_WAIT_S", "_READ_WAIT_S"):
        monkeypatch.setattr(f"server.operations.approvals.articles.draft_check.{name}", 60)


async def test_an_outdated_row_holds_only_the_calls_that_may_depend_on_it(tmp_path):
    async with refund_shop(tmp_path) as shop, shop.console("pat") as pat:
        stale, unrelated = [await shop.credit(customer) for customer in (1, 2)]
        deletion = await shop.propose_sql("DELETE FROM customer WHERE id = 3")
        after_deletion = await shop.credit(4)
        selected = await pat.selection(stale, unrelated, deletion, after_deletion)
        shop.sql("UPDATE customer SET credit = 70 WHERE id = 1")
        assert (await pat.post("/queue", selected)).status_code == 200
        assert "Approved 1 of 4." in text(await pat.get("/"))
        assert (await shop.agent.ended(unrelated))["state"] == "SUCCESS"
        assert shop.sql("SELECT credit FROM customer WHERE id <= 4") == [(70,), (5,), (0,), (0,)]

        stops_select_all = f'data-id="{stale["command_id"]}" data-sequence="agent:'
        assert stops_select_all in (await pat.get("/")).text
        await pat.does(await pat.proposal(deletion), "reject")
        assert stops_select_all not in (await pat.get("/")).text


async def test_an_edit_of_a_changed_post_is_not_offered(room):
    site = Site(room)
    post = await site.post(content="<p>Jam</p>", status="publish")
    edit = await site.edit(post, content="<p>Plum jam</p>")
    path = f"/approvals/{edit['command_id']}"
    olivia = Visitor(console_app(room.at))
    await olivia.logs_in()
    assert path in [form.action for form in forms(await olivia.get(path))]

    await room.write(f"posts/{post}", content="<p>Cherry jam</p>")
    page = await olivia.get(path)
    assert path not in [form.action for form in forms(page)]
    for shown in (page, await olivia.get("/")):
        assert "The post has changed since this was proposed" in text(shown)
    assert f'name="approve-{edit["command_id"]}"' not in shown.text

    await site.approve(edit, ends="COMPENSATED")
    ended = text(await olivia.get(f"/commands/{edit['command_id']}"))
    assert (" not applied writer" in ended, "to propose it again" in ended) == (True, True), ended
    assert (await site.stored(post))["content"] == "<p>Cherry jam</p>"
