"""A token in the path of a wrapped server's URL is saved as a secret."""

import json

import pytest

from server.setup.wrapping.source import ToolSource
from server.setup.wrapping.url_secrets import with_path_tokens_as_secrets
from tests.system.e2e.agent_home import home_with, session

TOKEN = "bot123456:AAH9x7Qk2LmZp0Rt5Vw8"
UUID = "3f2b8c1e-5d4a-4e7b-9c6d-1a2b3c4d5e6f"
DESCRIPTION = {
    "openapi": "3.0.0",
    "info": {"title": "Chat", "version": "1"},
    "paths": {"/me": {"get": {"operationId": "getMe", "responses": {"200": {"description": "OK"}}}}},
}


async def test_the_token_is_sent_but_neither_shown_nor_saved_as_a_setting(api, tmp_path):
    desk = home_with(tmp_path)
    (file := tmp_path / "chat.json").write_text(json.dumps(DESCRIPTION))
    rotated = TOKEN.replace("123", "789")
    printed = ""
    for options in (["--url", f"{api.url}/{TOKEN}/v1"], ["--url", f"{api.url}/{rotated}/v1"], []):
        done = await desk.asks("wrap", "chat", "--openapi", str(file), "--yes", *options)
        assert done.code == 0, done.stdout
        printed += done.stdout
    api.routes[f"GET /{rotated}/v1/me"] = 200, {"name": "Robot", "self": f"/{rotated}/v1/me"}
    async with session(desk) as agent:
        result = str(await agent.call("query_chat_get_me", arguments={}))
    assert "Robot" in result
    texts = [printed, result, *(each.read_text() for each in desk.home.rglob("*.toml"))]
    assert [text for text in texts if "AAH9x7Qk" in text] == []


async def test_an_api_gets_its_key_in_the_query(api, tmp_path, monkeypatch):
    desk = home_with(tmp_path)
    (file := tmp_path / "chat.json").write_text(json.dumps(DESCRIPTION))
    monkeypatch.setenv("CHAT_KEY", TOKEN)
    options = ["--openapi", str(file), "--url", api.url, "--query-env", "key=CHAT_KEY", "--yes"]
    assert (await desk.asks("wrap", "chat", *options)).code == 0
    api.routes["GET /me"] = lambda request: (200, {"name": "Robot", "query": request.query})
    async with session(desk) as agent:
        result = str(await agent.call("query_chat_get_me", arguments={}))
    assert api.sent("GET /me")[-1].query == {"key": TOKEN}
    assert ("Robot" in result, "AAH9x7Qk" in result) == (True, False)


@pytest.mark.parametrize(
    ("path", "login", "tokens"),
    [
        (f"/mcp/u/{UUID}/sse?team=a", {}, [UUID]),
        ("/api/mcp/s/ZjM0NTY3ODkwYWJjZGVm==/mcp", {}, ["ZjM0NTY3ODkwYWJjZGVm=="]),
        ("/customer-support-2024/v2beta1/2024-10-01-preview/mcp", {}, []),
        (f"/accounts/{UUID}/mcp", {"bearer": "${secrets.token}"}, []),
        (f"/key/{UUID}/mcp", {"bearer": "${secrets.token}"}, [UUID]),
    ],
)
def test_which_segments_count_as_tokens(path, login, tokens):
    url = f"https://mcp.example{path}"
    source = ToolSource(system={"url": "${settings.url}", **login}, settings={"url": url})
    saved = with_path_tokens_as_secrets(source, url, {})
    rendered = saved.system["url"].replace("${settings.url}", saved.settings["url"])
    for key, value in saved.secrets.items():
        rendered = rendered.replace(f"${{secrets.{key}}}", value)
    assert (list(saved.secrets.values()), rendered) == (tokens, url)
