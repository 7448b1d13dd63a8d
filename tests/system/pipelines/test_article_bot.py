"""The example bot explains what is wrong with its input. `tests/system/e2e/test_daily_articles.py` uses a site."""

import json
import runpy

import httpx
import pytest

from tests.repo.tree import ROOT

ARTICLE = {"slug": "jam", "title": "Żółty jam", "content": "Boil."}


@pytest.fixture
def proposed(monkeypatch):
    """The arguments that the bot has proposed."""
    calls = []

    def post(url, **request):
        if "json" in request:
            calls.append(request["json"]["params"]["arguments"])
        body = {"access_token": "t", "reference": "r", "result": {"structuredContent": {"command_id": "cmd_1"}}}
        return httpx.Response(200, json=body)

    monkeypatch.setattr(httpx.Client, "post", staticmethod(post))
    for name in ("REMIT_URL", "REMIT_TOKEN_URL", "REMIT_CLIENT_ID", "REMIT_CLIENT_SECRET"):
        monkeypatch.setenv(name, "unused")
    return calls


def publish(content, tmp_path, monkeypatch):
    (tmp_path / "articles.json").write_bytes(content)
    monkeypatch.setattr("sys.argv", ["bot.py", "publish", str(tmp_path / "articles.json")])
    runpy.run_path(str(ROOT / "examples/articles/bot.py"))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_byte_order_mark_is_accepted(encoding, proposed, tmp_path, monkeypatch):
    publish(json.dumps([ARTICLE | {"version": 2}], ensure_ascii=False).encode(encoding), tmp_path, monkeypatch)
    assert [(each["title"], each["version"], each["request_id"]) for each in proposed] == [("Żółty jam", 2, "jam")]


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (json.dumps([ARTICLE, {"slug": "untitled"}]), "Article 2 .* has no title"),
        (json.dumps([{"title": "Jam"}]), "has no slug"),
        (json.dumps(ARTICLE), "list of articles"),
        ("[{", "as JSON"),
    ],
)
def test_a_mistake_in_the_file_is_named_before_anything_is_proposed(content, message, proposed, tmp_path, monkeypatch):
    with pytest.raises(SystemExit, match=message):
        publish(content.encode(), tmp_path, monkeypatch)
    assert proposed == []


@pytest.mark.parametrize("proxy", ["socks://127.0.0.1:1080", "socks5://127.0.0.1:1080"])
def test_a_proxy_in_the_environment_does_not_stop_it(proxy, proposed, tmp_path, monkeypatch):
    monkeypatch.setenv("ALL_PROXY", proxy)
    publish(json.dumps([ARTICLE]).encode(), tmp_path, monkeypatch)
    assert len(proposed) == 1
