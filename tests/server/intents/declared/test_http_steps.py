"""Declared HTTP steps on the real engine, judged by what a real HTTP server receives."""

import json
import re
from urllib.parse import parse_qsl

import pytest
from pydantic import ValidationError

from adapters.http.network import NetworkSettings, Proxy
from execution.catalog import StatusWording
from execution.views.status import build_status
from remit import Secret
from remit.testing import Harness
from server.configuration.loader import ConfigError
from server.intents.declared.loader import load_declared_intent, parse_declared_intent
from server.intents.declared.runtime import IntentRuntime
from tests.adapters.raw_server import self_signed
from tests.support.intents.http import BRANCH, POST, POST_KEY, REFUND, harness, one_step
from tests.support.intents.http import shop as shop


def test_documented_intent_examples_stay_within_their_line_limit():
    assert len(parse_declared_intent(BRANCH).steps) == 1
    assert len(BRANCH.splitlines()) <= 15
    assert len(parse_declared_intent(REFUND).steps) == 3
    assert len(REFUND.splitlines()) <= 80


@pytest.mark.parametrize("fault", ["lose_request", "lose_response", "crash_after"])
async def test_each_effect_happens_once(shop, fault):
    async with harness(shop, parse_declared_intent(REFUND)) as h:
        for step in ("hold", "pay"):
            getattr(h, fault)(step)
        out = await h.run(order_id="Ab.1", amount=10.1)
        assert await h.propose(order_id="Ab.1", amount="10.10") == out.command_id
    assert (out.state, out.verified, out.reviews) == ("SUCCESS", True, ())
    (hold,), (refund,), (message,) = shop.holds, shop.refunds, shop.sent("POST /messages")
    assert (refund["hold"], refund["amount"], list(refund["meta"])) == (hold["id"], 10.1, ["remit"])
    assert parse_qsl(message.body) == [("text", "We refunded 10.10 EUR for order Ab.1.")]


async def test_step_rejected_by_the_system_compensates_earlier_steps(shop):
    shop.routes["POST /refunds"] = 402, {"error": {"code": "card_expired"}}
    async with harness(shop, parse_declared_intent(REFUND)) as h:
        h.lose_response("undo_hold")
        out = await h.run(order_id="Ab.1", amount=1)
    assert (out.state, out.error, out.reviews, shop.holds) == ("COMPENSATED", "card_expired", (), [])


async def test_a_secret_in_a_response_is_not_stored(shop):
    intent = parse_declared_intent(
        REFUND.replace('name = "hold"', 'name = "hold"\nresult = { id = "item.id", url = "item.url" }')
    )
    create = shop.routes["POST /holds"]

    def create_with_link(request):
        status, row = create(request)
        row["url"] = "/holds?key=Live%2DKey-1"
        return status, row

    shop.routes |= {"POST /holds": create_with_link, "POST /refunds": (400, {"error": {"code": "bad.Live-Key-1"}})}
    async with Harness(intent, intent.settings(url=shop.url, api_key=Secret("Live-Key-1"))) as h:
        out = await h.run(order_id="Ab.1", amount=1)
    assert (out.state, out.error, list(out.results["hold"].data)) == ("COMPENSATED", "http_400", ["id"])


@pytest.mark.parametrize("text", ["query($key: ID) { node(id: $key) { key } }", "${'{args.note}'}"])
def test_text_that_only_resembles_a_template_is_allowed(text):
    assert parse_declared_intent(REFUND.replace("${args.note}", text)).name == "refund"


async def test_the_status_names_the_key_and_what_a_check_waits_for(shop):
    shop.routes["GET /orders/Ab.1"] = 401, {}
    async with harness(shop, parse_declared_intent(REFUND)) as h:
        out = await h.settle(await h.propose(order_id="Ab.1", amount=1), within_s=0)
        view = build_status(
            await h.saga(out.command_id), wording=StatusWording(noun="refund", past="refunded", messages={})
        )
    assert view.say_to_user.startswith("Refund Ab.1 is not")
    assert view.waiting_for.system == "refund/test"


