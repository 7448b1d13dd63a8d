"""Every hostile request is refused with its status and code, in bounded time, and the server goes on.

None ends in a 500, none hangs, none leaves its text in an answer or a line of the log.
"""

import base64
import contextlib
import json
import re
import select
import socket
import sqlite3
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import pytest

from server.endpoints.mcp_http import CALLS_MAX
from server.gateway.gateway import _SAME_CHECK_S
from tests.support.services import wait_until
from tests.system.e2e.http_world import Reachable, calling, reachable, receive, token_of, tool_call
from tests.system.e2e.world import ARTICLE, Home
from tests.system.security.hostile_requests import Row, rows

CORPUS: Final = rows()
ANSWER_MAX_S: Final = 30.0
SLOW_MAX_S: Final = 60.0
BEYOND: Final = 5


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Home:
    return Home.made(tmp_path_factory.mktemp("hostile") / "home")


@pytest.fixture(scope="module")
def gateway(home: Home) -> Iterator[Reachable]:
    with reachable(home, "--no-worker") as at:
        yield at


@pytest.fixture
def new_gateway(tmp_path: Path) -> Iterator[tuple[Home, Reachable]]:
    """A status query waits only in the first minute without a worker, which the shared gateway may have passed."""
    home = Home.made(tmp_path / "home")
    with reachable(home, "--no-worker") as at:
        yield home, at


@pytest.fixture(scope="module")
def token(home: Home) -> str:
    return token_of(home, "--uses", "500")


@pytest.fixture(scope="module")
def other(home: Home) -> str:
    return token_of(home, agent="other")


def test_request_corpus_has_its_minimum_size_and_unique_names() -> None:
    assert len(CORPUS) >= 60
    assert len({row.name for row in CORPUS}) == len(CORPUS)


@pytest.mark.behaviour("threat.33")
@pytest.mark.behaviour("threat.40")
@pytest.mark.behaviour("http.hostile")
@pytest.mark.parametrize("row", CORPUS, ids=[row.name for row in CORPUS])
def test_a_hostile_request_is_refused_with_its_code(gateway: Reachable, token: str, other: str, row: Row) -> None:
    raw = row.raw({"port": str(gateway.port), "token": token, "other": other})
    told = gateway.send(raw, within_s=ANSWER_MAX_S)
    assert (told.status, told.code if row.code else None) == (row.status, row.code)
    assert (told.status == 401) == ("www-authenticate" in told.headers)
    assert told.ended or not row.ends
    assert not {token, other} & set(re.findall(r"[\w.-]{100,}", told.body.decode("latin-1")))
    healthy = gateway.get("/healthz")
    assert healthy.status == 200


def test_gateway_log_contains_no_token_or_traceback(gateway: Reachable, token: str, other: str) -> None:
    log = gateway.logged()
    assert token not in log
    assert other not in log
    assert "Traceback" not in log
    assert "RuntimeError" not in log


def test_token_sent_in_a_cookie_is_revoked(home: Home, gateway: Reachable, token: str) -> None:
    leaked = token_of(home, agent="leaky")
    raw = calling(gateway.port, token, tool_call(), Cookie=f"session={leaked}").raw()
    assert gateway.send(raw).code == "credential_misplaced"
    told = gateway.send(calling(gateway.port, leaked, tool_call()).raw())
    assert (told.status, told.code) == (401, "revoked")


@pytest.mark.behaviour("http.another-token")
def test_http_status_is_401_for_a_revoked_token_and_403_for_an_ungranted_intent(home: Home, gateway: Reachable) -> None:
    """Some hosts fetch one at 401 and 403 only. What depends on the arguments is the tool's answer."""
    reader, writer = token_of(home, "--query-only"), token_of(home, "--site", "blog", "--article", "article-1")

    def told(token: str, message: Any) -> tuple[int, str, str]:
        received = gateway.send(calling(gateway.port, token, message).raw())
        return received.status, received.code, received.headers.get("www-authenticate", "")

    asked = 'Bearer realm="remit", error="{}", error_description="{}"'
    proposal = tool_call("propose_publish", **ARTICLE)
    never = asked.format("insufficient_scope", "intent_not_granted")
    assert told(reader, proposal) == (403, "intent_not_granted", never)
    assert told(writer, proposal) == (200, "resource_not_granted", "")
    claims = json.loads(base64.urlsafe_b64decode(reader.split(".")[1] + "=="))
    assert home.remit("revoke", "token", claims["jti"]).code == 0
    for message in (proposal, tool_call(), {"jsonrpc": "2.0", "id": 1, "method": "tools/list"}):
        assert told(reader, message) == (401, "revoked", asked.format("invalid_token", "revoked"))


def test_token_revoked_while_its_request_body_is_withheld_is_refused(home: Home, gateway: Reachable) -> None:
    token = token_of(home, agent="late")
    head, gap, body = calling(gateway.port, token, tool_call(), Expect="100-continue").raw().partition(b"\r\n\r\n")
    with socket.create_connection(("127.0.0.1", gateway.port), timeout=ANSWER_MAX_S) as conn:
        conn.sendall(head + gap)
        assert conn.recv(100).startswith(b"HTTP/1.1 100")  # the token has been accepted
        late_s = time.monotonic() + _SAME_CHECK_S
        claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
        assert home.remit("revoke", "token", claims["jti"]).code == 0
        wait_until(lambda: time.monotonic() > late_s, timeout_s=ANSWER_MAX_S)
        conn.sendall(body)
        assert receive(conn).code == "revoked"


