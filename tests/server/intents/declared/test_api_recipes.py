"""The documented recipes and the Stripe refund example, against a server that responds as those APIs do."""

import json
import re
import time
from pathlib import Path
from urllib.parse import parse_qsl

import pytest

from server.intents.declared.loader import parse_declared_intent
from server.setup.authoring.workspace import describe_intent
from tests.support.intents.http import POST, harness, one_step

ROOT = Path(__file__).parents[4]
GUIDES = "".join((ROOT / "docs/guides" / page).read_text() for page in ("openapi.md", "intents.md"))
RECIPES = dict(re.findall(r'```toml title="(.*?)"\n(.*?)```', GUIDES, re.DOTALL))
REFUND = (ROOT / "examples/stripe/refund.toml").read_text()
REFUND_WITHOUT_LOOKUP = REFUND.partition("[steps.lookup]")[0]
PROBES = {"POST /auth.test": (200, {"ok": True}), "GET /rate_limit": (200, {"rate": {"remaining": 4999}})}


def table(name):
    """Return the documented keys, other than the URL."""
    return RECIPES[name].split("\n", 2)[2].replace("${settings.email}", "me@example.com") if name else ""


def mutation(refund, *errors):
    return 200, {"data": {"refundCreate": {"refund": refund, "userErrors": list(errors)}}}


def graphql_error(code):
    return 200, {"errors": [{"message": "No", "extensions": {"code": code}}]}


def warnings(tmp_path, text):
    (tmp_path / "intent.toml").write_text(text)
    return " ".join(describe_intent(None, str(tmp_path / "intent.toml"))["warnings"])


@pytest.mark.parametrize("name", ["slack", "shopify", "github", "jira", "stripe"])
def test_documented_system_recipes_parse(name):
    head = 'name = "thing"\nsummary = "Make it"\nkey = "ref"\narguments.ref = "string"\n'
    assert parse_declared_intent(f'{head}{RECIPES[name]}[[steps]]\nname = "make"\n{POST}').steps[0].system == name


@pytest.mark.parametrize(
    ("name", "response", "expected"),
    [
        ("slack", (200, {"ok": True, "ts": "1.2"}), "done"),
        ("slack", (200, {"ok": False, "error": "channel_not_found"}), "channel_not_found"),
        ("slack", (200, {"ok": False, "error": "internal_error"}), "review"),
        ("slack", (200, {"ok": False, "error": "fatal_error"}), "review"),
        ("slack", (200, {"ok": False, "error": "token_expired"}), "retried"),
        ("slack", (429, {"ok": False, "error": "ratelimited"}, ("Retry-After", "30")), "retried"),
        ("shopify", mutation({"id": "gid://1"}), "done"),
        ("shopify", mutation(None, {"message": "Too much", "code": "INVALID"}), "invalid"),
        ("shopify", mutation({"id": "gid://1"}, {"message": "One line failed"}), "review"),
        ("shopify", graphql_error("THROTTLED"), "retried"),
        ("shopify", graphql_error("MAX_COST_EXCEEDED"), "max_cost_exceeded"),
        ("shopify", graphql_error("INTERNAL_SERVER_ERROR"), "review"),
        ("github", (403, {"message": "Repository was archived so is read-only."}), "http_403"),
        ("github", (403, {"message": "You have exceeded a secondary rate limit."}), "retried"),
        ("github", (422, {"message": "Validation Failed", "errors": [{"code": "missing_field"}]}), "missing_field"),
        ("github", (502, {"message": "Server Error"}), "review"),
        ("jira", (201, {"id": "10000", "key": "OPS-1"}), "done"),
        ("jira", (400, {"errorMessages": [], "errors": {"summary": "Summary is required."}}), "http_400"),
        ("jira", (403, {"errorMessages": ["No permission"]}), "http_403"),
        ("stripe", (402, {"error": {"code": "card_declined", "message": "Declined"}}), "card_declined"),
        ("stripe", (429, {"error": {"code": "lock_timeout"}}), "retried"),
        ("stripe", (500, {"error": {"type": "api_error"}}), "review"),
        ("", mutation(None, {"message": "Too much"}), "user_errors"),
        ("", graphql_error("THROTTLED"), "retried"),
    ],
)
async def test_recipes_classify_each_api_response_correctly(api, name, response, expected):
    api.routes |= PROBES
    api.routes["POST /things"] = lambda _: response if len(api.requests) == 1 else (200, {"ok": True})
    async with one_step(api, POST, system=table(name)) as h:
        out = await h.run(ref="a")
    names = {("SUCCESS", 1): "done", ("SUCCESS", 2): "retried", ("NEEDS_REVIEW", 1): "review", ("FAILED", 1): out.error}
    assert names[out.state, len([each for each in api.requests if each.line not in PROBES])] == expected


