"""Invitations, passkey signatures and approvers' limits, checked at the console and again by a running worker."""

import json
import tomllib
from dataclasses import replace

import pytest

from capabilities.base64url import encode
from capabilities.keys import APPROVAL_DOMAIN
from capabilities.passkeys import registered_passkey
from execution.policy.approvers import approval_statement
from server.operations.people.operator_config import add_passkey
from tests.server.console.passkeys import PRESENT, VERIFIED, Device, configured_worker, sha256
from tests.server.console.visitor import ADDRESS, Visitor, forms, text
from tests.support.access.people import invitation_url, invitation_words
from tests.support.console.signing import passkey_of
from tests.support.engine.tampering import plant
from tests.support.operators import key_of
from tests.system.integration.world import PROPOSER, decided, proposal

BEN = "operator:ben"


@pytest.fixture
def office(office):
    office.rewrite("[mail]", "[console]\nenabled = true\n[mail]")
    return office


@pytest.fixture
async def worker(world, office):
    async with configured_worker(world, office) as process:
        yield process


async def invite(office, name="ben", *options):
    return invitation_url((await office.asks(*invitation_words(name, *options))).document)


async def enrolled(office, console, name="ben", *options):
    device = Device(console)
    await device.joins(await invite(office, name, *options))
    assert (await office.asks("people", "confirm", name, device.code)).code == 0
    assert (await device.logs_in()).json() == {"go": "/"}
    return device


async def request_of(world, command_id):
    _, approval = await world.operations.pending(command_id)
    return approval, APPROVAL_DOMAIN + approval_statement(approval, BEN)


async def worker_refusal(world, worker, caplog, approval, signature, by=BEN):
    """Write an approval into the database, and return why the worker refuses it."""
    plant(world, approval, decided_by=by, signature=signature)
    caplog.clear()
    assert (await world.settle(approval.root_id, worker)).state == "AWAITING_APPROVAL"
    assert not world.reality().live
    return caplog.text


@pytest.mark.parametrize("algorithm", ["ES256", "Ed25519", "RS256"])
def test_a_signature_covers_its_messages_and_no_damaged_one_verifies(algorithm):
    device = Device(None, algorithm)
    passkey, batch = passkey_of(device), device.sign(b"a", b"b")
    assert passkey.has_signed(b"a", device.sign(b"a", extra="browsers may add members"))
    assert [passkey.has_signed(message, batch) for message in (b"a", b"b", b"c")] == [True, True, False]
    assert not passkey.has_signed(b"c", f"{batch.rpartition('.')[0]}.{encode(sha256(b'a') + sha256(b'c'))}")
    for index in range(len(batch)):
        assert not passkey.has_signed(b"a", batch[:index])
        assert not passkey.has_signed(b"a", batch[:index] + "AB"[batch[index] == "A"] + batch[index + 1 :])
    registration = device.registration("challenge")
    for index in range(len(registration)):
        damaged = registration[:index] + "_" + registration[index + 1 :]
        assert registered_passkey(damaged, "challenge", ADDRESS) is None or json.loads(damaged)


async def test_the_console_and_the_worker_refuse_invalid_assertions(world, office, console, worker, caplog):
    ben = await enrolled(office, console)
    command_id = await world.until_approval()
    _, other = await request_of(world, await world.until_approval(proposal(article="other", slug="other")))
    invalid = {
        "another command": lambda _: ben.sign(other),
        "a batch of other commands": lambda _: ben.sign(other, b"more"),
        "another origin": lambda message: ben.sign(message, origin="https://console.example.org"),
        "another port": lambda message: ben.sign(message, origin="http://remit.localhost:9999"),
        "another RP ID": lambda message: ben.sign(message, rp_id="localhost"),
        "a frame": lambda message: ben.sign(message, crossOrigin=True),
        "a registration": lambda message: ben.sign(message, type="webauthn.create"),
        "no user verification": lambda message: ben.sign(message, flags=PRESENT),
        "no user presence": lambda message: ben.sign(message, flags=VERIFIED),
        "another passkey": Device(console).sign,
    }
    path = f"/approvals/{command_id}"
    for name, sign in invalid.items():
        approval, message = await request_of(world, command_id)
        form = next(form for form in forms(await ben.get(path)) if form.action == path)
        refused = await ben.post(path, form.fields | {"signature": sign(message)})
        assert refused.json()["error"] == "bad_signature", name
        assert ("PIN, fingerprint" in refused.json()["say"]) == ("verif" in name), name
        assert "bad_signature" in await worker_refusal(world, worker, caplog, approval, sign(message)), name
    _, message = await request_of(world, command_id)
    form = next(form for form in forms(await ben.get(path)) if form.action == path)
    await ben.post(path, form.fields | {"signature": ben.sign(*[other] * 49, message)})
    assert (await world.settle(command_id, worker)).state == "SUCCESS"
    assert len(world.reality().live) == 1


