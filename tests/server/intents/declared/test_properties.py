"""Properties of outcome classification and paging. tests/conftest.py fixes the seed."""

import asyncio
import json
from types import SimpleNamespace
from urllib.parse import parse_qsl, urlsplit

from hypothesis import given, settings
from hypothesis import strategies as st

from adapters.http.responses import NoReply, Reply
from adapters.upstream.responses import CallResponse
from execution.core.outcomes import Absent, CannotTell, FailureClass, Landed, Lost, Refused, Unprepared
from remit import Context
from server.intents.declared.loader import parse_declared_intent
from server.intents.declared.outcomes import classify_write_response, is_found
from server.intents.declared.runtime import IntentRuntime
from server.intents.declared.schema import OUTCOMES, ReadTable, SystemTable, WriteTable

SCALARS = st.sampled_from([None, True, False, 0, "", "declined"])
OBJECTS = st.dictionaries(st.sampled_from(["ok", "error", "errors", "success", "id", "result"]), SCALARS)
GRAPHQL = [{"data": {"make": {"thing": None, "userErrors": ["no"]}}}, {"errors": [{"type": "RATE_LIMITED"}]}]
BODIES = (OBJECTS | st.sampled_from(GRAPHQL)).map(json.dumps) | st.sampled_from(["", "declined", "<html>", '{"ok": t'])
CONDITIONS = st.sampled_from(["!body.ok", "body.error", "!body.error", "contains(text, 'declined')", "`true`"])
RULES = st.dictionaries(st.sampled_from(OUTCOMES), CONDITIONS | st.just([200, 402, 409]), max_size=3)
REJECTING = {400, 402, 404, 405, 406, 410, 411, 413, 414, 415, 422, 428}


def response(status, text):
    return CallResponse.of(Reply(status=status, body=text.encode()))


def judged(status, text, own=(), shared=()):
    return classify_write_response(
        WriteTable(request="POST /things", **dict(own)),
        SystemTable(**dict(shared)),
        {"key": "k"},
        response(status, text),
    )


@given(BODIES, RULES, RULES, st.integers(500, 599))
def test_a_server_error_is_unknown_unless_a_rule_asks_for_its_status(text, own, shared, other):
    for status in (408, 500, 502, 503, 504, other):
        assert isinstance(judged(status, text, own, shared), Lost)


@given(BODIES, RULES, RULES, st.sampled_from([401, 429]))
def test_request_rejected_before_processing_is_never_a_permanent_failure(text, own, shared, status):
    answer = judged(status, text, own, shared)
    assert isinstance(answer, Lost) or answer.failure is FailureClass.TRANSIENT


@given(BODIES)
@settings(max_examples=20)
def test_only_the_documented_statuses_are_refusals_by_default(text):
    answers = {status: judged(status, text) for status in range(300, 600)}
    assert {status: answer.failure for status, answer in answers.items() if not isinstance(answer, Lost)} == {
        **dict.fromkeys((*REJECTING, 307, 308), FailureClass.BUSINESS),
        **dict.fromkeys((409, 412), FailureClass.CONFLICT),
        **dict.fromkeys((401, 403, 429), FailureClass.TRANSIENT),
    }


@given(OBJECTS, st.integers(200, 299))
def test_a_body_that_reports_an_error_is_neither_success_nor_refusal_by_default(body, status):
    failed = body.get("error") or body.get("errors") or any(body.get(name) is False for name in ("ok", "success"))
    assert isinstance(judged(status, json.dumps(body)), Lost if failed else Landed)


@given(st.integers(200, 599), OBJECTS.map(json.dumps))
def test_unknown_outcome_rule_wins_and_step_rules_override_system_rules(status, text):
    assert isinstance(judged(status, text, {name: [status] for name in OUTCOMES}), Lost)
    assert isinstance(judged(status, text, {"rejected": [status]}, {"success": [status]}), Refused)


@given(BODIES, RULES, st.none() | CONDITIONS, st.booleans())
def test_a_failed_read_is_neither_found_nor_absent(text, shared, absent, one_object):
    decided = []
    for status in (401, 408, 429, 500, 502, 503):
        failed = response(status, text)
        try:
            decided.append(
                is_found(ReadTable(absent=absent), SystemTable(**shared), vars(failed), failed, one_object=one_object)
            )
        except Unprepared:
            continue
    assert decided == []


PAGING = {
    "link": "",
    "url": 'next_url = "body.following"',
    "cursor": 'cursor = "body.after"\nquery.at = "${cursor}"',
    "more": 'cursor = "body.rows[-1].id"\nmore = "body.after != `null`"\nquery.at = "${cursor}"',
    "offset": 'query.at = "${offset}"',
    "page": 'query.page = "${page}"',
}
FAULTS = [NoReply(code="connection_lost"), *(Reply(status=each, body=b"{}") for each in (200, 403, 404, 429, 500))]


