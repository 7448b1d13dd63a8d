"""Every change to people, passkeys and rights is recorded, and the others learn of a new approver or passkey."""

import asyncio

from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.jobs.access_watch import AccessWatch
from server.jobs.alerts.digest import claim_due_alerts
from server.operations.people.audit_trail import record_access_change
from server.operations.people.operator_config import add_passkey
from tests.server.console.passkeys import Device
from tests.server.operations.people.conftest import URL, editing, rename
from tests.support.access.code_flow import desk as desk
from tests.support.access.code_flow import flow as flow
from tests.support.access.people import enroll, trail
from tests.support.console.signing import passkey_of
from tests.support.desk import Desk


async def alerts(at):
    return [(each.kind, line) for each in await claim_due_alerts(at, at.clock.now_ms()) for line in each.lines]


async def test_a_new_approver_and_a_passkey_in_anothers_name_are_recorded_and_reported(team, monkeypatch):
    monkeypatch.setenv("REMIT_OPERATOR_KEY", str(team.desk.home / "operators/olivia.pem"))
    sams, bens = await enroll(team, "sam"), await enroll(team, "ben", "--add-device")
    await team.run("people", "set", "dan", "--approve")
    await team.run("people", "set", "ann", "--system", "shop")
    assert sorted(await trail(team.desk)) == [
        ("operator:olivia", "passkey add", "ben", f"passkey {bens.code}"),
        ("operator:olivia", "passkey add", "sam", f"passkey {sams.code}"),
        ("operator:olivia", "people add", "sam", "roles: approve"),
        ("operator:olivia", "people set", "ann", "intents: shop (was the default); systems: shop (was the default)"),
        ("operator:olivia", "people set", "dan", "roles: approve, use (was use)"),
    ]
    sent = await alerts(team.at)
    assert [kind for kind, _ in sent] == ["access.changed"] * 3
    assert all(word in line for word, (_, line) in zip(("sam", bens.code, "dan"), sent, strict=True))
    assert await alerts(team.at) == []
    assert "olivia added sam" in (await (await team.console("carla")).get("/")).text
    assert bens.code in (await (await team.console("olivia")).get("/acts")).text

    await team.run("people", "self-approval", "shop")
    await team.run("people", "remove", "sam")
    assert (await trail(team.desk))[5:] == [
        ("operator:olivia", "settings change", "[team]", "self_approval: shop (was the default)"),
        ("remit", "people remove", "people", None),
    ]


async def test_an_edit_by_hand_is_recorded_and_not_blamed_on_the_next_command(team):
    watch = AccessWatch(team.at)
    await watch.check()
    with editing(team.desk) as settings:
        del settings["operator"]["carla"]["intents"]
    await watch.check()
    assert [kind for kind, _ in await alerts(team.at)] == ["access.changed"]
    with editing(team.desk) as settings:
        del settings["operator"]["dan"]
    await team.run("people", "set", "ben", "--use")
    await AccessWatch(team.at).check()
    assert sorted((by.partition(":")[0], verb, whom) for by, verb, whom, _ in await trail(team.desk)) == [
        ("login", "people set", "ben"),
        ("remit.toml", "people remove", "dan"),
        ("remit.toml", "people set", "carla"),
    ]

    change = {"by": "operator:ann", "action": "people test", "subject": "ben", "reason": "<b>why</b>"}
    await team.at.store.transact(lambda conn: record_access_change(team.at, conn, **change))
    assert "&lt;b&gt;why" in (await (await team.console("olivia")).get("/acts")).text


async def test_replacing_a_passkey_ends_the_lost_one_at_once(team):
    lost = await enroll(team, "sam")
    assert (await lost.logs_in()).json() == {"go": "/"}
    status = await (await team.agent("ann.codex")).propose("shop_sql", rename("x"))
    invited = (await team.run("people", "invite", "sam", "--replace")).document
    assert invited["removed_passkeys"] == [lost.code]
    assert (await lost.get(f"/approvals/{status['command_id']}")).status_code == 303

    new = Device(console_app(team.at), address=URL)
    await new.joins(invited["url"])
    await team.run("people", "confirm", "sam", new.code)
    assert (await lost.logs_in()).json()["error"] == "not_an_operator"
    await new.logs_in()
    assert "go" in await new.approves(status["command_id"])
    assert [entry[1] for entry in await trail(team.desk)][2:] == ["passkey remove", "passkey add"]


async def test_sign_ins_under_all_rules_send_no_further_alert(flow):
    await flow.desk.asks("people", "rules", "all")
    await AccessWatch(flow.at).check()
    assert len(await alerts(flow.at)) == 1
    issued = await flow.refresh(await flow.exchange(await flow.code()))
    assert (await flow.claims(issued)).details[0].constraints.allow_rules
    assert await alerts(flow.at) == []


async def test_someone_who_works_alone_gets_no_alert(tmp_path):
    alone = Desk(tmp_path / "home")
    await alone.asks("init", "--operator", "olivia")
    await asyncio.to_thread(add_passkey, alone.home, "olivia", passkey_of(Device(None)), "")
    async with open_installation(load_config(alone.home)) as at:
        assert await alerts(at) == []
    assert [entry[:3] for entry in await trail(alone)] == [("operator:olivia", "passkey add", "olivia")]