@pytest.mark.parametrize("only_the_passkey", [True, False])
async def test_passkey_removal_ends_sessions_and_unused_approvals(world, office, console, worker, only_the_passkey):
    ben, command_id = await enrolled(office, console), await world.until_approval()
    assert "go" in await ben.approves(command_id)
    assert (await office.asks("people", "remove", "ben", *["--passkey", ben.code] * only_the_passkey)).code == 0
    assert (await ben.get("/")).status_code == 303
    assert (await ben.logs_in()).json()["error"] == "not_an_operator"
    assert (await world.settle(command_id, worker)).state == "AWAITING_APPROVAL"
    assert not world.reality().live
    owner = Visitor(console)
    await owner.logs_in()
    assert "approved before, by ben" in text(await owner.get(f"/approvals/{command_id}"))


async def test_one_persons_two_passkeys_are_not_two_approvers(world, office, console, worker, caplog):
    phone, laptop = await enrolled(office, console), await enrolled(office, console, "ben", "--add-device")
    command_id = await world.until_approval(proposer=replace(PROPOSER, approvals_required=2))
    path = f"/approvals/{command_id}"
    opened = await laptop.get(path)
    await phone.approves(command_id)
    assert (await laptop.submit(opened, path)).json()["error"] == "same_person"
    approval, message = await request_of(world, command_id)
    both = f"{phone.sign(message)} {laptop.sign(message)}"
    assert "same_person" in await worker_refusal(world, worker, caplog, approval, both, f"{BEN} {BEN}")
    await phone.joins(await invite(office, "benjamin"))
    assert (await office.asks("people", "confirm", "benjamin", phone.code)).error == "passkey_exists"
    for person in (laptop, await enrolled(office, console, "carla")):
        await person.approves(command_id)
    assert (await world.settle(command_id, worker)).live


async def test_an_invitation_works_once_and_grants_nothing_until_it_is_confirmed(office, console):
    link, ben = await invite(office), Device(console)
    assert (await office.asks("people", "confirm", "ben", "0")).error == "invitation_unused"
    assert (await ben.joins(link, flags=PRESENT))["error"] == "bad_passkey"
    await ben.joins(link)
    assert (await Device(console).joins(link))["error"] == "invitation_expired"
    assert (await ben.logs_in()).json()["error"] == "not_an_operator"
    assert (await office.asks("people", "ls", "--passkeys")).document["invitations"][0]["state"] == "unconfirmed"
    assert (await office.asks("people", "confirm", "ben", "0000-0000-0000-0000")).error == "code_differs"
    assert (await office.asks("people", "confirm", "ben", ben.code.upper())).code == 0
    assert (await office.asks("people", "confirm", "ben", ben.code)).error == "unknown_invitation"
    listed = (await office.asks("people", "ls", "--passkeys")).document
    assert (listed["operators"][0]["roles"], listed["invitations"]) == (["approve"], [])
    assert ben.code in (await office.asks("people", "ls", "--passkeys", as_json=False)).stdout


async def test_replaced_cancelled_and_expired_invitations_are_refused(world, office, console):
    device, replaced, cancelled = Device(console), await invite(office), await invite(office)
    assert (await device.joins(replaced))["error"] == "invitation_expired"
    assert (await office.asks("people", "remove", "ben")).document["ended"]["invitation"]
    assert (await device.joins(cancelled))["error"] == "invitation_expired"
    await device.joins(await invite(office))
    file = office.home / "invitations/ben.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | {"expires_at_ms": 1}))
    assert (await office.asks("people", "confirm", "ben", device.code)).error == "invitation_expired"
    link = await invite(office)
    world.clock.move_on(3 * 86_400)
    assert (await device.joins(link))["error"] == "invitation_expired"


async def test_database_contents_are_not_enough_to_enroll_a_passkey(office, console):
    device, before = Device(console), office.settings.read_text()
    await device.joins(await invite(office), secret=b"not in the database")
    assert (await office.asks("people", "confirm", "ben", device.code)).error == "bad_passkey"
    assert office.settings.read_text() == before


async def test_enrolling_at_the_console_needs_the_key_file_on_both_sides(office, console, olivia):
    csrf = next(form for form in forms(await olivia.get("/passkeys")) if form.action == "/passkeys").fields["csrf"]
    fields = {"csrf": csrf, "registration": Device(console).registration(csrf)}
    assert (await olivia.post("/passkeys", fields)).json()["error"] == "bad_signature"
    fields |= olivia.signature(encode(b"remit-enroll-v1\0" + fields["registration"].encode()))
    (office.home / "operators/olivia.pem").unlink()
    assert (await olivia.post("/passkeys", fields)).json()["error"] == "invitation_needed"
    assert "--add-device" in text(await olivia.get("/passkeys"))
    assert "passkeys =" not in office.settings.read_text()


