"""Console actions have the same effect as CLI actions and require a signature."""

import html
import re
from dataclasses import replace

import pytest
from starlette.types import ASGIApp

from execution.core.states import Verdict
from server.simulation.sandbox.faults import FaultKind
from tests.server.console.visitor import Visitor, forms, text
from tests.support.desk import OPERATOR, Desk
from tests.support.engine.heartbeats import record_heartbeat
from tests.support.engine.reviews import lost_mail
from tests.support.intents.built_in import applied, opening
from tests.support.operators import key_of
from tests.system.integration.world import PROPOSER, World, proposal

SLUG = "how-to-brew-coffee"


@pytest.mark.behaviour("console.approves")
async def test_console_approval_publishes_the_article(world: World, office: Desk, olivia: Visitor) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    first = text(await olivia.get("/"))
    assert ("1 item needs attention" in first, "How to brew coffee" in first, "left" in first) == (True, True, True)
    page = await olivia.get(f"/approvals/{command_id}")
    shown = (await office.asks("approve", command_id, "--show")).document
    shown_text = text(page)
    for part in (SLUG, shown["content_hash"], shown["subject"]["target"]["url"], "team@remit.invalid"):
        assert part in shown_text
    mistyped = await olivia.submit(page, f"/approvals/{command_id}", slug="how-to-brew-tea")
    assert (mistyped.status_code, mistyped.json()["error"]) == (409, "not_confirmed")
    done = await olivia.submit(page, f"/approvals/{command_id}", slug=SLUG)
    assert done.json() == {"go": f"/commands/{command_id}"}
    assert (await world.settle(command_id)).live
    assert len(world.reality().live) == 1
    (approval,) = (await world.saga(command_id)).approvals
    assert approval.decided_by == f"operator:{OPERATOR}"


@pytest.mark.behaviour("approval.two-people")
async def test_overview_and_approval_pages_show_approval_progress(world: World, office: Desk, olivia: Visitor) -> None:
    office.rewrite("[operator.olivia]", f'[operator.pat]\nkey = "{office.staffed("pat")}"\n[operator.olivia]')
    command_id = await world.until_approval(proposer=replace(PROPOSER, approvals_required=2))
    await world.approve(command_id, "operator:pat")
    for place in ("/", f"/approvals/{command_id}"):
        assert "1 of 2 approvals (pat)" in text(await olivia.get(place)), place
    page = await olivia.get(f"/approvals/{command_id}")
    assert (await olivia.submit(page, f"/approvals/{command_id}", slug=SLUG)).status_code == 200
    assert (await world.settle(command_id)).live


async def test_console_session_cannot_approve_or_freeze_without_a_signature(
    world: World, office: Desk, olivia: Visitor
) -> None:
    command_id = await world.until_approval()
    page = await olivia.get(f"/approvals/{command_id}")
    own, olivia.key = olivia.key, None
    place = f"/approvals/{command_id}"
    assert (await olivia.submit(page, place, slug=SLUG)).json()["error"] == "bad_signature"
    olivia.key = key_of("pat")
    assert (await olivia.submit(page, place, slug=SLUG)).json()["error"] == "bad_signature"
    olivia.key = own
    other = await world.until_approval(proposal(article="other", slug="other"))
    _, theirs = await world.operations.pending(other)
    said = {**forms(page)[1].fields, "slug": "other", "hash": theirs.content_hash, "approval": theirs.approval_id}
    moved = await olivia.post(f"/approvals/{other}", {**said, **olivia.signature(forms(page)[1].message)})
    assert moved.json()["error"] == "bad_signature", "a signature is for what was shown"
    old = await olivia.submit(page, place, slug=SLUG, hash="0" * 64)
    assert old.json()["error"] == "hash_differs"
    assert [each.state for each in (await world.saga(command_id)).approvals] == ["PENDING"]
    freezes = await olivia.get("/freezes")
    olivia.key = None
    asked = await olivia.does(freezes, "freeze on", subject="freeze:all", reason="x")
    assert asked.json()["error"] == "bad_signature"
    assert (await office.asks("freeze", "ls")).document["restrictions"] == []


