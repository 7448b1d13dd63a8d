"""Who may read, what stops a read, and what is recorded and kept."""

import asyncio
import base64
import json
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from capabilities.errors import CredentialError
from capabilities.reads import READ_TYPE, split_reads
from execution.ports.reads import ReadFailed
from execution.store.reads import reads
from execution.text.pages import PAGE_BYTES, pages_of
from server.console.app import console_app
from tests.server.console.visitor import Visitor


def answer_with(room, run, **changes):
    """Replace the site's list operation, as an intent with its own reads would define one."""
    room.at.catalog.reads["publish", "list"] = replace(room.at.catalog.reads["publish", "list"], run=run, **changes)


async def test_only_a_decision_that_was_signed_with_reads_grants_them(room):
    assert (await room.query(read="tags", site="shop"))["code"] == "read_not_granted"
    without = (await room.remit("access open --agent writer --no-reads"))["decision_id"]
    narrowed = f"--access {room.issued['decision_id']} --site blog --article tea"
    for options in ("--no-reads", "--article tea", "--query-only --any", f"--access {without}", narrowed):
        await room.token(options)
        refused = await room.query(read="tags", site="blog")
        assert (refused["code"], "`remit token issue --agent writer`" in refused["fix"]) == (
            "read_not_granted",
            True,
        ), options
    wider = await room.desk.asks("token", "issue", "--agent", "writer", "--access", without, "--read-drafts")
    assert wider.error == "reads_not_decided"
    assert (await room.remit("reads"))["reads"] == []


async def test_read_result_is_returned_only_to_the_agent_that_requested_it(room):
    found = await room.query(post=(await room.write(title="Jam", content="Plums"))["id"])
    assert (await room.query(command_id=found["command_id"]))["untrusted"] == found["untrusted"]
    for options in ("--query-only --any", "--site blog"):
        await room.token(options, agent="other")
        assert (await room.query(command_id=found["command_id"]))["code"] == "command_not_found"
        assert (await room.query(cursor=f"{found['command_id']}.1"))["code"] == "invalid_argument"
    assert (await room.propose(**found["edit"]["arguments"], title="Mine"))["code"] == "base_expired"


@pytest.mark.parametrize(
    ("action", "code"),
    [
        ("freeze on", "frozen"),
        ("freeze on --scope site:blog", "frozen"),
        ("freeze on --scope system:wordpress", "frozen"),
        ("revoke agent writer", "revoked"),
        ("revoke token {token_id}", "revoked"),
        ("access close {decision_id}", "decision_closed"),
    ],
)
async def test_withdrawing_access_refuses_running_new_and_stored_reads(room, action, code):
    stored, calls = await room.query(read="tags"), []

    async def stopped_meanwhile(ports, request):
        calls.append(await room.remit(action.format(**room.issued)))
        return {"tags": ["late"]}

    answer_with(room, stopped_meanwhile)
    for query in ({"read": "tags"}, {"read": "tags"}, {"command_id": stored["command_id"]}):
        assert (await room.query(**query))["code"] == code
    assert len(calls) == 1


async def test_each_read_runs_once_with_two_workers_and_counts_against_the_quota(room):
    calls = []

    async def counted(ports, request):
        calls.append(request.arguments["search"])
        return {"tags": []}

    answer_with(room, counted)
    room.desk.rewrite("[gateway]", "[limits]\nreads_per_hour = 10\n[gateway]")
    await room.start()
    answer_with(room, counted)
    answers = await asyncio.gather(*(room.query(read="tags", search=str(number)) for number in range(12)))
    assert [each["code"] for each in answers if "code" in each] == ["quota_reads"] * 2
    assert len(calls) == len(set(calls)) == 10
    await room.token("--site blog", agent="other")
    assert "untrusted" in await room.query(read="tags")


async def test_failed_read_keeps_journal_results_and_only_rate_limits_pause_the_site(room):
    errors = [
        ReadFailed("rate_limited", retry_after_s=600.0),
        *[ReadFailed("http_503", retryable=True)] * 6,
        KeyError(),
    ]

    async def failing(ports, request):
        raise errors.pop()

    answer_with(room, failing)
    assert (await room.query(read="tags"))["code"] == "read_failed"
    for found in await asyncio.gather(*(room.query(search="jam") for _ in range(6))):
        assert (found["commands"], "was not searched" in found["note"]) == ([], True)
    assert room.worker.env.pace.paused_systems() == {}
    assert [(await room.query(read="tags"))["code"] for _ in range(2)] == ["rate_limited", "system_paused"]


async def test_read_fails_on_timeout_or_when_no_worker_is_running(room, monkeypatch):
    answer_with(room, lambda ports, request: asyncio.Event().wait(), timeout_s=0.5)
    assert (await room.query(read="tags"))["code"] == "read_timeout"
    room.stop_reading.set()
    monkeypatch.setattr("server.gateway.queries.reads.WORKER_START_S", 0)
    assert (await room.query(post="1"))["code"] == "no_worker"
    assert [each["error_code"] for each in (await room.remit("reads"))["reads"]] == ["no_worker", "read_timeout"]


