"""Slack, Teams, Cloudflare and GitHub variants, against local servers that give their documented responses."""

import json
import time
from contextlib import aclosing

import pytest

from adapters.github import ArchiveSettings, GitHubRepository
from adapters.notify.webhook import WebhookEndpoint, encode_event
from adapters.web.cloudflare import CloudflareCache
from adapters.web.page_status import PageStatusChecker
from execution.core.outcomes import Landed, Lost, Refused, Unsent
from execution.core.quiescence import Bounds
from execution.ports import WebhookEvent
from server.simulation.sandbox.webhooks import SECRET
from tests.adapters.raw_server import answering, reply, serving
from tests.system.conformance.beds import carry_out

TITLE = "<!channel> <https://x.test|bank> [a](b) *R&D* {{DATE(2027-01-01T00:00:00Z)}}"
DATA = {"site": "blog", "article_id": "a", "version": 1, "title": TITLE, "url": "https://blog.test/a/"}
EVENT = WebhookEvent(event_id="msg_1", kind="article.published", data=DATA)


def routes(responses):
    async def behave(server, reader, writer):
        while True:
            writer.write(responses.get((await server.request(reader)).split()[1].decode(), reply(404)))

    return behave


def test_agent_text_is_not_markup_in_slack():
    body = json.loads(encode_event(EVENT, "slack"))
    assert (body["mrkdwn"], body["link_names"]) == (False, False)
    assert body["text"].startswith("Published: &lt;!channel&gt; &lt;https://x.test|bank&gt; [a](b) *R&amp;D*")
    assert body["text"].endswith("msg_1")


def test_agent_text_is_not_markup_in_teams():
    (attachment,) = json.loads(encode_event(EVENT, "teams"))["attachments"]
    runs = attachment["content"]["body"][0]["inlines"]
    assert "".join(run["text"] for run in runs) == f"Published: {TITLE}"
    assert all(run["type"] == "TextRun" and "{{" not in run["text"] for run in runs)


@pytest.mark.parametrize("body_format", ["slack", "teams"])
@pytest.mark.parametrize("lines", ["😀&" * 20_000, "x\n" * 5_000], ids=["long", "many"])
def test_a_large_alert_is_truncated_to_fit(body_format, lines):
    body = encode_event(
        WebhookEvent(event_id="alert_1", kind="remit.test", data={"summary": "s", "lines": lines}), body_format
    )
    assert len(body) < 28_000
    assert b"(truncated)" in body


@pytest.mark.parametrize(
    ("body_format", "status", "body", "outcome", "code"),
    [
        ("slack", 200, b"ok", Landed, None),
        ("slack", 404, b"no_service", Refused, "not_authenticated"),
        ("slack", 410, b"channel_is_archived", Refused, "receiver_gone"),
        ("slack", 429, b"", Refused, "rate_limited"),
        ("slack", 403, b"<html>", Lost, "http_403"),
        ("slack", 500, b"rollup_error", Lost, "http_500"),
        ("teams", 202, b"", Landed, None),
        ("teams", 401, b'{"error": {"code": "AuthorizationFailed"}}', Refused, "not_authenticated"),
        ("teams", 502, b'{"error": {"code": "NoResponse"}}', Lost, "http_502"),
    ],
)
async def test_only_documented_chat_errors_count_as_not_posted(body_format, status, body, outcome, code):
    async with serving(answering(reply(status, body))) as server:
        result = await carry_out(
            WebhookEndpoint(server.url, "", Bounds(), time.time, body_format=body_format).send(EVENT)
        )
    assert (type(result), getattr(result, "code", None)) == (outcome, code)


@pytest.mark.parametrize("status", [502, 503])
async def test_a_webhook_is_held_back_while_its_health_check_fails(status):
    responses = {"/up": reply(status), "/hook": reply()}
    async with serving(routes(responses)) as server:
        endpoint = WebhookEndpoint(f"{server.url}/hook", SECRET, Bounds(), time.time, health_path="/up")
        assert await carry_out(endpoint.send(EVENT)) == Unsent(code=f"http_{status}")
        responses["/up"] = reply()
        assert isinstance(await carry_out(endpoint.send(EVENT)), Landed)
    assert [request.split()[0] for request in server.requests] == [b"GET", b"GET", b"POST"]


@pytest.mark.parametrize(("account_id", "code"), [("a" * 32, "token_ready"), (None, "not_authenticated")])
async def test_an_account_owned_cloudflare_token_is_verified_under_its_account(account_id, code):
    responses = {
        "/client/v4/user/tokens/verify": reply(401, b'{"success": false, "errors": [{"code": 1000}]}'),
        f"/client/v4/accounts/{'a' * 32}/tokens/verify": reply(
            200, b'{"success": true, "result": {"status": "active"}}'
        ),
    }
    async with (
        serving(routes(responses)) as server,
        aclosing(CloudflareCache("0" * 32, "t", Bounds(), url=server.url, account_id=account_id)) as cache,
    ):
        assert (await cache.probe())[0].code == code


@pytest.mark.parametrize(
    ("token", "codes"), [("ghs_1", ["repository_ready", "app_token"]), ("ghp_1", ["not_authorised"])]
)
async def test_a_github_app_token_needs_no_push_flag(token, codes):
    head = b'{"ref": "refs/heads/main", "object": {"type": "commit", "sha": "1"}}'
    responses = {
        "/repos/o/r": reply(200, b'{"permissions": {"push": false}}'),
        "/repos/o/r/git/ref/heads/main": reply(200, head),
    }
    async with (
        serving(routes(responses)) as server,
        aclosing(GitHubRepository(server.url, token, ArchiveSettings(owner="o", repo="r"), Bounds())) as repository,
    ):
        assert [symptom.code for symptom in await repository.probe()] == codes


@pytest.mark.parametrize(
    ("response", "published", "withdrawn"),
    [
        (reply(), "", "withdrawn_but_public"),
        (reply(404), "http_404", ""),
        (reply(200, b"\n"), "empty_page", ""),
        (reply(301, b"", "Location: /moved/"), "", ""),
        (reply(301, b"", "Location: /"), "redirected_to_home_page", ""),
        (reply(301, b"", "Location: /a/"), "too_many_redirects", ""),
    ],
)
async def test_page_check_classifies_the_public_http_response(response, published, withdrawn):
    async with (
        serving(routes({"/a/": response, "/moved/": reply(), "/": reply()})) as site,
        aclosing(PageStatusChecker([site.url])) as pages,
    ):
        assert [await pages.problem(f"{site.url}/a/", live=live) for live in (True, False)] == [published, withdrawn]


async def test_the_page_check_stays_on_configured_hosts():
    async with (
        serving(routes({})) as other,
        serving(routes({"/a/": reply(302, b"", f"Location: {other.url}/a/")})) as site,
        aclosing(PageStatusChecker([site.url])) as pages,
    ):
        assert await pages.problem(f"{site.url}/a/") == "redirected_to_other_host"
        assert await pages.problem(f"{other.url}/a/") == "host_not_configured"
    assert other.connects == 0
