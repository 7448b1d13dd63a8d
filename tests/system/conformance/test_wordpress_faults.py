"""The WordPress adapter's reported outcome and the actual effects for each fault."""

import asyncio
import contextlib
import json
import time
from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path
from typing import Any

import pytest

from adapters.wordpress import WordPressSite
from execution.core.outcomes import Absent, CannotTell, FailureClass, Landed, Lost, Present, Refused, Unsent
from server.simulation.sandbox.running import Sandbox, SandboxSettings
from tests.system.conformance.beds import carry_out, fresh_article, fresh_marker
from tests.system.conformance.silences import SILENCES, arm

pytestmark = pytest.mark.usefixtures("steady_timeouts")
CREATE = "POST /wp-json/wp/v2/posts"
HTML = "<html>maintenance</html>"
DEADLINE_S = 0.6
SETTINGS = SandboxSettings(incomplete_s=0.5, max_run_s=1.0)


@pytest.fixture
async def sandbox(tmp_path: Path) -> AsyncIterator[Sandbox]:
    running = Sandbox(tmp_path / "sandbox.db", time.time, SETTINGS)
    await running.start()
    yield running
    await running.stop()


@pytest.fixture
async def site(sandbox: Sandbox) -> AsyncIterator[WordPressSite]:
    adapter = WordPressSite(sandbox.url, "editor1", "sandbox-editor1", SETTINGS.bounds(), read_s=DEADLINE_S)
    yield adapter
    await adapter.aclose()


def posts(sandbox: Sandbox) -> list[dict[str, Any]]:
    found = sandbox.effects()["posts"]
    assert isinstance(found, list)
    return found


@pytest.mark.behaviour("incident.16")
@pytest.mark.behaviour("incident.61")
@pytest.mark.parametrize(
    ("fault", "code", "effects"),
    [
        *SILENCES,
        ({"kind": "status_before", "status": 503, "headers": {"Retry-After": "1"}}, "http_503", 0),
        ({"kind": "status_before", "status": 301, "headers": {"Location": "/wp-json/wp/v2/posts"}}, "http_301", 0),
        ({"kind": "status_before", "status": 200, "body": HTML}, "http_200", 0),
        ({"kind": "status_before", "status": 403, "body": HTML}, "firewall_blocked", 0),
        ({"kind": "status_after", "status": 500, "body": "{}"}, "http_500", 1),
        ({"kind": "status_after", "status": 504, "body": HTML}, "http_504", 1),
        ({"kind": "status_after", "status": 403, "body": HTML}, "firewall_blocked", 1),
        ({"kind": "status_after", "status": 200, "body": HTML}, "http_200", 1),
        ({"kind": "status_after", "status": 201, "body": HTML}, "unreadable_answer", 1),
        ({"kind": "status_after", "status": 201, "body": "{}"}, "unreadable_answer", 1),
        ({"kind": "status_after", "status": 201, "body": ""}, "unreadable_answer", 1),
        (
            {"kind": "status_after", "status": 403, "body": '{"code":"rest_meta_error","data":{"status":403}}'},
            "http_403",
            1,
        ),
        ({"kind": "delay", "seconds": 0.9}, "no_answer_in_time", 1),
    ],
)
async def test_lost_or_invalid_response_is_an_unknown_outcome_resolved_by_lookup(
    sandbox: Sandbox, site: WordPressSite, fault: dict[str, Any], code: str, effects: int
) -> None:
    arm(sandbox, CREATE, **fault)
    marker, article = fresh_marker(), fresh_article()
    answer = await carry_out(await site.create_draft(marker=marker, article=article), DEADLINE_S)
    if code == "firewall_blocked":
        assert answer == Refused(failure=FailureClass.BUSINESS, code=code)  # the engine looks this up too
    else:
        assert answer == Lost(code=code)
    assert len(posts(sandbox)) == effects
    # The fixture's short read timeout is for the faults. This lookup must not depend on the machine's speed.
    async with aclosing(WordPressSite(sandbox.url, "editor1", "sandbox-editor1", SETTINGS.bounds())) as reader:
        seen = await reader.observe_draft(marker=marker, article=article, known_id=None)
    assert isinstance(seen, Present if effects else Absent)


