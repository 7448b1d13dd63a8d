"""Jobs, idempotency keys, outages and unusual responses, judged by the effects on a real HTTP server."""

import json

import pytest
from pydantic import ValidationError

from server.configuration.loader import ConfigError
from server.intents.declared.loader import parse_declared_intent
from server.setup.authoring.fault_test import FaultTest, select_scenarios
from server.setup.authoring.fixtures import Fixtures
from tests.support.intents.http import BRANCH, POST, POST_KEY, one_step

pytestmark = pytest.mark.usefixtures("short_waits")
RESENDS = "max_run_s = 5\ntransit_s = 2"
BY_KEY = 'match = "item.ref == key"\n'
WHEN_DONE = "match = \"item.ref == key && item.status == 'done'\"\n"
STATES = "pending = \"item.status == 'baking'\"\nfailed = \"item.status == 'burnt'\"\n"
IDEMPOTENT = POST + 'idempotency_header = "Idempotency-Key"\n'
XML = ("Content-Type", "application/xml")


def job_step(api, path, lookup, status, code=202):
    jobs = [{"id": 1, "ref": "another", "status": "failed"}, {"id": 2, "ref": "another", "status": "running"}]

    def start(request):
        jobs.append({"id": len(jobs) + 1, "status": status, **json.loads(request.body)})
        return code, {"id": len(jobs)}

    api.routes |= {f"POST {path}": start, f"GET {path}": (200, jobs)}
    step = f'{POST_KEY}[steps.lookup]\nrequest = "GET /things"\nitems = "body"\n{lookup}'
    return jobs, one_step(api, step.replace("/things", path), system=RESENDS)


@pytest.mark.parametrize(
    ("path", "lookup", "running", "failed", "fault", "succeeds"),
    [
        ("/jobs", BY_KEY, "running", "failed", "lose_response", True),
        ("/builds", BY_KEY, "running", "failed", "lose_response", False),
        ("/cakes", BY_KEY, "QUEUED", "failed", None, True),
        ("/cakes", BY_KEY, "QUEUED", "failed", None, False),
        ("/cakes", WHEN_DONE, "running", "failed", None, False),
        ("/cakes", WHEN_DONE, "running", "failed", "lose_response", True),
        ("/cakes", WHEN_DONE, "baking", "failed", "lose_response", True),
        ("/cakes", WHEN_DONE, "baking", "failed", "lose_response", False),
        ("/cakes", BY_KEY + STATES, "baking", "burnt", None, True),
        ("/cakes", BY_KEY + STATES, "baking", "burnt", None, False),
        ("/cakes", WHEN_DONE + STATES, "baking", "burnt", "crash_after", True),
        ("/cakes", WHEN_DONE + STATES, "baking", "burnt", "crash_after", False),
    ],
)
async def test_a_job_is_started_once_and_awaited(api, path, lookup, running, failed, fault, succeeds):
    jobs, worker = job_step(api, path, lookup, running)
    async with worker as h:
        if fault:
            getattr(h, fault)("make")
        out = await h.run(ref="a")
        assert (out.state, out.verified) == ("RUNNING", False)
        h.restart()
        jobs[-1]["status"] = "done" if succeeds else failed
        out = await h.settle(out.command_id)
    assert (out.state, out.reviews, len(jobs)) == ("SUCCESS" if succeeds else "FAILED", (), 3)


@pytest.mark.parametrize(
    ("path", "lookup", "status", "code"),
    [
        ("/orders", BY_KEY, "pending", 201),
        ("/statuses", BY_KEY, "failure", 201),
        ("/servers", WHEN_DONE.replace("done", "running"), "running", 202),
        ("/jobs", BY_KEY + "pending = false", "queued", 202),
    ],
)
async def test_status_field_alone_does_not_mark_an_object_as_a_pending_job(api, path, lookup, status, code):
    async with job_step(api, path, lookup, status, code)[1] as h:
        assert (await h.run(ref="a")).state == "SUCCESS"


