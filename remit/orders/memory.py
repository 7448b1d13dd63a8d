"""An in-memory `remit.orders.Shop` for tests."""

from execution.bundled.orders.memory import CANCELLABLE, COLLECTIONS, MemoryShop

__all__ = ["CANCELLABLE", "COLLECTIONS", "MemoryShop"]