def refund_that_reads_a_note():
    check = 'require = "body.paid && body.total >= args.amount"'
    return parse_declared_intent(REFUND.replace(check, f'{check}\nresult = {{ note = "body.note" }}'))


async def test_half_an_emoji_in_a_value_that_a_check_reads_stops_nothing(shop):
    shop.routes["GET /orders/Ab.1"] = 200, {"paid": True, "total": 20, "note": "Thanks \ud83d"}
    async with harness(shop, refund_that_reads_a_note()) as h:
        out = await h.run(order_id="Ab.1", amount=1)
    assert (out.state, out.reviews, len(shop.refunds)) == ("SUCCESS", (), 1)


@pytest.mark.parametrize(
    ("note", "code"),
    [(f'"{"x" * 17_000}"', "result_too_large"), ("[1e999]", "result_not_json")],
    ids=["long", "infinite"],
)
async def test_a_value_that_cannot_be_stored_is_reported_with_its_cause(shop, note, code):
    shop.routes["GET /orders/Ab.1"] = 200, f'{{"paid": true, "total": 20, "note": {note}}}'
    async with harness(shop, refund_that_reads_a_note()) as h:
        out = await h.run(order_id="Ab.1", amount=1)
    assert (out.error, shop.refunds) == (code, [])


async def test_a_check_is_repeated_after_the_approval(shop):
    async with harness(shop, parse_declared_intent(REFUND)) as h:
        assert (await h.run(order_id="missing", amount=1)).error == "not_paid"
        waiting = await h.settle(await h.propose(order_id="Ab.1", amount=1))
        shop.routes["GET /orders/Ab.1"] = 200, {"paid": False}
        assert (await h.approve(waiting.command_id)).error == "not_paid"
    assert not shop.sent("POST /holds")


async def test_a_command_finishes_on_the_file_it_started_with(shop, tmp_path):
    file, runtime = tmp_path / "refund.toml", IntentRuntime(history=tmp_path / "versions")
    file.write_text(REFUND)
    credits = shop.collection("/credits")
    shop.routes["GET /orders/2"] = shop.routes["GET /orders/Ab.1"]
    async with harness(shop, load_declared_intent(file, runtime)) as h:
        command_id = await h.propose(order_id="Ab.1", amount=1)
        file.write_text(REFUND.replace("/refunds", "/credits").replace("amount", "euros"))
        h.restart(load_declared_intent(file, runtime))
        await h.approve(command_id)
        await h.run(order_id="2", euros=2)
    assert ([row["amount"] for row in shop.refunds], [row["euros"] for row in credits]) == ([1], [2])


@pytest.mark.parametrize(
    ("rule", "response", "state", "error"),
    [
        ("", (204, ""), "SUCCESS", None),
        ("", (422, {}), "FAILED", "http_422"),
        ("", (409, {}), "NEEDS_REVIEW", "http_409"),
        ("exists = [409]", (409, {}), "SUCCESS", None),
        ("", (307, "", ("Location", "/things")), "FAILED", "http_307"),
        ("", (303, "", ("Location", "/things")), "NEEDS_REVIEW", "cannot_be_asked"),
        ("", (200, "<html>Log in"), "NEEDS_REVIEW", "cannot_be_asked"),
        ("", (200, {"ok": False}), "NEEDS_REVIEW", "cannot_be_asked"),
        ('rejected = "!(body.ok)"\nerror_code = "body.why"', (200, {"ok": False, "why": "full"}), "FAILED", "full"),
        ('rejected = "!body.ok"', (200, {"ok": False}), "FAILED", "error_in_response"),
        ('rejected = "!body.rows[0].ok"', (200, {"rows": [{}]}), "FAILED", "rejected"),
        ('rejected = "!body.ok"', (504, {"message": "timeout"}), "NEEDS_REVIEW", "cannot_be_asked"),
        ('success = "!body.error"', (500, {}), "NEEDS_REVIEW", "cannot_be_asked"),
    ],
)
async def test_without_a_lookup_a_write_is_sent_once_and_never_verified(api, rule, response, state, error):
    api.routes["POST /things"] = response
    async with one_step(api, POST + rule) as h:
        out = await h.run(ref="a")
    assert (out.state, out.error, out.verified, len(api.requests)) == (state, error, False, 1)


