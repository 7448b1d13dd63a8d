"""Errors inside HTTP 200, UTF-8 bodies, URLs as path values, and jobs that are followed by their ID."""

import json
import re

import pytest
from pydantic import ValidationError

from remit import Secret
from remit.testing import Harness
from server.intents.declared.loader import parse_declared_intent
from server.intents.declared.requests import bodies as requests_bodies
from tests.support.intents.http import DOCS, POST, POST_KEY, one_step

pytestmark = pytest.mark.usefixtures("short_waits")

ERRORS = [
    {"errcode": 40007, "errmsg": "invalid media_id"},
    {"error_code": 110, "error_msg": "invalid media_id", "log_id": 7},
    {"code": 99991663, "msg": "invalid media_id", "data": {}},
    {"ret": -3, "message": "invalid media_id", "request_id": "r1"},
    {"status": "error", "message": "invalid media_id"},
]
SUCCESSES = [
    {"errcode": 0, "errmsg": "ok"},
    {"code": 1, "msg": "操作成功"},
    {"code": 200, "message": "Saved"},
    {"code": 4711, "message": "Spring sale", "percent": 10},
    {"id": "SM1", "error_code": 30003},
]
JOB = """request = "POST /publish"
result = { id = "body.publish_id" }
lookup.request = "GET /jobs/${results.make.id}"
lookup.match = "item.stage == `0`"
lookup.pending = "item.stage == `1`"
lookup.failed = "item.stage > `1`"
lookup.failure_reason = "item.stage == `4` && 'Moderation refused it.'"
lookup.result = { url = "item.link" }"""


@pytest.mark.parametrize("body", ERRORS + SUCCESSES, ids=json.dumps)
async def test_an_error_inside_200_is_never_a_success(api, body):
    api.routes["POST /things"] = 200, body
    async with one_step(api, POST) as h:
        outcome = await h.run(ref="a")
        status = await h.status(outcome.command_id)
    assert outcome.state == ("NEEDS_REVIEW" if body in ERRORS else "SUCCESS")
    assert ("invalid media_id" in str(status.messages)) == (body in ERRORS)
    assert len(api.sent("POST /things")) == 1


async def test_a_declared_error_code_fails_the_command(api):
    api.routes["POST /things"] = 200, ERRORS[0]
    async with one_step(api, POST, system='rejected = "body.errcode > `0`"\nerror_code = "body.errcode"') as h:
        outcome = await h.run(ref="a")
    assert (outcome.state, outcome.error) == ("FAILED", "40007")


@pytest.mark.parametrize("body", ERRORS[:4], ids=json.dumps)
async def test_a_lookup_that_gets_such_an_error_does_not_report_absence(api, body):
    api.routes |= {"POST /things": (200, {"id": 1}), "GET /thing": (200, body)}
    async with one_step(api, POST_KEY + 'lookup = { request = "GET /thing", match = "item.ref == key" }') as h:
        assert (await h.run(ref="a")).state == "RUNNING"
    assert not api.sent("POST /things")


@pytest.mark.parametrize("body", ['json = { title = "${args.ref}" }', 'multipart.meta = { title = "${args.ref}" }'])
async def test_json_is_sent_as_utf_8(api, body):
    api.routes["POST /things"] = 200, {}
    async with one_step(api, POST + body) as h:
        await h.run(ref="郁金香 🌷")
    assert '{"title":"郁金香 🌷"}' in api.sent("POST /things")[0].body


async def test_a_request_that_was_first_sent_with_escapes_is_resent_with_the_same_bytes(api, monkeypatch):
    step = POST + 'json = { title = "${args.ref}" }\nidempotency_header = "Idempotency-Key"'

    def respond_and_upgrade(request):
        monkeypatch.setattr(requests_bodies, "ASCII_JSON", marker)
        return 200, {"id": 1}

    marker = requests_bodies.ASCII_JSON
    monkeypatch.setattr(
        requests_bodies, "ASCII_JSON", "args"
    )  # every scope has this key, so JSON is escaped as in 0.8.0
    api.routes["POST /things"] = respond_and_upgrade
    async with one_step(api, step) as h:
        h.crash_after("make")
        assert (await h.run(ref="茶")).state == "SUCCESS"
        await h.run(ref="花")
    bodies = [each.body for each in api.sent("POST /things")]
    assert bodies == ['{"title":"\\u8336"}', '{"title":"\\u8336"}', '{"title":"花"}']