async def test_http_429_is_a_transient_failure_with_a_retry_delay(sandbox: Sandbox, site: WordPressSite) -> None:
    arm(sandbox, CREATE, kind="status_before", status=429, headers={"Retry-After": "12"}, body=HTML)
    answer = await carry_out(await site.create_draft(marker=fresh_marker(), article=fresh_article()))
    assert answer == Refused(failure=FailureClass.TRANSIENT, code="rate_limited", retry_after_s=12.0)
    assert posts(sandbox) == []


async def test_refused_connection_is_reported_as_not_sent(sandbox: Sandbox, site: WordPressSite) -> None:
    write = await site.create_draft(marker=fresh_marker(), article=fresh_article())
    await sandbox.stop()
    assert await carry_out(write) == Unsent(code="connect_failed")


async def test_delayed_write_commits_after_the_client_times_out(sandbox: Sandbox, site: WordPressSite) -> None:
    arm(sandbox, CREATE, kind="late_commit", seconds=0.5)
    marker, article = fresh_marker(), fresh_article()
    assert await carry_out(await site.create_draft(marker=marker, article=article), 0.2) == Lost(
        code="no_answer_in_time"
    )
    assert await site.observe_draft(marker=marker, article=article, known_id=None) == Absent()
    async with asyncio.timeout(60):
        while not isinstance(await site.observe_draft(marker=marker, article=article, known_id=None), Present):
            pass
    assert len(posts(sandbox)) == 1


async def test_request_exceeding_the_server_time_limit_creates_no_post(sandbox: Sandbox, site: WordPressSite) -> None:
    arm(sandbox, CREATE, kind="late_commit", seconds=2.0)
    answer = await carry_out(await site.create_draft(marker=fresh_marker(), article=fresh_article()), 1.8)
    assert answer == Lost(code="http_504")
    assert posts(sandbox) == []


async def test_an_incomplete_request_is_dropped_after_the_declared_time(sandbox: Sandbox) -> None:
    began = time.monotonic()
    reader, writer = await asyncio.open_connection("127.0.0.1", sandbox.http_port)
    writer.write(f"{CREATE} HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nhalf".encode())
    with contextlib.suppress(ConnectionResetError):
        assert await asyncio.wait_for(reader.read(), 5.0) == b""
    assert time.monotonic() - began >= SETTINGS.incomplete_s * 0.9
    writer.close()
    assert posts(sandbox) == []


async def test_stale_read_misses_a_new_draft_but_the_next_lookup_finds_it(
    sandbox: Sandbox, site: WordPressSite
) -> None:
    marker, article = fresh_marker(), fresh_article()
    await carry_out(await site.create_draft(marker=marker, article=article))
    arm(sandbox, "GET /wp-json/wp/v2/posts", kind="stale", seconds=60)
    assert await site.observe_draft(marker=marker, article=article, known_id=None) == Absent()
    assert isinstance(await site.observe_draft(marker=marker, article=article, known_id=None), Present)


async def test_request_replayed_by_a_proxy_creates_two_posts_and_both_are_counted(
    sandbox: Sandbox, site: WordPressSite
) -> None:
    arm(sandbox, CREATE, kind="replay")
    marker, article = fresh_marker(), fresh_article()
    answer = await carry_out(await site.create_draft(marker=marker, article=article))
    assert isinstance(answer, Landed)
    seen = await site.observe_draft(marker=marker, article=article, known_id=answer.receipt.resource_id)
    assert isinstance(seen, Present)
    assert seen.rows == len(posts(sandbox)) == 2


