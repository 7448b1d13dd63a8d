"""The limits on image downloads, against loopback servers."""

import pytest

from adapters.web import image_downloads
from adapters.web.image_downloads import REDIRECTS_MAX, ImageDownloads
from execution.articles.text import image_hosts
from execution.articles.text.image_hosts import is_allowed
from execution.text.images import IMAGE_BYTES_MAX
from tests.adapters.raw_server import answering, reply, self_signed, serving
from tests.support.pictures import png


@pytest.mark.parametrize(
    ("url", "allowed"),
    [
        ("https://Images.example.com/a.png", True),
        ("https://a.b.cdn.example/a.png", True),
        ("http://files.example:8080/a.png", True),
        ("http://images.example.com/a.png", False),
        ("https://images.example.com:8443/a.png", False),
        ("https://images.example.com.other.example/a.png", False),
        ("https://user@images.example.com/a.png", False),
        ("https://other.example\\.cdn.example/a.png", False),
        ("https://notcdn.example/a.png", False),
        ("http://files.example/a.png", False),
        ("https://[/a.png", False),
        ("file:///a.png", False),
    ],
)
def test_hosts_match_by_name_wildcard_or_origin(url, allowed):
    assert is_allowed(url, ("images.example.com", "*.cdn.example", "http://files.example:8080")) is allowed


async def test_a_redirect_is_followed_only_to_an_allowed_host():
    async with (
        serving(answering(reply(200, png(1)))) as target,
        serving(answering(reply(302, b"", f"Location: {target.url}/b.png"))) as first,
    ):
        for url in (first.url, target.url):
            assert "image_hosts" in (await ImageDownloads([first.url]).download(url)).reason
        assert target.connects == 0
        assert await ImageDownloads([first.url, target.url]).download(f"{first.url}/ä b.png?w=1") == png(1)
        assert first.requests[-1].startswith(b"GET /%C3%A4%20b.png?w=1 ")


@pytest.mark.parametrize(
    ("status", "body", "reason", "requests"),
    [
        (200, lambda: b"<svg/>", "not a PNG", 1),
        (200, lambda: png(1)[:-20], "truncated", 1),
        (200, lambda: png(1) + bytes(IMAGE_BYTES_MAX), "larger than 25 MiB", 1),
        (403, bytes, "HTTP 403", 1),
        (302, bytes, "redirects more than", REDIRECTS_MAX + 1),
    ],
)
async def test_an_unusable_response_is_refused_with_its_cause(status, body, reason, requests):
    async with serving(answering(reply(status, body(), "Location: /again"))) as server:
        failed = await ImageDownloads([server.url]).download(server.url)
        assert (reason in failed.reason, failed.transient, len(server.requests)) == (True, False, requests)


async def test_a_silent_server_times_out(monkeypatch):
    monkeypatch.setattr(image_downloads, "DOWNLOAD_S", 0.1)
    async with serving(lambda server, reader, writer: reader.read()) as server:
        assert (await ImageDownloads([server.url]).download(server.url)).transient


async def test_a_host_allowed_by_name_must_have_a_public_address(tmp_path, monkeypatch):
    async def look_up(name):
        return ("127.0.0.1",)

    tls, trusted = self_signed(tmp_path)
    async with serving(answering(reply(200, png(1))), tls) as server:
        monkeypatch.setitem(image_hosts._PORTS, "https", server.port)
        downloads, url = ImageDownloads(["*"], ca_file=trusted, look_up=look_up), f"https://localhost:{server.port}/"
        assert ("private" in (await downloads.download(url)).reason, server.connects) == (True, 0)
        monkeypatch.setattr(image_downloads, "is_public", lambda address: True)
        assert await downloads.download(url) == png(1)


@pytest.mark.parametrize(
    ("host", "addresses", "blames_proxy"),
    [
        ("images.example.com", ("198.18.0.7",), True),
        ("images.example.com", ("fc00::7", "198.19.255.1"), True),
        ("images.example.com", ("::ffff:198.18.0.7",), True),
        ("images.example.com", ("10.0.0.7",), False),
        ("198.18.0.7", ("198.18.0.7",), False),
    ],
)
async def test_a_proxys_placeholder_address_is_refused_with_its_cause(host, addresses, blames_proxy, monkeypatch):
    async def look_up(name):
        return addresses

    monkeypatch.setattr(image_downloads, "HttpSystem", lambda *_, **__: pytest.fail("it tried to connect"))
    failed = await ImageDownloads(["*"], look_up=look_up).download(f"https://{host}/a.png")
    assert not failed.transient
    assert ("198.18.0.0/15" in failed.reason) is blames_proxy
    assert (f'"https://{host}"' in failed.reason) is blames_proxy


async def test_a_host_that_is_listed_as_an_origin_needs_no_public_address(tmp_path):
    async def look_up(name):
        pytest.fail("the address was checked")

    tls, trusted = self_signed(tmp_path)
    async with serving(answering(reply(200, png(1))), tls) as server:
        origin = f"https://localhost:{server.port}"
        assert await ImageDownloads(["*", origin], ca_file=trusted, look_up=look_up).download(origin) == png(1)