@pytest.mark.parametrize(("owner", "state"), [("a", "SUCCESS"), ("somebody else", "FAILED")])
async def test_already_exists_response_is_checked_by_a_lookup(api, owner, state):
    api.routes["POST /things"] = 409, {}
    api.routes["GET /things/a"] = lambda _: (200, {"ref": owner}) if api.sent("POST /things") else (404, "")
    lookup = 'lookup = { request = "GET /things/${args.ref}", match = "item.ref == args.ref" }'
    async with one_step(api, f"{POST}exists = [409]\n{lookup}") as h:
        assert (await h.run(ref="a")).state == state


async def test_an_idempotent_request_is_resent_with_the_same_key(api):
    api.routes["POST /things"] = 200, {}
    async with one_step(api, POST + 'idempotency_header = "Idempotency-Key"') as h:
        h.lose_response("make")
        assert (await h.run(ref="a")).state == "SUCCESS"
    first, second = (request.headers["Idempotency-Key"] for request in api.requests)
    assert first == second is not None


@pytest.mark.parametrize(
    "paging",
    [
        "",
        'next_url = "body.url"',
        'cursor = "body.after"\nquery = { at = "${cursor}" }',
        'first_page = 0\nquery = { at = "${page}" }',
        'query = { at = "${offset}" }',
    ],
)
async def test_a_lookup_reads_every_page(api, paging):
    rows = api.collection("/things")
    rows += [{"id": 1}, {"id": 2}]

    def page(request):
        at = int(request.query.get("at", 0))
        more = {"after": at + 1, "url": f"?at={at + 1}"} if rows[at + 1 :] else {}
        link = f'</things>; rel="first", <{api.url}/things?at={at + 1}>; rel="next"' if more and not paging else ""
        return 200, {"data": rows[at : at + 1], **more}, ("Link", link)

    api.routes["GET /things"] = page
    lookup = 'request = "GET /things"\nitems = "body.data"\nmatch = "contains(item.ref, key)"\n'
    async with one_step(api, POST + 'json = { ref = "${key}" }\n[steps.lookup]\n' + lookup + paging) as h:
        h.lose_response("make")
        out = await h.run(ref="a")
    assert (out.state, len(rows), out.results["make"].id) == ("SUCCESS", 3, str(rows[2]["id"]))


@pytest.mark.parametrize(
    "response",
    [
        (404, {}),
        (200, {}),
        (200, {"data": [], "page": 1, "total": 9}),
        (200, {"data": [], "has_more": True}),
        (200, {"data": [], "errors": ["x"]}),
    ],
)
async def test_an_unusable_list_does_not_prove_absence(api, response):
    api.routes["GET /things"] = lambda _: response if api.sent("POST /things") else (200, {"data": []})
    lookup = 'lookup = { request = "GET /things", items = "body.data", match = "item.ref == key" }'
    async with one_step(api, POST_KEY + lookup, system="max_run_s = 0\ntransit_s = 0\nlag_s = 0") as h:
        h.lose_response("make")
        out = await h.run(ref="a")
        h.clock.skip(86_400)  # a lookup that may recover is tried for the whole retry window
        assert (await h.settle(out.command_id)).reviews == ("OUTCOME_UNKNOWN",)
    assert len(api.sent("POST /things")) == 1