def look_up(read, options):
    """Return what the engine gets from a declared lookup for the key "ours"."""
    text = f"""name = "thing"\nsummary = "Make it"\nkey = "ref"\narguments.ref = "string"
        systems.api.url = "http://localhost"\n[[steps]]\nname = "make"\nrequest = "POST /things"\njson.ref = "${{key}}"
        [steps.lookup]\nrequest = "GET /things"\nmatch = "item.ref == key"\n{options}"""
    intent = parse_declared_intent(text, IntentRuntime(exchange=lambda _: SimpleNamespace(read=read)))
    names = {"place": "test", "step": "make", "key": "ours", "command_id": "c"}
    ctx = Context(
        args=intent.arguments(ref="a"), client=intent.connect(None), settings=None, key_of=str, results={}, **names
    )
    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        return runner.run(intent.steps[0].lookup(ctx))


@given(
    style=st.sampled_from(sorted(PAGING)),
    refs=st.lists(st.sampled_from(["a", "b", "c", "ours"]), max_size=9),
    size=st.integers(1, 4),
    pages_max=st.integers(1, 6),
    faults=st.dictionaries(st.integers(0, 8), st.sampled_from(FAULTS), max_size=1),
)
@settings(max_examples=250)
def test_lookup_is_conclusive_only_after_reading_every_page(style, refs, size, pages_max, faults):
    rows, requests = [{"id": number, "ref": ref} for number, ref in enumerate(refs, 1)], []

    async def read(request):
        query = dict(parse_qsl(urlsplit(request.target).query))
        start = (int(query["page"]) - 1) * size if style == "page" else int(query.get("at", 0))
        end = start + size
        more = {"after": end, "following": f"?at={end}"} if rows[end:] else {}
        headers = {"link": f'</things?at={end}>; rel="next"'} if more and style == "link" else {}
        page = Reply(status=200, body=json.dumps({"rows": rows[start:end], **more}).encode(), headers=headers)
        requests.append(request)
        return faults.get(len(requests) - 1, page)

    found = look_up(read, f'items = "body.rows"\npages_max = {pages_max}\n{PAGING[style]}')
    pages = max(1, -(-len(rows) // size) + (style in ("page", "offset")))  # these end at an empty page
    assert len(requests) <= pages_max
    if pages > pages_max or any(index < pages for index in faults):
        assert isinstance(found, CannotTell)
    elif "ours" in refs:
        assert [each.data["id"] for each in found] == [row["id"] for row in rows if row["ref"] == "ours"]
    else:
        assert found == Absent()


SIGNS = [
    ({"incomplete_results": True}, {"incomplete_results": False}),
    ({"timed_out": True}, {"timed_out": False}),
    ({"pageInfo": {"hasNextPage": True}}, {"pageInfo": {"hasNextPage": False, "endCursor": "x"}}),
    ({"pageInfo": {"hasPreviousPage": True}}, {"pageInfo": {"hasPreviousPage": False}}),
    ({"isLast": False}, {"isLast": True}),
    ({"IsTruncated": True}, {"IsTruncated": False}),
    ({"@odata.nextLink": "/x"}, {"total": 99}),
    ({"meta": {"pagination": {"next_cursor": "x"}}}, {"meta": {"pagination": {"next_cursor": ""}}}),
    ({"offset": "itrX/recY"}, {"offset": "0"}),
    ({"next_offset": 1}, {"next_offset": None}),
    ({"total_pages": 2}, {"total_pages": 1}),
    ({"meta": {"last_page": 2}}, {"meta": {"last_page": 1}}),
    ({"last": False}, {"last": True}),
    ({"totalItems": 2}, {"totalItems": 1}),
    ({"totalCount": 2}, {"totalCount": 1}),
]


@given(st.lists(st.sampled_from(["data", "orders", "result"]), min_size=1, max_size=4), st.data(), st.booleans())
def test_pagination_hints_count_in_enclosing_objects_but_not_inside_items(path, data, complete):
    signs, level = data.draw(st.sampled_from(SIGNS)), data.draw(st.integers(0, len(path) - 1))
    body = [{"ref": "another", **signs[False]}]
    for index, name in enumerate(reversed(path)):
        body = {name: body, **(signs[complete] if index == level else {})}

    async def read(_):
        return Reply(status=200, body=json.dumps(body).encode())

    found = look_up(read, f'items = "body.{".".join(path)}"')
    assert found == Absent() if complete else found.code == "lookup_incomplete"
