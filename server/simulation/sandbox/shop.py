"""Serves a `MemoryShop` over the contract in docs/reference/bundled-intents.md: `FakeServer(shop_service(shop))`."""

from adapters.http.responses import parse_object
from execution.bundled.orders.memory import MemoryShop
from execution.core.events import canonical
from execution.intents.model import Rejected, Unavailable
from server.simulation.sandbox.injection import Service
from server.simulation.sandbox.rest import RequestFaults
from server.simulation.sandbox.wire import Request, Response


def shop_service(shop: MemoryShop) -> Service:
    """Return the request handler. It has no authentication."""

    async def handle_request(request: Request, at: RequestFaults) -> Response:
        try:
            status, body = await _route_shop_request(shop, request)
        except Rejected as error:
            status, body = 422, {"error": error.code}
        except Unavailable:
            status, body = 429, {"error": "busy"}
        except ConnectionError:
            status, body = 502, {"error": "upstream_failed"}
        headers = {"Content-Type": "application/json"} | ({"Retry-After": "1"} if status == 429 else {})
        return Response(status=status, body=canonical(body).encode(), headers=headers)

    return handle_request


async def _route_shop_request(shop: MemoryShop, request: Request) -> tuple[int, object]:
    match request.method, request.path.split("/")[1:]:
        case "PUT", [collection, key] if collection in shop.records:
            return 200, await shop.create(collection, key, parse_object(request.body))
        case "POST", [collection, key, "cancel"] if collection in shop.records:
            return 200, await shop.cancel(collection, key)
        case "GET", [collection, key] if collection in shop.records:
            record = await shop.find(collection, key)
            return (404, {"error": "not_found"}) if record is None else (200, record)
        case _:
            return 404, {"error": "unknown_route"}
