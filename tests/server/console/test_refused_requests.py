"""The console refuses a request without a session, its form's token, the right role or a usable link."""

import asyncio
import socket
from types import SimpleNamespace

import pytest

from capabilities import base64url
from capabilities.keys import LOGIN_DOMAIN
from execution.store.access import invitations
from execution.store.errors import StoreError
from server.configuration.loader import load_config
from server.configuration.settings import OperatorSection
from server.configuration.sso_sections import LinkSection
from server.console import app, signing
from server.console.app import console_app
from server.console.sessions import SessionStore
from server.console.sign_in.login_link import LINK_S, link_id, login_link
from server.exits import CommandFailed
from server.machine import SystemClock, new_secret
from tests.server.console.passkeys import Device
from tests.server.console.visitor import Visitor, forms
from tests.support.access.single_sign_on import SINGLE_SIGN_ON
from tests.support.access.waiting_writes import stepped_home as stepped_home
from tests.support.added_steps import Social
from tests.support.operators import key_of

UPLOAD = f"/pictures?name=jam.png&sha256={'0' * 64}"


@pytest.fixture
async def visitor(stepped_home):
    await stepped_home.open("--intent item")
    return Visitor(console_app(stepped_home.at))


async def form_token(visitor):
    return next(form.fields["csrf"] for form in forms(await visitor.get("/freezes")) if "csrf" in form.fields)


async def test_an_upload_needs_a_session_and_the_token_of_its_page(visitor):
    assert (await visitor.post(UPLOAD, {})).status_code == 401
    await visitor.logs_in()
    csrf = await form_token(visitor)
    assert (await visitor.post(UPLOAD, {}, x_csrf="guessed")).json()["error"] == "foreign_form"
    assert (await visitor.post("/pictures", {}, x_csrf=csrf)).json()["error"] == "usage"
    assert (await visitor.post(UPLOAD, {}, x_csrf=csrf)).status_code == 200


async def test_a_login_link_needs_an_operators_signature_and_works_once_for_a_short_time(stepped_home, visitor):
    async def add(signer):
        signature = key_of(signer).private.sign(LOGIN_DOMAIN + link_id("pad").encode())
        return (
            await visitor.post("/login/links", {"pad": "pad", "signature": base64url.encode(signature)})
        ).status_code

    async def use():
        return (await visitor.post("/login/pad", {"link": link_id("pad")})).status_code

    assert (await add("stranger"), await use()) == (403, 403)
    assert (await add("olivia"), await use(), await use()) == (200, 200, 403)
    await add("olivia")
    stepped_home.skipped_s += LINK_S
    assert await use() == 403


async def test_no_login_link_is_printed_unless_a_console_has_accepted_it(stepped_home):
    config = load_config(stepped_home.desk.home)
    with socket.socket() as unused, Social() as other_server:
        unused.bind(("127.0.0.1", 0))
        other_port = int(other_server.url.rpartition(":")[2])
        for port, cause in ((unused.getsockname()[1], "No console"), (other_port, "HTTP 401")):
            with pytest.raises(CommandFailed) as refused:
                await asyncio.to_thread(login_link, config, key_of("olivia"), port)
            assert refused.value.code == "no_console"
            assert cause in refused.value.message


async def test_a_key_file_is_retired_only_after_a_login_with_a_passkey(stepped_home, visitor):
    await visitor.logs_in()
    settings = stepped_home.desk.settings.read_text()
    refused = await visitor.post("/passkeys/only", {"csrf": await form_token(visitor)})
    assert (refused.json()["error"], stepped_home.desk.settings.read_text()) == ("passkey_required", settings)


async def test_an_invitation_takes_no_malformed_proof_and_only_the_first_of_two_racing_devices(
    stepped_home, visitor, monkeypatch
):
    unused = invitations.InvitationRow("invitation", "ben", expires_at_ms=2**50)
    await stepped_home.at.store.transact(lambda conn: invitations.add(conn, unused))
    monkeypatch.setattr(invitations, "find", lambda conn, invitation_id: unused)  # each reads before the other writes

    async def join(proof):
        fields = {"invitation": "invitation", "registration": Device(None).registration("invitation"), "proof": proof}
        return (await visitor.post("/join", fields)).status_code

    assert [await join(proof) for proof in ("<proof>", "first", "second")] == [403, 200, 403]
    assert stepped_home.sql("SELECT proof FROM invitations") == [("first",)]


