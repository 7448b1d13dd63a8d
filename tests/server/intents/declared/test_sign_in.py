"""Signing in to a hosted MCP server, and refreshing its single-use tokens."""

import asyncio
import json
import os
import re
from urllib.parse import urlencode

import pytest
from mcp.shared.auth import OAuthClientInformationFull

from adapters.http.network import DIRECT
from adapters.upstream.calls import SIGN_IN_NEEDED
from adapters.upstream.sign_ins import StoredSignIn
from execution.core.outcomes import Unsent
from remit.testing import Harness, Hooks, WrappedRequest
from server.exits import CommandFailed
from server.intents.declared.loader import parse_declared_intent
from server.intents.declared.runtime import IntentRuntime
from server.setup.wrapping import sign_in as _sign_in
from tests.support.desk import Desk
from tests.support.intents.mcp_servers import hosted as hosted
from tests.support.intents.mcp_servers import redirect_of, visit
from tests.support.services import free_port
from tests.system.e2e.world import REMIT, Home, agent, answer, environment

NOTE = """name = "note"\nsummary = "Add a note"\nkey = "text"\narguments.text = "string"
systems.notes = { url = "URL", sign_in = "notes" }
steps = [{ name = "add", tool = "add_note", arguments.text = "${args.text}" }]"""


async def sign_in(hosted, home, *client):
    stored = StoredSignIn(home, "notes", hosted.url, DIRECT)
    await stored.save(await asyncio.to_thread(_sign_in.sign_in, hosted.url, DIRECT, *client))
    return stored


async def make_due(stored, **changes):
    await stored.save(stored.read().model_copy(update={"renew_at_s": 0, **changes}))


def worker(hosted, home, hooks=None):
    return Harness(parse_declared_intent(NOTE.replace("URL", hosted.url), IntentRuntime(home=home)), hooks=hooks)


async def test_workers_share_one_oauth_token_refresh(hosted, tmp_path):
    stored = await sign_in(hosted, tmp_path)
    workers = [StoredSignIn(tmp_path, "notes", hosted.url, DIRECT) for _ in range(5)]
    for refreshes in (1, 2, 3):
        await make_due(stored)
        tokens = await asyncio.gather(*(each.get() for each in workers * 2))
        assert (set(tokens), hosted.refreshes) == ({hosted.issued[-2]}, refreshes)
    for each in workers:  # all of them got a 401 for the same token
        each.discard()
        assert (await each.get() in hosted.access, hosted.refreshes) == (True, 4)
    assert stored.file.stat().st_mode & 0o777 == 0o600
    assert await StoredSignIn(tmp_path, "notes", f"{hosted.url}/other", DIRECT).get() == Unsent(code=SIGN_IN_NEEDED)


async def test_a_cancelled_caller_does_not_lose_the_rotated_token(hosted, tmp_path):
    await make_due(stored := await sign_in(hosted, tmp_path))
    caller = asyncio.create_task(stored.get())
    hosted.on_refresh = caller.cancel
    await asyncio.wait([caller])
    assert (caller.cancelled(), await stored.get() in hosted.access, hosted.refreshes) == (True, True, 1)


async def test_an_outage_of_the_token_endpoint_keeps_the_sign_in(hosted, tmp_path):
    await make_due(stored := await sign_in(hosted, tmp_path))
    hosted.overrides["/token"] = 503
    assert await stored.get() == hosted.issued[0]
    await make_due(stored, expires_at_s=0)
    assert await stored.get() == Unsent(code="oauth_unavailable")
    hosted.overrides.clear()
    assert await stored.get() == hosted.issued[2]


async def test_oauth_token_expiring_after_the_fence_is_refreshed_for_the_next_attempt(hosted, tmp_path):
    stored, refreshes_after_send = await sign_in(hosted, tmp_path), []

    class Expiring(WrappedRequest):
        async def send(self, deadline_s):
            if not refreshes_after_send:
                hosted.access.clear()
                await make_due(stored)
            response = await super().send(deadline_s)
            refreshes_after_send.append(hosted.refreshes)
            return response

    hooks = Hooks()
    hooks.write = lambda ctx, prepared: Expiring(prepared)
    async with worker(hosted, tmp_path, hooks) as h:
        assert (await h.run(text="one")).state == "SUCCESS"
    assert (hosted.notes, refreshes_after_send) == (["one"], [0, 1])


async def test_an_approved_command_waits_for_a_new_sign_in(short_waits, hosted, tmp_path):
    await sign_in(hosted, tmp_path)
    async with worker(hosted, tmp_path) as h:
        command = (await h.settle(await h.propose(text="one"))).command_id
        hosted.revoke_all()
        assert ((await h.approve(command)).state, hosted.refreshes) == ("RUNNING", 1)
        assert "remit sign-in" in (await h.status(command)).say_to_user
        await sign_in(hosted, tmp_path)
        assert ((await h.settle(command)).state, hosted.notes) == ("SUCCESS", ["one"])


