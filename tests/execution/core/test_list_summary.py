"""The duplicates, outliers and totals above a list."""

import pytest

from execution.core.calls.change_context import context_json, with_context
from execution.core.calls.list_summary import Item, odd_choices, summarize_items
from remit import Change, ChangeAction, ChangeList, DecimalText


def summary(records, **options):
    items = [Item(f"item {number}", each) for number, each in enumerate(records, start=1)]
    return summarize_items(items, "items", **options)


def test_a_large_payout_and_equal_lines_are_found_among_many():
    payouts = [{"payee": f"p{n}", "amount": f"{12 + n % 3}.00"} for n in range(146)]
    payouts += [{"payee": "ann", "amount": "13.00"}] * 3 + [{"payee": "bo", "amount": "99999.00"}]
    outlier, duplicate, total = summary(payouts)
    assert outlier == "Outlier: amount is 99,999.00 in item 150. In the other 149 it is 12.00 to 14.00."
    assert duplicate == 'Duplicate: 3 items are equal (payee "ann", amount "13.00"): item 147, item 148, item 149.'
    assert total == "Total of 150 items: amount 101,935.00."


def test_a_small_outlier_is_found():
    assert "cents is 49 in item 3" in summary([{"cents": each} for each in (4900, 5200, 49, 3100)])[0]


def test_widely_spread_values_have_no_outlier():
    assert summary([{"size": 2**n} for n in range(12)]) == ["Total of 12 items: size 4,095."]


@pytest.mark.parametrize("name", ["id", "customer_id", "customerId", "created_by", "status", "invoice_number"])
def test_ids_are_not_quantities(name):
    assert summary([{name: each} for each in (3, 4, 5, 90_000)]) == []


def test_skipped_fields_are_neither_totalled_nor_quoted():
    assert summary([{"salary": 700, "team": "a"}] * 2, skipped=["salary"]) == [
        'Duplicate: 2 items are equal (team "a"): item 1, item 2.'
    ]


def test_a_repeated_value_is_found_where_the_others_differ():
    records = [{"email": f"{name}@example.org", "ref": n} for n, name in enumerate("abcdb")]
    assert summary(records) == ['2 items have email "b@example.org": item 2, item 5.']


def test_another_currency_is_found_among_many():
    items = [Item(f"item {n}", {"currency": "USD" if n == 7 else "EUR", "payee": f"p{n}"}) for n in range(20)]
    assert odd_choices(items) == ['Outlier: currency is "USD" in item 7. In the other 19 it is "EUR".']
    assert odd_choices(items, skipped=["currency"]) == []


def test_an_edit_is_judged_by_its_factor():
    prices = [(10, 11), (900, 990), (20, 22), (30, 330), (40, 44)]
    items = [Item(f"product {old}", {"price": new}, {"price": old}) for old, new in prices]
    outlier, total = summarize_items(items, "edits")
    assert outlier.startswith("Outlier: price is 30 → 330 in product 30.")
    assert total == "Total of 5 edits: price 1,000 → 1,397."


@pytest.mark.parametrize("odd", [float("nan"), float("inf"), DecimalText("NaN"), 10**400, True, "many", [1], {"a": 1}])
def test_a_field_with_another_kind_of_value_has_no_total(odd):
    assert summary([{"amount": 5}, {"amount": 6}, {"amount": odd}]) == []


def rows(*amounts, **extra):
    return tuple(
        Change(kind="row", name="fee (new)", action=ChangeAction.CREATE, after={"amount": each}, **extra)
        for each in amounts
    )


def test_context_is_stored_masked_and_apart_from_the_list():
    listed = ChangeList(rows(5, 6, full_name="fee of hunter2", context={"note": "hunter2"}), highlights=("a hunter2",))
    assert "hunter2" not in listed.to_json()
    stored = context_json(listed, 50, lambda text: text.replace("hunter2", "***"))
    found = with_context(ChangeList.from_json(listed.to_json()), stored)
    assert found.highlights == ("a ***", "Total of 2 rows: amount 11.")
    assert found.changes[1].full_name == "fee of ***"
    assert found.changes[1].context == {"note": "***"}


def test_a_sample_has_no_total():
    rest = Change(kind="row", name="fee: 90 more rows", action=ChangeAction.CREATE, count=90)
    assert context_json(ChangeList((*rows(5, 6), rest)), 50, str) is None


@pytest.mark.parametrize("name", ["discount", "discount_percent", "tax_rate", "pricePerUnit", "latitude", "rating"])
def test_numbers_whose_sum_may_mean_nothing_have_no_total(name):
    assert summary([{name: each} for each in (20, 21, 22)]) == []


@pytest.mark.parametrize("unit", ["currency", "currency_id", "price.currencyCode", "unit"])
def test_amounts_in_several_units_have_no_total(unit):
    assert summary([{"amount": 5, unit: "EUR"}, {"amount": 6, unit: "JPY"}]) == []
    assert summary([{"amount": 5, unit: "EUR"}, {"amount": 6, unit: "EUR"}]) == ["Total of 2 items: amount 11."]
    edits = [Item(each, {"amount": 7}, {"amount": 5}, context={unit: each}) for each in ("EUR", "JPY")]
    assert summarize_items(edits, "edits") == []


def test_rows_that_only_share_a_name_are_not_joined():
    edits = [Item("log (a)", {"amount": 10}, {"amount": 0}, key="log (a)")] * 2
    assert summarize_items(edits, "rows")[-1] == "Total of 2 rows: amount 0 → 20."