async def test_a_changed_version_is_a_conflict_until_it_is_rebased(api):
    api.routes["PUT /things/a"] = 204, ""
    api.routes["GET /things/a"] = lambda _: (200, {"done": bool(api.sent("PUT /things/a"))}, ("ETag", '"2"'))
    step = """request = "PUT /things/a"\nexpected_version = '"${args.ref}"'\nresult = { version = "headers.etag" }
        lookup = { request = "GET /things/a", match = "item.done" }"""
    async with one_step(api, step) as h:
        out = await h.run(ref="1")
        assert (out.reviews, api.sent("PUT /things/a")) == (("CONFLICT",), [])
        await h.rule(out.command_id, "rebase")
        assert (await h.approve(out.command_id)).state == "SUCCESS"
    assert [request.headers["If-Match"] for request in api.sent("PUT /things/a")] == ['"2"']


async def test_special_characters_in_arguments_are_encoded_as_data(api):
    text = 'é ?x=1&y#%2e","z":"${key}'
    arguments = 'schema = "string?"\nlines = { type = "object[]", fields = { price = "decimal", gift = "boolean?" } }'
    step = """request = "POST /things/${args.ref}"\nquery = { q = "${args.ref}", s = "${args.schema}" }
        headers = { X-Note = "${args.schema}" }\nform = { a.b = "${args.ref}", lines = "${args.lines}", t = [1, true] }
        success = [404]\n[[steps]]\nname = "tell"\nrequest = "POST /tell"
        json = { a = "<${args.ref}>", b = "${`null`}", total = "${sum(args.lines[].price)}" }"""
    async with one_step(api, step, arguments=arguments) as h:
        for bad in [{"ref": ".."}, {"ref": "a/b"}, {"schema": "a\r\nX: 1"}, {"lines": [{"price": 1, "extra": 1}]}]:
            with pytest.raises(ValidationError):
                await h.propose(**{"ref": "a", "lines": [], **bad})
        await h.run(ref=text, lines=[{"price": 0.1}, {"price": "0.2"}])
    first, second = api.requests
    assert re.fullmatch(r"POST /things/[\w%]+", first.line)
    assert (first.query, first.headers["X-Note"]) == ({"q": text}, None)
    prices = [("lines[0][price]", "0.1"), ("lines[1][price]", "0.2")]
    assert parse_qsl(first.body) == [("a[b]", text), *prices, ("t", "1"), ("t", "true")]
    assert json.loads(second.body) == {"a": f"<{text}>", "b": None, "total": 0.3}


async def test_a_missing_result_stops_the_request_that_needs_it(api):
    api.routes["POST /things"] = 204, ""
    async with one_step(api, f'{POST}[[steps]]\nname = "use"\n{POST}json.id = "${{results.make.id}}"') as h:
        assert (await h.run(ref="a")).error == "value_missing"
    assert len(api.requests) == 1


@pytest.mark.parametrize(
    ("system", "expected"),
    [
        ('bearer = "${secrets.api_key}"', "Bearer s3cret"),
        ('basic = { user = "me", password = "${secrets.api_key}" }', "Basic bWU6czNjcmV0"),
        ('headers = { Authorization = "token ${secrets.api_key}" }', "token s3cret"),
    ],
)
async def test_configured_authorization_header_is_sent_with_every_request(api, system, expected):
    async with one_step(api, POST + 'lookup = { request = "GET /things/a", match = "item.id" }', system=system) as h:
        await h.run(ref="a")
    assert {request.headers["Authorization"] for request in api.requests} == {expected}