async def test_a_client_that_was_registered_by_hand_works(hosted, tmp_path, monkeypatch):
    monkeypatch.setattr(_sign_in, "REGISTERED_PORT", free_port())
    monkeypatch.setenv("NOTES_SECRET", "the-client-secret")
    hosted.overrides["/register"] = 404
    with pytest.raises(CommandFailed) as caught:
        await sign_in(hosted, tmp_path)
    hosted.clients["mine"] = OAuthClientInformationFull(
        client_id="mine",
        client_secret="the-client-secret",
        token_endpoint_auth_method="client_secret_post",
        redirect_uris=re.findall(r"http\S+", caught.value.fix),
    )
    await make_due(stored := await sign_in(hosted, tmp_path, "mine", "NOTES_SECRET"))
    assert await stored.get() == hosted.issued[2]


async def test_oauth_sign_in_works_when_the_server_sends_no_challenge(hosted, tmp_path):
    hosted.overrides["/mcp"] = 200
    assert await (await sign_in(hosted, tmp_path)).get() in hosted.access


async def in_terminal(home, *words):
    """Run a command in a terminal, and paste the redirect like an operator whose browser is elsewhere."""
    keyboard, terminal = os.openpty()
    pipes = {"stdin": terminal, "stdout": asyncio.subprocess.PIPE, "stderr": asyncio.subprocess.PIPE}
    env = {**environment(), "BROWSER": "true"}
    process = await asyncio.create_subprocess_exec(*REMIT, *words, "--home", home, "--json", env=env, **pipes)
    try:
        while printed := await process.stderr.readline():
            if printed.startswith(b"http"):
                os.write(keyboard, f"oops\n{await asyncio.to_thread(redirect_of, printed.decode().strip())}\n".encode())
        return json.loads((await process.communicate())[0])
    finally:
        os.close(keyboard)
        os.close(terminal)
        if process.returncode is None:
            process.kill()


@pytest.mark.slow
async def test_an_operator_wraps_a_hosted_server_and_signs_in_again(hosted, tmp_path):
    folder, wrap = tmp_path / "home", ("wrap", "notes", "--url", hosted.url, "--yes")
    home, remit, hosted.consents = Home(folder), Desk(folder).asks, False
    assert "access_denied" in (await remit(*wrap)).stdout
    assert not folder.exists()
    hosted.consents = True
    assert [tool["mode"] for tool in (await in_terminal(folder, *wrap))["tools"]] == ["ask", "read"]
    assert (await remit("intent", "check")).code == 0
    await remit("token", "issue", "--agent", "writer", "--intent", "notes", "--out", str(home.token))
    async with agent(home, "--stdio") as client:
        hosted.access.clear()
        assert "read with" in str(await client.call("query_notes_list_notes", arguments={}))
        proposed = answer(await client.call("propose_notes_add_note", arguments={"text": "one"}, wait_seconds=20))
        command = proposed["command_id"]
        hosted.revoke_all()
        assert "remit sign-in" in str(await client.call("query_notes_list_notes", arguments={}))
        assert SIGN_IN_NEEDED in (await remit("doctor")).stdout
        for options in (("--issuer", "https://login.example.com"), ()):
            assert (await remit("sign-in", "notes", *options)).code == 0
        assert StoredSignIn(folder, "notes", hosted.url, DIRECT).read().options.keys() == {"issuer"}
        shown, (key,) = (await remit("approve", command, "--show")).document, folder.glob("operators/*.pem")
        await remit("approve", command, "--hash", shown["content_hash"], "--operator-key", str(key))
        status = answer(await client.call("query_command_status", command_id=command, wait_seconds=20))
        read = str(await client.call("query_notes_list_notes", arguments={}))
    assert (status["state"], hosted.notes) == ("SUCCESS", ["one"])
    assert "read with" in read
    others = [file.read_bytes() for file in folder.rglob("*") if file.is_file() and file.parent.name != "sign-ins"]
    assert [token for token in hosted.issued if token in f"{status}{read}{others}"] == []


@pytest.mark.parametrize("error", ["bad_refresh_token", "invalid_refresh_token"])
async def test_a_providers_own_error_code_ends_the_sign_in(api, hosted, tmp_path, error):
    api.routes["POST /token"] = 200, {"error": error}
    await make_due(stored := await sign_in(hosted, tmp_path), token_url=f"{api.url}/token")
    assert (await stored.get(), stored.is_usable()) == (Unsent(code=SIGN_IN_NEEDED), False)


