"""Every sender of webhooks learns what Retry-After asks for, and alerts wait for it."""

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest

from adapters.http.responses import Reply
from adapters.http.unjournaled import send_unjournaled
from adapters.notify.webhook import WebhookEndpoint, _requested_wait_s
from execution.core.quiescence import Bounds
from execution.engine.scheduling.throttle import Throttle
from execution.ports import Ports
from execution.ports.alerts import Alert
from server.configuration.loader import Config, parse_settings
from server.jobs.alerts.delivery import AlertSender
from server.machine import SystemClock, UlidGenerator
from tests.support.outcome_events import TEST_EVENT
from tests.support.outcome_events import receiver as receiver

NOW_S = 1_796_054_400
"""Mon, 30 Nov 2026 16:00:00 GMT"""
SECRET = "whsec_" + "A" * 32
SETTINGS = """
[installation]
id = "inst_1"
[gateway]
issuer = "https://issuer.example"
audience = "https://gateway.example"
tenant = "acme"
"""


@pytest.mark.parametrize("date", [None, "Mon, 30 Nov 2026 16:00:00 GMT", "today"])
@pytest.mark.parametrize(
    ("value", "wait_s"),
    [
        ("120", 120),
        ("1.5", 1.5),
        ("Mon, 30 Nov 2026 16:02:00 GMT", 120),
        ("Monday, 30-Nov-26 16:02:00 GMT", 120),
        ("Mon Nov 30 16:02:00 2026", 120),
        ("86400", 3_600),
        ("9" * 5_000, 3_600),
        ("Fri, 31 Dec 9999 23:59:59 GMT", 3_600),
        ("Mon, 30 Nov 2026 15:00:00 GMT", None),
        *((each, None) for each in ("", "0", "-5", "NaN", "inf", "soon", "²", "Mon, 99 Nov 99999 16:01:30 GMT")),
    ],
    ids=lambda value: str(value)[:30],
)
def test_the_wait_is_bounded_and_nonsense_is_ignored(value, wait_s, date):
    headers = {"retry-after": value}
    if date:
        headers["date"] = date
    assert _requested_wait_s(Reply(status=503, body=b"", headers=headers), NOW_S) == wait_s


def test_a_date_is_measured_against_the_receivers_own_clock():
    headers = {"retry-after": "Mon, 30 Nov 2026 10:02:00 GMT", "date": "Mon, 30 Nov 2026 10:00:00 GMT"}
    assert _requested_wait_s(Reply(status=429, body=b"", headers=headers), NOW_S) == 120


@pytest.fixture
async def endpoint(receiver, patient_connections):
    endpoint = WebhookEndpoint(receiver.url, SECRET, Bounds(), lambda: NOW_S)
    yield endpoint
    await endpoint.aclose()


@pytest.mark.parametrize("status", [429, 503])
async def test_an_announcement_pauses_its_receiver_for_other_commands(receiver, endpoint, status):
    receiver.status = status
    receiver.retry_after = "120"
    throttle = Throttle(SimpleNamespace(now_ms=lambda: 0, awake_s=lambda: 0.0, boot_s=lambda: 0.0))
    throttle.record_result("webhook", await send_unjournaled(endpoint.send(TEST_EVENT)))
    assert throttle.take_new_pauses()["webhook"].until_ms == 120_000


async def test_alerts_wait_for_the_pause_and_are_then_all_sent(receiver, endpoint, monkeypatch):
    monkeypatch.setattr("server.jobs.alerts.delivery.RETRY_DELAYS_S", (0,) * 3)
    config = Config(
        home=Path("home"), settings=parse_settings(SETTINGS, Path("remit.toml")), log_level="info", token_file=None
    )
    ports = Ports(artifacts=None, webhooks={"ops": endpoint})
    alerts = AlertSender(ports=ports, ids=UlidGenerator(SystemClock()), config=config, names=("ops",))
    receiver.status = 503
    receiver.retry_after = "600"
    for summary in ("first", "second"):
        await alerts.alert(Alert(kind="questions.open", summary=summary))
    assert len(receiver.posts) == 1

    receiver.status = 200
    loop = asyncio.get_running_loop()
    pause_end_s = alerts.paused_until_s["ops"] = loop.time() + 0.2
    retrying = asyncio.create_task(alerts.retry_unsent())
    await asyncio.wait_for(alerts.unsent.join(), 120)
    retrying.cancel()
    await asyncio.wait({retrying})
    assert loop.time() >= pause_end_s
    assert sorted(each.data["summary"] for each in receiver.posts[1:]) == ["first", "second"]