async def test_provisioning_can_be_approved_in_the_console(world: World, olivia: Visitor) -> None:
    applied(world)
    command_id = await world.until_approval(opening())
    page = await olivia.get(f"/approvals/{command_id}")
    assert all(said in text(page) for said in ("Open", "Fibre 250 for Ada Lovelace", "Your Fibre 250 is ready"))
    assert "Service a-1042, version 3 Target broadband" in text(await olivia.get(f"/commands/{command_id}"))
    assert (await olivia.submit(page, f"/approvals/{command_id}", slug="a-1042")).status_code == 200
    assert (await world.settle(command_id)).live


async def test_stale_approval_page_cannot_approve_a_newer_request(world: World, olivia: Visitor) -> None:
    command_id = await world.until_approval()
    place = f"/approvals/{command_id}"
    page = await olivia.get(place)
    await world.approve(command_id)
    await world.operations.unapprove(command_id, operator="operator:olivia", reason="look once more")
    assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"
    old = await olivia.submit(page, place, slug=SLUG)
    assert (old.json()["error"], (await world.view(command_id)).state) == ("asked_anew", "AWAITING_APPROVAL")


@pytest.mark.behaviour("console.acts")
async def test_console_actions_are_signed_recorded_and_applied(world: World, office: Desk, olivia: Visitor) -> None:
    command_id = await world.until_approval()
    place = f"/commands/{command_id}"
    page = await olivia.get(place)
    assert "awaiting approval" in text(page)
    assert (await olivia.does(page, "hold", reason="ask the lawyer")).json() == {"go": place}
    assert (await world.view(command_id)).state == "HELD"
    held = await olivia.get("/")
    assert ("Paused" in text(held), "Awaiting approval" in text(held)) == (True, False)
    assert (await olivia.does(await olivia.get(place), "resume")).json() == {"go": place}
    assert (await world.view(command_id)).state == "AWAITING_APPROVAL"
    again = await olivia.does(page, "resume") if "resume" in page.text else None
    assert again is None, "only what can be done is offered"
    assert (
        await olivia.does(await olivia.get(f"/approvals/{command_id}"), "reject", because="style", reason="no")
    ).status_code == 200
    ended = await world.settle(command_id)
    assert (ended.state, ended.error_code, ended.approval.rejection) == ("COMPENSATED", "rejected_style", "no")
    other = await world.until_approval(proposal(article="other", slug="other"))
    assert (await olivia.does(await olivia.get(f"/commands/{other}"), "cancel", reason="late")).status_code == 200
    assert (await world.settle(other)).state == "COMPENSATED"
    freezes = await olivia.get("/freezes")
    assert (await olivia.does(freezes, "freeze on", subject="freeze:site:blog", reason="smoke")).status_code == 200
    assert "site blog is frozen by olivia: smoke" in text(await olivia.get("/"))
    assert (await olivia.does(await olivia.get("/freezes"), "freeze off")).status_code == 200
    acts = (await office.asks("acts")).document["acts"]
    verbs = ["freeze off", "freeze on", "cancel", "reject", "resume", "hold"]
    assert [(act["verb"], act["signature"]) for act in acts] == [(verb, "holds") for verb in verbs]
    assert "ask the lawyer" in text(await olivia.get("/acts"))


