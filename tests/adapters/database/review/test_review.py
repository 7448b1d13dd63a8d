"""A page says whose each row is, shows what differs in a value, and sums up many rows with the exceptions first."""

import asyncio
import csv
import io
import json

import pytest

from adapters.database.privacy.secret_names import looks_personal
from adapters.database.review.differences import json_difference
from adapters.database.review.time_shifts import time_shifts
from adapters.database.rows.geometry import as_coordinates
from server.operations.approvals.argument_layout import argument_blocks
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer, arguments, hiding, numbers
from tests.support.connectors import call, connected
from tests.support.database.writes import TOOL, home_for
from tests.system.integration.plans.screens import phone

STORE = f"""
CREATE TABLE customer (id integer PRIMARY KEY, first_name text, last_name text, email text);
CREATE TABLE orders (id integer PRIMARY KEY, status text, customer_id integer REFERENCES customer ON DELETE CASCADE);
CREATE TABLE item (id integer PRIMARY KEY, order_id integer REFERENCES orders ON DELETE CASCADE, amount integer);
CREATE TABLE visit (id integer PRIMARY KEY, customer_id integer REFERENCES customer ON DELETE SET NULL);
CREATE TABLE product (id integer PRIMARY KEY, name text, price numeric(8, 2));
INSERT INTO customer VALUES (41, 'Ann', 'Lee', 'ann@example.com'), (14, 'Bob', 'Roy', 'bob@example.com');
{numbers(20)} INSERT INTO orders SELECT i, 'paid', CASE i WHEN 12 THEN 14 ELSE 41 END FROM n;
{numbers(3)} INSERT INTO item SELECT i, 12, 1 FROM n; INSERT INTO visit VALUES (1, 14), (2, 14);
{numbers(1500)} INSERT INTO product SELECT i, replace('Lamp N', 'N', CAST(i AS char(4))), 5 + i * 0.37 FROM n;
"""
SIDEWAYS = "return [...document.querySelectorAll('html, .wide')].filter((e) => e.scrollWidth > e.clientWidth).length"
RISE = ("UPDATE product SET price = CASE WHEN id IN (7, 800, 1499) THEN 0.01 ELSE round(price * 1.1, 2) END", 1500)
RISE_SUMMARY = (
    "Exception: price becomes 0.01 in 3 rows of product: "
    "product 7 (Lamp 7), product 800 (Lamp 800) and product 1499 (Lamp 1499).",
    "price rises by 10% in 1,497 rows of product.",
)


@on_all_databases
async def test_rows_and_foreign_keys_name_their_owner_and_a_new_label_does_not_stop_the_write(db):
    writer = Writer(db, STORE)
    refund = await writer.propose("UPDATE orders SET status = 'refunded' WHERE id = 12")
    assert refund.changes[0].name == "orders 12 of customer 14 (Bob Roy)"
    db.sql("UPDATE customer SET last_name = 'Ray' WHERE id = 14")
    undo = await (await refund.apply()).propose_undo()
    assert undo.changes[0].name == "orders 12 of customer 14 (Bob Ray)"

    moved = await writer.propose("UPDATE orders SET customer_id = 41 WHERE id = 12")
    assert moved.shown[0][2:] == ({"customer_id": "14 (Bob Ray)"}, {"customer_id": "41 (Ann Lee)"})
    nested = await writer.propose("UPDATE item SET amount = 2 WHERE id = 1")
    assert nested.changes[0].name == "item 1 of customer 14 (Bob Ray)"

    hidden = Writer(db, **hiding(db, "customer.first_name", "customer.last_name", "customer.email"))
    proposed = await hidden.propose("UPDATE orders SET status = 'x' WHERE id = 12")
    assert proposed.changes[0].name == "orders 12 of customer 14"
    assert "Bob" not in repr(proposed.preview)


@on_all_databases
async def test_a_cascade_is_one_sentence_with_counts(db):
    proposed = await Writer(db, STORE).propose("DELETE FROM customer WHERE id = 14")
    assert proposed.changes[0].name == "customer 14 (Bob Roy)"
    assert [each.caution for each in proposed.changes if each.caution] == [
        "foreign keys also delete 3 rows of item and 1 row of orders, and unlink 2 rows of visit"
    ]