@pytest.mark.parametrize("basic", ["true", "false"])
async def test_a_revoked_oauth_token_is_replaced(api, basic):
    api.routes["POST /token"] = lambda _: (200, {"access_token": str(len(api.sent("POST /token"))), "expires_in": 900})
    api.routes["POST /things"] = lambda request: (200 if request.headers["Authorization"] == "Bearer 2" else 401, {})
    oauth = 'token_url = "${settings.url}/token", client_id = "me", client_secret = "${secrets.api_key}"'
    async with one_step(api, POST, system=f"oauth = {{ {oauth}, basic = {basic} }}") as h:
        assert (await h.run(ref="a")).state == "SUCCESS"
    login = api.requests[0].headers["Authorization"], dict(parse_qsl(api.requests[0].body)).get("client_secret")
    assert login == (("Basic bWU6czNjcmV0", None) if basic == "true" else (None, "s3cret"))


@pytest.mark.parametrize("step", [POST, 'tool = "make"'])
async def test_requests_use_the_configured_proxy(short_waits, api, step):
    async with one_step(api, step, network=lambda: NetworkSettings(proxy=Proxy(url=api.url), no_proxy=())) as h:
        out = await h.settle(await h.propose(ref="a"), within_s=0)
        if out.state == "AWAITING_APPROVAL":
            await h.approve(out.command_id)
    write_and_probe = {f"CONNECT 127.0.0.1:{api.server_port}", f"GET {api.url}/.remit-probe"}
    proxied = write_and_probe if step == POST else {f"POST {api.url}/", f"GET {api.url}/"}
    assert {request.line for request in api.requests} == proxied


@pytest.mark.parametrize("trusted", [True, False])
@pytest.mark.parametrize("call", ['request = "GET /things"', 'tool = "things"'])
async def test_requests_trust_only_the_configured_authority(api, tmp_path, call, trusted):
    tls, ca_file = self_signed(tmp_path)
    api.socket, api.url = tls.wrap_socket(api.socket, server_side=True), api.url.replace("http:", "https:")
    step = f'{POST}[[checks]]\nname = "closed"\nrequire = "body.open"\n{call}'
    async with one_step(api, step, network=lambda: NetworkSettings(ca_file=ca_file if trusted else None)) as h:
        await h.settle(await h.propose(ref="a"), within_s=0)
    assert bool(api.requests) == trusted


@pytest.mark.parametrize(
    ("old", "new", "key", "fix"),
    [
        ('name = "refund"', 'name = "Refund!"', "name", "Correct"),
        ('key = "order_id"', 'key = "orderid"', "key", "order_id"),
        ('"string?"', '"strng"', "arguments.note", "string"),
        ("min = 0.01", 'default = "x"', "arguments.amount.default", "Correct"),
        ("max_run_s = 30", 'max_run_s = "30"', "systems.shop.max_run_s", "number"),
        ("${settings.url}", "https://${args.order_id}", "systems.shop.url", "settings"),
        ("${settings.url}", "http://shop.example", "systems.shop.url", "https"),
        ("${secrets.api_key}", "sk_live", "systems.shop.bearer", "NAME_file"),
        ("body.paid &&", "body.paid == true &&", "checks.not_paid.require", "backticks"),
        ("compensation =", "compensate =", "steps.hold.compensate", "compensation"),
        ("POST /holds", "POST https://other.example/holds", "steps.hold.request", "relative"),
        (', match = "item.reference == key"', "", "steps.hold.lookup.match", "match ="),
        ('"body.data"', '"body.data[?reference == key]"', "steps.hold.lookup.items", "Correct"),
        ("GET /holds", "GET /holds/${results.pay.id}", "steps.hold.lookup.request", "earlier steps"),
        ("args.note", "args.notes", "steps.pay.json.meta.note", '"note"'),
        ("args.note", "secrets.api_key", "steps.pay.json.meta.note", "[systems]"),
        (', reference = "${key}" }', " }", "steps.hold.lookup", "Add ${key}"),
        ("gone = true", 'gone = true, request = "GET /holds/${key}"', "steps.hold.compensation.lookup", "keys.hold"),
        ("remit == key", "remit == '${key}'", "steps.pay.lookup.match", "quotes"),
        ("remit == key", "remit == 'key'", "steps.pay.lookup.match", "without quotes"),
        ("remit == key", "remit", "steps.pay.lookup.match", "Compare"),
        ("${args.note}", "{{ args.note }}", "steps.pay.json.meta.note", "${args.note}"),
        ("${args.note}", "$args.note", "steps.pay.json.meta.note", "${args.note}"),
        ("/${results.hold.id}", "/{id}", "steps.hold.compensation.request", "${results"),
        ("max_run_s = 30", 'headers = { X-Api-Key = "sk_live" }', "systems.shop.headers.X-Api-Key", "NAME_file"),
        ("fixed(", "fix(", "steps.notify.form.text", "Correct"),
        ('name = "pay"', 'name = "pay"\nwhen = "args.note"', "steps.pay", "Remove"),
    ],
)
def test_a_mistake_is_reported_with_file_key_and_fix(old, new, key, fix):
    with pytest.raises(ConfigError) as caught:
        parse_declared_intent(REFUND.replace(old, new, 1), source="refund.toml")
    assert caught.value.where == f"refund.toml, {key}"
    assert fix in caught.value.fix