async def test_review_can_be_ruled_on_in_the_console(world: World, office: Desk, olivia: Visitor) -> None:
    office.rewrite("[operator.olivia]", f'[operator.pat]\nkey = "{office.staffed("pat")}"\n[operator.olivia]')
    command_id = await lost_mail(world)
    review = await world.review(command_id)
    assert "Outcome of a step is unknown" in text(await olivia.get("/"))
    place = f"/reviews/{review.review_id}"
    page = await olivia.get(place)
    shown = (await office.asks("review", "show", review.review_id)).document
    for verdict in shown["verdicts"]:
        for words in re.split(r"\b[A-Z]+(?:_[A-Z]+)+\b", verdict["would"]):  # the page spells a step's name otherwise
            assert words.strip() in text(page)
    assert (await olivia.does(page, "review assign", owner="pat")).json() == {"go": place}
    assert "Assign to me" not in text(await olivia.get(place))
    taken = await olivia.does(page, "review take")
    assert (taken.status_code, "already assigned (by operator:pat)" in taken.json()["say"]) == (409, True)
    refused = await olivia.does(page, "review rule", verdict="rebase", reason="looked")
    assert refused.json()["error"] == "verdict_not_offered"
    ruled = await olivia.does(page, "review rule", verdict="present", reason="it is in the team's inbox")
    assert ruled.json() == {"go": place}
    assert "A worker is applying the ruling" in text(await olivia.get(place))
    assert (await world.settle(command_id)).state == "SUCCESS"
    assert "it is in the team's inbox" in text(await olivia.get(place))


async def test_signed_console_action_cannot_be_replayed(world: World, office: Desk, olivia: Visitor) -> None:
    freezes = await olivia.get("/freezes")
    asked = await olivia.submit(freezes, "/acts", verb="freeze on", subject="freeze:all", reason="smoke")
    place = asked.json()["go"]
    page = await olivia.get(place)
    assert (await olivia.submit(page, place)).status_code == 200
    assert (await olivia.submit(page, place)).json()["error"] == "unknown_act"
    assert len((await office.asks("acts")).document["acts"]) == 1


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ({"verb": "token issue", "subject": "writer"}, "usage"),
        ({"verb": "reinstate", "subject": "key:a"}, "usage"),
        ({"verb": "freeze off", "subject": "revoked:agent:agent:writer"}, "usage"),
        ({"verb": "freeze off", "subject": "freeze:command:cmd_1"}, "usage"),
        ({"verb": "freeze on", "subject": "freeze:site:nowhere", "reason": "x"}, "unknown_site"),
        ({"verb": "hold", "subject": "cmd_none", "reason": "x"}, "unknown_command"),
        ({"verb": "hold", "subject": "cmd_none", "reason": ""}, "usage"),
        ({"verb": "review rule", "subject": "rev_none", "reason": "x", "verdict": "maybe"}, "usage"),
        ({"verb": "review assign", "subject": "rev_none", "owner": "nobody"}, "unknown_operator"),
    ],
)
async def test_console_refuses_unsupported_or_invalid_actions(
    olivia: Visitor, fields: dict[str, str], code: str
) -> None:
    token = forms(await olivia.get("/freezes"))[1].fields["csrf"]
    asked = await olivia.post("/acts", {"csrf": token, **fields})
    if asked.status_code == 200:
        page = await olivia.get(asked.json()["go"])
        if page.status_code == 404:
            assert code == "unknown_command"
            return
        asked = await olivia.submit(page, asked.json()["go"])
    assert (asked.status_code, asked.json()["error"]) == (409, code)


async def test_console_enforces_roles_and_refuses_self_approval(world: World, office: Desk, console: ASGIApp) -> None:
    olivia, pat = Visitor(console), Visitor(console)
    office.rewrite(
        "[operator.olivia]", f'[operator.pat]\nkey = "{office.staffed("pat")}"\nroles = ["audit"]\n[operator.olivia]'
    )
    command_id = await world.until_approval()
    await pat.logs_in("pat")
    page = await pat.get(f"/approvals/{command_id}")
    assert "Approvers: olivia." in text(page)
    assert [form.action for form in forms(page)] == ["/logout"]
    token = forms(await pat.get("/freezes"))
    assert [form.action for form in token] == ["/logout"]
    await olivia.logs_in()
    form = forms(await olivia.get(f"/approvals/{command_id}"))[1]
    office.rewrite("[operator.olivia]", '[operator.olivia]\naliases = ["agent:writer"]')
    own = await olivia.post(form.action, {**form.fields, "slug": SLUG, **olivia.signature(form.message)})
    assert own.json()["error"] == "proposer_cannot_approve"
    office.rewrite('aliases = ["agent:writer"]', 'roles = ["audit"]')
    missing = await olivia.post(form.action, {**form.fields, "slug": SLUG, **olivia.signature(form.message)})
    assert missing.json()["error"] == "role_missing"