async def test_slug_changed_by_the_site_is_reported_as_a_difference(sandbox: Sandbox, site: WordPressSite) -> None:
    article = fresh_article()
    draft = await carry_out(await site.create_draft(marker=fresh_marker(), article=article))
    assert isinstance(draft, Landed)
    look = {"post_id": draft.receipt.resource_id, "expected_version": draft.receipt.version}
    arm(sandbox, CREATE, kind="rename")
    await carry_out(await site.publish(**look, article=article))
    seen = await site.observe_publication(**look, article=article)
    assert isinstance(seen, Present)
    assert (seen.complete, seen.difference) == (False, ("slug",))


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        ({"kind": "status_before", "status": 200, "body": HTML}, "unreadable_answer"),
        ({"kind": "status_before", "status": 200, "body": "{}"}, "unreadable_answer"),
        ({"kind": "status_before", "status": 503, "body": HTML}, "http_503"),
        ({"kind": "status_before", "status": 404, "body": HTML}, "http_404"),
        ({"kind": "status_before", "status": 403, "body": HTML}, "firewall_blocked"),
        ({"kind": "hang"}, "no_answer_in_time"),
        ({"kind": "truncate"}, "connection_lost"),
    ],
)
async def test_failed_lookup_is_inconclusive_instead_of_absent(
    sandbox: Sandbox, site: WordPressSite, fault: dict[str, Any], code: str
) -> None:
    arm(sandbox, "GET /wp-json/wp/v2/posts", times=0, **fault)
    marker, article = fresh_marker(), fresh_article()
    assert await site.observe_draft(marker=marker, article=article, known_id=None) == CannotTell(code=code)
    assert await site.find_public(slug=article.slug) == CannotTell(code=code)
    assert await site.read(post_id="1") == CannotTell(code=code)


@pytest.mark.behaviour("incident.61")
async def test_php_notices_before_the_json_body_are_ignored(sandbox: Sandbox, site: WordPressSite) -> None:
    body = "<br />\n<b>Notice</b>: Undefined index: {x} in <b>/a.php</b> on line <b>2</b><br />\n[]"
    arm(sandbox, "GET /wp-json/wp/v2/posts", kind="status_before", status=200, body=body)
    assert await site.observe_draft(marker=fresh_marker(), article=fresh_article(), known_id=None) == Absent()


async def test_pause_after_commit_fault_withholds_the_response_until_cleared(
    sandbox: Sandbox, site: WordPressSite, tmp_path: Path
) -> None:
    signal = tmp_path / "committed"
    arm(sandbox, CREATE, kind="pause_after_commit", signal=str(signal))
    write = await site.create_draft(marker=fresh_marker(), article=fresh_article())
    sending = asyncio.create_task(carry_out(write, 5.0))
    assert await sandbox.faults.wait_until_fired("pause_after_commit", 5.0)
    assert (len(posts(sandbox)), sending.done()) == (1, False)
    sandbox.faults.clear()
    assert isinstance(await sending, Landed)
    assert signal.exists()


async def test_results_do_not_contain_error_text_from_the_site(sandbox: Sandbox, site: WordPressSite) -> None:
    canary = "canary-text-of-the-site"
    body = json.dumps({"code": canary, "message": canary, "data": {"status": 400}})
    arm(sandbox, CREATE, kind="status_before", status=400, body=body)
    answer = await carry_out(await site.create_draft(marker=fresh_marker(), article=fresh_article()))
    assert canary not in repr(answer)
    arm(sandbox, "GET", kind="status_before", status=400, body=body)
    assert canary not in repr(await site.read(post_id="1"))


async def test_identical_writes_have_the_same_request_digest(site: WordPressSite) -> None:
    marker, article = fresh_marker(), fresh_article()
    one, two = [(await site.create_draft(marker=marker, article=article)).request_digest for _ in range(2)]
    other = (await site.create_draft(marker=marker, article=fresh_article(title="Other"))).request_digest
    assert one == two != other