async def test_a_person_who_only_uses_agents_sees_neither_administration_nor_others_commands(stepped_home, visitor):
    command_id = await stepped_home.submit("propose_item", name="plums")
    await visitor.logs_in("pat")
    pages = ["/access", f"/commands/{command_id}"]
    assert [(await visitor.get(page)).status_code for page in pages] == [200, 200]
    stepped_home.desk.rewrite("[operator.pat]", '[operator.pat]\nroles = ["use"]')
    for page in (*pages, "/commands/cmd_unknown", "/reviews/rev_unknown"):
        assert (await visitor.get(page)).status_code == 404


async def test_an_approver_is_told_that_the_proposal_was_cancelled_while_they_read_it(stepped_home, visitor):
    command_id = await stepped_home.submit("propose_item", name="plums")
    await stepped_home.run(command_id)
    await visitor.logs_in()
    page = await visitor.get(f"/approvals/{command_id}")
    await stepped_home.remit(f"cancel {command_id} --reason mistaken")
    assert "mistaken" in (await visitor.submit(page, f"/approvals/{command_id}")).json()["say"]


async def test_nothing_is_offered_for_signing_about_a_command_that_is_gone(stepped_home, visitor):
    act = SimpleNamespace(verb="cancel", subject="cmd_archived")
    with pytest.raises(CommandFailed) as refused:
        await signing._describe_subject(SimpleNamespace(at=stepped_home.at), act)
    assert refused.value.code == "command_not_found"


async def test_nobody_gets_a_page_while_the_operators_or_the_journal_cannot_be_read(stepped_home, visitor, monkeypatch):
    async def fail(visit):
        raise StoreError

    await visitor.logs_in()
    monkeypatch.setattr(app, "load_attention", fail)
    assert (await visitor.get("/freezes")).status_code == 503
    stepped_home.configure("[broken")
    assert (await visitor.get("/session")).status_code == 503


async def test_a_passkey_is_not_added_without_a_sign_in_at_the_provider(stepped_home, visitor):
    stepped_home.configure(SINGLE_SIGN_ON)
    refused = await visitor.post("/sso/passkey", {"step": "guessed"})
    assert (refused.status_code, refused.json()["error"]) == (403, "sso_wrong_state")


@pytest.mark.parametrize(
    "change",
    [
        {"roles": (), "use_systems": ()},
        {"sso": None},
        {"sso": LinkSection(issuer="https://id.example", subject="another")},
        {"key": "replaced"},
    ],
    ids=["locked out", "unlinked", "another account", "another key"],
)
def test_a_session_ends_when_its_person_loses_what_they_logged_in_with(change):
    account = LinkSection(issuer="https://id.example", subject="olivia")
    person = OperatorSection(key=key_of("olivia").public_key().encode(), sso=account)
    sessions = SessionStore(SystemClock(), new_secret)
    cookie = sessions.begin("olivia", person.key, account_id=account.account_id)

    def find(section):
        return sessions.find(cookie, SimpleNamespace(operator={"olivia": section}), active=True)

    assert find(person) is not None
    assert find(person.model_copy(update=change)) is None


async def test_a_person_whose_access_has_ended_gets_no_session(stepped_home, visitor):
    stepped_home.desk.rewrite("[operator.pat]", '[operator.pat]\nuntil = "2020-01-01T00:00:00Z"')
    refused = await visitor.logs_in("pat")
    assert (refused.status_code, visitor.cookie) == (403, "")


async def test_a_review_is_shown_only_to_those_who_may_see_its_command(stepped_home, visitor):
    stepped_home.fault("lose-send-news")
    await stepped_home.token("--intent mail")
    command_id = await stepped_home.submit("propose_mail", name="news")
    await stepped_home.approve(command_id)
    (review,) = (await stepped_home.run(command_id)).reviews
    await visitor.logs_in("pat")
    assert (await visitor.get(f"/reviews/{review.review_id}")).status_code == 200
    stepped_home.desk.rewrite("[operator.pat]", '[operator.pat]\nroles = ["use"]')
    assert (await visitor.get(f"/reviews/{review.review_id}")).status_code == 404

    not_offered = SimpleNamespace(verb="review rule", subject=review.review_id, what='{"verdict": "rebase"}')
    assert await signing._ruling_wording(SimpleNamespace(at=stepped_home.at), not_offered) is None
