"""Mail reaches an address that only `*` allows after a person has seen it, also in a plan or as an added step."""

import re

import pytest

from tests.support.added_steps import chain_at, states
from tests.support.connectors import call, connected, connector_home
from tests.support.intents.shipped import page

LISTED, UNLISTED = "bo@team.example", "cy@shop.example"
WARNING = f"a person must approve: {UNLISTED}."
CONTACT = """
import pydantic, remit


class Arguments(pydantic.BaseModel):
    name: str


async def add(ctx):
    return remit.Result({"bo": "bo@team.example", "cy": "cy@shop.example"}[ctx.args.name])


intent = remit.Intent("contact", summary="Add one", arguments=Arguments, key="name", steps=[remit.Step("add", add)])
"""
"""Its result is an address that no page has shown."""


def sections(home, smtp):
    (home / "contact.py").write_text(CONTACT)
    return f"""
[mail]
host = "{smtp.host}"
port = {smtp.port}
sender = "remit@example.net"
[intent.mail]
recipients = ["@team.example", "*"]
[intent.contact]
file = "contact.py"
"""


def mail(name, to, **more):
    return call("mail", message_id=name, to=[to], subject=name, text="Hello", **more)


def subjects(smtp):
    return sorted(each["Subject"] for each in smtp.messages)


@pytest.fixture
def home(tmp_path, smtp):
    desk = connector_home(tmp_path / "home")
    desk.settings.write_text(desk.settings.read_text() + sections(desk.home, smtp))
    return desk


async def test_no_rule_approves_it_in_a_plan(home, smtp):
    assert (await home.asks("rule", "add", "notes", "--intent", "mail", "--count", "9", "--plans")).code == 0
    async with connected(home, "--allow-rules") as agent:
        assert (await agent.ended(await agent.plan(mail("a", LISTED), mail("b", LISTED))))["state"] == "SUCCESS"
        waiting = await agent.plan(mail("c", LISTED), mail("d", UNLISTED))
        shown = await page(home, waiting)
        assert (WARNING in shown, "not on the operator's list" in shown, subjects(smtp)) == (True, True, ["a", "b"])
        assert (await agent.ended(await agent.approve(waiting)))["state"] == "SUCCESS"
    assert subjects(smtp) == ["a", "b", "c", "d"]


async def test_a_plans_call_asks_if_it_takes_such_an_address_from_a_result(home, smtp):
    use = [{"call": 1, "from": "/id", "into": "/to/0"}]
    async with connected(home) as agent:
        listed = await agent.run_plan(call("contact", name="bo"), mail("bo", LISTED, use=use))
        assert (await agent.ended(listed))["state"] == "SUCCESS"
        plan = await agent.plan(call("contact", name="cy"), mail("cy", LISTED, use=use))
        assert UNLISTED not in await page(home, plan)
        paused = await agent.ended(await agent.approve(plan), or_state="AWAITING_APPROVAL")
        assert (paused["done"], subjects(smtp)) == (False, ["bo"])
        (command_id,) = set(re.findall(r"cmd_\w+", str(paused))) - {plan["command_id"]}
        request = {**paused, "command_id": command_id}
        assert WARNING in await page(home, request)
        await home.approve(request)
        assert (await agent.ended(paused))["state"] == "SUCCESS"
    assert subjects(smtp) == ["bo", "cy"]


@pytest.fixture
async def chain(tmp_path):
    (folder := tmp_path / "home").mkdir()
    async with chain_at(folder) as made:
        yield made


def mail_step(to):
    arguments = f'message_id = "${{article.id}}", to = ["{to}"], subject = "${{article.id}}", text = "${{article.url}}"'
    return f"[site.blog.steps.mail]\narguments = {{ {arguments} }}\n"


async def test_an_articles_page_shows_the_address_of_its_step(chain, smtp):
    await chain.restart(sections(chain.home, smtp), mail_step(UNLISTED))
    article = await chain.article("tea")
    assert [WARNING in screen for screen in await chain.screens(article)] == [True, True]
    assert subjects(smtp) == []
    assert (states(await chain.run(article)), subjects(smtp)) == ({"mail": "SUCCESS"}, ["tea"])


async def test_a_step_asks_if_it_takes_such_an_address_from_a_result(chain, smtp):
    contact = '[site.blog.steps.contact]\narguments = { name = "${article.id}" }\n'
    await chain.restart(sections(chain.home, smtp), contact, mail_step("${steps.contact.id}"))
    assert states(await chain.run(await chain.article("bo")))["mail"] == "SUCCESS"
    article = await chain.article("cy")
    assert not any(UNLISTED in screen for screen in await chain.screens(article))
    rested = await chain.run(article)
    assert (states(rested)["mail"], subjects(smtp)) == ("AWAITING_APPROVAL", ["bo"])
    (command_id,) = (each["resource_id"] for each in rested["nested_sagas"] if each["name"] == "mail")
    request = {"state": "AWAITING_APPROVAL", "command_id": command_id}
    assert [WARNING in screen for screen in await chain.screens(request)] == [True, True]
    await chain.sign(request)
    await chain.until(article, lambda view: view.done)
    assert subjects(smtp) == ["bo", "cy"]
