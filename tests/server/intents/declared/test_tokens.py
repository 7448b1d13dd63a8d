"""Tokens in the query or the path, and those that Remit fetches and renews. None of them is ever shown or stored."""

import json
import logging
import tarfile
from datetime import UTC, datetime, timedelta

import jwt
import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from server.configuration.loader import ConfigError
from server.machine import SystemClock
from tests.support.intents.http import POST, POST_KEY, one_step
from tests.system.e2e.agent_home import home_with, session

pytestmark = pytest.mark.usefixtures("short_waits")

LOGIN = """token.request = "POST /login"
token.json = { secret = "${secrets.api_key}" }
token.expired = "body.errcode == `42001`"
"""
IN_QUERY = 'query = { access_token = "${token}" }\n'
SECRET = "Zk3+p9/Qx7Lm2Vb8Rt5Wn"
FETCHED = "Yh6Tq1Js4Dc9Gf2Kp7Xa"


class Issuer:
    """Issues numbered tokens, of which only the newest is valid."""

    def __init__(self, api, **lifetime):
        self.issued, self.effects = 0, 0
        api.routes["POST /login"] = lambda _: (200, {"access_token": self.issue(), **lifetime})
        api.routes["POST /things"] = self.write

    def issue(self):
        self.issued += 1
        return f"token-{self.issued}"

    def is_valid(self, request):
        sent = request.query.get("access_token") or request.headers["authorization"].removeprefix("Bearer ")
        return sent == f"token-{self.issued}"

    def write(self, request):
        if not self.is_valid(request):
            return 200, {"errcode": 42001, "errmsg": "access_token expired"}
        self.effects += 1
        return 200, {"id": self.effects}


def configured_home(tmp_path, text, secret):
    desk = home_with(tmp_path)
    (tmp_path / "thing.toml").write_text(
        f'name = "thing"\nsummary = "Make"\nkey = "ref"\narguments.ref = "string"\n{text}'
    )
    (tmp_path / "key").write_text(secret)
    (tmp_path / "key").chmod(0o600)
    desk.rewrite("[engine]", '[intent.thing]\nfile = "thing.toml"\napi_key_file = "key"\n[engine]')
    return desk


@pytest.mark.parametrize("place", ["", IN_QUERY])
async def test_a_token_is_kept_until_the_system_refuses_it(api, place):
    issuer = Issuer(api, expires_in=7200)
    async with one_step(api, POST, system=LOGIN + place) as h:
        states = [(await h.run(ref=ref)).state for ref in "ab"]
        assert issuer.issued == 1
        issuer.issue()
        states.append((await h.run(ref="c")).state)
    assert (states, issuer.effects, issuer.issued) == (["SUCCESS"] * 3, 3, 3)
    assert json.loads(api.sent("POST /login")[0].body) == {"secret": "s3cret"}
    assert ("authorization" in api.sent("POST /things")[0].headers) == (not place)


@pytest.mark.parametrize("form", ["seconds", "iso", "unix"])
async def test_a_token_is_renewed_before_it_expires(api, monkeypatch, form):
    end = datetime.now(UTC) + timedelta(hours=2)
    lifetime = {"seconds": {"expires_in": "7200"}, "iso": {"expires_at": end.isoformat()}}
    issuer = Issuer(api, **lifetime.get(form, {"expires_at": int(end.timestamp())}))
    started_s, issued = SystemClock().boot_s(), []
    async with one_step(api, POST, system=LOGIN) as h:
        for age_s in (0, 6_000, 7_100):
            monkeypatch.setattr(SystemClock, "boot_s", lambda _, age_s=age_s: started_s + age_s)
            await h.run(ref=f"at-{age_s}")
            issued.append(issuer.issued)
    assert (issued, len(api.sent("POST /things"))) == ([1, 1, 2], 3)


async def test_a_link_to_the_next_page_cannot_bring_back_an_old_token(api):
    issuer = Issuer(api)

    def page(request):
        if not issuer.is_valid(request):
            return 200, {"errcode": 42001}
        if "at" in request.query:
            return 200, []
        return 200, [{"ref": "other"}], ("Link", '</things?access_token=old&at=2>; rel="next"')

    api.routes["GET /things"] = page
    lookup = 'lookup = { request = "GET /things", items = "body", match = "item.ref == key" }'
    async with one_step(api, POST_KEY + lookup, system=LOGIN + IN_QUERY) as h:
        await h.run(ref="a")
    assert (issuer.issued, issuer.effects) == (1, 1)


async def test_a_refused_login_is_explained_and_nothing_is_sent(api):
    api.routes["POST /login"] = 200, {"errcode": 40164, "errmsg": "invalid ip, not in whitelist"}
    async with one_step(api, POST, system=LOGIN) as h:
        outcome = await h.run(ref="a")
        status = await h.status(outcome.command_id)
    assert (outcome.state, api.sent("POST /things")) == ("RUNNING", [])
    assert "not in whitelist" in str(status.messages)