async def test_an_approver_decides_only_within_their_limits(world, office, console, worker, caplog):
    ben, command_id = await enrolled(office, console, "ben", "--site", "shop"), await world.until_approval()
    for limit in ('sites = ["shop"]', 'intents = ["provision"]'):
        office.rewrite('sites = ["shop"]', limit)
        page = await ben.get(f"/approvals/{command_id}")
        assert page.status_code == 404
        approval, message = await request_of(world, command_id)
        assert "outside_limits" in await worker_refusal(world, worker, caplog, approval, ben.sign(message))
    office.rewrite('["provision"]', '["publish"]\nsites = ["blog"]')
    page = await ben.get(f"/approvals/{command_id}")
    office.rewrite('sites = ["blog"]', "sites = []")
    assert (await ben.submit(page, f"/approvals/{command_id}")).json()["error"] == "not_found"
    assert (await ben.does(page, "reject", reason="no")).json()["error"] == "outside_limits"
    office.rewrite("sites = []", 'sites = ["blog"]')
    await ben.approves(command_id)
    assert (await world.settle(command_id, worker)).live


@pytest.mark.parametrize("limit", [("--site", "shop"), ("--role", "audit")])
async def test_a_colleague_who_cannot_approve_does_not_block_a_sole_owners_withdrawal(world, office, console, limit):
    command_id = await world.published()
    await enrolled(office, console, "ben", *limit)
    withdrawal = (await office.asks("withdraw", command_id, "--reason", "outdated")).document["command_id"]
    assert json.loads((await world.saga(withdrawal)).root.params)["four_eyes"] is False


async def test_high_risk_approval_needs_a_typed_four_digit_code(world, office, console, worker):
    await decided(world, risk_class="high")
    ben, command_id = await enrolled(office, console), await world.until_approval()
    code = text(await ben.get(f"/approvals/{command_id}")).partition("High risk: type ")[2].split()[0]
    assert len(code) == 4
    for typed in ("", "yes"):
        assert (await ben.approves(command_id, slug=typed))["error"] == "not_confirmed"
    await ben.approves(command_id, slug=code)
    assert (await world.settle(command_id, worker)).live


async def test_mistakes_on_the_command_line_change_nothing(office):
    before = office.settings.read_text()
    mistakes = {
        "invite olivia": "operator_exists",
        "invite ../ben": "usage",
        "invite ben --approve --site nope": "unknown_site",
        "invite ben --approve --system nope": "unknown_system",
        "invite ben --ttl 31d": "usage",
        "invite ben --add-device": "unknown_operator",
        "remove ben": "unknown_operator",
        "remove olivia": "operator_needed",
        "remove olivia --passkey 1": "unknown_passkey",
    }
    assert {words: (await office.asks("people", *words.split())).error for words in mistakes} == mistakes
    assert office.settings.read_text() == before


def test_edits_keep_a_hand_written_configuration(desk):
    appended = f'\n[operator.pat]\nkey = "{desk.staffed("pat")}"\n'
    before = desk.settings.read_text() + appended
    desk.settings.write_text(before, encoding="utf-8-sig", newline="\r\n")
    add_passkey(desk.home, "b.en", passkey_of(Device(None)), "", {"roles": ["approve"]})
    for name in ("olivia", "pat", "pat", "b.en"):
        add_passkey(desk.home, name, passkey_of(Device(None)), "")
    assert set(before.splitlines()) <= set(desk.settings.read_text("utf-8-sig").splitlines())
    assert desk.remit("people", "remove", "pat").code == 0
    operators = tomllib.loads(desk.settings.read_text())["operator"]
    assert {name: len(section["passkeys"]) for name, section in operators.items()} == {"olivia": 1, "b.en": 2}


async def test_a_key_file_can_be_stopped_from_approving_once_a_passkey_exists(world, office, console, worker, caplog):
    assert (await office.asks("people", "passkey-only")).error == "passkey_missing"
    olivia, command_id = await enrolled(office, console, "olivia", "--add-device"), await world.until_approval()
    assert "key_can_approve" in (await office.asks("doctor", "--offline")).document["ways_around"]
    assert (await olivia.submit(await olivia.get("/passkeys"), "/passkeys/only")).json() == {"go": "/"}
    assert "key_can_approve" not in (await office.asks("doctor", "--offline")).document["ways_around"]

    approval, _ = await request_of(world, command_id)
    signed = ("--hash", approval.content_hash, "--operator-key", str(office.home / "operators/olivia.pem"))
    assert (await office.asks("approve", command_id, *signed)).error == "passkey_required"
    by_key = encode(key_of("olivia").private.sign(APPROVAL_DOMAIN + approval_statement(approval, "operator:olivia")))
    assert "bad_signature" in await worker_refusal(world, worker, caplog, approval, by_key, "operator:olivia")
    with_key = Visitor(console)
    await with_key.logs_in()
    assert "/passkeys" not in [form.action for form in forms(await with_key.get("/passkeys"))]
    assert (await office.asks("token", "issue", "--agent", "writer", "--out", str(office.home / "tokens/t"))).code == 0

    await olivia.approves(command_id)
    assert (await world.settle(command_id, worker)).state == "SUCCESS"
