"""The `LinkChecker` port against live, dead and inconclusive URLs."""

import asyncio
import socket
from collections.abc import Callable

import pytest

from adapters.web.links import ASKED_MAX, PublicLinkChecker
from tests.adapters.raw_server import RawServer, answering, reply, serving

pytestmark = pytest.mark.usefixtures("steady_timeouts")


async def behaving(server: RawServer, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Answers `/HEAD-STATUS/GET-STATUS`; the body of a GET is longer than anybody wants to read."""
    method, path, _ = (await server.request(reader)).split(b" ", 2)
    _, head, get = path.decode().split("/")
    whole = reply(int(get), b"x" * 100_000, "Location: /404/404", "Set-Cookie: a=b")
    writer.write(reply(int(head), b"") if method == b"HEAD" else whole)
    await writer.drain()


def leads_to(*found: str | OSError) -> Callable[[str], asyncio.Future[tuple[str, ...]]]:
    """A look-up that answers this to every name."""

    def look_up(name: str) -> asyncio.Future[tuple[str, ...]]:
        answer: asyncio.Future[tuple[str, ...]] = asyncio.get_running_loop().create_future()
        if isinstance(found[0], OSError):
            answer.set_exception(found[0])
        else:
            answer.set_result(tuple(map(str, found)))
        return answer

    return look_up


@pytest.mark.behaviour("links.gone")
async def test_only_links_confirmed_as_404_or_410_are_reported_dead() -> None:
    gone = ("/404/404", "/410/410", "/405/404", "/403/410")
    other = ("/200/404", "/301/404", "/404/200", "/405/200", "/403/403", "/500/500", "/429/429")
    async with serving(behaving) as server:
        addresses = tuple(server.url + path for path in (*gone, *other))
        found = await PublicLinkChecker(private=True).gone((*addresses, f"http://u:p@127.0.0.1:{server.port}/404/404"))
        assert found == {server.url + path for path in gone}
        sent = b"".join(server.requests).lower()
    assert b"cookie" not in sent
    assert b"authorization" not in sent
    assert b"remit" not in sent
    assert {path for path in gone + other if path.encode() not in sent} == set()


async def test_unknown_host_is_a_dead_link_but_a_temporary_dns_failure_is_not() -> None:
    link = "https://old.example/page"
    nowhere, later = (socket.gaierror(code, "") for code in (socket.EAI_NONAME, socket.EAI_AGAIN))
    assert await PublicLinkChecker(look_up=leads_to(nowhere)).gone((link,)) == {link}
    assert await PublicLinkChecker(look_up=leads_to(later)).gone((link,)) == frozenset()


@pytest.mark.behaviour("links.private-addresses")
@pytest.mark.behaviour("threat.21")
async def test_link_check_does_not_connect_to_private_addresses_by_default() -> None:
    """Written as a number, in other ways that a resolver understands, or behind a name, also beside a public one."""
    async with serving(answering(reply(404))) as server:
        for host in ("127.0.0.1", "127.1", "0x7f.1", "2130706433", "localhost", "[::ffff:127.0.0.1]"):
            assert await PublicLinkChecker().gone((f"http://{host}:{server.port}/",)) == frozenset()
        for found in (("127.0.0.1",), ("93.184.216.34", "127.0.0.1")):
            links = PublicLinkChecker(look_up=leads_to(*found))
            assert await links.gone((f"http://public.example:{server.port}/",)) == frozenset()
        assert server.connects == 0
        assert await PublicLinkChecker(private=True).gone((f"{server.url}/",)) == {f"{server.url}/"}


async def test_malformed_urls_and_unresponsive_hosts_do_not_block_the_link_check() -> None:
    async def silent(server: RawServer, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await server.request(reader)
        await asyncio.Event().wait()

    odd = (
        "http://.example/",
        "http://a..b/",
        "http://[::1/",
        "http://xn--a/",
        "http://x.example:99999/",
        "http://%00/",
    )
    links = PublicLinkChecker(private=True, within_s=0.2, look_up=leads_to("127.0.0.1"))
    async with serving(silent) as server:
        many = tuple(f"{server.url}/{number}" for number in range(ASKED_MAX))
        assert await links.gone((*odd, *many)) == frozenset()
        assert 0 < server.connects < ASKED_MAX
