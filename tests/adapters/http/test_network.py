"""Outbound proxies, private certificate authorities and forced compression, against servers on loopback."""

import asyncio
import base64
import gzip
import zlib

import pytest

from adapters.http.network import NetworkSettings, Proxy
from adapters.http.responses import NoReply, Reply
from execution.core.outcomes import Unsent
from tests.adapters.raw_server import answering, reply, self_signed, serving
from tests.support.transport.http_writes import LANDED, attempt, judge, system

BODY = b'{"id":1}'


def tunnel_to(origin):
    """A proxy that connects every CONNECT request to `origin`."""

    async def pipe(reader, writer):
        try:
            while data := await reader.read(65_536):
                writer.write(data)
        finally:
            writer.close()

    async def behave(server, reader, writer):
        await server.request(reader)
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", origin.port)
        writer.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
        await asyncio.gather(pipe(reader, far_writer), pipe(far_reader, writer))

    return behave


async def read(url, **settings):
    client = system(url, **settings)
    try:
        return await client.get("/things")
    finally:
        await client.aclose()


@pytest.mark.parametrize("secure_proxy", [False, True])
async def test_the_tunnel_opens_before_the_fence_and_each_login_goes_to_its_own_server(tmp_path, secure_proxy):
    tls, ca_file = self_signed(tmp_path)
    async with (
        serving(answering(reply(201, BODY)), tls) as origin,
        serving(tunnel_to(origin), tls if secure_proxy else None) as proxy,
    ):
        network = NetworkSettings(proxy=Proxy(url=proxy.url, login=("me", "p@ss")), no_proxy=(), ca_file=ca_file)
        write = system(origin.url, network=network).write("POST", "/things", b"{}", judge=judge)
        assert await write.connect() is None
        assert (len(proxy.requests), origin.requests) == (1, [])
        assert (await write.send(10), proxy.connects) == (LANDED, 1)
        assert await read(origin.url, network=network) == Reply(status=201, body=BODY)
        for outer, inner in zip(proxy.requests, origin.requests, strict=True):
            assert outer.startswith(b"CONNECT 127.0.0.1:%d " % origin.port)
            assert (base64.b64encode(b"me:p@ss") in outer, b"canary" in outer) == (True, False)
            assert (b"proxy-" in inner.lower(), b"canary" in inner) == (False, True)


@pytest.mark.parametrize(
    ("status", "code"), [(407, "proxy_login_refused"), (403, "proxy_refused"), (200, "certificate_invalid")]
)
async def test_a_failure_to_connect_through_the_proxy_is_unsent_and_named(tmp_path, status, code):
    async with (
        serving(answering(reply()), self_signed(tmp_path)[0]) as origin,
        serving(tunnel_to(origin) if status == 200 else answering(reply(status))) as proxy,
    ):
        network = NetworkSettings(proxy=Proxy.parse(proxy.url), no_proxy=())
        assert await attempt(origin.url, network=network) == Unsent(code=code)
        assert await read(origin.url, network=network) == NoReply(code=code, sent=False)
        assert origin.requests == []


async def test_a_plain_http_read_is_forwarded_by_the_proxy_without_a_tunnel():
    async with serving(answering()) as origin, serving(answering(reply(200, BODY))) as proxy:
        network = NetworkSettings(proxy=Proxy(url=proxy.url, login=("me", "p@ss")), no_proxy=())
        assert await read(origin.url, network=network, read_s=60) == Reply(status=200, body=BODY)
        assert proxy.requests[0].startswith(f"GET {origin.url}/things ".encode())
        assert (base64.b64encode(b"me:p@ss") in proxy.requests[0], origin.connects) == (True, 0)


async def test_a_proxy_does_not_make_a_private_address_reachable():
    async with serving(answering(reply())) as origin, serving(tunnel_to(origin)) as proxy:
        network = NetworkSettings(proxy=Proxy.parse(proxy.url), no_proxy=())
        assert (await attempt(origin.url, network=network, public_only=True)).code == "private_address"
        assert (proxy.connects, origin.connects) == (0, 0)


def test_no_proxy_covers_subdomains_and_address_ranges():
    network = NetworkSettings(proxy=Proxy.parse("http://proxy.test:3128"), no_proxy=(".Corp.test", "10.0.0.0/8"))
    hosts = ("corp.test", "blog.corp.test", "notcorp.test", "10.1.2.3", "192.0.2.1")
    assert [host for host in hosts if network.proxy_for(host)] == ["notcorp.test", "192.0.2.1"]


@pytest.mark.parametrize("url", ["proxy:3128", "socks5://p:1", "http://u:canary@p:x", "http://p/proxy.pac", "http://"])
def test_a_malformed_proxy_is_refused_without_repeating_it(url):
    with pytest.raises(ValueError, match="host:port") as raised:
        Proxy.parse(url)
    assert "canary" not in str(raised.value)


async def test_compressed_responses_are_decoded_up_to_the_size_limit():
    decoded = Reply(status=200, body=BODY)
    for encoding, body, expected in (
        ("gzip", gzip.compress(BODY), decoded),
        ("GZIP, gzip", gzip.compress(gzip.compress(BODY)), decoded),
        ("deflate", zlib.compress(BODY), decoded),
        ("deflate", zlib.compress(BODY, wbits=-15), decoded),
        ("gzip", gzip.compress(bytes(1_000_000)), NoReply(code="answer_too_large")),
        ("br", BODY, NoReply(code="unreadable_encoding")),
    ):
        async with serving(answering(reply(200, body, f"Content-Encoding: {encoding}"))) as server:
            assert await read(server.url, body_bytes_max=10_000) == expected