@pytest.mark.parametrize(
    ("search", "complete", "incomplete"),
    [
        ('items = "body.items"', {"items": []}, {"incomplete_results": True, "items": []}),
        ('item = "body.items[0]"', {"items": []}, {"incomplete_results": True, "items": []}),
        (
            'items = "body.data.orders.edges[].node"',
            {"data": {"orders": {"edges": [], "pageInfo": {"hasNextPage": False}}}},
            {"data": {"orders": {"edges": [{"node": {"ref": "x"}}], "pageInfo": {"hasNextPage": True}}}},
        ),
    ],
)
async def test_an_incomplete_search_never_causes_a_second_write(api, search, complete, incomplete):
    rows = api.collection("/things")
    api.routes["GET /things"] = lambda _: (200, incomplete if rows else complete)
    async with one_step(
        api, f'{POST_KEY}[steps.lookup]\nrequest = "GET /things"\n{BY_KEY}{search}', system=RESENDS
    ) as h:
        h.lose_response("make")
        out = await h.run(ref="a")
        h.clock.skip(86_400)
        out = await h.settle(out.command_id)
    assert (len(rows), out.error) == (1, "lookup_incomplete")


@pytest.mark.parametrize(
    ("search", "header"),
    [
        ('match = "contains(body[].ref, key)"', ("Link", '</things?page=2>; rel="next"')),
        (BY_KEY + 'items = "body"', ("Content-Range", "0-0/2")),
        (BY_KEY + 'items = "body"', ("X-Next-Page", "2")),
    ],
)
async def test_lookup_does_not_miss_a_next_page_announced_only_in_a_header(api, search, header):
    rows = api.collection("/things")
    api.routes["GET /things"] = lambda _: (200, [{"ref": "another"}], *([header] if rows else []))
    async with one_step(api, f'{POST_KEY}[steps.lookup]\nrequest = "GET /things"\n{search}', system=RESENDS) as h:
        h.lose_response("make")
        out = await h.run(ref="a")
    assert (len(rows), out.error) == (1, "lookup_incomplete")


async def test_next_link_to_another_path_is_followed_on_the_declared_path(api):
    rows = api.collection("/repos/acme/things")
    first = 200, [{"ref": "x"}], ("Link", f'<{api.url}/repositories/7/things?page=2>; rel="next"')
    api.routes["GET /repos/acme/things"] = lambda request: (200, rows) if request.query == {"page": "2"} else first
    api.url += "/repos/acme"
    async with one_step(api, f'{POST_KEY}[steps.lookup]\nrequest = "GET /things"\nitems = "body"\n{BY_KEY}') as h:
        h.lose_response("make")
        assert ((await h.run(ref="a")).state, len(rows)) == ("SUCCESS", 1)


@pytest.mark.parametrize(
    ("step", "hours", "resent"),
    [
        (IDEMPOTENT, 22, True),
        (IDEMPOTENT, 23.5, False),
        (IDEMPOTENT, 26, False),
        (POST_KEY + "idempotent = true", 23.5, False),
        (IDEMPOTENT + "key_lifetime_s = 600", 1, False),
        (IDEMPOTENT + "key_lifetime_s = inf", 23.5, True),
        ('request = "PUT /things"\nidempotent = true', 23.5, True),
    ],
)
async def test_an_expired_idempotency_key_is_not_resent(api, step, hours, resent):
    async with one_step(api, step) as h:
        restart = h.restart
        h.restart = lambda: (h.clock.skip(hours * 3600), restart())
        api.routes |= dict.fromkeys(("POST /things", "PUT /things"), (200, {}))
        h.crash_after("make")
        out = await h.settle((await h.run(ref="a")).command_id)
    assert (out.state, len(api.requests)) == (("SUCCESS", 2) if resent else ("NEEDS_REVIEW", 1))


async def test_a_key_that_is_still_in_use_does_not_use_up_attempts(api):
    api.routes["POST /things"] = lambda _: (409, {}) if 1 < len(api.requests) < 9 else (200, {"id": "one"})
    async with one_step(api, IDEMPOTENT) as h:
        h.lose_response("make")
        out = await h.run(ref="a")
    assert (out.state, out.reviews, out.results["make"].id) == ("SUCCESS", (), "one")
    assert len({request.headers["Idempotency-Key"] for request in api.requests}) == 1


@pytest.mark.parametrize(
    ("system", "probe", "status"),
    [("", "GET /.remit-probe", 503), ("", "GET /.remit-probe", 500), ('probe.request = "GET /up"', "GET /up", 503)],
)
async def test_writes_without_a_lookup_are_held_back_during_an_outage(api, system, probe, status):
    api.routes |= dict.fromkeys(("POST /things", probe), (status, "<html>Down"))
    async with one_step(api, POST_KEY, system=system) as h:
        first, *others = [await h.run(ref=str(number)) for number in range(4)]
        assert (first.reviews, len(api.sent("POST /things"))) == (("OUTCOME_UNKNOWN",), 1)
        api.routes = {"GET /up": (200, "ok")}
        rows = api.collection("/things")
        assert [(await h.settle(out.command_id)).state for out in others] == ["SUCCESS"] * 3
    assert len(rows) == 3


