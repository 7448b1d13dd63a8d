"""Approval rules on the facts of a connector's preview, from `remit rule add` and from "Allow similar"."""

import html
import json
import shlex
from dataclasses import replace

import pytest

import remit
from execution.engine.approval import rule_approval
from execution.policy.approval_rules import ApprovalRule, parse_rules
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.rules.rules import list_rules
from tests.server.console.visitor import text
from tests.support.connectors import call, connected, connector_home
from tests.support.wrapping.rules import DONE, WAITS, approve_similar, choose, logged_in, rules, serving_like_up, sign
from tests.testbeds import facts_connector

CONTACT = "--fact statements=update --fact columns=customer.email,customer.phone --fact rows=1..5 --any name"
EMAIL = {"statements": ["update"], "columns": ["customer.email"], "rows": 1, "name": "a"}


@pytest.fixture
def desk(tmp_path):
    return connector_home(tmp_path / "home", shop={"file": facts_connector.__file__, "folder": str(tmp_path)})


async def add(desk, options, intent="shop.edit", as_json=True):
    words = ("rule", "add", "small", "--intent", intent, "--count", "50", *shlex.split(options))
    return await desk.asks(*words, as_json=as_json)


def written(desk):
    return len(list(desk.home.parent.glob("*.written")))


async def refusal(agent, facts, tool="shop_edit", **arguments):
    """Return why a person must approve, or None if a rule approved and the write succeeded."""
    status = await agent.propose(tool, {"facts": facts, **arguments})
    assert status["state"] in (DONE, WAITS), status
    return status["approval"]["why_manual"] if status["state"] == WAITS else None


async def test_a_rule_approves_only_previews_within_all_of_its_limits(desk):
    assert (await add(desk, CONTACT)).code == 0
    outside = [
        ("columns", EMAIL | {"columns": ["customer.email", "customer.credit"]}),
        ("columns", EMAIL | {"columns": []}),
        ("statements", EMAIL | {"statements": ["update", "delete"]}),
        ("rows", EMAIL | {"rows": 6}),
        ("rows", EMAIL | {"rows": 0}),
        ("rows", EMAIL | {"rows": "1"}),
        ("rows", {name: value for name, value in EMAIL.items() if name != "rows"}),
        ("replicas", EMAIL | {"replicas": 0}),
        ("triggers", EMAIL | {"triggers": ["send_mail"]}),
    ]
    async with connected(desk, "--allow-rules", "--open", "20") as agent:
        assert await refusal(agent, EMAIL) is None
        both = {"columns": ["customer.phone", "customer.email"], "rows": 5, "name": "b", "triggers": [], "schema": ""}
        assert await refusal(agent, EMAIL | both) is None
        for name, facts in outside:
            assert (await refusal(agent, facts)).endswith(f" {name}."), facts
    assert written(desk) == 2


async def test_even_a_rule_without_limits_leaves_warnings_losses_and_plans_to_a_person(desk):
    assert "limits no fact" in (await add(desk, "")).document["warnings"][0]
    async with connected(desk, "--allow-rules") as agent:
        assert await refusal(agent, EMAIL) is None
        assert "may destroy" in await refusal(agent, EMAIL, warning="Its rows are unknown.")
        assert "cannot be undone" in await refusal(agent, EMAIL, irreversible="It sends mail.")
        calls = [call("shop_edit", facts=EMAIL, note=note) for note in "ab"]
        assert (await agent.plan(*calls))["state"] == WAITS
    assert written(desk) == 1


async def test_a_worker_tests_the_signed_facts_again_before_it_writes(desk, monkeypatch):
    matching = rule_approval._matching_rules

    def without_limits(*given):
        with monkeypatch.context() as patch:
            patch.setattr(ApprovalRule, "out_of_scope_reason", lambda *given, **options: None)
            return matching(*given)

    monkeypatch.setattr(rule_approval, "_matching_rules", without_limits)
    await add(desk, CONTACT)
    async with connected(desk, "--allow-rules") as agent:
        status = await agent.propose("shop_edit", {"facts": EMAIL | {"rows": 599}})
    assert "rule:small" in (await desk.asks("journal", status["command_id"])).stdout
    assert (status["state"], written(desk)) == (WAITS, 0)


async def test_mistakes_in_a_rule_are_refused_with_their_cause(desk):
    for options, cause in (
        (CONTACT.replace("columns=", "colums="), 'no fact "colums"'),
        (CONTACT.replace("--any name", "--any nam"), 'no fact "nam"'),
        (CONTACT.replace("=update", "=UPDATE"), "insert, update, delete"),
        (CONTACT.replace("1..5", "5"), "rows=1..5"),
        (CONTACT.replace("1..5", "..5"), "is not a range"),
        (CONTACT.replace("1..5", "5..1"), "is empty"),
        (f"{CONTACT} --fact columns=1..2", "not a number"),
        (f"{CONTACT} --fact columns=a,", "empty value"),
        (f"{CONTACT} --fact 'columns=[\"a\", 1]'", "JSON list"),
        (f"{CONTACT} --any rows", "both --fact and --any"),
        ("--fact columns=customer.email", "may be: statements, rows, name"),
        ("--fact columns", "NAME=VALUE"),
    ):
        error = (await add(desk, options)).document["error"]
        assert error["code"] == "usage"
        assert cause in f"{error['message']} {error['fix']}", options
    assert await rules(desk) == []