@on_all_databases
async def test_many_rows_are_summed_up_with_the_exceptions_first(db):
    writer = Writer(db, STORE)
    listed = (await writer.propose(RISE)).preview.changes
    assert listed.summary == RISE_SUMMARY
    assert [each.key for each in listed.changes[:3]] == ["product 7", "product 800", "product 1499"]
    assert (sum(each.count for each in listed.changes), len(listed.all_changes)) == (1500, 1500)

    separate = [f"UPDATE product SET price = price + {9 if n == 2 else 1} WHERE id = {n}" for n in (1, 2, 3, 4)]
    assert (await writer.propose(*separate)).preview.changes.summary[1] == "price rises by 1 in 3 rows of product."
    foreign = (await writer.propose(("UPDATE orders SET status = 'void'", 20))).preview.changes.summary
    assert foreign[0].startswith("customer_id is 14 (Bob Roy) in 1 of the changed rows of orders: orders 12")
    assert foreign[1] == 'status becomes "void" in 20 rows of orders.'


@on_all_databases
async def test_prices_that_round_to_their_old_value_are_counted_apart(db):
    writer = Writer(
        db,
        f"""CREATE TABLE t (id integer PRIMARY KEY, price numeric(8, 2));
        {numbers(3000)} INSERT INTO t SELECT i, i / 100.0 FROM n""",
    )
    for count in (100, 3000):
        proposed = await writer.propose((f"UPDATE t SET price = round(price * 1.075, 2) WHERE id <= {count}", count))
        assert proposed.preview.changes.summary == (
            "price keeps its value in 6 rows of t.",
            f"price rises by 7.5% before rounding in {count - 6:,} rows of t.",
        )
        assert not any(each.caution for each in proposed.changes)


async def test_a_row_does_not_get_the_owner_of_its_parent_in_the_same_table(lite):
    notes = """CREATE TABLE note (id integer PRIMARY KEY, up integer REFERENCES note, who integer REFERENCES customer);
        INSERT INTO note VALUES (1, NULL, 41), (2, 1, 14)"""
    proposed = await Writer(lite, STORE + notes).propose("DELETE FROM note WHERE id = 2")
    assert proposed.changes[0].name == "note 2 of customer 14 (Bob Roy)"


async def test_a_warning_on_a_change_that_can_be_undone_claims_no_loss(lite, tmp_path):
    lite.sql(STORE)
    desk = await asyncio.to_thread(home_for, lite, tmp_path, **hiding(lite, "customer.email"))
    async with connected(desk) as agent:
        status = await agent.propose(TOOL, arguments("UPDATE customer SET email = 'x' WHERE id = 14"))
        shown = (await desk.asks("approve", status["command_id"], "--show", as_json=False)).stdout
    assert "Check before approving" in shown
    assert "lost for good" not in shown


def test_a_count_is_not_personal_data():
    assert not looks_personal("num_orders_as_shipping_address", "int unsigned")
    assert looks_personal("num_telephone", "bigint")


@on_all_databases
async def test_rows_above_the_limit_are_summed_up_too_and_sampled_throughout(db, monkeypatch):
    monkeypatch.setattr("adapters.database.rows.changes.Budget.__init__.__defaults__", (100, 10**6))
    writer = Writer(db, STORE)
    counted = (await writer.propose(RISE)).preview.changes
    assert counted.summary[0].startswith("Exception: price becomes 0.01 in 3 rows of product: product 7")
    assert (counted.summary[1], counted.all_changes) == (RISE_SUMMARY[1], ())
    assert sum(each.count for each in counted.changes) == 1500
    deleted = await writer.propose(("DELETE FROM product", 1500))
    sampled = [each.before["id"] for each in deleted.changes if each.before]
    assert (len(sampled), min(sampled), max(sampled)) == (10, 1, 1500)


