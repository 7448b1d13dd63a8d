"""`remit rule add` catches conditions that cannot match and budgets that mix currencies."""

import pytest

INTENT = """
name = "pay"
summary = "Pay an invoice"
key = "invoice"

[arguments]
invoice = { type = "string", pattern = "in_[0-9]+" }
cents = "integer"
urgent = "boolean"
currency = { type = "string", choices = ["eur", "usd"] }

[systems.bank]
url = "http://127.0.0.1"

[[steps]]
name = "pay"
request = "POST /payments"
"""


@pytest.fixture
def add_rule(desk):
    (desk.home / "pay.toml").write_text(INTENT)
    desk.rewrite("\n[issuer]", '\n[intent.pay]\nfile = "pay.toml"\n[issuer]')
    return lambda options: desk.remit("rule", "add", "small", "--intent", "pay", "--count", "5", *options.split())


def test_a_value_that_the_argument_cannot_have_is_refused(add_rule):
    for condition in ("currency=EUR", "cents=ten", "cents=010", "urgent=True", "invoice=42"):
        assert "can never be" in add_rule(f"--where {condition}").stdout, condition
    assert add_rule("--where currency=eur --where cents=10 --where urgent=true --where invoice=in_1").code == 0


@pytest.mark.parametrize(
    ("where", "warnings"), [("", 1), ("--where currency=eur --where currency=usd", 1), ("--where currency=eur", 0)]
)
def test_an_amount_rule_warns_unless_it_has_one_currency(add_rule, where, warnings):
    assert len(add_rule(f"--amount cents --total 5000 {where}").document["warnings"]) == warnings
