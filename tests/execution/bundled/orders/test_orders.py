"""Orders against an HTTP shop, judged by the shop's own data."""

import pytest
from pydantic import ValidationError

from adapters.shop import MAX_RUN_S, HttpShop
from remit import orders
from remit.orders.memory import COLLECTIONS, MemoryShop
from remit.testing import Harness
from server.intents.orders import HttpSettings
from server.jobs.alerts.digest import claim_due_alerts
from server.simulation.sandbox.faults import ArmedFault, FaultKind
from server.simulation.sandbox.injection import FakeServer
from server.simulation.sandbox.shop import shop_service
from tests.faults.soak.orders import place_many, storefront
from tests.support.intents.built_in import MUGS, ORDER


@pytest.fixture
def shop():
    return MemoryShop({"mug": 3})


@pytest.fixture
async def server(shop):
    async with FakeServer(shop_service(shop)) as running:
        yield running


@pytest.fixture
async def harness(server):
    intent = orders.build(lambda _: HttpShop(server.url), max_run_s=MAX_RUN_S, lag_s=0)
    async with Harness(intent, orders.Settings()) as running:
        yield running


def changes(shop):
    return [f"{verb} {collection}" for verb, collection, _ in shop.log]


async def test_each_record_is_created_once_when_every_response_is_lost(shop, server, harness):
    server.faults.arm(ArmedFault(match="PUT /", kind=FaultKind.DROP_AFTER, left=0))
    outcome = await harness.run(**ORDER)
    assert (outcome.state, outcome.verified, shop.stock) == ("SUCCESS", True, {"mug": 1})
    assert changes(shop) == [f"create {name}" for name in COLLECTIONS]
    assert await harness.audit() == []


async def test_a_declined_payment_corrects_the_notice_and_restocks_once(shop, server, harness):
    shop.refuse["captures"] = "card_declined"
    server.faults.arm(ArmedFault(match="POST /", kind=FaultKind.REPLAY, left=0))
    harness.crash_after("undo_deduct_stock")
    harness.lose_response("undo_notify")
    outcome = await harness.run(**ORDER)
    assert (outcome.state, outcome.error, shop.stock) == ("COMPENSATED", "card_declined", {"mug": 3})
    cancelled = ["pickups", "shipments", "reservations", "deductions", "orders"]
    assert changes(shop)[6:] == ["create notices", *(f"cancel {name}" for name in cancelled)]
    (key, _), (_, correction) = shop.records["notices"].items()
    assert (correction["kind"], correction["notice_key"]) == ("correction", key)
    assert await harness.audit() == []


async def test_insufficient_stock_deducts_nothing_and_the_order_can_be_revised(shop, harness):
    outcome = await harness.run(**ORDER | {"items": [MUGS, {"sku": "tea", "quantity": 1}]})
    assert (outcome.error, changes(shop)) == ("out_of_stock", ["create orders", "cancel orders"])
    assert (await harness.run(**ORDER | {"ship_to": None}, revision=2)).state == "SUCCESS"
    assert (shop.stock, shop.records["shipments"]) == ({"mug": 1}, {})


@pytest.mark.parametrize(("status", "body"), [(404, "<h1>Not found</h1>"), (200, "{}"), (401, "")])
async def test_an_undocumented_lookup_response_does_not_mean_absent(shop, server, harness, status, body):
    server.faults.arm(ArmedFault(match="GET /", kind=FaultKind.STATUS_BEFORE, status=status, body=body, left=0))
    assert (await harness.run(**ORDER)).state == "RUNNING"
    assert shop.log == []


@pytest.mark.parametrize("items", [[], [MUGS, MUGS], [MUGS | {"quantity": -1}], [MUGS | {"quantity": True}]])
def test_invalid_items_are_refused(items):
    with pytest.raises(ValidationError, match="items"):
        orders.Order(**ORDER | {"items": items})


def test_a_remote_shop_needs_https():
    with pytest.raises(ValidationError, match="https"):
        HttpSettings(url="http://shop.example")


@pytest.mark.slow
async def test_an_operator_handles_failed_shipping_and_then_a_failed_compensation(tmp_path, shop):
    shop.refuse |= {"pickups": "no_carrier", "cancel deductions": "stocktaking"}
    async with storefront(tmp_path, shop, "ask") as front:

        async def rule(view, verdict):
            key = ("--operator-key", str(tmp_path / "operators/olivia.pem"))
            done = await front.desk.asks("review", "rule", view.reviews[0].review_id, verdict, "--reason", "ok", *key)
            assert "error" not in done.document
            return await front.settled(view.command_id)

        view = await front.place(ORDER)
        status = await front.call("query_command_status", command_id=view.command_id)
        assert (status["state"], status["next_action"]) == ("NEEDS_REVIEW", "tell_user")
        assert [(each["name"], each["state"]) for each in status["nested_sagas"]] == [("shipping", "NEEDS_REVIEW")]
        assert "no_carrier" in status["say_to_user"]

        view = await rule(view, "abandon")
        alerts = await claim_due_alerts(front.at, front.at.clock.now_ms() + 60_000)
        assert any("COMPENSATION_FAILED" in line for alert in alerts for line in alert.lines)
        case = (await front.desk.asks("review", "show", view.reviews[0].review_id, as_json=False)).stdout
        assert all(fact in case for fact in ("o-1", "mug", "stocktaking", "deduction-1", "reservation-1"))
        assert shop.stock == {"mug": 1}

        shop.refuse.clear()
        view = await rule(view, "continue")
    assert (view.state, view.nested_sagas[0].state, shop.stock) == ("COMPENSATED", "COMPENSATED", {"mug": 3})


@pytest.mark.slow
async def test_concurrent_orders_with_failing_notices_and_scarce_stock_end_consistent(tmp_path):
    wrong, endings, _ = await place_many(tmp_path, 30)
    assert wrong == []
    assert {"placed", "out_of_stock"} <= set(endings)
