"""Console login, session expiry and cross-origin protection."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import cast

import pytest
from starlette.types import ASGIApp

from capabilities.keys import OperatorKey, generate_operator_key, load_operator_key
from server.app import SystemClock, open_installation
from server.configuration.loader import load_config
from server.console.app import COOKIE, console_app
from server.console.sessions import IDLE_S, SESSIONS_MAX, WHOLE_S, SessionStore
from server.console.sign_in.login import ATTEMPTS_MAX, CHALLENGE_S
from tests.server.console.visitor import ADDRESS, Visitor, forms, text
from tests.support.desk import OPERATOR, Desk
from tests.system.integration.world import MovableClock

PAGES = ("/", "/commands", "/commands/cmd_none", "/approvals/cmd_none", "/reviews/rev_none", "/nowhere", "/sign/act_1")


@pytest.fixture
def clock() -> MovableClock:
    return MovableClock()


@pytest.fixture
async def door(desk: Desk, clock: MovableClock) -> AsyncIterator[ASGIApp]:
    async with open_installation(load_config(desk.home)) as at:
        yield console_app(replace(at, clock=cast(SystemClock, clock)))


@pytest.fixture
def key(desk: Desk) -> OperatorKey:
    return load_operator_key(desk.home / "operators" / f"{OPERATOR}.pem")


@pytest.fixture
async def visitor(door: ASGIApp, key: OperatorKey) -> Visitor:
    """Somebody who is logged in."""
    found = Visitor(door)
    assert (await found.logs_in(key=key)).status_code == 200
    return found


async def frozen(visitor: Visitor) -> bool:
    return "Everything" in text(await visitor.get("/freezes")).partition("New freeze")[0]


@pytest.mark.behaviour("threat.35")
async def test_console_pages_forbid_framing_and_foreign_scripts(visitor: Visitor) -> None:
    answers = [await visitor.get(path) for path in (*PAGES, "/login", "/static/console.js", "/static/none", "/session")]
    answers += [await Visitor(visitor.app).get("/"), await visitor.get("/", Host="evil.example")]
    answers += [await visitor.post("/acts", {}), await visitor.post("/", {})]
    for answer in answers:
        policy = answer.headers["content-security-policy"]
        assert policy.startswith("default-src 'none'; script-src 'self'; style-src 'self';")
        assert "frame-ancestors 'none'" in policy
        assert "require-trusted-types-for 'script'" in policy
        assert "unsafe" not in policy
        assert answer.headers["x-frame-options"] == "DENY"
        assert answer.headers["x-content-type-options"] == "nosniff"
        assert answer.headers["referrer-policy"] == "no-referrer"
        is_page = answer.headers.get("content-type", "").startswith("text/html")
        assert answer.headers["cache-control"].startswith("no-store, no-transform" if is_page else "no-store")
    pages = [answer.text for answer in answers if "html" in answer.headers.get("content-type", "")]
    assert len(pages) > 7
    for page in pages:
        assert not any(found in page for found in (" style=", "<style", " onclick", " onload", "http://", "https://"))


@pytest.mark.behaviour("threat.36")
async def test_session_id_rotates_at_login_and_after_each_action(door: ASGIApp, key: OperatorKey) -> None:
    visitor = Visitor(door)
    visitor.cookie = "planted"
    entered = await visitor.logs_in(key=key)
    (kept,) = entered.headers.get_list("set-cookie")
    assert kept.startswith(f"{COOKIE}=")
    assert {part.strip().lower() for part in kept.split(";")[1:]} == {"path=/", "secure", "httponly", "samesite=strict"}
    names = [visitor.cookie]
    page = await visitor.get("/freezes")
    assert (await visitor.does(page, "freeze on", subject="freeze:all", reason="smoke")).json() == {"go": "/freezes"}
    names.append(visitor.cookie)
    assert len({"planted", *names}) == 3
    for name in ("planted", names[0]):
        assert (await visitor.get("/", Cookie=f"{COOKIE}={name}")).status_code == 303
    assert await frozen(visitor)
    assert (await visitor.logs_in(key=key)).status_code == 200
    assert (await visitor.get("/", Cookie=f"{COOKIE}={names[1]}")).status_code == 303


@pytest.mark.behaviour("threat.36")
async def test_session_expires_after_idle_and_absolute_timeouts(
    visitor: Visitor, clock: MovableClock, key: OperatorKey
) -> None:
    clock.move_on(IDLE_S - 5)
    assert (await visitor.get("/?again")).status_code == 200
    assert (await visitor.get("/session")).json()["left_s"] <= 5
    clock.move_on(6)
    assert (await visitor.get("/")).status_code == 303, "a page that looks again by itself prolongs nothing"
    await visitor.logs_in(key=key)
    for _ in range(int(WHOLE_S / IDLE_S) + 2):
        clock.move_on(IDLE_S - 30)
        last = await visitor.get("/")
    assert last.status_code == 303, "a working day is over, whatever was done"


@pytest.mark.behaviour("threat.36")
async def test_session_ends_when_its_operator_or_key_changes(visitor: Visitor, desk: Desk, key: OperatorKey) -> None:
    public = key.public_key().encode()
    other = generate_operator_key(OPERATOR).public_key().encode()
    desk.rewrite(public, other)
    assert (await visitor.get("/")).status_code == 303
    desk.rewrite(other, public)
    assert (await visitor.get("/")).status_code == 303, "what ended does not come back"
    await visitor.logs_in(key=key)
    desk.rewrite(f"[operator.{OPERATOR}]", "[operator.pat]")
    assert (await visitor.get("/")).status_code == 303
    out = await visitor.logs_in(key=key)
    assert "pat" in text(await visitor.get("/")), out
    assert (await visitor.post("/logout", {})).json() == {"go": "/login"}
    assert visitor.cookie == ""


def test_oldest_session_is_evicted_at_the_session_limit(desk: Desk) -> None:
    settings = load_config(desk.home).settings
    public = settings.operator[OPERATOR].key
    sessions = SessionStore(MovableClock(), iter(map(str, range(10_000))).__next__)
    names = [sessions.begin(OPERATOR, public) for _ in range(SESSIONS_MAX + 1)]
    assert [sessions.find(name, settings, active=True) is None for name in names[:2]] == [True, False]


FOREIGN_POSTS = [
    {"Origin": "https://evil.example", "Sec_Fetch_Site": "cross-site"},
    {"Origin": "http://remit.localhost:9999", "Sec_Fetch_Site": "same-site"},
    {"Origin": "http://remit.localhost:9999"},
    {"Origin": "null"},
    {"Origin": ""},
    {"Sec_Fetch_Site": "same-site"},
    {"Sec_Fetch_Site": "none"},
    {"Sec_Fetch_Site": ""},
    {"csrf": ""},
    {"csrf": "guessed"},
    {"Content_Type": "text/plain"},
    {"Content_Type": "application/json"},
    {"Content_Type": "multipart/form-data; boundary=x"},
    {"reason": "x" * 17_000},
]


@pytest.mark.behaviour("threat.34")
async def test_cross_origin_and_malformed_posts_are_refused(visitor: Visitor) -> None:
    form = next(form for form in forms(await visitor.get("/freezes")) if form.action == "/acts")
    fields = {**form.fields, "subject": "freeze:all", "reason": "smoke"}
    for foreign in FOREIGN_POSTS:
        changed = {name: value for name, value in foreign.items() if name in fields}
        refused = await visitor.post(
            "/acts", fields | changed, **{n: v for n, v in foreign.items() if n not in changed}
        )
        assert refused.status_code in (400, 403, 413), (foreign, refused.text)
        assert "go" not in refused.json()
    assert (await visitor.post("/acts", fields)).status_code == 200, "the same from our own page"


@pytest.mark.behaviour("threat.33")
async def test_console_refuses_foreign_host_headers_and_redirects_local_ones(visitor: Visitor) -> None:
    assert (await visitor.get("/", Host="evil.example")).status_code == 421
    for name in ("127.0.0.1:none", "127.0.0.1:99999", "127.0.0.1:[", "127.0.0.1:8767/login", "127.0.0.1:8767#"):
        assert (await visitor.get("/", Host=name)).status_code == 421
    for name in ("127.0.0.1:8767", "localhost:8767"):
        sent_on = await visitor.get("/commands", Host=name)
        assert (sent_on.status_code, sent_on.headers["location"]) == (307, f"{ADDRESS}/commands")


@pytest.mark.behaviour("threat.20")
async def test_anonymous_requests_get_the_same_login_redirect_for_every_path(visitor: Visitor, desk: Desk) -> None:
    stranger, places = Visitor(visitor.app), set()
    for path in PAGES:
        answer = await stranger.get(path)
        places.add((answer.status_code, answer.headers["location"].partition("?to=")[0], answer.text))
    assert places == {(303, "/login", "")}
    assert {(await stranger.post(path, {"csrf": "x"})).text for path in ("/acts", "/approvals/cmd_none")} == {
        '{"go": "/login"}'
    }


@pytest.mark.behaviour("threat.13")
async def test_signing_url_is_hidden_from_anonymous_users_and_other_operators(
    visitor: Visitor, desk: Desk, key: OperatorKey
) -> None:
    form = next(form for form in forms(await visitor.get("/freezes")) if form.action == "/acts")
    asked = await visitor.post("/acts", {**form.fields, "subject": "freeze:all", "reason": "smoke"})
    place = asked.json()["go"]
    assert "Freeze: everything" in text(await visitor.get(place))
    mallory = generate_operator_key("mallory")
    desk.rewrite("[site.blog]\n", f'[operator.mallory]\nkey = "{mallory.public_key().encode()}"\n[site.blog]\n')
    other = Visitor(visitor.app)
    assert (await other.get(place)).status_code == 303
    await other.logs_in(key=mallory, to=place)
    absent = await other.get("/sign/act_none")
    seen = await other.get(place)
    assert (seen.status_code, text(seen)) == (absent.status_code, text(absent)) == (404, text(absent))


async def test_cross_site_link_reloads_only_to_a_local_path(visitor: Visitor) -> None:
    """Browsers keep a strict cookie back at first; the page that asks once more gets it."""
    followed = await Visitor(visitor.app).get("/commands?site=blog", Sec_Fetch_Site="cross-site")
    assert (followed.status_code, '0;url=/commands?site=blog"' in followed.text) == (200, True)
    hostile = await Visitor(visitor.app).get("//evil.example/", Sec_Fetch_Site="cross-site")
    assert "url=/" in hostile.text
    assert "evil" not in hostile.text


async def test_login_does_not_redirect_to_external_urls(door: ASGIApp, key: OperatorKey) -> None:
    for to in ("https://evil.example/", "//evil.example", "/\\evil.example", "javascript:alert(1)", "//["):
        assert (await Visitor(door).logs_in(key=key, to=to)).json() == {"go": "/"}
    assert (await Visitor(door).logs_in(key=key, to="/commands")).json() == {"go": "/commands"}


async def test_login_challenge_is_single_use_expires_and_needs_a_configured_key(
    door: ASGIApp, key: OperatorKey, clock: MovableClock
) -> None:
    visitor = Visitor(door)
    page = await visitor.get("/login")
    visitor.key = generate_operator_key(OPERATOR)
    assert (await visitor.submit(page, "/login")).json()["error"] == "not_an_operator"
    visitor.key = key
    assert (await visitor.submit(page, "/login")).json()["error"] == "challenge_over", "it was used"
    page = await visitor.get("/login")
    forged = await visitor.submit(page, "/login", challenge="9999999999.mine.00")
    assert forged.json()["error"] == "challenge_over"
    clock.move_on(CHALLENGE_S + 2)
    assert (await visitor.submit(page, "/login")).json()["error"] == "challenge_over"
    assert visitor.cookie == ""


async def test_failed_logins_do_not_lock_out_a_valid_operator(door: ASGIApp, key: OperatorKey) -> None:
    visitor = Visitor(door)
    tried = [await visitor.logs_in(key=generate_operator_key(OPERATOR)) for _ in range(ATTEMPTS_MAX + 1)]
    assert tried[-1].json()["error"] == "rate_limited"
    assert (await visitor.logs_in(key=key)).status_code == 200


async def prepared(visitor: Visitor, verb: str, **fields: str) -> tuple[str, dict[str, str]]:
    """Where an act waits for its signature, and what its page would send there."""
    form = next(form for form in forms(await visitor.get("/freezes")) if "csrf" in form.fields)
    asked = await visitor.post("/acts", {"csrf": form.fields["csrf"], "verb": verb, **fields})
    place = asked.json()["go"]
    shown = next(form for form in forms(await visitor.get(place)) if form.message)
    return place, shown.fields | visitor.signature(shown.message)


async def test_concurrent_actions_in_one_session_both_succeed(visitor: Visitor) -> None:
    both = [
        await prepared(visitor, "freeze on", subject=name, reason="x") for name in ("freeze:all", "freeze:site:blog")
    ]
    cookie = f"{COOKIE}={visitor.cookie}"
    done = await asyncio.gather(*(visitor.post(place, sent, Cookie=cookie) for place, sent in both))
    assert [answer.json() for answer in done] == [{"go": "/freezes"}] * 2
    assert (await visitor.get("/")).status_code == 200, "whoever was faster has the newer name"


async def test_resubmitted_refused_action_gets_the_same_error(visitor: Visitor) -> None:
    place, sent = await prepared(visitor, "freeze off", subject="freeze:site:nowhere")
    codes = [(await visitor.post(place, sent)).json()["error"] for _ in range(2)]
    assert codes == ["unknown_site"] * 2


async def test_stale_unfreeze_action_does_not_lift_a_newer_freeze(
    visitor: Visitor, desk: Desk, clock: MovableClock
) -> None:
    freeze = {"subject": "freeze:all", "reason": "x"}
    await visitor.post(*await prepared(visitor, "freeze on", **freeze))
    early, late = [await prepared(visitor, "freeze off", subject="freeze:all") for _ in range(2)]
    clock.move_on(60)
    assert (await visitor.post(*late)).status_code == 200
    await visitor.post(*await prepared(visitor, "freeze on", **freeze))
    assert (await visitor.post(*early)).json()["error"] == "overtaken"
    assert await frozen(visitor)


async def test_console_uses_its_public_url_behind_a_reverse_proxy(desk: Desk, key: OperatorKey) -> None:
    public = "https://console.example"
    desk.rewrite('# public_url = "https://console.example.org"', f'public_url = "{public}"')
    async with open_installation(load_config(desk.home)) as at:
        visitor = Visitor(console_app(at), public)
        assert (await visitor.logs_in(key=key)).status_code == 200
        assert (await visitor.get("/")).status_code == 200
        here = await visitor.post("/logout", {"csrf": "x"}, Origin="http://console.example")
        assert here.json()["error"] == "origin_not_allowed"


async def test_session_cookie_on_localhost_is_one_that_safari_accepts(console):
    visitor = Visitor(console)
    visitor._http.headers["User-Agent"] = "Mozilla/5.0 (Macintosh) AppleWebKit/605.1.15 Version/26.0 Safari/605.1.15"
    cookie, *attributes = (await visitor.logs_in()).headers["set-cookie"].split("; ")
    assert {each.lower() for each in attributes} == {"path=/", "httponly", "samesite=strict"}
    assert (await visitor.get("/", Cookie=cookie)).status_code == 200
    assert (await visitor.get("/", Cookie=cookie, User_Agent="Chrome/140 Safari/537")).status_code == 303