@on_all_databases
async def test_json_shows_its_changed_keys_and_a_long_text_its_changed_words(db):
    settings = {"billing": {"net_days": 30, "vat": "DE1"}, "notes": ["x" * 20] * 800}
    changed = {"billing": {"net_days": 90}, "notes": settings["notes"]}
    kind = "text" if db.is_sqlite else "json" if db.is_mysql else "jsonb"
    text = " ".join(f"word{n}" for n in range(3000))
    writer = Writer(
        db,
        f"""CREATE TABLE firm (id integer PRIMARY KEY, settings {kind}, terms text);
        INSERT INTO firm VALUES (1, '{json.dumps(settings)}', '{text}')""",
    )
    proposed = await writer.round_trip(
        f"UPDATE firm SET settings = '{json.dumps(changed)}', terms = replace(terms, 'word2000 ', 'never ')"
    )
    (change,) = proposed.changes
    around = "…word1995 word1996 word1997 word1998 word1999 {} word2001 word2002 word2003 word2004 word2005 …"
    old = {"settings.billing.net_days": 30, "settings.billing.vat": "DE1", "terms": around.format("word2000")}
    assert change.before == old
    assert change.after == {"settings.billing.net_days": 90, "terms": around.format("never")}
    assert change.caution == "removes the JSON key settings.billing.vat"

    replaced = await writer.round_trip(f"UPDATE firm SET terms = '{'y' * 11_000}'")
    assert "shortened" in replaced.preview.changes.notes[0]


@pytest.mark.parametrize(
    ("old", "new", "before", "after"),
    [
        ('{"a": 1}', '{"a": true}', {"j.a": 1}, {"j.a": True}),
        ('{"a.b": null}', "{}", {'j["a.b"]': None}, {}),
        ("{}", '{"d": 1.10}', {}, {"j.d": 1.1}),
        ("[1, 2, 3]", "[1, 3]", {"j[1]": 2}, {}),
        ("[0.1]", "[0.10000000000000000001]", {"j[0]": 0.1}, {"j[0]": "0.10000000000000000001"}),
    ],
)
def test_json_values_that_look_alike_are_told_apart(old, new, before, after):
    found = json_difference("j", old, new)
    assert (found.before, found.after) == (before, after)
    assert json_difference("j", '{"a": 1}', '{"a": 2, "a": 1}') is None


def test_locations_are_shown_as_coordinates():
    assert as_coordinates("0101000020E610000052B81E85EBD12A40C3F5285C8F424A40") == "SRID=4326;POINT(13.41 52.52)"
    line = "01020000000200000000000000000000000000000000000000000000000000F03F0000000000000040"
    assert as_coordinates(line) == "LINESTRING(0 0,1 2)"
    assert as_coordinates("0108000000") == "0108000000"


@pytest.mark.services
@pytest.mark.xdist_group("console-browser")
async def test_every_row_can_be_reached_on_a_phone_until_it_is_erased(lite, tmp_path):
    lite.sql(STORE + "UPDATE product SET name = '=SUM(A1) <b id=injected>' WHERE id = 1000")
    desk = await asyncio.to_thread(home_for, lite, tmp_path)
    async with connected(desk) as agent, phone(desk, tmp_path / "profile") as window:

        async def page(path):
            await window.open(window.base + path)
            assert await window.run("return document.getElementById('injected')") is None
            assert await window.run(SIDEWAYS) == 0
            return " ".join((await window.run("return document.querySelector('main').innerText")).split())

        rise = await agent.propose(TOOL, arguments(RISE))
        assert " ".join(RISE_SUMMARY) in await window.first_screen(rise)
        assert await window.accessibility_faults() == []
        assert "price +10% (1,497), 0.01 (3)" in await page("/")
        await window.run("document.querySelector('.peek').open = true")
        fold = await window.run("return document.querySelector('.peek').innerText")
        assert "1,500 rows edited. This list cannot show them all." in fold
        assert await window.run(SIDEWAYS) == 0
        terminal = await desk.asks("approve", rise["command_id"], "--show", "--full", as_json=False)
        assert all(text in terminal.stdout for text in ("product 1234 (Lamp 1234)", "rises by 10%"))

        own = f"/commands/{rise['command_id']}/changes"
        assert "product 1500 (Lamp 1500)" in await page(f"{own}?page=15")
        assert "1 of 1,500 changes" in await page(f"{own}?q=sum(a1")
        assert await window.accessibility_faults() == []
        download = await window.wait_for(f"fetch('{own}.csv').then((r) => r.text()).then(arguments[0])")
        rows = list(csv.reader(io.StringIO(download)))
        assert (len(rows), rows[7]) == (1501, ["change", "product 7 (Lamp 7)", "price", "7.59", "0.01"])

        unrelated = await agent.propose(TOOL, arguments("UPDATE customer SET email = 'a' WHERE id = 41"))
        assert "overtakes" not in await page(f"/approvals/{unrelated['command_id']}")
        same_row = await agent.propose(TOOL, arguments("UPDATE product SET name = 'x' WHERE id = 1234"))
        text = await page(f"/approvals/{same_row['command_id']}")
        assert "overtakes" in text
        assert '"UPDATE' not in text

        plan = await agent.plan(call(TOOL, **arguments(("UPDATE product SET name = upper(name)", 1500))))
        assert "name becomes upper case in 1,500 rows" in await window.first_screen(plan)
        assert '"LAMP 77"' in await page(f"/commands/{plan['command_id']}/changes?call=1")

        assert (await agent.approve(rise))["state"] == "SUCCESS"
        assert "1,500 changes" in await page(own)
        assert (await desk.asks("artifact", "erase", rise["command_id"], "--reason", "asked", "--yes")).code == 0
        assert "Lamp" not in await page(own)


