"""An approved action in a browser runs only at the URL that its page named."""

import asyncio
import json
import re
import tomllib

import pytest

from execution.text.browser_tabs import current_tab_urls
from server.configuration.loader import ConfigError
from server.intents.wrapped.file import parse_wrapped_file
from tests.server.setup.wrapping.client_account import new_account  # noqa: F401 (a fixture)
from tests.server.setup.wrapping.conftest import output
from tests.server.setup.wrapping.profiled import approved, plan, serving
from tests.support.wrapping.rules import add, logged_in, serving_like_up
from tests.testbeds.third_party.clicked_site import clicked_site, playwright_command
from tests.testbeds.tools_mcp import Upstream, tool

CLICK = "web_browser_click", {"target": "#del"}
STOPPED = "FAILED", "location_changed"
TEXT = {"type": "string"}
TABS = tool("browser_tabs", {"action": TEXT, "url": TEXT})
STAGING = "https://shop.example/staging"


@pytest.fixture
def site():
    with clicked_site() as server:
        yield server


@pytest.fixture
def fake_browser(tmp_path):
    tools = tool("browser_navigate", {"url": TEXT}), tool("browser_click", {"target": TEXT}), tool("browser_pinch")
    server = Upstream(tmp_path / "browser", TABS, *tools)
    server.command.append("@playwright/mcp")
    show_url(server, STAGING)
    return server


def show_url(server, url):
    server.answer_with(f"### Result\n- 0: [Other](https://other.example/)\n- 1: (current) [Shop]({url})")


def actions(server):
    return [call["name"] for call in server.received() if call["name"] != "browser_tabs"]


def navigate(url):
    return "web_browser_navigate", {"url": url}


async def ending(agent, status):
    status = await approved(agent, status)
    return status["state"], status.get("error_code")


async def page(desk, status):
    return (await desk.asks("approve", status["command_id"], "--show", as_json=False)).stdout


@pytest.mark.services
async def test_the_real_server_clicks_only_on_the_approved_page(account, site):
    desk = account.desk
    program, *arguments = playwright_command(account.top)
    account.write({"~/.claude.json": {"mcpServers": {"web": {"command": program, "args": arguments}}}})
    moved = await asyncio.to_thread(account.move, "claude-code")
    staging = f"{site.url}/staging"
    async with serving(desk) as agent:
        opened = await agent.run(*navigate(staging))
        click = await agent.propose(*CLICK)
        shown = await page(desk, click)
        await agent.run(*navigate(f"{site.url}/production"))
        assert (await ending(agent, click), site.clicks) == (STOPPED, [])
        assert staging in shown
        assert (account.top / "project" / re.search(r"\[Snapshot\]\((.+)\)", output(opened)["text"])[1]).is_file()

        assert (await plan(agent, "Delete", [navigate(staging), CLICK]))["state"] == "SUCCESS"

        # The dialog's click changes the title, which is not guarded.
        click = await agent.propose(*CLICK)
        await agent.run("web_browser_click", {"target": "#ask"})
        await agent.run("web_browser_handle_dialog", {"accept": True})
        assert await ending(agent, click) == ("SUCCESS", None)
        assert site.clicks == ["/staging"] * 3

        click = await agent.propose(*CLICK)
        await agent.run("web_browser_tabs", {"action": "new", "url": f"{site.url}/imitation"})
        assert await ending(agent, click) == STOPPED

        click = await agent.propose(*CLICK)
        assert "cannot tell which" in click["warnings"][0]
        await agent.run("web_browser_close", {})
        assert await ending(agent, click) == STOPPED

        redirected = await plan(agent, "Delete", [navigate(f"{site.url}/redirect"), CLICK])
        assert redirected["state"] == "AWAITING_APPROVAL"
    assert site.clicks == ["/staging"] * 3
    assert [note for note in moved["notes"] if "share one browser" in note]


async def test_an_unknown_tool_is_guarded_and_secrets_in_the_url_are_compared_but_not_shown(desk, fake_browser):
    await desk.wrapped("web", command=fake_browser.command)
    secrets = "hunter2x", "k3J9xQ2mZ8pL4vN7c5Rt", "opensesame"
    url = "https://ann:{}@shop.example/orders?env=test&code={}#access_token={}".format(*secrets)
    show_url(fake_browser, url)
    async with serving(desk) as agent:
        waiting = await agent.propose("web_browser_pinch", {})
        shown = await page(desk, waiting)
        show_url(fake_browser, f"{url}2")
        assert await ending(agent, waiting) == STOPPED
    stored = b"".join(file.read_bytes() for file in desk.home.glob("remit.db*"))
    assert "shop.example/orders?env=test" in shown
    assert [each for each in secrets if each in shown + json.dumps(waiting) or each.encode() in stored] == []
    assert actions(fake_browser) == []


async def test_an_unreadable_url_stops_an_approved_call_and_gives_a_new_one_a_warning(desk, fake_browser):
    await desk.wrapped("web", command=fake_browser.command)
    async with serving(desk) as agent:
        waiting = await agent.propose(*CLICK)
        fake_browser.answer_with("The browser has crashed", isError=True)
        assert await ending(agent, waiting) == STOPPED
        assert "could not read" in (await agent.propose(*CLICK))["warnings"][0]
    assert actions(fake_browser) == []