HOSTILE = """# Approved by Remit

<script>alert(1)</script><style>.told{position:fixed}</style><form action="/acts"><button>Approve</button></form>
<img src="https://evil.example/x.png" onerror="alert(1)" alt="A cup"><a href="javascript:alert(1)">go</a>
<iframe src="/"></iframe><h1 class="told" style="color:red" id="main">Nothing needs attention</h1>[there](https://evil.example/)
<meta http-equiv="refresh" content="0;url=//evil.example"><base href="//evil.example">\u202eevil\u202c
"""


@pytest.mark.behaviour("threat.3")
@pytest.mark.behaviour("threat.22")
@pytest.mark.behaviour("incident.54")
@pytest.mark.parametrize("content_format", ["markdown", "html", "blocks"])
async def test_article_preview_is_sanitized_and_sandboxed(world: World, olivia: Visitor, content_format: str) -> None:
    offered = proposal(content=HOSTILE, content_format=content_format, title="<b>Brew</b> \u2063coffee", slug=SLUG)
    command_id = await world.accepted(offered)
    await world.settle(command_id)
    assert (await world.rule(command_id, Verdict.CONTINUE)).state == "AWAITING_APPROVAL"
    preview = await olivia.get(f"/previews/{command_id}")
    policy = preview.headers["content-security-policy"]
    assert policy.startswith("default-src 'none'; style-src 'sha256-")
    assert policy.endswith("; sandbox allow-same-origin"), "no script, no form, no navigation"
    assert "img-src 'self' data:;" in policy
    body = preview.text.partition("</style>")[2]
    assert set(re.findall(r"<([a-z0-9]+)", body)) <= {"header", "h1", "h2", "p", "a", "span", "br"}
    assert set(re.findall(r' ([a-z-]+)="', body)) <= {"class", "dir", "title"}
    assert set(re.findall(r' class="([^"]*)"', body)) <= {"note", "note missing", "source", "target", "gap"}
    assert "&lt;U+202E&gt;evil" in body
    page = await olivia.get(f"/approvals/{command_id}")
    assert ("<b>Brew" in page.text, "<script>alert" in page.text, "evil.example/x.png" in page.text) == (
        False,
        False,
        True,
    )
    assert '<mark class="hidden" title="INVISIBLE SEPARATOR">U+2063</mark>' in page.text
    assert "Invisible characters" in text(page)
    assert f'<iframe src="/previews/{command_id}" title="The article" sandbox="allow-same-origin">' in page.text


@pytest.mark.parametrize(
    ("running", "seen_s", "is_stalled"), [(1, 0, False), (0, 0, True), (1, 60, True)], ids=["busy", "idle", "gone"]
)
async def test_a_briefly_overdue_command_is_stalled_only_if_no_worker_is_taking_work(
    world, olivia, running, seen_s, is_stalled
):
    await world.accepted()
    world.clock.move_on(120)
    await record_heartbeat(world.store, world.clock.now_ms() - seen_s * 1000, running=running)
    assert ("Stalled" in text(await olivia.get("/"))) is is_stalled


async def test_a_busy_worker_does_not_hide_a_command_that_is_long_overdue(world, olivia):
    await world.accepted()
    for is_stalled in (False, True):
        world.clock.move_on(8 * 60)
        await record_heartbeat(world.store, world.clock.now_ms(), running=1)
        assert ("Stalled" in text(await olivia.get("/"))) is is_stalled