async def test_facts_that_the_connector_does_not_describe_get_warnings(desk):
    warnings = " ".join((await add(desk, "--fact colums=customer.* --fact rows=5", "shop.plain")).document["warnings"])
    for expected in ('name "colums"', "statements, columns, replicas", "ordinary character", "rows=1..5"):
        assert expected in warnings


async def test_one_rule_covers_several_tools_and_reads_as_a_sentence(desk):
    options = """--fact statements=update,delete --fact 'columns=["a,b"]' --fact columns= --fact rows=1..5 --any name"""
    shown = " ".join((await add(desk, options, "shop", as_json=False)).stdout.split())
    assert 'limited to statements "update" or "delete", columns "a,b" or none, and rows from 1 to 5' in shown
    assert "may differ name" in shown
    async with connected(desk, "--allow-rules") as agent:
        assert await refusal(agent, EMAIL | {"columns": ["a,b"]}) is None
        assert await refusal(agent, EMAIL | {"statements": ["delete"], "columns": []}, "shop_plain") is None
        assert await refusal(agent, EMAIL | {"columns": ["a"]}, "shop_plain")


async def test_only_a_rule_on_facts_has_the_term_and_unknown_limits_disable_it(desk):
    await add(desk, CONTACT)
    async with open_installation(load_config(desk.home)) as at:
        [view] = await list_rules(at)
    signed = json.loads(view.rule.act.what)
    assert signed.keys() - replace(view.rule.terms, preview=[]).signed().keys() == {"preview"}
    signed["preview"][0]["except"] = ["x"]
    assert parse_rules(replace(view.rule.act, what=json.dumps(signed))) == []


async def test_the_console_offers_a_rule_on_the_facts_instead_of_the_arguments(desk):
    first = EMAIL | {"columns": ["<b>email</b>", "phone"], "rows": 3}
    async with logged_in(desk) as visitor, serving_like_up(desk) as agent:
        for arguments in ({"warning": "Unknown."}, {"irreversible": "Lost."}, {"facts": {"name": "only"}}):
            waiting = await agent.propose("shop_edit", {"facts": EMAIL} | arguments)
            assert "Allow similar" not in text(await visitor.get(f"/approvals/{waiting['command_id']}"))
        waiting = await agent.propose("shop_edit", {"facts": first})
        page = (await visitor.get(f"/approvals/{waiting['command_id']}")).text
        assert "<b>email" not in page
        assert 'columns "<b>email</b>" or "phone", and rows from 1 to 3. Any name is allowed.' in html.unescape(page)
        assert (await sign(visitor, await choose(visitor, waiting))).status_code == 200
        assert (await agent.settled(waiting))["state"] == DONE
        assert await refusal(agent, first | {"columns": ["phone"], "rows": 1, "name": "b"}, note="other") is None
        for other in ({"rows": 4}, {"rows": 0}, {"replicas": 1}, {"statements": ["delete"], "columns": []}):
            assert await refusal(agent, first | other), other
        assert "rows from 1 to 3" in text(await visitor.get("/rules"))
    assert written(desk) == 2


async def test_remit_approve_offers_the_rule_and_signs_it_only_with_the_approval(desk):
    first = EMAIL | {"replicas": 0}
    async with serving_like_up(desk) as agent:
        lossy = await agent.propose("shop_edit", {"facts": first, "irreversible": "Lost."})
        assert (await approve_similar(desk, lossy)).error == "usage"
        waiting = await agent.propose("shop_edit", {"facts": first})
        shown = " ".join(
            (await desk.asks("approve", waiting["command_id"], "--show", "--full", as_json=False)).stdout.split()
        )
        assert "--allow-similar" in shown
        assert "rows exactly 1, and replicas exactly 0" in shown
        chosen = await desk.asks("approve", waiting["command_id"], "--show", "--allow-similar", as_json=False)
        assert chosen.stdout.count("--allow-similar") == 1, "only the suggested approval has the option"
        assert (await approve_similar(desk, waiting, "0" * 64)).code != 0
        assert (await rules(desk), written(desk)) == ([], 0)
        assert (await approve_similar(desk, waiting)).document["rule"]["agents"] == ["agent:writer"]
        assert (await agent.settled(waiting))["state"] == DONE
        assert await refusal(agent, first | {"name": "b"}) is None
        assert await refusal(agent, first | {"replicas": 1})
    assert written(desk) == 2


def test_a_connector_whose_facts_do_not_match_their_description_is_invalid():
    for described in ({"rows": int}, facts_connector.Settings):
        with pytest.raises(remit.DefinitionError, match="facts"):
            replace(facts_connector.connector, tools=[facts_connector.write("edit", facts=described)])
