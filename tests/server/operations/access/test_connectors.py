"""The authorization-code flow between the issuer and the console, on SQLite and PostgreSQL."""

import asyncio
import html
import logging
import re
from dataclasses import replace

import httpx
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from capabilities.keys import generate_operator_key
from execution.store.access import authority
from execution.store.commands import registry
from server.app import SystemClock, UlidGenerator
from server.configuration.settings import DatabaseSection
from server.gateway.tools import IncomingToolCall
from server.operations.access.connectors import CODE_TTL_S, sha256
from server.setup.installing.init_home import create_home
from tests.server.console.visitor import text
from tests.support.access.code_flow import CALLBACK, CHOICES, ORIGIN, VERIFIER, Flow, issuer
from tests.support.access.tokens import OPEN, Program, registered
from tests.support.desk import OPERATOR, Desk
from tests.system.cluster.deployment import configure


@pytest.fixture
def enabled(request, tmp_path):
    on_postgresql = getattr(request, "param", None) == "postgresql"
    options = {"database": DatabaseSection(url=request.getfixturevalue("postgres_url"))} if on_postgresql else {}
    create_home(tmp_path / "home", clock=SystemClock(), ids=UlidGenerator(), operator=OPERATOR, **options)
    desk = Desk(tmp_path / "home")
    desk.rewrite("\n[issuer]", f'\n[connectors]\nenabled = true\npublic_url = "{ORIGIN}"\n[issuer]')
    return desk


@pytest.fixture
async def flow(enabled):
    async with issuer(enabled) as made:
        await made.log_in(made.at)
        await made.register()
        yield made


async def test_a_connector_reads_only_what_the_operator_chose(flow):
    for choices, scopes in (
        ({}, []),
        ({"reads": "on"}, ["default", "parts"]),
        ({"read_drafts": "on"}, ["default", "parts", "unpublished"]),
    ):
        claims = await flow.claims(await flow.exchange(await flow.code(**choices)))
        assert claims.reads == tuple(f"publish/blog/{scope}" for scope in scopes)


async def test_tokens_have_the_signed_scope_and_survive_restarts_and_key_rotation(flow, caplog):
    caplog.set_level(logging.DEBUG)
    code = await flow.code()
    async with issuer(flow.desk, flow.client_id) as restarted:
        first = await restarted.exchange(code)
    assert (await flow.desk.asks("keys", "rotate")).code == 0
    second = await flow.refresh(first, scope="offline_access")
    claims = await flow.claims(second)
    publish, _ = claims.details
    assert (claims.sub, claims.aud, second["expires_in"]) == ("agent:claude", f"{ORIGIN}/mcp", 900)
    assert (publish.resources, publish.limits.max_uses) == (("site/blog/*",), 5)
    stored = b"".join(path.read_bytes() for path in flow.desk.home.rglob("*") if path.is_file()) + caplog.text.encode()
    for secret in (code, first["refresh_token"], second["refresh_token"]):
        assert secret[-24:].encode() not in stored


async def test_a_connector_keeps_working_after_one_of_its_intents_is_removed(flow):
    original = flow.desk.settings.read_text()
    assert (await flow.desk.asks("intent", "new", "ticket", "--url", "http://127.0.0.1", "--enable")).code == 0
    tokens = await flow.exchange(await flow.code(**{"ticket/test": "on"}))
    async with issuer(flow.desk) as restarted:
        assert len((await restarted.claims(tokens)).details) == 3
    flow.desk.settings.write_text(original)
    publish, _ = (await flow.claims(await flow.refresh(tokens))).details
    assert publish.resources == ("site/blog/*",)


async def test_a_wrong_token_request_is_refused_without_spending_the_grant(flow):
    other = flow.client_id
    await flow.register()
    code = await flow.code()
    for changes, error in [
        ({"code_verifier": "w" * 43}, "invalid_grant"),
        ({"redirect_uri": CALLBACK + "/other"}, "invalid_request"),
        ({"resource": "https://other.example.org/mcp"}, "invalid_target"),
        ({"client_id": other}, "invalid_grant"),
        ({"client_id": "é\0"}, "invalid_client"),
    ]:
        assert (await flow.exchange(code, **changes))["error"] == error
    for wrong in (code + "x", code.partition(".")[0], "", "é\0"):
        assert (await flow.exchange(wrong))["error"] == "invalid_grant"
    tokens = await flow.exchange(code)
    assert (await flow.refresh(tokens, resource=ORIGIN))["error"] == "invalid_target"
    assert (await flow.refresh(tokens, client_id=other))["error"] == "invalid_grant"
    assert (await flow.refresh({"refresh_token": tokens["refresh_token"] + "é"}))["error"] == "invalid_grant"
    for kind in ("access_token", "refresh_token"):
        await flow.http.post("/revoke", data={"client_id": other, "token": tokens[kind]})
    assert "access_token" in await flow.refresh(tokens)