@pytest.mark.parametrize(
    ("rule", "response", "state"),
    [
        ("", (201, "<?xml version='1.0'?><thing><body>Hi</body></thing>", XML), "SUCCESS"),
        ("", (200, "[ok] stored", ("Content-Type", "text/plain")), "SUCCESS"),
        ("", (200, "<?xml version='1.0'?><Error><Code>InternalError</Code></Error>", XML), "NEEDS_REVIEW"),
        ("", (200, "<s:Envelope><s:Body><s:Fault/></s:Body></s:Envelope>", XML), "NEEDS_REVIEW"),
        ("", (200, "<!DOCTYPE html><p>Log in", XML), "NEEDS_REVIEW"),
        ("", (200, '{"id": 1', ("Content-Type", "application/json")), "NEEDS_REVIEW"),
        ('result.id = "body.refund.id"', (200, {"refund": None}), "NEEDS_REVIEW"),
        ('result.id = "body.refund.id"', (200, {"refund": {"id": 0}}), "SUCCESS"),
        ('rejected = "!body.ok"', (200, {"ok": False, "error": "internal_error"}), "NEEDS_REVIEW"),
        ('idempotency_header = "Key"', (409, {}), "NEEDS_REVIEW"),
    ],
)
async def test_unusual_responses_are_classified_without_a_resend(api, rule, response, state):
    api.routes["POST /things"] = response
    async with one_step(api, POST + rule) as h:
        assert ((await h.run(ref="a")).state, len(api.requests)) == (state, 1)


@pytest.mark.parametrize("lifetime", [{}, {"expires_in": "3599"}, {"expires_in": 3599.0}])
async def test_an_oauth_token_is_reused_without_an_integer_lifetime(api, lifetime):
    api.routes |= {"POST /token": (200, {"access_token": "t", **lifetime}), "POST /things": (201, {})}
    oauth = 'oauth = { token_url = "${settings.url}/token", client_id = "me", client_secret = "${secrets.api_key}" }'
    async with one_step(api, POST, system=oauth) as h:
        for ref in "abcd":
            await h.run(ref=ref)
    assert (len(api.sent("POST /token")), len(api.sent("POST /things"))) == (1, 4)


@pytest.mark.parametrize(("letter", "count"), [("x", 70_000), ("é", 12_000)])
@pytest.mark.parametrize(
    "step",
    [
        POST + 'query = { ref = "${args.ref}", q = "${args.note}" }',
        'request = "POST /things/${args.note}"',
        POST + 'lookup = { request = "GET /things?q=${args.note}", match = "item.id" }',
    ],
)
async def test_an_argument_that_is_too_long_for_a_url_is_refused_by_name(api, step, letter, count):
    async with one_step(api, step, arguments='note = "string"') as h:
        with pytest.raises(ValidationError, match=r"args\.note is too long"):
            await h.propose(ref="a", note=letter * count)


@pytest.mark.parametrize(
    ("text", "cause"),
    [(f"```toml\n{BRANCH}```\n", "code fence"), (BRANCH.replace("key =", "key\u00a0="), "invisible character")],
    ids=["fence", "space"],
)
def test_a_syntax_error_from_copying_names_its_cause(text, cause):
    with pytest.raises(ConfigError) as caught:
        parse_declared_intent(text)
    assert cause in caught.value.fix


async def test_the_fault_test_waits_for_a_job_in_real_time(api):
    jobs, _ = job_step(api, "/jobs", BY_KEY, "running")

    def listed(_):
        jobs[-1]["reads"] = jobs[-1].get("reads", 0) + 1
        jobs[-1]["status"] = "done" if jobs[-1]["reads"] > 4 else "running"
        return 200, jobs

    api.routes["GET /jobs"] = listed
    intent = parse_declared_intent(f"""name = "thing"\nsummary = "Make it"\nkey = "ref"\narguments.ref = "string"
        systems.api = {{ url = "{api.url}", lag_s = 0 }}\n[[steps]]\nname = "make"\nrequest = "POST /jobs"
        json.ref = "${{key}}"\n[steps.lookup]\nrequest = "GET /jobs"\nitems = "body"\n{BY_KEY}""")
    test = FaultTest(intent, "test", intent.settings(), Fixtures(template={"ref": "{id}"}, setup=None, count=None))
    results = [report.result async for report in test.run(select_scenarios(intent, ["lost-response"], ()))]
    assert (results, len(api.sent("POST /jobs"))) == (["passed"] * 2, 2)