@pytest.mark.parametrize("name", ["", "github"])
async def test_an_exhausted_rate_limit_is_waited_out(api, name):
    reset, sent_at = int(time.time()) + 1800, []

    def create(_):
        sent_at.append(h.clock.now_ms() / 1000)
        limited = 403, {}, ("X-RateLimit-Remaining", "0"), ("X-RateLimit-Reset", reset)
        return (201, {}) if sent_at[1:] else limited

    api.routes["POST /things"] = create
    async with one_step(api, POST, system=table(name)) as h:
        assert (await h.run(ref="a")).state == "SUCCESS"
    assert [at >= reset - 1 for at in sent_at] == [False, True]


@pytest.fixture
def config(api):
    api.setting = {"value": "old"}
    api.routes["GET /settings/mode"] = 200, api.setting
    api.routes["PUT /settings/mode"] = lambda request: (204, api.setting.update(json.loads(request.body)) or "")
    api.routes["POST /reload"] = lambda _: (400 if api.setting["value"] == "bad" else 204, "")
    return api


async def test_setting_updates_can_repeat_and_be_compensated_without_audit_findings(config):
    async with harness(config, parse_declared_intent(RECIPES["setting.toml"])) as h:
        for request, value in enumerate("ABAC"):
            out = await h.run(request_id=str(request), name="mode", value=value)
            assert (out.state, config.setting["value"]) == ("SUCCESS", value)
        out = await h.run(request_id="last", name="mode", value="bad")
        assert (out.state, config.setting["value"]) == ("COMPENSATED", "C")
        assert await h.audit() == []
        config.setting["value"] = "changed by hand"
        assert (await h.audit()).count("effect_vanished") == 1


def test_intent_check_warns_about_checks_that_a_write_invalidates(tmp_path):
    until = 'until = "update"'
    assert until not in warnings(tmp_path, RECIPES["setting.toml"])
    assert until in warnings(tmp_path, RECIPES["setting.toml"].replace(until, ""))
    assert "not_refundable" not in warnings(tmp_path, REFUND)
    assert "not_refundable" in warnings(tmp_path, REFUND_WITHOUT_LOOKUP)


@pytest.fixture
def stripe(api):
    api.refunds, api.status = [], "succeeded"
    charge = {"captured": True, "amount": 100, "amount_refunded": 0, "currency": "eur"}

    def create(request):
        form = dict(parse_qsl(request.body))
        charge["amount_refunded"] += int(form["amount"])
        api.refunds.append({"id": "re_1", "status": api.status, "metadata": {"remit": form["metadata[remit]"]}})
        return 200, api.refunds[-1]

    api.routes["GET /v1/charges/py_1"] = 200, charge
    api.routes |= {"POST /v1/refunds": create, "GET /v1/refunds": (200, {"data": api.refunds, "has_more": False})}
    return api


@pytest.mark.parametrize("declared", [True, False])
@pytest.mark.parametrize(("status", "state"), [("succeeded", "SUCCESS"), ("failed", "FAILED"), ("canceled", "FAILED")])
async def test_a_refund_is_done_only_when_it_has_succeeded(short_waits, stripe, declared, status, state):
    stripe.status = "requires_action"
    async with harness(
        stripe, parse_declared_intent(REFUND if declared else re.sub(r"\n(pending|failed) =.*", "", REFUND))
    ) as h:
        out = await h.run(charge="py_1", cents=100)
        assert (out.state, out.verified) == ("RUNNING", False)
        stripe.refunds[0]["status"] = status
        assert (await h.settle(out.command_id)).state == state
    (request,) = stripe.sent("POST /v1/refunds")
    assert {"idempotency-key", "stripe-version"} <= set(map(str.lower, request.headers))


async def test_the_audit_finds_a_refund_that_failed_later(stripe):
    async with harness(stripe, parse_declared_intent(REFUND)) as h:
        await h.run(charge="py_1", cents=100)
        stripe.refunds[0]["status"] = "failed"
        assert await h.audit() == ["effect_vanished"]


async def test_failed_refund_fails_the_command_even_without_a_lookup(stripe):
    stripe.status = "failed"
    async with harness(stripe, parse_declared_intent(REFUND_WITHOUT_LOOKUP)) as h:
        assert (await h.run(charge="py_1", cents=100)).state == "FAILED"


async def test_the_review_names_a_check_that_blocks_the_resend(stripe):
    async with harness(stripe, parse_declared_intent(REFUND_WITHOUT_LOOKUP)) as h:
        h.lose_response("pay_back")
        out = await h.run(charge="py_1", cents=100)
        (review,) = (await h.saga(out.command_id)).reviews
    assert (out.error, len(stripe.refunds)) == ("resend_blocked", 1)
    assert "not_refundable" in repr(review)