@pytest.fixture
def provider(api, monkeypatch):
    """A server that lists `read` and `write` as its scopes, and issues no refresh token. Returns its metadata."""
    monkeypatch.setenv("BROWSER", "true")
    monkeypatch.setattr("webbrowser.open", visit)
    metadata = {"issuer": api.url, "response_types_supported": ["code"]}
    metadata |= {f"{name}_endpoint": f"{api.url}/{name}" for name in ("authorization", "token", "registration")}

    def authorize(request):
        result = urlencode({"code": "c", "state": request.query["state"], "iss": metadata["issuer"]})
        return 302, "", ("Location", f"{request.query['redirect_uri']}?{result}")

    resource = {"resource": f"{api.url}/mcp", "authorization_servers": [f"{api.url}/"]}
    api.routes |= {
        "POST /mcp": (401, "", ("WWW-Authenticate", f'Bearer scope="read write", resource_metadata="{api.url}/about"')),
        "GET /about": (200, resource),
        "GET /.well-known/oauth-authorization-server": (200, metadata),
        "POST /registration": lambda request: (201, {**json.loads(request.body), "client_id": "remit"}),
        "GET /authorization": authorize,
        "POST /token": (200, {"access_token": "an-access-token", "token_type": "Bearer", "expires_in": 3599}),
    }
    return metadata


def test_an_issuer_may_differ_by_its_root_slash_or_as_the_operator_expects(api, provider):
    url = f"{api.url}/mcp?project=a"
    tokens = _sign_in.sign_in(url, DIRECT)
    assert "no refresh token" in _sign_in.describe_sign_in("notes", tokens)
    provider["issuer"] = "https://login.example.com/tenant"
    for options in ({}, {"issuer": "https://login.example.com"}):
        with pytest.raises(CommandFailed) as caught:
            _sign_in.sign_in(url, DIRECT, options=options)
        assert caught.value.fix.endswith(f"--issuer {provider['issuer']}")
    assert len(api.sent("POST /token")) == 1
    assert _sign_in.sign_in(url, DIRECT, options={"issuer": provider["issuer"]}).access_token == "an-access-token"


def test_the_operator_chooses_the_scopes_and_the_redirect_url(api, provider):
    chosen = {"scope": "read admin", "redirect_url": f"http://localhost:{free_port()}/oauth/done"}
    _sign_in.sign_in(f"{api.url}/mcp", DIRECT)
    assert _sign_in.sign_in(f"{api.url}/mcp", DIRECT, options=chosen).options == chosen
    default, own = (request.query for request in api.sent("GET /authorization"))
    assert (default["scope"], own["scope"], own["redirect_uri"]) == ("read write", *chosen.values())


@pytest.mark.filterwarnings("error:.*lists no scopes")
@pytest.mark.parametrize(
    ("known", "of_server", "expected"),
    [
        (["read", "admin"], None, None),
        (["admin", "openid", "offline_access"], None, "openid offline_access"),
        (["read", "admin", "openid", "offline_access"], ["read"], "read offline_access"),
    ],
)
def test_a_scope_that_only_the_provider_lists_is_not_requested(api, provider, known, of_server, expected):
    provider["scopes_supported"] = known
    api.routes["POST /mcp"] = 401, "", ("WWW-Authenticate", f'Bearer resource_metadata="{api.url}/about"')
    api.routes["GET /about"][1]["scopes_supported"] = of_server
    _sign_in.sign_in(f"{api.url}/mcp", DIRECT)
    (registration,), (authorization,) = api.sent("POST /registration"), api.sent("GET /authorization")
    assert (json.loads(registration.body).get("scope"), authorization.query.get("scope")) == (expected, expected)


def test_a_provider_that_wants_a_scope_is_explained(api, provider):
    def refuse(request):
        result = urlencode({"error": "invalid_scope", "state": request.query["state"]})
        return 302, "", ("Location", f"{request.query['redirect_uri']}?{result}")

    api.routes["GET /authorization"] = refuse
    with pytest.raises(CommandFailed) as caught:
        _sign_in.sign_in(f"{api.url}/mcp", DIRECT)
    assert "--scope" in caught.value.fix


@pytest.mark.parametrize(
    "options",
    [{"scope": 'a" b'}, *({"redirect_url": url} for url in ("http://example.com:80/", "http://localhost/", "8976"))],
)
def test_unusable_sign_in_options_are_refused_before_any_request(api, options):
    with pytest.raises(CommandFailed) as caught:
        _sign_in.sign_in(f"{api.url}/mcp", DIRECT, options=options)
    assert (caught.value.code, api.requests) == ("usage", [])


def test_only_google_is_asked_for_offline_access():
    google, other = (f"https://{host}/auth?state=s" for host in ("accounts.google.com", "example.com"))
    assert _sign_in._with_offline_access(google) == f"{google}&access_type=offline&prompt=consent"
    assert _sign_in._with_offline_access(other) == other