@pytest.mark.parametrize(
    ("value", "segment"),
    [
        ("https://example.com/", "https%3A%2F%2Fexample.com%2F"),
        ("https://example.com/map.xml?page=2#a", "https%3A%2F%2Fexample.com%2Fmap.xml%3Fpage%3D2%23a"),
        ("sc-domain:example.com", "sc-domain%3Aexample.com"),
    ],
)
async def test_a_url_is_one_path_segment_where_the_file_asks_for_it(api, value, segment):
    api.routes[f"PUT /sites/{segment}/maps"] = 204, ""
    async with one_step(api, 'request = "PUT /sites/${encode_url(args.ref)}/maps"') as h:
        assert (await h.run(ref=value)).state == "SUCCESS"


@pytest.mark.parametrize(
    ("expression", "value"),
    [
        ("args.ref", "https://example.com/"),
        ("with_slashes(args.ref)", "https://example.com/"),
        *(("encode_url(args.ref)", each) for each in ("", "..", "a/b", "https://a/../b", "https://a/%2e%2e/b")),
    ],
)
async def test_other_path_values_are_still_refused(api, expression, value):
    async with one_step(api, f'request = "PUT /sites/${{{expression}}}"') as h:
        with pytest.raises(ValidationError, match="URL path"):
            await h.propose(ref=value)


def serve_job(api, *stages):
    remaining = list(stages)
    api.routes["POST /publish"] = 200, {"publish_id": "p1"}
    api.routes["GET /jobs/p1"] = lambda _: (
        200,
        {"stage": remaining.pop(0) if remaining[1:] else remaining[0], "link": "https://example.com/p1"},
    )


async def test_a_job_is_awaited_by_the_id_that_its_write_returned(api):
    serve_job(api, 1, 1, 0)
    async with one_step(api, JOB) as h:
        outcome = await h.run(ref="a")
        assert await h.audit() == []
    assert (outcome.state, outcome.verified) == ("SUCCESS", True)
    assert (outcome.results["make"].id, outcome.results["make"].url) == ("p1", "https://example.com/p1")
    assert api.requests[0].line == "POST /publish"
    assert len(api.sent("POST /publish")) == 1


async def test_a_job_that_fails_is_reported_with_its_reason(api):
    serve_job(api, 1, 4)
    async with one_step(api, JOB) as h:
        outcome = await h.run(ref="a")
        status = await h.status(outcome.command_id)
    assert (outcome.state, outcome.reviews) == ("FAILED", ())
    assert "Moderation refused it." in str(status.messages)


@pytest.mark.parametrize("fault", ["lose_response", "crash_after", "lose_request"])
async def test_without_the_id_a_person_decides_and_nothing_is_resent(api, fault):
    serve_job(api, 0)
    async with one_step(api, JOB) as h:
        getattr(h, fault)("make")
        outcome = await h.run(ref="a")
        assert (outcome.state, outcome.error) == ("NEEDS_REVIEW", "lookup_needs_result")
        ruled = await h.rule(outcome.command_id, "absent" if fault == "lose_request" else "present")
    assert (ruled.state, len(api.sent("POST /publish"))) == ("SUCCESS", 1)


async def test_a_response_without_the_id_proves_nothing(api):
    api.routes["POST /publish"] = 200, {}
    async with one_step(api, JOB) as h:
        assert (await h.run(ref="a")).state == "NEEDS_REVIEW"
    assert len(api.sent("POST /publish")) == 1


@pytest.mark.parametrize(
    ("status", "is_ok", "state"), [(200, True, "SUCCESS"), (200, False, "FAILED"), (400, False, "FAILED")]
)
async def test_the_manuals_telegram_intent(api, status, is_ok, state):
    intent = parse_declared_intent(re.search(r'```toml title="telegram.toml"\n(.*?)```', DOCS, re.DOTALL)[1])
    body = {"result": {"message_id": 5}} if is_ok else {"error_code": 400, "description": "chat not found"}
    api.routes["POST /bot123:secret-token/sendMessage"] = status, {"ok": is_ok, **body}
    async with Harness(intent, intent.settings(url=api.url, channel="@tea", token=Secret("123:secret-token"))) as h:
        assert (await h.run(url="https://example.com/a", title="茶")).state == state
    assert [json.loads(each.body) for each in api.requests] == [
        {"chat_id": "@tea", "text": "茶\nhttps://example.com/a"}
    ]
