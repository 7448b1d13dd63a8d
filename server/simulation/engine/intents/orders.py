"""Orders that compete for scarce stock in a shop whose payments, carrier and notifications fail."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from random import Random
from typing import Any, Final

from execution.bundled import orders
from execution.bundled.orders.memory import COLLECTIONS, MemoryShop
from execution.intents.model import Rejected, Unavailable
from server.simulation.engine.intents.world import FinishedProposal, IntentWorld

NOTICE_FAILURE_RATE: Final = 0.3
REFUSAL_RATES: Final = {"reservations": 0.05, "shipments": 0.05, "pickups": 0.2, "captures": 0.15}
_SHIPPING: Final = ("shipments", "pickups")


class UnreliableShop(MemoryShop):
    """A failing notice is rejected, deferred, or sent with an error response. `notices` counts requests by result."""

    def __init__(self, stock: Mapping[str, int], rng: Random, cancel_refusal_rate: float = 0.0) -> None:
        super().__init__(stock)
        self.initial_stock = dict(stock)
        self.notices = Counter[str]()
        self._rng, self._cancel_refusal_rate = rng, cancel_refusal_rate

    async def create(self, collection: str, key: str, fields: orders.Record) -> orders.Record:
        if key in self.records[collection]:
            return await super().create(collection, key, fields)
        result = "rejected" if self._rng.random() < REFUSAL_RATES.get(collection, 0.0) else "ok"
        if collection == "notices":
            failures = ("busy", "lost", "rejected") if fields["kind"] == "accepted" else ("busy", "lost")
            result = self._rng.choice(failures) if self._rng.random() < NOTICE_FAILURE_RATE else "ok"
            self.notices[result] += 1
        if result == "rejected":
            raise Rejected(f"{collection}_refused")
        if result == "busy":
            raise Unavailable
        record = await super().create(collection, key, fields)
        if result == "lost":
            raise ConnectionResetError
        return record

    async def cancel(self, collection: str, key: str) -> orders.Record:
        if self._rng.random() < self._cancel_refusal_rate:
            raise Rejected("locked")
        return await super().cancel(collection, key)


class OrderWorld(IntentWorld):
    """The bundled order intent, with a random shipping policy."""

    name = "orders"

    def __init__(self, rng: Random) -> None:
        self.shop = UnreliableShop({"mug": rng.randint(2, 5), "tea": 3}, rng, cancel_refusal_rate=0.05)
        self.intent = orders.build(lambda _: self.shop, max_run_s=rng.choice((30, 30, None)), lag_s=0)
        self.policy = rng.choice(("fail", "continue", "ask"))
        self.settings = orders.Settings.model_validate({"shipping_failure": self.policy})
        self.proposals = [random_order(number, rng) for number in range(rng.randint(2, 3))]

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        return inconsistencies(self.shop, [(each.arguments, each.state) for each in endings], self.policy)


def random_order(number: int, rng: Random) -> dict[str, Any]:
    """Return the arguments of an order for mugs, tea or both."""
    items = [{"sku": sku, "quantity": rng.randint(1, 2)} for sku in rng.sample(("mug", "tea"), rng.randint(1, 2))]
    order = {"order_id": f"o-{number}", "customer": f"c-{number}", "items": items, "currency": "EUR"}
    return {**order, "total_cents": rng.randint(1, 9_999), "ship_to": "1 Main St" if rng.random() < 0.8 else None}


def inconsistencies(shop: UnreliableShop, ended: Sequence[tuple[orders.Record, str]], policy: str) -> Iterator[str]:
    """Compare the shop's records and stock with each order's arguments and final state."""
    active = defaultdict[tuple[str, str], list[orders.Record]](list)
    for collection, records in shop.records.items():
        for record in records.values():
            active[record["order_id"], collection] += [record] if record["state"] == "active" else []
    stock = Counter(shop.initial_stock)
    for order, state in ended:
        own = {collection: active[order["order_id"], collection] for collection in COLLECTIONS}
        if not (_is_order_fully_placed(order, own, policy) if state == "SUCCESS" else _is_rolled_back(own)):
            yield f"{order['order_id']} is {state}, but has {[r['id'] for records in own.values() for r in records]}"
        stock.subtract({item["sku"]: item["quantity"] for item in order["items"] if state == "SUCCESS"})
    if dict(stock) != shop.stock or min(stock.values()) < 0:
        yield f"the stock is {shop.stock}, but the placed orders leave {dict(stock)}"


def _is_order_fully_placed(order: orders.Record, own: Mapping[str, list[orders.Record]], policy: str) -> bool:
    shipped = bool(order["ship_to"]) and (policy == "fail" or bool(own["pickups"]))
    if any(len(records) != (shipped if name in _SHIPPING else 1) for name, records in own.items()):
        return False
    shipping = "booked" if shipped else "failed" if order["ship_to"] else "none"
    return bool(own["captures"][0]["total_cents"] == order["total_cents"] and own["notices"][0]["shipping"] == shipping)


def _is_rolled_back(own: Mapping[str, list[orders.Record]]) -> bool:
    corrected = [notice["kind"] for notice in own["notices"]] in ([], ["accepted", "correction"])
    return corrected and not any(records for name, records in own.items() if name != "notices")
