"""What the `use` role can sign for a person's own agent, and how long that sign-in lasts."""

import json
from dataclasses import replace

import pytest

from capabilities.errors import IssueError
from execution.core.events import canonical
from execution.policy.signed_acts import signed_act
from execution.store.access import authority
from execution.store.commands import acts
from server.cli.main import run
from server.operations.access import tokens
from server.operations.access.own_agents import agent_name
from tests.server.console.visitor import text
from tests.server.operations.people.conftest import editing
from tests.support.access.code_flow import desk as desk
from tests.support.access.code_flow import flow as flow
from tests.support.desk import OPERATOR, _captured, _text
from tests.support.operators import key_of
from tests.support.ports import free_port

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("client", "expected"), [("lee.cursor", "ann.lee-cursor"), ("编辑器", "ann.agent"), ("x" * 60, "ann." + "x" * 23)]
)
def test_any_client_name_gives_a_name_under_the_person(client, expected):
    assert agent_name("ann", client) == expected


async def test_the_form_cannot_choose_the_name_the_limits_or_another_system(flow):
    code = await flow.code(agent="ben.claude-code", read_drafts="on", **{"ticket/test": "on"})
    claims = await flow.claims(await flow.exchange(code))
    publish, _ = claims.details
    assert (claims.sub, publish.resources) == ("agent:ann.claude-code", ("site/blog/*",))
    assert claims.reads == ("publish/blog/default", "publish/blog/parts")
    assert publish.limits.max_uses > 100


async def test_the_page_shows_the_limits_of_the_person(desk, flow):
    async def page_after(*options):
        assert (await desk.asks("people", "set", "ann", *options)).code == 0
        return text(await flow.operator.get(await flow.consent_path()))

    page = await page_after("--read-only", "--until", "2m")
    assert ("blog (read only)" in page, "Until your access ends" in page) == (True, True)
    assert ("propose changes to" in page, "90 days" in page) == (False, False)
    page = await page_after("--no-read-only", "--until", "400d")
    assert ("propose changes to" in page, "90 days" in page, "read only" in page) == (True, True, False)
    with editing(desk) as settings:
        settings["operator"]["ann"].update({"intents": ["ticket"], "tables": ["ticket:customer"]})
    assert "only to these tables: customer" in text(await flow.operator.get(await flow.consent_path()))


async def test_the_issuer_refuses_what_a_person_signed_beyond_the_role(flow):
    at, first = flow.at, (await flow.code()).partition(".")[0]
    allowed, act = await at.store.read(lambda conn: (authority.find_decision(conn, first), acts.find(conn, first)))

    async def load_signed(**changes):
        decision = replace(allowed, decision_id=at.ids.new("dec"), **changes)
        what = canonical(tokens.signed_decision_fields(decision))
        signed = signed_act(replace(act, act_id=decision.decision_id, what=what), key_of("ann"))
        await at.store.transact(lambda conn: (acts.record(conn, signed), authority.open_decision(conn, decision)))
        return await tokens.load_verified_decision(at, decision.decision_id)

    def adding(*resources):
        return canonical([*json.loads(allowed.resources), *resources])

    tickets = tokens.DecisionScope(agent="ann", intents=(tokens.grant_action_named("ticket"),))
    assert (await load_signed()).agent == "agent:ann.claude-code"
    for changes in (
        {"resources": allowed.resources.replace("ann.", "ben.")},
        {"resources": allowed.resources.replace("ann.", "ann.lee.")},
        {"resources": adding("command/any")},
        {"resources": adding("command/by-agent/ben.cursor")},
        {"resources": adding("read:ticket/test/default")},
        {"resources": adding(*tokens.resource_patterns(at, tickets)), "intents": '["publish","ticket"]'},
        {"risk_class": "low"},
        {"evidence": "[]"},
        {"uses_max": allowed.uses_max + 1},
        {"valid_until_ms": allowed.valid_until_ms + 1000},
    ):
        with pytest.raises(IssueError) as refused:
            await load_signed(**changes)
        assert refused.value.code == "decision_not_signed", changes