@pytest.mark.parametrize("enabled", ["sqlite", pytest.param("postgresql", marks=pytest.mark.services)], indirect=True)
async def test_parallel_refreshes_all_get_working_tokens_and_count_once(flow):
    first = await flow.exchange(await flow.code())
    async with issuer(flow.desk, flow.client_id) as second:
        results = await asyncio.gather(*(each.refresh(first) for each in (flow, second) * 4))
    ((decision_id, _),) = {(claims.dec, claims.jti) for claims in [await flow.claims(each) for each in results]}
    assert (await flow.at.store.read(lambda conn: authority.find_decision(conn, decision_id))).tokens_issued == 2
    assert len({each["refresh_token"] for each in results}) == 1
    newest = await flow.refresh(results[0])
    await flow.write("UPDATE decisions SET tokens_issued = tokens_max")
    assert (await flow.refresh(first))["refresh_token"] == newest["refresh_token"]
    await flow.desk.asks("revoke", "token", (await flow.claims(newest)).jti, "--reason", "test")
    assert (await flow.refresh(first))["error_description"] == "revoked"


@pytest.mark.parametrize("enabled", ["sqlite", pytest.param("postgresql", marks=pytest.mark.services)], indirect=True)
async def test_without_a_grace_period_one_concurrent_use_succeeds_and_the_connection_ends(flow):
    flow.desk.rewrite("[connectors]\n", "[connectors]\nrefresh_grace_s = 0\n")
    code, tokens = await flow.code(), await flow.exchange(await flow.code())
    async with issuer(flow.desk, flow.client_id) as second:
        for use, grant in ((Flow.exchange, code), (Flow.refresh, tokens)):
            results = await asyncio.gather(*(use(each, grant) for each in (flow, second) * 4))
            assert sorted(result.get("error", "") for result in results) == ["", *["invalid_grant"] * 7]
            await flow.assert_cut_off(next(result for result in results if "error" not in result))


async def test_reuse_after_the_grace_period_ends_access_and_holds_the_commands(flow):
    first, tools = await flow.exchange(await flow.code()), flow.at.tools()
    second = await flow.refresh(first)
    capability = await tools.gateway.authenticate(second["access_token"])
    article = {"article_id": "a", "version": 1, "site": "blog", "title": "T", "content": "C", "wait_seconds": 0}
    call = IncomingToolCall(name="propose_publish", arguments=article, caller=lambda: capability, envelope={})
    command_id = (await tools.call(call)).result.command_id
    await flow.write("UPDATE refresh_rotations SET at_ms = at_ms - 301000")
    assert (await flow.refresh(first))["error_description"] == "already_used"
    await flow.assert_cut_off(second)
    assert [each.scope for each in await flow.at.store.read(authority.restrictions)] == [f"freeze:command:{command_id}"]
    assert (await flow.desk.asks("resume", command_id)).code == 0
    assert (await flow.refresh(first))["error"] == "invalid_grant"
    root = await flow.at.store.read(lambda conn: registry.find(conn, command_id))
    assert (root.ending, await flow.at.store.read(authority.restrictions)) == (None, ())


@pytest.mark.parametrize(
    "uri",
    [
        "cursor://anysphere.cursor-mcp/oauth/callback",
        "https://www.cursor.com/agents/mcp/oauth/callback",
        "https://vscode.dev/redirect",
    ],
)
async def test_redirect_uris_of_editors_are_allowed_by_default(flow, uri):
    assert (await flow.register(redirect_uris=[uri]))["redirect_uris"] == [uri]
    assert "/connect?" in (await flow.authorize(redirect_uri=uri)).headers["location"]


