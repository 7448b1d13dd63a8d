"""What each role behind the router receives, and what the gateway can make a browser do."""

import asyncio
import json
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import httpx
import pytest
from starlette.requests import Request
from starlette.responses import HTMLResponse

from server.configuration.loader import parse_settings
from server.endpoints import http_server
from server.endpoints import router as _router
from server.endpoints.http_server import bind, serve
from tests.support.ports import free_port

SETTINGS = """
installation.id = "inst_01ARZ3NDEKTSV4RRFFQ69G5FAV"
gateway = {{ issuer = "https://old.example", audience = "https://old.example", tenant = "local" }}
team.url = "https://remit.example.org:443"
http.port = {gateway}
token_endpoint.port = {issuer}
console.port = {console}
"""


@asynccontextmanager
async def serving(app):
    stop = asyncio.Event()
    with bind("127.0.0.1", 0) as listener:
        task = asyncio.create_task(serve(app, listener, stop))
        try:
            yield listener.getsockname()[1]
        finally:
            stop.set()
            await task


def echo(role):
    async def app(scope, receive, send):
        request = Request(scope, receive)
        seen = {"role": role, "query": request.url.query, "bytes": len(await request.body()), **request.headers}
        seen["path"] = request.url.path
        headers = {"Set-Cookie": "a=b", "Location": "/elsewhere", "Content-Security-Policy": "script-src *"}
        await HTMLResponse(json.dumps(seen), headers=headers)(scope, receive, send)

    return app


@asynccontextmanager
async def routed(**ports):
    async with AsyncExitStack() as stack:
        for role in {"gateway", "issuer", "console"} - ports.keys():
            ports[role] = await stack.enter_async_context(serving(echo(role)))
        router = _router.Router(parse_settings(SETTINGS.format(**ports), Path("remit.toml")))
        port = await stack.enter_async_context(serving(router))
        async with httpx.AsyncClient(base_url=f"http://127.0.0.1:{port}", trust_env=False, timeout=60) as http:
            yield http


async def test_each_response_has_the_date_of_its_own_request(monkeypatch):
    async with routed() as http:
        for date in ("Mon, 01 Jan 2024 00:00:00 GMT", "Tue, 02 Jan 2024 00:00:00 GMT"):
            monkeypatch.setattr(http_server, "formatdate", lambda date=date, **_: date)
            assert (await http.get("/mcp")).headers.get_list("date") == [date]


async def test_each_path_has_one_role_and_only_the_console_gets_cookies():
    paths = {
        "gateway": ["/mcp", "/mcp/", "/%6dcp", "/readyz", "/.well-known/oauth-protected-resource/mcp"],
        "issuer": ["/token", "/revoke", "/register", "/authorize", "/.well-known/oauth-authorization-server"],
        "console": ["/", "/login", "/mcp/%2e%2e/token", "/mcpx", "/metrics"],
    }
    async with routed() as http:
        for role, own in paths.items():
            for path in own:
                seen = (await http.post(f"{path}?a=%26", headers={"Cookie": "session=1", "Host": "remit:80"})).json()
                assert (seen["role"], seen["host"], seen["query"]) == (role, "remit.example.org", "a=%26"), path
                assert ("cookie" in seen) == (role == "console"), path
        assert (await http.post("/mcp/")).json()["path"] == "/mcp"
        assert (await http.get("/.well-known/openid-configuration")).status_code == 404


async def test_the_gateway_cannot_serve_a_page_or_set_a_cookie_at_the_consoles_origin():
    async with routed() as http:
        gateway, console = (await http.get("/mcp")).headers, (await http.get("/")).headers
    assert (gateway["content-type"], gateway["x-content-type-options"]) == ("application/json", "nosniff")
    assert gateway["content-security-policy"] == "default-src 'none'; sandbox"
    assert {"set-cookie", "location"} <= console.keys() - gateway.keys()


async def test_chunked_bodies_and_head_requests_pass():
    async def chunks():
        for _ in range(30):
            yield b"x" * 100_000

    async with routed() as http:
        assert (await http.post("/mcp", content=chunks())).json()["bytes"] == 3_000_000
        assert (await http.head("/")).status_code == 200


async def test_idle_connections_outlast_a_load_balancers_and_make_room_for_new_ones(monkeypatch):
    assert http_server.KEEP_ALIVE_S > 600
    monkeypatch.setattr(http_server, "CONNECTIONS_MAX", 6)
    monkeypatch.setattr(http_server, "SPARE_CONNECTIONS", 2)
    async with serving(echo("console")) as port, AsyncExitStack() as stack:
        readers = []
        for _ in range(12):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            stack.callback(writer.close)
            writer.write(b"HEAD / HTTP/1.1\r\nHost: remit\r\n\r\n")
            assert (await reader.readuntil(b"\r\n\r\n")).startswith(b"HTTP/1.1 200")
            readers.append(reader)
        assert await readers[0].read() == b""
        assert not readers[-2].at_eof()


async def test_a_stopped_role_is_unavailable_and_the_others_work():
    async with routed(gateway=free_port()) as http:
        assert [(await http.get(path)).status_code for path in ("/readyz", "/")] == [503, 200]


async def test_a_lost_response_is_neither_repeated_nor_reported_as_a_refusal():
    received = []

    async def hang_up(reader, writer):
        received.append(await reader.readuntil(b"{}"))
        writer.close()

    server = await asyncio.start_server(hang_up, "127.0.0.1", 0)
    async with server, routed(gateway=server.sockets[0].getsockname()[1]) as http:
        response = await http.post("/mcp", json={})
    assert (response.status_code, len(received)) == (502, 1)
    with pytest.raises(json.JSONDecodeError):
        response.json()


async def test_waiting_agents_leave_room_for_the_console(monkeypatch):
    arrived, release = asyncio.Event(), asyncio.Event()

    async def slow_gateway(scope, receive, send):
        arrived.set()
        await release.wait()
        await echo("gateway")(scope, receive, send)

    monkeypatch.setattr(_router, "ROLE_REQUESTS_MAX", 1)
    async with serving(slow_gateway) as port, routed(gateway=port) as http:
        waiting = asyncio.create_task(http.post("/mcp"))
        await arrived.wait()
        assert [(await http.post(path)).status_code for path in ("/mcp", "/")] == [503, 200]
        release.set()
        assert (await waiting).status_code == 200
