"""An in-memory shop: the reference implementation of the contract, for demos, tests and the simulation."""

from collections.abc import Mapping
from typing import Any, Final

from execution.bundled.orders import Record
from execution.intents.model import Rejected

CANCELLABLE: Final = ("orders", "deductions", "reservations", "shipments", "pickups")
COLLECTIONS: Final = (*CANCELLABLE, "notices", "captures")


class MemoryShop:
    """A `Shop`. Its methods never suspend, which makes each one atomic on an event loop.

    Attributes:
        stock: The quantity left of each SKU.
        records: By collection and key.
        log: Each change as (verb, collection, order ID).
        refuse: Error codes to respond with, by "COLLECTION" or "cancel COLLECTION".
    """

    def __init__(self, stock: Mapping[str, int]) -> None:
        self.stock = dict(stock)
        self.records: dict[str, dict[str, dict[str, Any]]] = {name: {} for name in COLLECTIONS}
        self.log: list[tuple[str, str, str]] = []
        self.refuse: dict[str, str] = {}

    async def create(self, collection: str, key: str, fields: Record) -> Record:
        records = self.records[collection]
        if key in records:
            return dict(records[key])
        if code := self.refuse.get(collection) or self._rejection_reason(collection, fields):
            raise Rejected(code)
        for item in fields["items"] if collection == "deductions" else ():
            self.stock[item["sku"]] -= item["quantity"]
        records[key] = {**fields, "id": f"{collection[:-1]}-{len(records) + 1}", "state": "active"}
        self.log.append(("create", collection, fields["order_id"]))
        return dict(records[key])

    async def find(self, collection: str, key: str) -> Record | None:
        record = self.records[collection].get(key)
        return None if record is None else dict(record)

    async def cancel(self, collection: str, key: str) -> Record:
        record = self.records[collection].get(key)
        if record is None or collection not in CANCELLABLE:
            raise Rejected("not_cancellable")
        if record["state"] == "active":
            if code := self.refuse.get(f"cancel {collection}"):
                raise Rejected(code)
            for item in record["items"] if collection == "deductions" else ():
                self.stock[item["sku"]] += item["quantity"]
            record["state"] = "cancelled"
            self.log.append(("cancel", collection, record["order_id"]))
        return dict(record)

    def _rejection_reason(self, collection: str, fields: Record) -> str | None:
        if collection == "deductions" and any(self.stock.get(i["sku"], 0) < i["quantity"] for i in fields["items"]):
            return "out_of_stock"
        if collection == "captures":
            reservation = self.records["reservations"].get(fields["reservation_key"], {})
            return None if reservation.get("state") == "active" else "reservation_released"
        return None