def test_token_error_is_reported_in_the_www_authenticate_header(gateway: Reachable, token: str) -> None:
    absent = gateway.send(calling(gateway.port, None, tool_call()).raw())
    assert absent.headers["www-authenticate"] == 'Bearer realm="remit"'
    forged = gateway.send(calling(gateway.port, token[:-4] + "AAAA", tool_call()).raw())
    wanted = 'Bearer realm="remit", error="invalid_token", error_description="bad_signature"'
    assert (forged.status, forged.headers["www-authenticate"]) == (401, wanted)


def drip(conn: socket.socket, bit: bytes, pause_s: float = 0.5) -> None:
    """Send a little now and then, until the server has enough: it answers or closes."""
    began = time.monotonic()
    while not select.select([conn], [], [], pause_s)[0]:
        assert time.monotonic() - began < SLOW_MAX_S, "the server waits for ever"
        conn.sendall(bit)


def closed(conn: socket.socket) -> bool:
    """Whether the server ended the connection, without a word."""
    try:
        return conn.recv(65_536) == b""
    except ConnectionError:
        return True


def test_slowly_sent_headers_close_the_connection(gateway: Reachable) -> None:
    with socket.create_connection(("127.0.0.1", gateway.port), timeout=ANSWER_MAX_S) as conn:
        conn.sendall(b"POST /mcp HTTP/1.1\r\nHost: 127.0.0.1\r\nX: ")
        drip(conn, b"a")
        assert closed(conn)


def test_slowly_sent_second_request_closes_a_keep_alive_connection(gateway: Reachable, token: str) -> None:
    with socket.create_connection(("127.0.0.1", gateway.port), timeout=ANSWER_MAX_S) as conn:
        conn.sendall(calling(gateway.port, token, tool_call()).raw())
        assert receive(conn).status == 200
        drip(conn, b"P")
        assert closed(conn)


def test_slowly_sent_body_is_refused_with_408(gateway: Reachable, token: str) -> None:
    with socket.create_connection(("127.0.0.1", gateway.port), timeout=ANSWER_MAX_S) as conn:
        conn.sendall(calling(gateway.port, token, b"", Content_Length="100000").raw())
        drip(conn, b"a")
        refused = receive(conn)
    assert (refused.status, b"body_too_slow" in refused.body) == (408, True)


@pytest.mark.behaviour("agent.at-once")
def test_agent_with_too_many_waiting_calls_does_not_block_other_agents(new_gateway: tuple[Home, Reachable]) -> None:
    home, gateway = new_gateway
    greedy, token = token_of(home, agent="greedy"), token_of(home)
    article = {**ARTICLE, "article_id": "greedy", "wait_seconds": 0}
    accepted = gateway.send(calling(gateway.port, greedy, tool_call("propose_publish", **article)).raw())
    command_id = accepted.document["result"]["structuredContent"]["command_id"]
    waiting = calling(gateway.port, greedy, tool_call(command_id=command_id, wait_seconds=20)).raw()
    with contextlib.ExitStack() as lines:
        opened = [
            lines.enter_context(socket.create_connection(("127.0.0.1", gateway.port), timeout=ANSWER_MAX_S))
            for _ in range(CALLS_MAX + BEYOND)
        ]
        for conn in opened:
            conn.sendall(waiting)
        refused = [receive(answered(opened)) for _ in range(BEYOND)]
        assert {(each.status, each.code) for each in refused} == {(503, "busy")}
        assert gateway.send(calling(gateway.port, token, tool_call()).raw()).status == 200


def answered(waiting: list[socket.socket]) -> socket.socket:
    """The next connection on which something came, taken out of those that wait."""
    found, _, _ = select.select(waiting, [], [], ANSWER_MAX_S)
    assert found, "nobody was answered"
    waiting.remove(found[0])
    return found[0]


def test_unauthenticated_request_is_refused_without_reading_its_body(gateway: Reachable) -> None:
    """32 MiB are announced and never sent: the refusal does not wait for them."""
    raw = calling(gateway.port, None, b"", Content_Length=str(32 * 1024 * 1024)).raw()
    assert gateway.send(raw, within_s=ANSWER_MAX_S).status == 401


@pytest.mark.behaviour("threat.51")
def test_refused_unauthenticated_requests_do_not_fill_the_journal(home: Home, gateway: Reachable) -> None:
    def filed() -> int:
        with contextlib.closing(sqlite3.connect(home.path / "remit.db")) as conn:
            return int(conn.execute("SELECT count(*) FROM refusals WHERE intent = 'http'").fetchone()[0])

    forged = "eyJ0eXAiOiJhdCtqd3QiLCJhbGciOiJFZERTQSJ9.e30.x"
    unproven = calling(gateway.port, "a.b.c", tool_call()).raw()
    leaking = calling(gateway.port, None, tool_call(), Cookie=f"token={forged}").raw()
    with socket.create_connection(("127.0.0.1", gateway.port), timeout=ANSWER_MAX_S) as conn:
        for _ in range(400):
            conn.sendall(unproven)
            assert receive(conn).status == 401
            conn.sendall(leaking)
            assert receive(conn).code == "credential_misplaced"
    assert filed() <= 700
