"""The example receiver keeps each request's events once and in order, whatever the network does to them."""

import json
from contextlib import ExitStack
from datetime import UTC, datetime

import httpx
from standardwebhooks import Webhook

from tests.support.ports import free_port
from tests.system.pipelines.shop import Bot, rows

SECRET = "whsec_" + "A" * 32


def post(port, request_id, command_id, outcome, occurred_at_ms):
    data = dict.fromkeys(("comment", "url", "undoes"))
    data |= {"request_id": request_id, "command_id": command_id, "outcome": outcome, "occurred_at_ms": occurred_at_ms}
    body = json.dumps({"data": data})
    event_id = f"evt_{command_id}_{outcome}"
    now = datetime.now(UTC)
    headers = {
        "webhook-id": event_id,
        "webhook-timestamp": str(int(now.timestamp())),
        "webhook-signature": Webhook(SECRET).sign(event_id, now, body),
    }
    httpx.post(
        f"http://127.0.0.1:{port}", content=body, headers=headers, trust_env=False, timeout=60
    ).raise_for_status()


def test_duplicates_and_overtaken_events_are_accepted_and_dropped(tmp_path):
    port = free_port()
    with ExitStack() as cleanup:
        bot = Bot(tmp_path / "bot", {"PORT": str(port), "REMIT_WEBHOOK_SECRET": SECRET}, cleanup)
        bot.start_receiver()
        post(port, "T-1", "b", "succeeded", 30)
        post(port, "T-1", "b", "succeeded", 30)
        post(port, "T-1", "a", "changes_requested", 20)
        post(port, "T-2", "c", "rejected", 10)
        post(port, None, "d", "failed", 9)
        post(port, None, "d", "needs_approval", 8)
        post(port, None, "e", "needs_approval", 7)
    stored = rows(bot.folder / "outcomes.db", "SELECT command_id, outcome FROM outcomes ORDER BY rowid")
    assert stored == [("b", "succeeded"), ("c", "rejected"), ("d", "failed"), ("e", "needs_approval")]