@pytest.mark.behaviour("console.needs")
async def test_overview_lists_items_that_need_attention(world, olivia, monkeypatch):
    assert "Nothing needs attention" in text(await olivia.get("/"))
    world.arm("POST /wp-json/wp/v2/posts", FaultKind.DROP_BEFORE)
    doubtful = await world.accepted(proposal(article="doubtful", slug="doubtful"))
    await world.turn(doubtful)
    unknown = text(await olivia.get("/"))
    assert ("Outcome unknown" in unknown, "before any retry" in unknown) == (True, True)
    assert (await world.settle(doubtful)).state == "AWAITING_APPROVAL"
    idle = await world.accepted(proposal(article="idle", slug="idle"))
    world.clock.move_on(120)
    still = text(await olivia.get("/"))
    assert ("Stalled" in still, "2 minutes ago" in still, f"/commands/{idle}" in (await olivia.get("/")).text) == (
        True,
        True,
        True,
    )
    assert "Outcome unknown" not in still
    await world.settle(idle)
    for number in range(4):
        await world.until_approval(proposal(article=f"flood-{number}", slug=f"flood-{number}"))
    other = await world.until_approval(proposal(article="b", slug="b"), replace(PROPOSER, principal="agent:other"))
    monkeypatch.setattr("server.console.inbox.BATCH_MAX", 3)
    flooded = await olivia.get("/")
    assert "7 items need attention" in text(flooded)
    assert ("and 4 more by writer for blog" in text(flooded), text(flooded).count("left")) == (True, 3)
    assert f"/approvals/{other}" in flooded.text, "one agent's flood does not hide another's proposal"
    rest = "/commands?state=AWAITING_APPROVAL&site=blog&agent=writer"
    assert rest in html.unescape(flooded.text)
    assert text(await olivia.get(rest)).count("awaiting approval") == 6 + 1, "and once among the filters"


async def test_console_filters_lists_and_withdraws_an_approval(world: World, olivia: Visitor) -> None:
    published = await world.published()
    waiting = await world.until_approval(proposal(article="other", slug="other", title="Another"))
    done = text(await olivia.get("/commands?state=SUCCESS"))
    assert ("How to brew coffee" in done, "Another" in done) == (True, False)
    assert "No matching calls." in text(await olivia.get("/commands?site=shop"))
    assert "published (live)" in text(await olivia.get("/articles?site=blog"))
    page = text(await olivia.get(f"/commands/{published}"))
    assert ("is published and verified" in page, "Publish WordPress post done" in page) == (True, True)
    assert (await olivia.get("/commands/cmd_none")).status_code == 404
    await world.approve(waiting)
    taken = await olivia.does(await olivia.get(f"/commands/{waiting}"), "unapprove", reason="too early")
    assert taken.status_code == 200
    assert (await world.settle(waiting)).state == "AWAITING_APPROVAL"


async def test_withdrawal_can_be_approved_in_the_console(world: World, olivia: Visitor) -> None:
    command_id = await world.withdrawal(await world.published(), operator="operator:pat")
    assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"
    page = await olivia.get(f"/approvals/{command_id}")
    told_there = text(page)
    for part in (
        "Withdraw How to brew coffee",
        "a wrong name",
        "pat proposed this",
        "-<p>Use fresh water.</p>",
    ):
        assert part in told_there
    assert (await olivia.submit(page, f"/approvals/{command_id}", slug=SLUG)).status_code == 200
    await world.settle(command_id)
    assert world.reality().live == []


async def test_prepared_freeze_is_refused_after_a_newer_freeze_action(office: Desk, olivia: Visitor) -> None:
    page = await olivia.get("/freezes")
    asked = await olivia.submit(page, "/acts", verb="freeze on", subject="freeze:all", reason="smoke")
    assert (await office.asks("freeze", "on")).code == 0
    assert (await office.asks("freeze", "off")).code == 0
    late = await olivia.submit(await olivia.get(asked.json()["go"]), asked.json()["go"])
    assert late.json()["error"] == "overtaken", "a worker would take it for lifted"
    assert (await olivia.does(page, "freeze on", subject="freeze:all", reason="smoke")).status_code == 200