@pytest.mark.parametrize("user", ["a", "ab", "abc"])
async def test_access_tokens_and_encoded_secrets_in_a_response_are_not_stored(api, user):
    def echo(request):
        login, bearer = (each.headers["Authorization"] for each in (api.sent("POST /token")[0], request))
        return 200, {"id": "1", "login": login, "bearer": bearer, "form": "key=p%C3%A4ss+word%2F1", "note": "kept"}

    api.routes |= {"POST /token": (200, {"access_token": "fetched-token", "expires_in": 900}), "POST /things": echo}
    fields = ", ".join(f'{name} = "body.{name}"' for name in ("id", "login", "bearer", "form", "note"))
    oauth = 'token_url = "${settings.url}/token", client_secret = "${secrets.api_key}", basic = true'
    intent = parse_declared_intent(f"""name = "thing"\nsummary = "Make a thing"\nkey = "ref"
        [arguments]\nref = "string"
        [systems.api]\nurl = "${{settings.url}}"\noauth = {{ {oauth}, client_id = "{user}" }}
        [[steps]]\nname = "make"\n{POST}result = {{ {fields} }}""")
    async with Harness(intent, intent.settings(url=api.url, api_key=Secret("päss word/1"))) as h:
        out = await h.run(ref="a")
    assert (out.state, dict(out.results["make"].data)) == ("SUCCESS", {"id": "1", "note": "kept"})


@pytest.mark.parametrize(
    "match", ["item.reference == key", "contains(item.meta.ref, key)", "item.ref == key && item.staus == 'new'"]
)
async def test_a_wrong_field_name_in_match_does_not_prove_absence(api, match):
    rows = api.collection("/things")
    lookup = f'lookup = {{ request = "GET /things", items = "body.data", match = "{match}" }}'
    step = POST + 'json = { ref = "${key}", status = "new" }\n' + lookup
    async with one_step(api, step, system="max_run_s = 0") as h:
        h.lose_response("make")
        out = await h.run(ref="a")
    assert (len(rows), out.reviews, out.error) == (1, ("OUTCOME_UNKNOWN",), "lookup_field_missing")


@pytest.mark.parametrize("match", ["item.ref == key", "item.name == args.ref && item.ref"])
async def test_a_field_that_only_the_write_adds_is_not_taken_for_a_misspelling(api, match):
    rows = api.collection("/things")
    rows.append({"id": 1, "name": "a", "href": "/things/1"})
    lookup = f'lookup = {{ request = "GET /things", items = "body.data", match = "{match}" }}'
    async with one_step(api, POST + 'json = { ref = "${key}", name = "a" }\n' + lookup, system="max_run_s = 0") as h:
        h.lose_request("make")
        assert ((await h.run(ref="a")).state, len(rows)) == ("SUCCESS", 2)
