"""The bundled `propose_order`. docs/reference/bundled-intents.md has the contract for a shop."""

from execution.bundled.orders import Item, Order, Record, Settings, Shop, build

__all__ = ["Item", "Order", "Record", "Settings", "Shop", "build"]
