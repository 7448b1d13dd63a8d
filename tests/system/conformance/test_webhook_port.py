"""The port `Webhook` over a receiver that checks signatures, judged by another implementation of the specification."""

import asyncio
import base64
import json
import time
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from standardwebhooks import Webhook as Judge
from standardwebhooks import WebhookVerificationError

from adapters.http.addresses import is_public
from adapters.notify.webhook import WebhookEndpoint, encode_event, sign_delivery
from execution.core.outcomes import FailureClass, Landed, Lost, Receipt, Refused, Unprepared, Unsent, WriteOutcome
from execution.core.quiescence import Bounds
from execution.ports import WebhookEvent
from server.simulation.sandbox.running import Sandbox, SandboxSettings
from server.simulation.sandbox.webhooks import SECRET
from tests.adapters.raw_server import answering, reply, self_signed, serving
from tests.support.services import free_port
from tests.system.conformance.beds import carry_out
from tests.system.conformance.silences import SILENCES, arm

pytestmark = pytest.mark.usefixtures("steady_timeouts")
EVENT = WebhookEvent(
    event_id="msg_abcdefghijklmnopqrstuvwx",
    kind="article.published",
    at="2026-11-30T12:00:00Z",
    data={"site": "blog", "version": 1, "title": "Über „Kaffee“ 日本", "url": "https://blog.example/a/"},
)
HOOK = "POST /webhooks/hook"
DEADLINE_S = 0.6
SETTINGS = SandboxSettings(incomplete_s=0.5, max_run_s=1.0)
HTML = " \n<!doctype html><title>soon</title>"
LANDED = Landed(receipt=Receipt(resource_id=EVENT.event_id))


@pytest.fixture
async def sandbox(tmp_path: Path) -> AsyncIterator[Sandbox]:
    running = Sandbox(tmp_path / "sandbox.db", time.time, SETTINGS)
    await running.start()
    yield running
    await running.stop()


def endpoint(url: str, secret: str = SECRET, now_s: float | None = None, **more: Any) -> WebhookEndpoint:
    return WebhookEndpoint(url, secret, Bounds(), lambda: time.time() if now_s is None else now_s, **more)


def hook(sandbox: Sandbox, **more: Any) -> WebhookEndpoint:
    return endpoint(f"{sandbox.url}/webhooks/hook", **more)


def taken(sandbox: Sandbox) -> list[dict[str, Any]]:
    found = sandbox.effects()["webhooks"]
    assert isinstance(found, list)
    return found


def headers_of(request: bytes) -> tuple[dict[str, str], bytes]:
    head, _, body = request.partition(b"\r\n\r\n")
    lines = head.decode("latin-1").split("\r\n")[1:]
    return {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}, body