async def test_only_the_person_signs_for_their_agents_name(flow):
    flow.desk.staffed("ann")
    opening = ("access", "open", "--agent", "ann.cursor", "--site", "blog", "--evidence", "test", "--operator")
    assert (await flow.desk.asks(*opening, OPERATOR)).error == "outside_limits"
    assert (await flow.desk.asks(*opening, "ann")).error == "role_missing"
    flow.operator.key = key_of("ben")
    prepared = await flow.submit(await flow.consent_path(), **{"publish/blog": "on"})
    assert (await flow.submit(prepared["go"]))["error"] == "bad_signature"


async def test_more_systems_keep_a_sign_in_and_fewer_end_it_at_once(flow):
    issued = await flow.exchange(await flow.code())
    assert (await flow.desk.asks("people", "set", "ann", "--all-systems")).document["signed_out"] == []
    issued = await flow.refresh(issued)
    narrowed = await flow.desk.asks("people", "set", "ann", "--system", "ticket")
    assert narrowed.document["signed_out"] == ["ann.claude-code"]
    await flow.assert_cut_off(issued)
    await flow.desk.asks("people", "set", "ann", "--no-use", "--approve")
    assert 'id="no-access"' in (await flow.operator.get(await flow.consent_path())).text


async def test_use_can_have_other_systems_than_approval(flow):
    flow.desk.rewrite('roles = ["use"]', 'roles = ["use"]\nuse_systems = ["ticket"]')
    granted, _ = (await flow.claims(await flow.exchange(await flow.code(**{"ticket/test": "on"})))).details
    assert granted.intent == "ticket"


async def test_the_team_setting_decides_which_rules_apply(flow):
    issued = await flow.exchange(await flow.code())
    assert (await flow.claims(issued)).details[0].constraints.allow_short_rules
    for which, expected in {"all": (True, False), "none": (False, False)}.items():
        await flow.desk.asks("people", "rules", which)
        issued = await flow.refresh(issued)
        constraints = (await flow.claims(issued)).details[0].constraints
        assert (constraints.allow_rules, constraints.allow_short_rules) == expected


async def test_a_lost_renewal_can_be_repeated_days_later_until_its_result_is_used(flow):
    three_days_pass = "UPDATE refresh_rotations SET at_ms = at_ms - 259200000"
    first = await flow.exchange(await flow.code())
    lost = await flow.refresh(first)
    await flow.write(three_days_pass)
    await flow.refresh(await flow.exchange(await flow.code()))  # another laptop's renewal deletes old records
    repeated = await flow.refresh(first)
    assert repeated["refresh_token"] == lost["refresh_token"]
    newest = await flow.refresh(repeated)
    assert (await flow.refresh(first))["error_description"] == "already_used"
    await flow.assert_cut_off(newest)


def test_a_wrong_command_invites_and_changes_nobody(desk):
    before = desk.settings.read_text()
    for words, error in {
        "invite carla ann": "operator_exists",
        "invite carla ../dan": "usage",
        "invite carla --system shoop": "unknown_system",
        "confirm carla": "usage",
        "confirm carla 1234": "unknown_invitation",
        "set ann": "usage",
        "set ann --no-use": "usage",
        "set carla --use": "unknown_operator",
    }.items():
        assert desk.remit("people", *words.split()).error == error, words
    assert desk.settings.read_text() == before
    assert not (desk.home / "invitations").exists()


def test_a_failed_join_names_the_cause_and_installs_nothing(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    closed, target = f"https://localhost:{free_port()}", tmp_path / "mcp.json"
    for words, cause in {
        f"{closed}/?query": "HTTPS",
        f"{closed}/join": "incomplete",
        f"{closed} --ca {tmp_path}/missing.pem": "missing.pem",
        closed: "did not respond",
    }.items():
        with _captured() as (_, errors):
            assert run(["join", *words.split(), "--for", "cursor", "--install-in", str(target)]) != 0
            assert cause in _text(errors)
    assert not target.exists()
