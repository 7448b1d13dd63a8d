"""Approval rules through the command line, the tools, the console and real workers. Effects are counted in a ledger."""

import asyncio
import os
import signal
from dataclasses import replace

import pytest

from capabilities.details import AuthorizationDetail, TokenConstraints, TokenLimits, grant_action_named
from capabilities.errors import IssueError
from capabilities.issuer import Permission, TokenRequest
from capabilities.narrowing import narrow_request
from server.console.app import console_app
from tests.server.console.visitor import Visitor, text
from tests.stage.starter import launching
from tests.support.intents.wallet import SMALL
from tests.support.intents.wallet import shop as shop
from tests.support.overrides import last_values
from tests.system.e2e.world import Home, agent, answer, served

DAY_S = 86_400


async def test_rule_approves_within_its_limits_and_is_shown_in_every_view(shop):
    assert "No approval rule" in await shop.why_manual("early", 1)
    rule = await shop.remit(SMALL)
    first = await shop.refund("a", 50)
    assert "limit per command" in await shop.why_manual("large", "50.01")
    await shop.refund("b", 49.7)
    over = await shop.refund("over", 0.31)
    await shop.refund("c", 0.1)
    await shop.refund("d", "0.2")
    assert shop.wrote() == shop.wrote("notify") == ["a", "b", "c", "d"]
    assert rule["rule_id"] in str(await shop.remit(f"journal {first.command_id}"))
    for line, expected in [
        (f"journal {first.command_id}", "rule:small"),
        (f"status {first.command_id}", "small"),
        (f"status {over.command_id}", "budget"),
        (f"approve {over.command_id} --show", "budget"),
        ("rule ls", "100.0 of 100 per 1d"),
        ("acts", "rule add"),
    ]:
        assert expected in (await shop.desk.asks(*line.split(), as_json=False)).stdout
    visitor = Visitor(console_app(shop.at))
    await visitor.logs_in()
    assert "rule:small" in text(await visitor.get(f"/commands/{first.command_id}"))
    assert "budget" in text(await visitor.get(f"/approvals/{over.command_id}"))
    assert "100.0 of 100" in text(await visitor.get("/rules"))
    assert (await shop.approve(over.command_id)).live
    assert await shop.used() == ("100.0", "0")
    await shop.remit("verify")


async def test_invalid_amounts_and_other_values_never_match(shop):
    await shop.remit(f"{SMALL} --where currency=EUR --where currency=CHF --where payee.country=DE --place eu")
    await shop.remit("rule add other --intent refund --count 9 --agent billing")
    for number, amount in enumerate([-1, "-1", 0, None, True, "NaN", "1,000", "\u0665", [1], 1e300]):
        assert "not a positive" in await shop.why_manual(f"o{number}", amount)
    assert "currency" in await shop.why_manual("a", 1, currency="eur")
    assert "payee.country" in await shop.why_manual("b", 1, payee={"country": "FR"})
    assert "this place" in await shop.why_manual("c", 1, place="us")
    await shop.refund("d", 1, currency="CHF")
    assert shop.wrote("hold") == ["d"]


async def test_the_next_rule_applies_when_a_budget_is_spent(shop):
    await shop.remit("rule add one --intent refund --count 1 --agent writer")
    await shop.remit("rule add priced --intent refund --amount facts.priced.total --total 60")
    assert [(await shop.refund(order, 1)).approval.rule for order in "abcd"] == ["one", "priced", "priced", None]


async def test_rules_do_not_bypass_token_limits_risk_or_separation_of_duties(shop):
    await shop.remit(SMALL)
    shop.configure(f'[operator.ben]\nkey = "{shop.desk.staffed("ben")}"\n')
    risky = (await shop.remit("access open --agent writer --risk high"))["decision_id"]
    for options, expected in [
        ("", "token"),
        ("--approvals 2", "several"),
        (f"--allow-rules --access {risky}", "high-risk"),
        ("--allow-rules --agent olivia", "signer"),
    ]:
        await shop.token(options)
        assert expected in await shop.why_manual(expected, 1)
    assert shop.wrote("hold") == []


