"""The services, proposals and expected effects of `remit demo provisioning` and `remit demo order`."""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from execution.bundled.orders.memory import MemoryShop
from server.simulation.sandbox.injection import FakeServer
from server.simulation.sandbox.provisioning import FakeProvisioningServices
from server.simulation.sandbox.shop import shop_service
from server.simulation.worlds.declared_provisioning import DECLARATION


@dataclass(frozen=True, kw_only=True)
class DemoCase:
    """An intent with its running services.

    Attributes:
        settings: The intent's section in remit.toml.
        proposals: Arguments by description. The first succeeds and the second is compensated.
        kill_at: The server and request during which the worker is killed.
        lose: The server and request, sent by the next worker, whose response is lost.
        count: Reads each effect's count from the services' data, and pairs it with the expected count.
    """

    intent: str
    settings: Mapping[str, str]
    proposals: Mapping[str, dict[str, Any]]
    kill_at: tuple[FakeServer, str]
    lose: tuple[FakeServer, str]
    count: Callable[[], Mapping[str, tuple[int, int]]]


@asynccontextmanager
async def provisioning_case(home: Path) -> AsyncIterator[DemoCase]:
    """Start the four services, and copy the declared intent and their tokens into the home."""
    services = FakeProvisioningServices(asyncio.get_running_loop().time)
    services.crm.apply("app-1")
    services.crm.apply("app-2", product="dial-up")
    servers, settings = {}, {"file": f"intents/{DECLARATION.name}"}
    _write_text(home / settings["file"], DECLARATION.read_text(encoding="utf-8"))
    async with AsyncExitStack() as stack:
        for name, service in services.by_name.items():
            servers[name] = await stack.enter_async_context(FakeServer(service.answer))
            _write_text(home / "secrets" / name, service.token)
            settings |= {f"{name}_url": servers[name].url, f"{name}_token_file": f"secrets/{name}"}
        yield DemoCase(
            intent="activation",
            settings=settings,
            proposals={
                "app-1 (fibre)": {"application_id": "app-1", "application_version": 1},
                "app-2 (a discontinued product)": {"application_id": "app-2", "application_version": 1},
            },
            kill_at=(servers["entitlements"], "POST /entitlements"),
            lose=(servers["erp"], "POST /records/"),
            count=lambda: {
                "erp_records_active": (len(services.erp.find(status="active")), 1),
                "erp_records_cancelled": (len(services.erp.find(status="cancelled")), 1),
                "entitlements_granted": (len(services.entitlements.rows), 1),
                "notices_sent": (len(services.notices.rows), 1),
            },
        )


@asynccontextmanager
async def order_case(home: Path) -> AsyncIterator[DemoCase]:
    """Start a shop that has five mugs and declines the payment for the second order."""
    shop = _DecliningShop({"mug": 5})
    mugs = {"items": [{"sku": "mug", "quantity": 2}], "total_cents": 2400, "currency": "EUR", "ship_to": "1 Main St"}

    def count_matching_records(collection: str, **fields: str) -> int:
        return sum(fields.items() <= record.items() for record in shop.records[collection].values())

    async with FakeServer(shop_service(shop)) as server:
        yield DemoCase(
            intent="order",
            settings={"url": server.url},
            proposals={
                "o-1 (2 of the 5 mugs)": {"order_id": "o-1", "customer": "ann@example.com", **mugs},
                "o-2 (2 mugs, with a bad card)": {"order_id": "o-2", "customer": "bob@example.com", **mugs},
            },
            kill_at=(server, "PUT /captures"),
            lose=(server, "POST /deductions/"),
            count=lambda: {
                "orders_active": (count_matching_records("orders", state="active"), 1),
                "orders_cancelled": (count_matching_records("orders", state="cancelled"), 1),
                "mugs_in_stock": (shop.stock["mug"], 3),
                "payments_captured": (count_matching_records("captures"), 1),
                "payments_released": (count_matching_records("reservations", state="cancelled"), 1),
                "shipments_active": (count_matching_records("shipments", state="active"), 1),
                "order_notices_sent": (count_matching_records("notices", kind="accepted"), 2),
                "corrections_sent": (count_matching_records("notices", kind="correction"), 1),
            },
        )


class _DecliningShop(MemoryShop):
    def _rejection_reason(self, collection: str, fields: Mapping[str, Any]) -> str | None:
        declined = (collection, fields["order_id"]) == ("captures", "o-2")
        return "card_declined" if declined else super()._rejection_reason(collection, fields)


def _write_text(path: Path, text: str) -> None:
    path.parent.mkdir(mode=0o700, exist_ok=True)
    path.touch(mode=0o600)
    path.write_text(text, encoding="utf-8")


CASES: Final = {"order": order_case, "provisioning": provisioning_case}
