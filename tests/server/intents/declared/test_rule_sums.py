"""A rule whose amount is the sum over a list, judged by what a bank pays."""

import pytest

from execution.policy.approval_rules import ApprovalRule, RuleTerms
from server.gateway.tools import IncomingToolCall
from tests.support.intents.rollouts import rollouts as rollouts

PAYOUT = """
name = "payout"
summary = "Pay people"
key = "run"
erasable = ERASABLE
systems.bank.url = "${settings.url}"
[arguments]
run = "string"
payouts = { type = "object[]", max_items = 5, fields = { cents = "integer?", currency = "string?" } }
[[steps]]
name = "pay"
for_each = "payouts"
request = "POST /payments"
json = { reference = "${key}", cents = "${each.cents}" }
lookup = { request = "GET /payments", items = "body.data", match = "item.reference == key" }
"""
RULE = "rule add small --intent payout --amount payouts[*].cents --each 100 --total 150"


@pytest.fixture(params=["false"])
async def bank(request, rollouts):
    rollouts.payments = rollouts.api.collection("/payments")
    (rollouts.desk.home / "payout.toml").write_text(PAYOUT.replace("ERASABLE", request.param))
    rollouts.configure(f'[intent.payout]\nfile = "payout.toml"\n[intent.payout.test]\nurl = "{rollouts.api.url}"\n')
    await rollouts.token("--intent payout --allow-rules")
    await rollouts.start()
    return rollouts


async def pay(bank, run, *cents):
    given = {"run": run, "payouts": [{} if each is None else {"cents": each} for each in cents], "wait_seconds": 0}
    call = IncomingToolCall(name="propose_payout", arguments=given, caller=bank.at.token_file(), envelope=given)
    return await bank.run((await bank.tools.call(call)).result.command_id)


@pytest.mark.parametrize("bank", ["false", "true"], indirect=True, ids=["plain", "erasable"])
async def test_each_and_total_limit_the_sum(bank):
    assert "own currencies" in (await bank.remit(RULE))["warnings"][0]
    assert (await pay(bank, "a", 60, 40)).state == "SUCCESS"
    assert "limit per command" in (await pay(bank, "b", 60, 41)).approval.why_manual
    assert (await pay(bank, "c", 30, 21)).state == "AWAITING_APPROVAL"
    assert (await pay(bank, "d", 30, 20)).state == "SUCCESS"
    assert [row["cents"] for row in bank.payments] == [60, 40, 30, 20]
    assert await bank.used() == ("150", "0")


async def test_an_item_without_a_positive_amount_needs_a_person(bank):
    await bank.remit(RULE)
    for run, cents in {"a": (100_000, -99_990), "b": (10, None), "c": (10, 0)}.items():
        assert "in each item" in (await pay(bank, run, *cents)).approval.why_manual
    assert bank.payments == []


async def test_a_path_that_cannot_be_added_up_is_refused_with_its_cause(bank):
    problems = {
        "payouts": "To add up a list",
        "payouts.cents": "To add up a list",
        "payouts[*]": "is not a number",
        "payouts[*].euros": "Use one of: cents",
        "payouts[*]cents": "is not a path through one list",
        "payouts[*].cents[*]": "is not a path through one list",
        "run[*]": "is not a list",
    }
    for path, problem in problems.items():
        refused = await bank.desk.asks(*RULE.replace("payouts[*].cents", path).split())
        assert problem in refused.stdout, path


def rule(amount, **terms):
    fixed = {"name": "r", "installation": "i", "tenant": "t", "definition": 1, "places": {}, "agents": (), "where": {}}
    budget = {"each": None, "total": "9", "count": None, "period_s": 1, "until_ms": 1, "reason": ""}
    return ApprovalRule(None, RuleTerms(**fixed, **budget, amount=amount, **terms))


@pytest.mark.parametrize(
    ("items", "total"),
    [([1, "2.50"], 3.5), ([], 0), (None, 0), ([1, True], 0), ([1, "1e3"], 0), ([1, [2]], 0), ([10**15 - 1] * 2, 0)],
)
def test_a_list_of_numbers_is_added_up_only_if_all_are_valid(items, total):
    assert rule("cents[*]", sums=True).amount_of({"arguments": {"cents": items}}) == total


def test_a_rule_without_the_term_adds_up_nothing_and_is_signed_as_before():
    earlier = rule("cents[*]")
    assert earlier.amount_of({"arguments": {"cents": [1, 2]}}) == 0
    assert "sums" not in earlier.terms.signed()
