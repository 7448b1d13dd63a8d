"""A picture and an article as arguments: what the approver sees, and what the system gets."""

import asyncio
import base64
import json

import httpx
import pytest

from execution.proposal import IntakeRefused
from server.configuration.loader import ConfigError
from server.console.app import console_app
from server.endpoints.mcp_http import build_mcp_app
from server.endpoints.monitoring.health import HealthEndpoints
from tests.server.console.visitor import Visitor
from tests.support.intents.http import POST, one_step
from tests.support.pictures import data_url, png, png_of_size
from tests.system.e2e.agent_home import home_with, session

ARTICLE = """summary = "Post an article"
key = "slug"
arguments = { slug = "string", content = "html", cover = "picture" }
[[steps]]
name = "post"
request = "POST /posts"
json = { html = "${args.content}", cover = "${args.cover.base64}", type = "${args.cover.content_type}" }"""
HTML = '<h2>郁金香</h2><script>alert(1)</script><img src="https://example.com/a.png">'


async def upload(agent, content):
    at = agent.at
    health = HealthEndpoints(store=at.store, clock=at.clock, key_set=None, with_worker=False, stop=asyncio.Event())
    transport = httpx.ASGITransport(build_mcp_app(agent.tools, at.config, health, "test"))
    token = (agent.desk.home / "tokens/current").read_text().strip()
    async with httpx.AsyncClient(transport=transport, base_url="http://127.0.0.1:8765") as http:
        response = await http.post("/uploads", content=content, headers={"Authorization": f"Bearer {token}"})
    assert response.status_code == 201, response.text
    return response.json()["reference"]


async def test_an_uploaded_cover_and_the_article_are_shown_and_sent(api, tmp_path):
    api.routes["POST /posts"] = 201, {"id": 1}
    cover, desk = png_of_size(1, 420_000), home_with(tmp_path, api.url, post=ARTICLE)
    desk.rewrite("[engine]", "[limits]\nupload_mib_per_day = 30\n[engine]")
    async with session(desk) as s:
        missing = await s.call("propose_post", slug="a", content=HTML, cover=f"artifact://uploads/{'0' * 64}")
        assert missing["code"] == "payload_missing"
        command = (await s.call("propose_post", slug="a", content=HTML, cover=await upload(s, cover)))["command_id"]
        visitor = Visitor(console_app(s.at))
        await visitor.logs_in()
        page = (await visitor.get(f"/approvals/{command}")).text
        picture = page.partition('<img src="/pictures/')[2].partition('"')[0]
        assert (await visitor.get(f"/pictures/{picture}")).content == cover
        assert f'<iframe src="/previews/{command}"' in page
        assert "<script>alert" not in page
        frame = await visitor.get(f"/previews/{command}")
        assert "sandbox" in frame.headers["content-security-policy"]
        assert [part in frame.text for part in ("郁金香</h2>", "<script", "<img")] == [True, False, False]
        assert (await s.approve(command))["state"] == "SUCCESS"
    sent = json.loads(api.sent("POST /posts")[0].body)
    assert sent == {"html": HTML, "cover": base64.b64encode(cover).decode(), "type": "image/png"}


@pytest.mark.parametrize("source", ["https://example.com/a.png", data_url(png(1))[:-20], "data:text/html;base64,PGI+"])
async def test_anything_but_a_stored_or_complete_picture_is_refused(api, source):
    async with one_step(api, POST + 'files.media = "${args.cover}"', arguments='cover = "picture"') as h:
        with pytest.raises(IntakeRefused) as refused:
            await h.propose(ref="a", cover=source)
    assert refused.value.code == "not_an_image"


async def test_an_optional_picture_is_left_out(api):
    api.routes["POST /things"] = 201, {}
    step = POST + 'json = { ref = "${args.ref}", data = "${args.cover.base64}" }'
    async with one_step(api, step, arguments='cover = "picture?"') as h:
        assert (await h.run(ref="a")).state == "SUCCESS"
    assert json.loads(api.sent("POST /things")[0].body) == {"ref": "a"}


@pytest.mark.parametrize("argument", ['"picture[]"', '{ type = "object", fields = { body = "html" } }'])
def test_a_type_that_the_page_could_not_show_is_refused(api, argument):
    with pytest.raises(ConfigError, match="nested or listed"):
        one_step(api, POST, arguments=f"more = {argument}")