def test_oauth_client_can_drop_the_approval_rule_permission_but_not_add_it():
    scope = {"intent": grant_action_named("refund"), "resources": ("refund/eu/*",)}
    widest = TokenRequest(client_id="client:a", permissions=(Permission(**scope),))
    limits = TokenLimits(max_uses=1, max_bytes=1, max_open_commands=1)
    human = AuthorizationDetail(**scope, location="", limits=limits, constraints=TokenConstraints(approvals=1))
    assert not narrow_request(replace(widest, allow_rules=True), (human,)).allow_rules
    with pytest.raises(IssueError):
        narrow_request(widest, (replace(human, constraints=TokenConstraints(approvals=1, allow_rules=True)),))


async def test_budget_is_released_after_a_refusal_and_kept_while_the_outcome_is_unknown(shop):
    await shop.remit(SMALL)
    refused = await shop.refund("refused", 50, fault="refused")
    assert (await shop.run(refused.command_id, 30)).state == "COMPENSATED"
    assert await shop.used() == ("0", "0")
    found = await shop.refund("found", 40, fault="lost_response")
    unknown = await shop.refund("unknown", 45, fault="lost_request")
    assert (await shop.run(found.command_id, 30)).live
    await shop.run(unknown.command_id)
    assert "budget" in await shop.why_manual("over", 16)
    shop.skipped_s += DAY_S - 60
    assert await shop.used() == ("85", "45")
    shop.skipped_s += 120
    assert await shop.used() == ("45", "45")
    for _ in range(30):  # use up the lookups
        if reviews := (await shop.run(unknown.command_id, 600)).reviews:
            break
    review = reviews[0].review_id
    await shop.remit(f"review rule {review} abandon --reason unpaid")
    assert (await shop.run(unknown.command_id, 60)).state == "COMPENSATED"
    assert await shop.used() == ("45", "0")
    assert shop.wrote() == ["found"]


async def test_a_delayed_payment_counts_from_when_it_was_made(shop):
    await shop.remit(SMALL)
    assert (await shop.run(await shop.paused_before("bank"), 2 * DAY_S)).live
    assert await shop.used() == ("50", "0")


@pytest.mark.parametrize("cause", ["revoked", "expired", "signature", "withdrawn"])
async def test_manual_approval_is_needed_if_a_rule_approval_lapses_before_the_pivot(shop, cause):
    await shop.remit(f"{SMALL} --for 1h")
    command = await shop.paused_before("bank")
    if cause == "signature":
        damage = """UPDATE acts SET what = replace(what, '"100"', '"900"')"""
        await shop.at.store.transact(lambda conn: conn.exec_driver_sql(damage))
    elif cause != "expired":
        await shop.remit("rule revoke small" if cause == "revoked" else f"unapprove {command}")
    assert cause in (await shop.run(command, 3_601 if cause == "expired" else 60)).approval.why_manual
    assert shop.wrote() == []
    assert (await shop.approve(command)).state == "SUCCESS"
    assert shop.wrote("hold") == shop.wrote() == shop.wrote("notify") == ["a"]


async def test_rule_revocation_does_not_stop_a_refund_past_its_pivot(shop):
    await shop.remit(SMALL)
    command = await shop.paused_before("mail")
    await shop.remit("rule revoke small")
    await shop.run(command, 60)
    assert "revoked" in await shop.why_manual("b", 1)
    assert shop.wrote("notify") == ["a"]
    await shop.remit(f"unapprove {command}")
    await shop.remit(f"review take {(await shop.at.status.view(command)).reviews[0].review_id}")