def test_signature_matches_the_specification_example() -> None:
    key = base64.b64decode("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
    signed = sign_delivery(key, "msg_p5jXN8AQM9LWM0D4loKWxJek", 1614265330, b'{"test": 2432232314}')
    assert signed == "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="


@pytest.mark.behaviour("webhook.signed")
async def test_independent_verifier_accepts_the_request_and_rejects_tampered_copies() -> None:
    async with serving(answering(reply(204, b""))) as server:
        assert await carry_out(endpoint(f"{server.url}/hook?tenant=a").send(EVENT)) == LANDED
        (request,) = server.requests
    headers, body = headers_of(request)
    assert request.startswith(b"POST /hook?tenant=a HTTP/1.1\r\n")
    assert headers["content-type"] == "application/json"
    assert Judge(SECRET).verify(body, headers) == {"type": EVENT.kind, "timestamp": EVENT.at, "data": dict(EVENT.data)}
    for changed in (
        (body + b" ", headers),
        (body, {**headers, "webhook-id": "msg_other"}),
        (body, {**headers, "webhook-timestamp": str(int(headers["webhook-timestamp"]) + 1)}),
    ):
        with pytest.raises(WebhookVerificationError):
            Judge(SECRET).verify(*changed)


async def test_event_is_delivered_with_its_id(sandbox: Sandbox) -> None:
    assert await carry_out(hook(sandbox).send(EVENT)) == LANDED
    (delivery,) = taken(sandbox)
    assert (delivery["webhook_id"], delivery["path"]) == (EVENT.event_id, "/webhooks/hook")
    assert json.loads(delivery["body"])["data"]["title"] == "Über „Kaffee“ 日本"


async def test_receiver_rejects_a_wrong_secret_or_an_old_timestamp(sandbox: Sandbox) -> None:
    other = "whsec_" + base64.b64encode(b"x" * 32).decode()
    assert await carry_out(hook(sandbox, secret=other).send(EVENT)) == Lost(code="http_401")
    assert await carry_out(hook(sandbox, now_s=time.time() - 600).send(EVENT)) == Lost(code="http_401")
    assert taken(sandbox) == []


def test_request_digest_does_not_depend_on_the_send_time() -> None:
    """What is fenced is what is sent; only the proof of who sends it is younger."""
    early, late = (endpoint("https://hook.example/", now_s=now).send(EVENT) for now in (1.7e9, 1.7e9 + 3600))
    assert early.request_digest == late.request_digest
    other = endpoint("https://hook.example/").send(replace(EVENT, at="")).request_digest
    elsewhere = endpoint("https://hook.example/other").send(EVENT).request_digest
    assert len({early.request_digest, other, elsewhere}) == 3


@pytest.mark.parametrize(
    ("fault", "code", "deliveries"),
    [
        *SILENCES,
        ({"kind": "status_before", "status": 503, "body": HTML}, "http_503", 0),
        ({"kind": "status_before", "status": 404, "body": HTML}, "http_404", 0),
        ({"kind": "status_before", "status": 307, "headers": {"Location": "/webhooks/x"}}, "http_307", 0),
        ({"kind": "status_after", "status": 500, "body": "{}"}, "http_500", 1),
        ({"kind": "status_after", "status": 403, "body": HTML}, "http_403", 1),
        ({"kind": "status_after", "status": 400, "body": "{}"}, "http_400", 1),
        ({"kind": "status_after", "status": 200, "body": HTML}, "no_acknowledgement", 1),
    ],
)
async def test_missing_acknowledgement_is_an_unknown_outcome(
    sandbox: Sandbox, fault: dict[str, Any], code: str, deliveries: int
) -> None:
    arm(sandbox, HOOK, **fault)
    assert await carry_out(hook(sandbox).send(EVENT), DEADLINE_S) == Lost(code=code)
    assert len(taken(sandbox)) == deliveries


async def test_timed_out_request_has_an_unknown_outcome_and_is_delivered_later(sandbox: Sandbox) -> None:
    arm(sandbox, HOOK, kind="late_commit", seconds=0.5)
    assert await carry_out(hook(sandbox).send(EVENT), 0.2) == Lost(code="no_answer_in_time")
    assert taken(sandbox) == []
    async with asyncio.timeout(60):
        while not taken(sandbox):
            await carry_out(endpoint(f"{sandbox.url}/elsewhere").send(EVENT))
    assert len(taken(sandbox)) == 1


@pytest.mark.parametrize(
    ("fault", "answer"),
    [
        (
            {"kind": "status_before", "status": 410, "body": HTML},
            Refused(failure=FailureClass.PERMANENT, code="receiver_gone"),
        ),
        (
            {"kind": "status_before", "status": 429, "headers": {"Retry-After": "5"}},
            Refused(failure=FailureClass.TRANSIENT, code="rate_limited", retry_after_s=5.0),
        ),
    ],
)
async def test_documented_error_response_is_classified_as_a_refusal(
    sandbox: Sandbox, fault: dict[str, Any], answer: WriteOutcome
) -> None:
    arm(sandbox, HOOK, **fault)
    assert await carry_out(hook(sandbox).send(EVENT)) == answer
    assert taken(sandbox) == []


@pytest.mark.parametrize("body", [b"", b"ok", b'{"received":true}'])
async def test_success_status_is_an_acknowledgement_regardless_of_the_body(body: bytes) -> None:
    async with serving(answering(reply(202, body))) as server:
        assert await carry_out(endpoint(server.url).send(EVENT)) == LANDED


async def test_unreachable_receiver_is_reported_as_not_sent() -> None:
    assert await carry_out(endpoint(f"http://127.0.0.1:{free_port()}/").send(EVENT)) == Unsent(code="connect_failed")


@pytest.mark.behaviour("threat.21")
@pytest.mark.behaviour("webhook.private-addresses")
async def test_nothing_is_sent_to_a_host_with_a_private_address(tmp_path: Path) -> None:
    """127.0.0.2 is this machine under a name that the configuration does not call so."""
    tls, trusted = self_signed(tmp_path)
    async with serving(answering(reply(200)), tls) as server:
        url = f"https://127.0.0.2:{server.port}/hook"
        listener = await asyncio.start_server(server.accept, "127.0.0.2", server.port)
        answer = await carry_out(endpoint(url, ca_file=trusted).send(EVENT))
        assert answer == Refused(failure=FailureClass.PERMANENT, code="private_address")
        assert server.requests == []
        told = await carry_out(endpoint(f"https://localhost:{server.port}/hook", ca_file=trusted).send(EVENT))
        assert told == LANDED
        listener.close()


async def test_a_private_receiver_is_reached_when_the_configuration_says_so() -> None:
    async with serving(answering(reply(200))) as server:
        told = endpoint(server.url, private=True)
        assert await carry_out(told.send(EVENT)) == LANDED


@pytest.mark.behaviour("threat.21")
@pytest.mark.parametrize(
    ("address", "public"),
    [
        ("93.184.216.34", True),
        ("2606:2800:220:1:248:1893:25c8:1946", True),
        ("127.0.0.1", False),
        ("127.1.2.3", False),
        ("10.0.0.1", False),
        ("172.16.0.1", False),
        ("192.168.1.1", False),
        ("169.254.169.254", False),
        ("100.64.0.1", False),
        ("0.0.0.0", False),
        ("224.0.0.1", False),
        ("255.255.255.255", False),
        ("::1", False),
        ("::", False),
        ("fe80::1%eth0", False),
        ("fd00::1", False),
        ("ff02::1", False),
        ("::ffff:10.0.0.1", False),
        ("::ffff:93.184.216.34", True),
        ("64:ff9b::a00:1", False),
        ("64:ff9b::5db8:d822", True),
        ("2002:a00:1::1", False),
        ("::127.0.0.1", False),
        ("::ffff:0:10.0.0.1", False),
        ("64:ff9b:1::a00:1", False),
        ("fec0::1", False),
        ("5f00::1", False),
        ("192.0.0.8", False),
        ("192.88.99.1", False),
    ],
)
def test_ip_addresses_are_classified_as_public_or_private(address: str, public: bool) -> None:
    assert is_public(address) is public


@pytest.mark.parametrize(
    ("url", "why"),
    [
        ("http://hook.example/", "https"),
        ("http://127.1/", "https"),
        ("ftp://hook.example/", "http"),
        ("https://user:word@hook.example/", "without credentials"),
        ("https://hook.example/#part", "fragment"),
        ("hook.example", "http"),
        ("", "http"),
    ],
)
def test_unsafe_endpoint_url_is_rejected(url: str, why: str) -> None:
    with pytest.raises(ValueError, match=why):
        endpoint(url)


@pytest.mark.parametrize(
    "secret", ["", "whsec_", "whsec_c2hvcnQ=", "c2FuZGJveC13ZWJob29rLXNlY3JldC0wMDAx", "whsec_!!!"]
)
def test_malformed_secret_is_rejected_without_revealing_it(secret: str) -> None:
    with pytest.raises(ValueError, match="must be whsec_") as caught:
        endpoint("https://hook.example/", secret)
    assert not secret.removeprefix("whsec_") or secret not in str(caught.value)


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ({"event_id": "msg.1"}, "malformed_event"),
        ({"event_id": "msg\r\nX: y"}, "malformed_event"),
        ({"event_id": ""}, "malformed_event"),
        ({"data": {"title": "x" * 70_000}}, "event_too_large"),
    ],
)
def test_invalid_event_is_rejected_before_sending(fields: dict[str, Any], code: str) -> None:
    with pytest.raises(Unprepared, match=code):
        endpoint("https://hook.example/").send(replace(EVENT, **fields))


def test_event_encoding_is_deterministic() -> None:
    assert encode_event(EVENT) == encode_event(replace(EVENT)) != encode_event(replace(EVENT, data={}))
