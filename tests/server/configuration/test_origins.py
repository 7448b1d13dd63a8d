"""A listener accepts requests from its own origin, and from no other unless that is listed."""

import pytest
from starlette.requests import Request

from server.configuration.listeners import HttpSection, TokenEndpointSection
from server.endpoints.http_guard import HttpRefused, RequestGuard, allowed_hosts_and_origins


@pytest.mark.parametrize("listener", [HttpSection, TokenEndpointSection])
@pytest.mark.parametrize(
    ("host", "public_url", "origin"),
    [
        ("remit.test", "https://remit.test/mcp", "https://remit.test"),
        ("backend:8765", "https://Remit.test:443/mcp", "https://remit.test"),
        ("remit.test:8443", None, "https://remit.test:8443"),
        ("localhost:8765", None, "http://localhost:8765"),
    ],
)
async def test_only_the_own_origin_passes(listener, host, public_url, origin):
    guard = RequestGuard(allowed_hosts_and_origins(listener(host="::", allowed_hosts=(host,), public_url=public_url)))

    def request_from(sender):
        return Request({"type": "http", "headers": [(b"host", host.encode()), (b"origin", sender.encode())]})

    await guard(request_from(origin))
    for other in ("https://other.test", "https://remit.test.other.test", "http://remit.test", "null"):
        with pytest.raises(HttpRefused, match="origin_not_allowed"):
            await guard(request_from(other))