async def test_rejection_frees_the_rule_budget_and_revisions_then_need_a_person(shop):
    await shop.remit(SMALL)
    command = await shop.paused_before("bank")
    await shop.remit(f"reject {command}")
    assert await shop.used() == ("50", "50")
    assert (await shop.run(command, 60)).state == "COMPENSATED"
    assert await shop.used() == ("0", "0")
    assert "operator stopped" in await shop.why_manual("a", 1, revision=2)


async def test_changed_settings_and_a_restore_suspend_a_rule(shop):
    await shop.remit(SMALL)
    shop.configure('ledger = "other"\n')
    await shop.start()
    assert "settings changed" in await shop.why_manual("a", 1, place="us")
    assert (await shop.remit("rule ls"))["rules"][0]["state"] == "outdated"
    await shop.stack.aclose()
    next(shop.desk.home.rglob("*.incarnation")).unlink()
    assert (await shop.remit("rule ls"))["rules"][0]["state"] == "restored"


async def test_invalid_rules_are_refused_with_the_cause(shop):
    for options, expected in [
        ("--intent publish", "--drafts"),
        ("--intent provisioning", "systems in remit.toml: refund"),
        ("--amount cents", "order_id, amount"),
        ("--amount payee", "not a number"),
        ("--amount facts.price.total", "priced"),
        ("--each -5", "positive"),
        ("--total inf", "positive"),
        ("--where currency", "FIELD=VALUE"),
        ("--where payee.city=Bonn", "country"),
        ("--place mars", "eu, us"),
        ("--per 0s", "between"),
    ]:
        valid = SMALL.replace("--intent refund", "") if "--intent" in options else SMALL
        done = await shop.desk.asks(*last_values(*f"{valid} {options}".split()))
        assert done.error == "usage"
        assert expected in done.stdout
    assert "needs a budget" in (await shop.desk.asks(*SMALL.split()[:-2])).stdout
    assert (await shop.desk.asks("rule", "revoke", "small")).error == "unknown_rule"
    await shop.remit(SMALL)
    assert (await shop.desk.asks(*SMALL.split())).error == "rule_exists"


@pytest.mark.slow
async def test_racing_workers_and_a_kill_spend_exactly_the_budget(shop):
    if url := os.environ.get("REMIT_DATABASE_URL"):  # the child processes do not inherit it
        shop.configure(f'[database]\nurl = "{url}"\n')
    shop.configure("[engine]\nsweep_s = 0.05\nlease_s = 3\nrenew_s = 1\n")
    await shop.remit(SMALL)
    home, killed = Home(shop.desk.home), await shop.propose("killed", 30, fault="kill")
    with served(home, command=[*launching(), "worker", "--home", str(home.path)]) as worker:
        code, log = await asyncio.to_thread(worker.ended, 60)
        assert code in (-signal.SIGKILL, 128 + signal.SIGKILL), log
    assert await shop.used() == ("30", "30")

    async def refund(client, number):
        made = await client.call("propose_refund", order_id=f"o{number}", amount=10, place="eu", wait_seconds=0)
        return (await client.settled(answer(made)["command_id"]))["approval"]

    async with agent(home) as one, agent(home) as two, agent(home) as three:
        approvals = await asyncio.gather(*map(refund, [one, two, three] * 6, range(18)))
        assert (await one.settled(killed))["live"]
    assert sum(each.get("rule") == "small" for each in approvals) == 7
    assert sum("budget" in each.get("why_manual", "") for each in approvals) == 11
    assert len(shop.wrote()) == len(set(shop.wrote())) == 8
    assert await shop.used() == ("100", "0")


async def test_an_approver_revokes_only_rules_within_their_limits(shop):
    await shop.remit(f"{SMALL} --place eu")
    shop.desk.rewrite("[operator.olivia]", '[operator.ben]\nsites = ["us"]')
    assert (await shop.desk.asks("rule", "revoke", "small")).error == "outside_limits"
    shop.desk.rewrite('["us"]', '["eu"]')
    assert (await shop.remit("rule revoke small"))["state"] == "revoked"