@on_all_databases
async def test_a_row_that_links_a_person_to_something_names_both(db):
    wishes = """CREATE TABLE wish (product_id integer REFERENCES product, customer_id integer REFERENCES customer,
        PRIMARY KEY (product_id, customer_id)); INSERT INTO wish VALUES (7, 41)"""
    proposed = await Writer(db, STORE + wishes).propose("DELETE FROM wish")
    assert proposed.changes[0].name.endswith(" of customer 41 (Ann Lee) and product 7 (Lamp 7)")


@pytest.mark.parametrize(
    "lines",
    [
        ["UPDATE `store`", "SET `valid from x` = JSON_SET(a, '$.b[0]', '# -- where c')", "WHERE id = 1"],
        ["UPDATE store SET note = $$it's where it's from now$$ WHERE id = 1"],
        ["UPDATE store SET note = 'a long enough text' # it's WHERE id = '1'"],
        ["UPDATE store SET note = 'a long enough text' -- WHERE id = 1"],
        [r"UPDATE store SET note = 'a long enough text\' WHERE id = 1'"],
    ],
)
def test_sql_is_broken_only_at_real_clauses(lines):
    counts, sql = argument_blocks({"statements": [{"sql": " ".join(lines), "rows": 1}]})
    assert (sql.heading, sql.lines, counts.rows) == ("Statement 1: SQL", lines, [("Statement 1: expected rows", "1")])


@on_all_databases
async def test_a_text_that_is_named_after_its_table_is_a_label(db):
    schema = """CREATE TABLE city (id integer PRIMARY KEY, city varchar(50));
        CREATE TABLE tax (id integer PRIMARY KEY, tax numeric(4, 2), city_id integer REFERENCES city);
        INSERT INTO city VALUES (1, 'Oslo'), (2, 'Lima'); INSERT INTO tax VALUES (5, 2.5, 1)"""
    (moved,) = (await Writer(db, schema).propose("UPDATE tax SET city_id = 2")).changes
    assert (moved.name, moved.after) == ("tax 5 of city 1 (Oslo)", {"city_id": "2 (Lima)"})


@on_all_databases
async def test_dates_are_summed_up_by_how_far_they_move(db):
    rows = ", ".join(f"({n}, '2024-01-{n:02} 10:00:00', '2024-01-{n + 2:02} 10:00:00')" for n in range(1, 29))
    schema = f"""CREATE TABLE loan (id integer PRIMARY KEY, due timestamp NULL, asked timestamp NULL);
        INSERT INTO loan VALUES {rows}; UPDATE loan SET asked = '2031-05-05 11:00:00' WHERE id = 17"""
    odd, usual = (await Writer(db, schema).propose(("UPDATE loan SET due = asked", 28))).preview.changes.summary
    assert ("loan 17" in odd, usual) == (True, "due moves 2 days later in 27 rows of loan.")


@pytest.mark.parametrize(
    ("old", "new", "shifts"),
    [
        ("2024-01-31", "2024-02-29", ["moves 1 month later", "moves 29 days later"]),
        ("2024-03-01 00:30:00+00", "2024-02-29 22:30:00+00", ["moves 2 hours earlier"]),
        ("2024-03-01 00:30:00", "2024-03-02 00:30:00+00", []),
        ("0000-00-00", "2024-01-01", []),
        ("20240101", "20240102", []),
    ],
)
def test_only_comparable_times_have_a_shift(old, new, shifts):
    assert list(time_shifts(old, new)) == shifts
