"""Pages and terminals leave out what is meant for agents, and a request for an answer says who can give it."""

import pytest

from execution.text.phrases import ForAgent, agent_advice_of, for_people, join_phrases, phrase, with_agent_advice
from server.console.app import console_app
from server.operations.approvals.stored_wording import reworded_for_people
from tests.server.console.visitor import Visitor, text
from tests.support.console.reviews import article_with_copy
from tests.support.console.reviews import wechat_chain as wechat_chain
from tests.system.editorial.steps import new_article
from tests.system.reads.conftest import room as room

pytestmark = pytest.mark.slow


async def logged_in(room, name="olivia"):
    visitor = Visitor(console_app(room.at))
    assert (await visitor.logs_in(name)).status_code == 200
    return visitor


async def editor_of(room):
    editor = f'[operator.pat]\nkey = "{room.desk.staffed("pat")}"\nroles = ["approve"]\n'
    room.desk.rewrite("[operator.olivia]", f"{editor}[operator.olivia]")
    return await logged_in(room, "pat")


async def read_by_people(room, command_id):
    """Return the command's page, and what `remit status` and `remit why` print."""
    page = text(await (await logged_in(room)).get(f"/commands/{command_id}"))
    printed = [await room.desk.asks(verb, command_id, as_json=False) for verb in ("status", "why")]
    return [page, *(" ".join(each.stdout.split()) for each in printed)]


def test_advice_is_found_by_its_mark_and_never_by_its_words():
    advice = "Propose {what} again."
    message = phrase(with_agent_advice("The title {title} is taken.", advice), title="Propose it again.", what="it")
    assert message == "The title Propose it again. is taken. Propose it again."
    assert for_people(message) == "The title Propose it again. is taken."
    assert agent_advice_of(message) == " Propose it again."
    assert for_people(join_phrases(("Running.", ForAgent("Wait."), "Steps follow."))) == "Running. Steps follow."


@pytest.mark.parametrize(
    ("arguments", "fact", "advice"),
    [
        ({"categories": ["Nowhere"]}, '"Nowhere" does not exist', "remove it from categories"),
        ({"slug": "taken"}, '"taken" belongs to another post', "take_over"),
        ({"author": "Nobody"}, 'No author is named "Nobody"', "query_command_status"),
    ],
)
async def test_a_failed_check_gives_people_the_fact_and_the_agent_the_advice_too(room, arguments, fact, advice):
    await room.write(title="Taken", slug="taken", content="Jam", status="publish")
    stopped = await room.propose(**new_article(**arguments))
    assert all(each in " ".join(stopped["problems"]) for each in (fact, advice)), stopped
    screens = await read_by_people(room, stopped["command_id"])
    for review in (await room.at.status.view(stopped["command_id"])).reviews:
        screens.append(text(await (await logged_in(room)).get(f"/reviews/{review.review_id}")))
    for screen in screens:
        assert (fact in screen, advice in screen) == (True, False), screen


async def test_a_step_that_is_left_out_is_explained_without_advice_to_an_agent(wechat_chain):
    waiting = await wechat_chain.article("plain")
    for screen in await wechat_chain.screens(waiting):
        assert ("has no featured image" in screen, "ask the user" in screen) == (True, False)


def test_what_an_earlier_release_signed_is_reworded():
    signed = (
        "('cover' is a required property. If the task gives no value for it, ask the user instead of inventing one)"
    )
    assert reworded_for_people(signed) == "('cover' is a required property)"


async def test_an_editor_is_told_who_answers_a_review_and_is_not_told_what_to_propose(wechat_chain):
    room = wechat_chain.room
    wechat_chain.account.lose("freepublish/submit")
    review_id = await article_with_copy(wechat_chain)
    (item,) = (await room.remit("review ls"))["reviews"]
    step = await room.at.status.view(item["command_id"])
    assert "Do not propose it elsewhere." in step.say_to_user
    for command_id in (step.command_id, step.step_of):
        for screen in await read_by_people(room, command_id):
            assert "Do not propose" not in screen

    pat = await editor_of(room)
    for path in (f"/reviews/{review_id}", f"/commands/{step.step_of}", f"/commands/{step.command_id}"):
        assert "Only olivia can answer" in text(await pat.get(path)), path
    assert "needs your answer" not in text(await pat.get("/"))
    assert "needs your answer" in text(await (await logged_in(room)).get("/"))


async def test_an_approver_of_the_step_s_system_sees_whom_its_review_waits_for(wechat_chain):
    wechat_chain.account.refuse("draft/add", 45002, "too large")
    await article_with_copy(wechat_chain)
    assert "waits for olivia" in text(await (await editor_of(wechat_chain.room)).get("/"))


async def test_a_page_promises_no_undo_above_what_cannot_be_recalled(wechat_chain):
    waiting = await wechat_chain.article("copied", featured_image=str(await wechat_chain.image()))
    page, _ = await wechat_chain.screens(waiting)
    assert ("cannot be recalled" in page, "can be undone" in page.lower()) == (True, False)
    waiting = await wechat_chain.article("alone", skip_steps=["wechat_draft", "wechat"])
    page, _ = await wechat_chain.screens(waiting)
    assert ("recall" in page, "can be undone" in page) == (False, True)