@pytest.mark.parametrize(
    ("system", "key"),
    [
        (IN_QUERY, "query.access_token"),
        ('[systems.other]\nurl = "https://me:${secrets.api_key}@example.com"', "other.url"),
        (LOGIN + 'bearer = "${secrets.api_key}"', "systems.api"),
        (LOGIN + 'token.jwt = { key = "${secrets.api_key}", claims = {} }', "token.jwt"),
        (LOGIN + 'token.headers.X-Proof = "${jwt}"', "token.headers"),
        (LOGIN + 'token.url = "http://login.example/${secrets.api_key}"', "token.url"),
    ],
)
def test_mistakes_are_found_when_the_file_is_loaded(api, system, key):
    with pytest.raises(ConfigError, match=key):
        one_step(api, POST + 'system = "api"', system=system)


async def test_a_github_app_signs_in_with_its_key_file(api, tmp_path):
    key = rsa.generate_private_key(65537, 2048)
    pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()
    )
    api.routes["POST /app/installations/7/access_tokens"] = (
        201,
        {"token": FETCHED, "expires_at": "2099-01-01T00:00:00Z"},
    )
    api.routes["POST /things"] = 201, {"id": 1}
    text = f"""[systems.api]\nurl = "{api.url}"
        token.request = "POST /app/installations/7/access_tokens"
        token.headers.Authorization = "Bearer ${{jwt}}"
        token.jwt = {{ key = "${{secrets.api_key}}", claims = {{ iss = 42 }} }}
        [[steps]]\nname = "make"\n{POST}"""
    async with session(configured_home(tmp_path, text, pem.decode())) as s:
        assert (await s.run("propose_thing", ref="a"))["state"] == "SUCCESS"
    login, write = (each.headers["authorization"].removeprefix("Bearer ") for each in api.requests)
    claims = jwt.decode(login, jwt.Key.load(key.public_key(), "RS256"), ["RS256"])
    assert (claims["iss"], claims["exp"] - claims["iat"], write) == ("42", 600, FETCHED)


@pytest.mark.parametrize(
    ("system", "secret", "sent"),
    [
        ('url = "URL"\nquery.key = "${secrets.api_key}"', SECRET, SECRET),
        ('url = "URL?key=${secrets.api_key}"', SECRET, SECRET),
        ('url = "${secrets.api_key}"', f"URL?key={FETCHED}", FETCHED),
        (f'url = "URL"\n{LOGIN}query.key = "${{token}}"', SECRET, FETCHED),
        ('url = "URL/bot${secrets.api_key}"', f"123:{FETCHED}", None),
    ],
    ids=["query", "url", "whole-url", "fetched", "path"],
)
async def test_a_token_in_a_url_is_sent_and_appears_nowhere(api, tmp_path, caplog, system, secret, sent):
    caplog.set_level(logging.DEBUG, "httpx")
    caplog.set_level(logging.DEBUG, "remit")

    def echo(request):
        said = f"{request.line} {request.query}"
        status = 400 if "refused" in request.body else 200
        return status, {"id": 1, "message": f"You sent {said}", "link": said}

    prefix = "" if sent else f"/bot{secret}"
    api.routes |= {f"{method} {prefix}/things": echo for method in ("GET", "POST")}
    api.routes["POST /login"] = 200, {"access_token": FETCHED}
    text = f"""current = {{ request = "GET /things", proposed = "args" }}
        [systems.api]\n{system}
        [[steps]]\nname = "make"\n{POST}json.ref = "${{args.ref}}"\nresult.url = "body.link\""""
    desk = configured_home(tmp_path, text.replace("URL", api.url), secret.replace("URL", api.url))
    shown = []
    async with session(desk) as s:
        for ref, state in (("fine", "SUCCESS"), ("refused", "FAILED")):
            command = (await s.call("propose_thing", ref=ref))["command_id"]
            shown.append(await s.remit("approve", command, "--show"))
            shown.append(await s.approve(command))
            assert shown[-1]["state"] == state
        shown.append(await s.remit("status", command, "--bundle", str(tmp_path / "bundle.tar.gz")))
    assert [each.query.get("key") for each in api.sent(f"POST {prefix}/things")] == [sent, sent]
    assert ["You sent" in str(shown[index]) for index in (0, 3)] == [True, True]
    with tarfile.open(tmp_path / "bundle.tar.gz") as bundle:
        stored = [bundle.extractfile(each).read() for each in bundle if each.isfile()]
    stored += [each.read_bytes() for each in tmp_path.rglob("*") if each.is_file() and each.name != "key"]
    everything = b"".join(stored) + f"{shown} {caplog.text}".encode()
    assert [each for each in ("Qx7Lm2Vb8Rt5Wn", FETCHED) if each.encode() in everything] == []