async def test_closed_or_revoked_decision_stops_token_refresh(flow):
    for kind in ("access_token", "refresh_token"):
        tokens = await flow.exchange(await flow.code())
        assert (await flow.http.post("/revoke", data={"client_id": flow.client_id, "token": tokens[kind]})).is_success
        await flow.assert_cut_off(tokens)
    tokens = await flow.exchange(await flow.code())
    await flow.desk.asks("access", "close", (await flow.claims(tokens)).dec)
    assert await flow.refresh(tokens) == {"error": "invalid_grant", "error_description": "decision_closed"}
    for kind, claim in (("token", "jti"), ("decision", "dec"), ("agent", "sub")):
        tokens = await flow.exchange(await flow.code())
        done = await flow.desk.asks("revoke", kind, getattr(await flow.claims(tokens), claim), "--reason", "test")
        assert done.code == 0, done
        await flow.assert_cut_off(tokens)


async def test_authorization_codes_expire_and_a_restore_invalidates_refresh_tokens(flow):
    class Earlier(SystemClock):
        def now_ms(self):
            return super().now_ms() - (CODE_TTL_S + 1) * 1000

    past = replace(flow.at, clock=Earlier())
    await flow.log_in(past)
    assert "expired" in (await flow.exchange(await flow.code()))["error_description"]
    await flow.log_in(flow.at)
    tokens = await flow.exchange(await flow.code())
    (flow.desk.home / "remit.db.incarnation").unlink()
    async with issuer(flow.desk, flow.client_id) as restored:
        await restored.write("UPDATE store_meta SET incarnated_at_ms = incarnated_at_ms + 1000")
        assert (await restored.refresh(tokens))["error_description"] == "issued_before_restore"


async def test_database_write_access_is_not_enough_to_get_a_token(flow):
    code, tokens = await flow.code(), await flow.exchange(await flow.code())
    forged = tokens["refresh_token"][:-64] + "0" * 64
    await flow.write(f"UPDATE refresh_tokens SET sha256 = '{sha256(forged)}'")
    assert (await flow.refresh({"refresh_token": forged}))["error"] == "invalid_grant"
    for table, column in (("decisions", "evidence"), ("acts", "what")):
        await flow.write(f"UPDATE {table} SET {column} = replace({column}, '{sha256(code)}', '{sha256(code + 'x')}')")
        assert (await flow.exchange(code + "x"))["error"] == "invalid_grant"


async def test_a_confidential_client_needs_its_secret(flow):
    secret = (await flow.register(token_endpoint_auth_method="client_secret_post"))["client_secret"]
    code = await flow.code()
    assert (await flow.exchange(code))["error"] == "invalid_client"
    assert "access_token" in await flow.exchange(code, client_secret=secret)
    secret = (await flow.register(token_endpoint_auth_method="client_secret_basic"))["client_secret"]
    form = {"grant_type": "authorization_code", "code_verifier": VERIFIER, "redirect_uri": CALLBACK}
    form["code"] = await flow.code()
    for password, status in (("wrong", 401), (secret, 200)):
        assert (await flow.http.post("/token", data=form, auth=(flow.client_id, password))).status_code == status


async def test_registration_and_authorization_requests_are_checked(flow):
    for uri in (
        "https://claude.ai.test/",
        "http://claude.ai/",
        "javascript:1",
        f"{CALLBACK}#x",
        "https://a@claude.ai/",
    ):
        assert (await flow.register(redirect_uris=[uri]))["error"] == "invalid_redirect_uri"
    assert (await flow.register(redirect_uris=[CALLBACK] * 50))["error"] == "invalid_client_metadata"
    assert (await flow.register(client_name="x" * 9_000))["error_description"] == "payload_too_large"
    for body in (b"", b"\xff", b"[" * 5_000):
        assert (await flow.http.post("/register", content=body)).status_code == 400
    for changes in ({"redirect_uri": CALLBACK + "x"}, {"client_id": "unknown"}, {"state": ["a", "b"]}):
        assert (await flow.authorize(**changes)).status_code == 400
    for changes, error in [
        ({"resource": ORIGIN}, "invalid_target"),
        ({"code_challenge_method": "plain"}, "invalid_request"),
        ({"code_challenge": ""}, "invalid_request"),
    ]:
        params = httpx.URL((await flow.authorize(**changes)).headers["location"]).params
        assert (params["error"], params["iss"]) == (error, ORIGIN)
    await flow.register(redirect_uris=["http://localhost:1/callback"])
    assert "/connect?" in (await flow.authorize(redirect_uri="http://localhost:2/callback")).headers["location"]
    assert (await flow.authorize(redirect_uri="http://localhost:1/other")).status_code == 400