async def test_an_echoed_credential_is_neither_stored_nor_returned(room):
    async def echoing(ports, request):
        login = base64.b64encode(b"editor1:sandbox-editor1").decode()
        return {"tags": [f"first\nAuthorization: Basic {login}\nlast", "is sandbox-editor1", "\0\ud800"]}

    answer_with(room, echoing)
    found = await room.query(read="tags")
    assert found["untrusted"]["tags"] == ["first\nAuthorization: Basic [redacted]\nlast", "is [redacted]", "\0?"]
    assert (await room.remit(f"status {found['command_id']}"))["result"] == found["untrusted"]
    post = await room.write(title="Notes", content="sandbox-editor1")
    assert (await room.query(post=post["id"]))["code"] == "result_has_secret"


async def test_a_credential_in_the_error_of_a_failed_read_is_neither_stored_nor_returned(room):
    errors = [ReadFailed("login_refused", "The password sandbox-editor1 is wrong."), ReadFailed("bad_sandbox-editor1")]

    async def failing(ports, request):
        raise errors.pop()

    answer_with(room, failing)
    for _ in range(len(errors)):
        refused = await room.query(read="tags")
        stored = await room.remit(f"status {refused['command_id']}")
        assert refused["code"] == "code_redacted"
        assert "sandbox-editor1" not in f"{refused} {stored}"


async def test_an_attachment_that_contains_a_credential_is_withheld(room):
    async def attaching(ports, request):
        data = [base64.b64encode(each).decode() for each in (b"\x89PNG sandbox-editor1", b"\x89PNG")]
        return {"content": [{"type": "image", "mimeType": "image/png", "data": each} for each in data]}

    answer_with(room, attaching)
    withheld, kept = (await room.query(read="tags"))["untrusted"]["content"]
    assert (withheld["text"], kept["attachment"]) == ("[withheld: the attachment contains a secret]", 1)


async def test_operators_see_reads_and_old_ones_are_deleted(room, monkeypatch):
    await room.write(title="Jam", content="<b>Plums</b>")
    found = await room.query(read="posts", search="<b>Plums")
    read_id, edit = found["command_id"], found["edit"]["arguments"]
    proposed = await room.propose(**edit, title="Plum jam")
    (listed,) = (await room.remit("reads --agent writer --site blog"))["reads"]
    assert (listed["command_id"], listed["token_id"]) == (read_id, room.issued["token_id"])
    for words in (["reads"], ["status", read_id]):
        assert "SUCCESS" in (await room.desk.asks(*words, as_json=False)).stdout
    visitor = Visitor(console_app(room.at))
    await visitor.logs_in()
    assert "&lt;b&gt;Plums" in (await visitor.get("/acts")).text

    now_ms, began_ms = type(room.at.clock).now_ms, room.at.clock.now_ms()

    async def stored_after(skipped_ms):
        monkeypatch.setattr(type(room.at.clock), "now_ms", lambda self: now_ms(self) + skipped_ms)
        await room.runner.purge()
        return await room.at.store.read(lambda conn: reads.find(conn, read_id, began_ms))

    row = await stored_after(3_601_000)
    assert (row.arguments, row.result, row.result_sha256) == (None, None, listed["result_sha256"])
    await room.token("--site blog")
    assert (await room.query(command_id=read_id))["code"] == "read_expired"
    assert (await room.propose(**edit, title="Plum jam"))["command_id"] == proposed["command_id"]
    assert (await room.propose(**edit | {"version": 2}, title="Other"))["code"] == "base_expired"
    assert await stored_after(31 * 86_400_000) is None


@pytest.mark.parametrize(
    "change",
    [
        {"resources": ["publish/blog/*"]},
        {"resources": []},
        {"resources": ["a/b/c", {}]},
        {"resources": "a/b/c"},
        {"locations": ["there"]},
        {"limits": {}},
    ],
)
def test_a_read_detail_that_cannot_be_enforced_invalidates_the_token(change):
    detail = {"type": READ_TYPE, "locations": ["here"], "resources": ["a/b/c"]}
    assert split_reads([detail], "here") == ([], ("a/b/c",))
    with pytest.raises(CredentialError):
        split_reads([detail | change], "here")


@settings(max_examples=10, deadline=None)
@given(st.text(min_size=1, max_size=8), st.integers(0, 30_000), st.integers(0, 2_000))
def test_pages_are_bounded_and_lose_nothing(word, repeats, rows):
    result = {"file": {"text": word * repeats}, "rows": [{"id": number, "name": word} for number in range(rows)]}
    pages = pages_of(result)
    assert "".join(page["file"]["text"] for page in pages if "file" in page) == result["file"]["text"]
    assert [row for page in pages for row in page.get("rows", ())] == result["rows"]
    assert max(len(json.dumps(page, ensure_ascii=False).encode()) for page in pages) <= PAGE_BYTES + 100
