"""Alerts and agents' messages in Feishu, DingTalk and WeCom, against mocks."""

import asyncio
import itertools
import time
from contextlib import aclosing

import pytest

from adapters.http.unjournaled import send_unjournaled
from adapters.notify.webhook import WebhookEndpoint
from execution.core.outcomes import FailureClass, Landed, Lost, Refused
from execution.core.quiescence import Bounds
from execution.ports import WebhookEvent
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.administration import configure
from tests.support.intents.shipped import code_of, enable, propose, stored_outside_secrets
from tests.testbeds.vendors.group_bots import TOKEN, DingTalk, Feishu, WeCom

MENTIONS = '<at user_id="all">所有人</at> <@wangqing> @13800001111 [Open the console](https://other.example)'
LINKS = tuple(("Review", f"https://remit.example.org/approvals/cmd_{number:026}") for number in range(6))


@pytest.fixture(params=[Feishu, DingTalk, WeCom])
def bot(request):
    with request.param() as mock:
        yield mock


def endpoint_of(bot, now=time.time):
    return aclosing(WebhookEndpoint(bot.url + bot.path, bot.secret, Bounds(), now, body_format=bot.name))


def alert(lines=""):
    data = {"summary": "5 proposals wait", "lines": lines}
    return WebhookEvent(event_id="alert_1", kind="remit.waiting", data=data, links=LINKS)


async def test_a_test_alert_arrives_and_a_wrong_credential_is_reported(office, bot):
    section = f'[notify.chat]\nformat = "{bot.name}"'
    for key, value in {"url": bot.url + bot.path, "secret": bot.secret}.items():
        if value:
            file = office.home / f"secrets/chat.{key}"
            file.touch(mode=0o600)
            file.write_text(f"{value}\n")
            section += f'\n{key}_file = "secrets/chat.{key}"'
    configure(office, section)
    assert (await office.asks("notify", "test", "chat")).document == {"list": "chat", "accepted": True}
    setattr(bot, "secret" if bot.secret else "token", "replaced")
    refused = await office.asks("notify", "test", "chat")
    assert (refused.error, "not_authenticated" in refused.stdout) == ("notification_failed", True)
    assert [text.splitlines()[0] for text in bot.posted] == ["Remit: test message"]
    assert TOKEN not in refused.stdout + refused.stderr


@pytest.mark.parametrize("filler", ["茶", "\x01", "🍵", '"'])
async def test_a_long_title_mentions_nobody_and_leaves_room_for_the_links(bot, filler):
    async with endpoint_of(bot) as endpoint:
        assert isinstance(await send_unjournaled(endpoint.send(alert(MENTIONS + filler * 9000))), Landed)
    (text,) = bot.posted
    assert (bot.mentioned, "@" in text, "](" in text) == ([], False, False)
    assert all(part in text for part in ("所有人", "(truncated)", *(url for _, url in LINKS)))


async def test_only_the_code_zero_is_a_delivery(bot):
    field = bot.fields[0]
    responses = [({field: 12345}, Refused), ({field: -1}, Lost), ({field: False}, Lost), ({}, Lost), (b"ok", Lost)]
    async with endpoint_of(bot) as endpoint:
        for body, outcome in responses:
            bot.fail_next(200, body)
            assert isinstance(await send_unjournaled(endpoint.send(alert())), outcome), body
        bot.posted = ["Earlier"] * 100
        limited = await send_unjournaled(endpoint.send(alert()))
    assert (limited.failure, limited.code, limited.retry_after_s >= 60) == (
        FailureClass.TRANSIENT,
        "rate_limited",
        True,
    )


async def test_a_new_signature_leaves_the_request_digest_as_it_was(bot):
    async with endpoint_of(bot, now=itertools.count().__next__) as endpoint:
        first, retry, other = (endpoint.send(alert(lines)).request_digest for lines in "aab")
    assert first == retry != other


async def test_an_agents_message_arrives_whole_or_is_refused_first(desk, bot):
    secrets = {"secret": bot.secret} if bot.secret else {}
    await asyncio.to_thread(enable, desk, "webhook", {"format": bot.name}, url=bot.url + bot.path, **secrets)
    async with serving(desk) as agent:
        done = await approved(agent, await propose(agent, "webhook", event_id="short", text=MENTIONS))
        assert done["state"] == "SUCCESS", done
        assert code_of(await propose(agent, "webhook", event_id="long", text="茶" * 3300)) == "message_too_long"
    assert (len(bot.posted), bot.mentioned, stored_outside_secrets(desk, TOKEN)) == (1, [], [])


@pytest.mark.parametrize(
    ("service", "status", "number", "message", "code"),
    [
        (Feishu, 200, 9499, "too many request", "rate_limited"),
        (Feishu, 400, 9499, "too many request", "rate_limited"),
        (Feishu, 400, 9499, "Bad Request", "message_refused"),
        (DingTalk, 200, 130101, "send too fast, exceed 20 times per minute", "rate_limited"),
        (DingTalk, 200, 660026, "sending too many messages per minute", "rate_limited"),
        (DingTalk, 200, 300005, "token is not exist", "not_authenticated"),
        (DingTalk, 200, 300001, "token is not exist", "not_authenticated"),
        (WeCom, 200, 45033, "api concurrent out of limit", "rate_limited"),
        (WeCom, 200, 12345, "发送太频繁", "rate_limited"),
        (WeCom, 200, 12345, "too many mentions", "chat_error_12345"),
    ],
)
async def test_a_rate_limit_is_retried_whatever_its_number(service, status, number, message, code):
    with service() as bot:
        bot.fail_next(status, dict(zip(bot.fields, (number, message), strict=True)))
        async with endpoint_of(bot) as endpoint:
            refused = await send_unjournaled(endpoint.send(alert()))
    assert (refused.code, refused.failure is FailureClass.TRANSIENT) == (code, code == "rate_limited")