async def test_consent_shows_client_text_as_text_and_needs_valid_choices_and_a_signature(flow):
    await flow.register(client_name="<img src=x>\u202e")
    path = await flow.consent_path()
    page = await flow.operator.get(path)
    assert "<img src=x>" in text(page)
    assert "https://claude.ai " in text(page)
    assert not re.search("<img|\u202e", page.text)
    assert f"{CALLBACK}?error=access_denied&state=" in html.unescape(page.text)
    assert (await flow.operator.get(path.replace("claude.ai", "other.test"))).status_code == 404
    for changes in ({"days": "0"}, {"days": "366"}, {"proposals": "²"}, {"agent": "A B"}):
        assert (await flow.submit(path, **CHOICES | changes))["error"] == "usage"
    assert (await flow.submit(path, agent="a", days="1", proposals="1"))["error"] == "usage"
    draft = (await flow.submit(path, **CHOICES))["go"]
    flow.operator.key = generate_operator_key("stranger")
    assert (await flow.submit(draft))["error"] == "bad_signature"
    flow.desk.rewrite('roles = ["issue", ', "roles = [")
    assert (await flow.operator.submit(page, path, **CHOICES)).json()["error"] == "role_missing"
    assert (await flow.desk.asks("access", "ls")).document["decisions"] == []


async def test_connectors_are_off_by_default_and_client_credentials_work_beside_them(desk):
    key, decision = Ed25519PrivateKey.generate(), (await desk.asks(*OPEN)).document["decision_id"]
    registered(desk, key, decision)
    async with issuer(desk) as off:
        assert (await off.register())["error_description"] == "not_found"
        assert (await off.exchange("code"))["error"] == "unsupported_grant_type"
    desk.rewrite("\n[issuer]", "\n[connectors]\nenabled = true\n[issuer]")
    async with issuer(desk) as on:
        assert "client_id" in await on.register()
        assert await Program(desk, key, decision, on.http).asks() == (200, None)


@pytest.mark.parametrize("closed", [False, True])
async def test_a_disconnect_ends_access_and_leaves_accepted_commands_alone(flow, closed):
    tokens, tools = await flow.exchange(await flow.code()), flow.at.tools()
    held = await tools.gateway.authenticate(tokens["access_token"])
    article = {"article_id": "a", "version": 1, "site": "blog", "title": "T", "content": "C", "wait_seconds": 0}
    accepted = await tools.call(
        IncomingToolCall(name="propose_publish", arguments=article, caller=lambda: held, envelope={})
    )
    if closed:
        await flow.desk.asks("access", "close", held.claims.dec)
    await flow.http.post("/revoke", data={"client_id": flow.client_id, "token": tokens["refresh_token"]})
    await flow.assert_cut_off(tokens)
    root = await flow.at.store.read(lambda conn: registry.find(conn, accepted.result.command_id))
    assert (root.state, root.ending, await flow.at.store.read(authority.restrictions)) == ("QUEUED", None, ())


async def test_consent_for_a_high_risk_site_needs_another_approver(flow):
    other = f'\n[operator.pat]\nkey = "{flow.desk.staffed("pat")}"\nroles = ["issue"]\n'
    flow.desk.rewrite("\n[issuer]", other + "[issuer]")
    flow.desk.rewrite("\n[site.blog]\n", '\n[site.blog]\nrisk = "high"\n')
    assert (await flow.submit(await flow.consent_path(), **CHOICES))["error"] == "nobody_else_approves"
    flow.desk.rewrite('roles = ["issue"]', 'roles = ["issue", "approve"]')
    assert await flow.code()


async def test_a_connector_can_get_a_hundred_sites(enabled):
    names = [f"bakery-and-coffee-house-{number:03}.example" for number in range(100)]
    account = {"url": "https://blog.example.org", "user": "editor1", "password_file": "secrets/blog.password"}
    configure(enabled.home, site=dict.fromkeys(names, account))
    async with issuer(enabled) as flow:
        await flow.log_in(flow.at)
        await flow.register()
        code = await flow.code(reads="on", **{f"publish/{name}": "on" for name in names[1:]})
        claims = await flow.claims(await flow.exchange(code))
    assert set(claims.details[0].resources) == {f"site/{name}/*" for name in ("blog", *names[1:])}