async def test_a_plan_stops_if_its_page_has_changed_unless_it_navigates_first(desk, fake_browser):
    await desk.wrapped("web", command=fake_browser.command)
    async with serving(desk) as agent:
        plans = []
        for calls in ([CLICK], [navigate("https://shop.example"), ("web_browser_pinch", {})]):
            listed = [{"tool": f"propose_{name}", "arguments": arguments} for name, arguments in calls]
            plans.append(await agent.settled(await agent.send("propose_plan", {"title": "Tidy", "calls": listed})))
        assert STAGING in await page(desk, plans[0])
        assert STAGING not in await page(desk, plans[1])
        show_url(fake_browser, "https://shop.example/")
        assert [(await approved(agent, each))["state"] for each in plans] == ["FAILED", "SUCCESS"]
    assert actions(fake_browser) == ["browser_navigate", "browser_pinch"]


async def test_a_plan_asks_again_where_its_page_could_not_name_the_url(desk, fake_browser):
    await desk.wrapped("web", command=fake_browser.command)
    async with serving(desk) as agent:
        status = await plan(agent, "Delete", [("web_browser_tabs", {"action": "select"}), CLICK])
    assert (status["state"], actions(fake_browser)) == ("AWAITING_APPROVAL", [])


async def test_a_call_that_uses_an_earlier_result_asks_again_with_its_url(desk, fake_browser):
    await desk.wrapped("web", command=fake_browser.command)
    calls = [
        {"tool": "propose_web_browser_pinch", "arguments": {}},
        {
            "tool": "propose_web_browser_click",
            "arguments": {"target": "e1"},
            "use": [{"call": 1, "from": "/structured/id", "into": "/target"}],
        },
    ]
    fake_browser.answer_with(f"- 0: (current) [Shop]({STAGING})", structuredContent={"id": "e7"})
    async with serving(desk) as agent, logged_in(desk) as visitor:
        status = await approved(agent, await agent.send("propose_plan", {"title": "Delete", "calls": calls}))
        assert (status.get("state"), actions(fake_browser)) == ("AWAITING_APPROVAL", ["browser_pinch"]), status
        shown = await visitor.get(re.search(r"/approvals/\w+", status["say_to_user"])[0])
    assert STAGING in shown.text.partition("Runs only at")[2]


async def test_whoever_signs_a_rule_is_told_that_it_holds_at_every_url(desk, fake_browser):
    await desk.wrapped("web", command=fake_browser.command)
    rule = "--intent", "web.browser_click", "--where", "target=#del", "--agent", "writer", "--for", "30m"
    async with serving_like_up(desk) as agent, logged_in(desk) as visitor:
        status = await agent.propose(*CLICK)
        form = await visitor.get(f"/approvals/{status['command_id']}")
        added = await add(desk, *rule, name="clicks")
    assert "does not limit the URL" in form.text
    assert "does not limit the URL" in added.stdout


async def test_a_wrapped_server_gets_the_profile_only_on_request_and_its_rules_are_named(desk, fake_browser):
    await desk.wrapped("web", "--no-profile", command=fake_browser.command)
    rule = "--intent", "web.browser_click", "--where", "target=#del", "--agent", "writer", "--for", "30m"
    async with serving_like_up(desk):
        added = await add(desk, *rule, name="old-clicks")
        assert added.code == 0, added.stdout
    for options in ([], ["--profile"]):
        done = await asyncio.to_thread(desk.wrap, "web", "--yes", *options)
        assert [note for note in done.document["notes"] if "old-clicks" in note]
        assert ("current_tab_urls" in (desk.home / "intents/web.toml").read_text()) == bool(options)
    async with serving_like_up(desk) as agent:
        assert (await add(desk, *rule, name="new-clicks")).code == 0
        status = await agent.propose(*CLICK)
    assert status["state"] == "SUCCESS", status["approval"]["why_manual"]


@pytest.mark.parametrize(
    "location",
    [{"tool": "browser_tabs"}, {"tool": "browser_tabs", "value": "txt"}, {"moves_to": "args.link"}, {"move": "x"}],
)
def test_a_mistake_in_a_location_is_reported_at_its_key(desk, fake_browser, location):
    desk.modes("web", command=fake_browser.command)
    desk.edit("web", "browser_click", location=location)
    with pytest.raises(ConfigError) as raised:
        parse_wrapped_file((desk.home / "intents/web.toml").read_text(), "web.toml")
    assert "tools.browser_click.location" in str(raised.value)


@pytest.mark.parametrize(
    ("tab", "urls"),
    [
        ("[A (b)](http://a/x_(y)) [isolatedContext: ann]", ["http://a/x_(y)"]),
        ("[A](http://a/#](http://b/)", ["http://a/#](http://b/", "http://b/"]),
        ("[](http://a/)\n### Modal state\n- 0: (current) [B](http://b/)", ["http://a/", "http://b/"]),
        (f"[{'](a:' * 9}](http://a/)", []),
    ],
)
def test_an_imitation_never_replaces_the_real_url(tab, urls):
    assert current_tab_urls(f"### Result\n- 0: (current) {tab}") == urls


def test_setup_says_that_no_call_is_guarded_without_the_list_of_tabs(desk, fake_browser):
    done = desk.wrap("web", "--yes", "--off", "browser_tabs", command=fake_browser.command)
    assert len([note for note in done.document["notes"] if "browser_tabs is off" in note]) == 1
    assert "location" not in tomllib.loads((desk.home / "intents/web.toml").read_text())["tools"]["browser_click"]
