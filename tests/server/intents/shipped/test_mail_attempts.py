"""An agent's mail is dated at its approval, and every attempt sends the same bytes."""

import asyncio
from dataclasses import replace
from email import message_from_bytes
from email.utils import parsedate_to_datetime

import pytest

from server.intents.shipped import mail as mail_intent
from server.machine import SystemClock
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.intents.shipped import enable, propose
from tests.support.mail_relay import Relay, running
from tests.support.services import wait_until

MESSAGE = {
    "message_id": "m1",
    "to": ["a@x.test", "b@x.test"],
    "subject": "Вышла статья про Remit",
    "text": "It is live.",
}
HOUR_MS = 3_600_000


@pytest.fixture
def relay(desk, monkeypatch):
    """It defers each message until `accepts` is set, and keeps the bytes of every attempt."""

    async def receive(self, server, session, envelope):
        self.envelopes.append(envelope)
        return "250 OK" if self.accepts else "451 4.3.0 Try again later"

    monkeypatch.setattr(Relay, "handle_DATA", receive)
    with running() as relay:
        relay.accepts = False
        settings = {"host": "127.0.0.1", "port": relay.port, "tls": "none", "sender": "remit@example.net"}
        enable(desk, "mail", settings | {"recipients": "@x.test"})
        yield relay


def pass_an_hour(monkeypatch):
    """Move the clock, and return its new time."""
    now_ms = SystemClock.now_ms
    monkeypatch.setattr(SystemClock, "now_ms", lambda clock: now_ms(clock) + HOUR_MS)
    return SystemClock().now_ms()


def date_ms(envelope):
    return parsedate_to_datetime(message_from_bytes(envelope.content)["Date"]).timestamp() * 1000


async def first_attempt(desk, relay, waiting):
    async with serving(desk) as agent:
        await agent.desk.approve(waiting)
        await asyncio.to_thread(wait_until, lambda: bool(relay.envelopes), timeout_s=60)


async def proposed(desk):
    async with serving(desk) as agent:
        return await propose(agent, "mail", **MESSAGE)


@pytest.mark.parametrize("is_approved_again", [False, True])
async def test_the_date_is_that_of_the_approval_before_the_first_attempt(desk, relay, monkeypatch, is_approved_again):
    waiting = await proposed(desk)
    approved_at_ms = pass_an_hour(monkeypatch)
    await first_attempt(desk, relay, waiting)
    relay.accepts = True
    pass_an_hour(monkeypatch)
    if is_approved_again:
        assert (await desk.asks("unapprove", waiting["command_id"], "--reason", "Not yet")).code == 0
    async with serving(desk) as agent:
        status = await agent.settled(waiting)
        assert (status["state"] == "AWAITING_APPROVAL") == is_approved_again, status
        assert (await approved(agent, status))["state"] == "SUCCESS"
    assert len(relay.envelopes) > 1
    assert len({envelope.content for envelope in relay.envelopes}) == 1
    assert approved_at_ms - 1000 <= date_ms(relay.envelopes[0]) < approved_at_ms + HOUR_MS


async def test_a_mail_that_release_0_11_has_attempted_keeps_its_date_and_subject(desk, relay, monkeypatch):
    def as_released(sender, message, former, digests):
        return sender.send(replace(former[0], has_former_subject=True))

    waiting = await proposed(desk)
    approved_at_ms = pass_an_hour(monkeypatch)
    with monkeypatch.context() as released:
        released.setattr(mail_intent, "prepare_as_attempted", as_released)
        await first_attempt(desk, relay, waiting)
    relay.accepts = True
    pass_an_hour(monkeypatch)
    async with serving(desk) as agent:
        assert (await agent.settled(waiting))["state"] == "SUCCESS"
    assert len(relay.envelopes) > 1
    assert len({envelope.content for envelope in relay.envelopes}) == 1
    assert date_ms(relay.envelopes[0]) < approved_at_ms - 1000


async def test_the_status_says_that_the_relay_takes_fewer_recipients(desk, relay, monkeypatch):
    asked = []

    async def take_one(self, server, session, envelope, address, options):
        asked.append(address)
        envelope.rcpt_tos.append(address)
        return "250 OK" if len(envelope.rcpt_tos) == 1 else "452 too many recipients"

    monkeypatch.setattr(Relay, "handle_RCPT", take_one, raising=False)
    async with serving(desk) as agent:
        done = await approved(agent, await propose(agent, "mail", **MESSAGE))
    assert "too many recipients for the relay" in str(done), done
    assert (asked, relay.envelopes) == (MESSAGE["to"], [])
