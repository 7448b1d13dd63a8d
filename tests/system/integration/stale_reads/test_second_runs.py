"""The preview runs the agent's query again, so a colleague's edit survives whatever form that query had."""

import pytest

from adapters.database.stale_reads import second_runs
from tests.support.connectors import call, message
from tests.support.stale_reads import forget_reads, rows, sql_call

pytestmark = pytest.mark.slow

COUNT = 70
SCHEMA = """
CREATE TABLE product (
    id integer PRIMARY KEY, name varchar(40), kind varchar(20), price integer, weight integer, state varchar(20),
    note text, maker_id integer, due date
);
CREATE TABLE maker (id integer PRIMARY KEY, town varchar(20));
CREATE TABLE part (
    id integer PRIMARY KEY, product_id integer, amount integer,
    FOREIGN KEY (product_id) REFERENCES product (id) ON DELETE CASCADE
);
CREATE VIEW offer AS SELECT id AS product_id, name AS title, price / 100.0 AS euros FROM product;
CREATE VIEW costs AS SELECT p.id AS entry, m.id AS source, p.price * 2 AS cost
    FROM product p JOIN maker m ON m.id = p.maker_id;
CREATE VIEW listing (line, charge) AS SELECT entry, cost FROM costs;
CREATE VIEW unpaid AS SELECT id, note FROM product WHERE state = 'unpaid';
INSERT INTO maker VALUES (1, 'Leeds'), (2, 'York');
INSERT INTO product VALUES {products};
INSERT INTO part VALUES {parts};
""".format(
    products=", ".join(
        f"({n}, 'Widget {n}', 'kind{n % 2}', 1000, 500, 'unpaid', 'First words', 1, '2020-01-01')"
        for n in range(1, COUNT + 1)
    ),
    parts=", ".join(f"({100 + n}, {n}, 1)" for n in range(1, COUNT + 1)),
)
RESET = (
    "UPDATE product SET price = 1000, weight = 500, state = 'unpaid', note = 'First words', maker_id = 1, "
    "due = '2020-01-01'"
)


def read(sql):
    return ("read", sql)


def others(assignments, among="id <> {n}"):
    return ("sql", f"UPDATE product SET {assignments} WHERE {among}")


FIND = read("SELECT id FROM product WHERE name = 'Widget {n}'")
RAISED = ("edit", "price = 2500")
WEIGHED = ("edit", "weight = 900")
PAID = ("edit", "state = 'paid'")
SET = ("write", "price = 1100")
CANCEL = ("write", "state = 'cancelled'")
NOTE = ("write", "note = 'Reminded'")
DELETE = ("write", "DELETE FROM product WHERE id = {n}")
UNPAID = read("SELECT id, name FROM product WHERE state = 'unpaid'")
ROUNDED = read("SELECT id, round(price / 100.0, 2), weight / 10 FROM product")
REPORT = read("SELECT kind, sum(price) FROM product GROUP BY kind")
BY_TOWN = read("SELECT p.price FROM product p JOIN maker m ON m.id = p.maker_id WHERE m.town = 'York'")
ADD = ("write", "price = price + 100")
ANOTHER = ("write", (f"UPDATE product SET price = price + {{n}} WHERE id IN ({COUNT - 1}, {COUNT})", 2))
PRICES = {
    "function": [read("SELECT round(price / 100.0, 2) FROM product WHERE id = {n}")],
    "function in a list": [ROUNDED],
    "view": [read("SELECT * FROM offer WHERE product_id = {n}")],
    "list of a view": [read("SELECT title, euros FROM offer")],
    "key that a view renames": [read("SELECT * FROM costs")],
    "key that two views rename": [read("SELECT charge FROM listing WHERE line = {n}")],
    "key under a union's label": [read("SELECT amount, id FROM part WHERE id < 0 UNION SELECT id, price FROM product")],
    "key as a maximum": [read("SELECT max(id) FROM product WHERE name = 'Widget {n}'"), REPORT],
    "union": [read("SELECT 'p', price FROM product WHERE id = {n} UNION SELECT 'm', id FROM maker")],
    "group by": [read("SELECT name, max(price) FROM product GROUP BY name")],
    "no key": [read("SELECT price FROM product WHERE name = 'Widget {n}'")],
    "renamed": [read("WITH t (a, b) AS (SELECT id, price * 2 FROM product) SELECT a, b FROM t")],
    "self-join": [read("SELECT b.price + 0 FROM product a JOIN product b ON b.id = a.id WHERE a.id = {n}")],
    "window": [read("SELECT id, rank() OVER (ORDER BY price) FROM product")],
    "condition": [read("SELECT name FROM product WHERE price < 2000")],
    "total of a row that was looked up": [FIND, REPORT],
    "behind a read that the edit leaves alone": [ROUNDED, RAISED, read("SELECT id FROM product WHERE price > 0")],
    "under the column's own name": [read("SELECT id, price + 1500 AS price FROM product WHERE id = {n}")],
}
STALE = {name: [*reads, RAISED, SET] for name, reads in PRICES.items()} | {
    "listed, then paid": [UNPAID, PAID, CANCEL],
    "listed, then paid and deleted": [UNPAID, PAID, DELETE],
    "left the condition": [UNPAID, PAID, NOTE],
    "left a view": [read("SELECT * FROM unpaid"), PAID, NOTE],
    "left a join": [
        read("SELECT p.id FROM product p JOIN maker m ON m.id = p.maker_id WHERE m.town = 'Leeds'"),
        ("edit", "maker_id = 2"),
        NOTE,
    ],
    "left a limited list": [read(f"{UNPAID[1]} AND id >= {{n}} ORDER BY id LIMIT 2"), PAID, NOTE],
    "no longer overdue": [
        read("SELECT id FROM product WHERE due < CURRENT_DATE"),
        ("edit", "due = '2999-01-01'"),
        NOTE,
    ],
    "shown without its ID": [("edit", "maker_id = 2"), BY_TOWN, RAISED, SET],
    "shown without its ID, and no longer": [
        ("edit", "maker_id = 2"),
        read(f"{BY_TOWN[1]} AND p.price < 2000"),
        RAISED,
        SET,
    ],
    "an edit back to an own earlier value": [
        ("read",),
        ("write", "price = 2500"),
        ("write", "price = 1000"),
        RAISED,
        SET,
    ],
    "changed back after an own write": [("read",), CANCEL, ("edit", "state = 'unpaid'"), ("write", "state = 'late'")],
    "an own addition on top": [ROUNDED, RAISED, ADD, SET],
    "a total, beside an own write": [FIND, REPORT, ANOTHER, RAISED, SET],
    "a fallback": [ROUNDED, RAISED, ("write", "price = coalesce(nullif(1100, 0), price)")],
    "a fallback, with the same number": [("read",), RAISED, ("write", "price = coalesce(2500, price)")],
    "a fallback for equal values": [
        ROUNDED,
        RAISED,
        ("write", "price = CASE WHEN price <> 1100 THEN 1100 ELSE price END"),
    ],
    "chosen by a range": [REPORT, RAISED, ("write", "UPDATE product SET price = 1100 WHERE price > 2000")],
    "chosen by a state": [REPORT, RAISED, PAID, ("write", "UPDATE product SET price = 1100 WHERE state = 'paid'")],
    "deleted after an edit": [ROUNDED, WEIGHED, DELETE],
    "deleted with its parent": [
        read("SELECT sum(amount) FROM part WHERE product_id = {n}"),
        ("sql", "UPDATE part SET amount = 5 WHERE product_id = {n}"),
        DELETE,
    ],
    "the beginning of a text": [
        read("SELECT id, substr(note, 1, 5) FROM product"),
        ("edit", "note = 'First words, and more'"),
        NOTE,
    ],
}
HARMLESS = {
    "other rows and columns of a list": [ROUNDED, WEIGHED, others("price = 7"), SET],
    "other rows of a view": [read("SELECT title, euros FROM offer"), others("price = 7"), SET],
    "a total beside a view": [REPORT, read("SELECT * FROM costs"), others("price = 7"), SET],
    "a view without the column": [FIND, read("SELECT count(*) FROM unpaid"), others("state = 'paid'"), SET],
    "another group": [FIND, REPORT, others("price = 7", "(id + {n}) % 2 = 1"), SET],
    "an ID from outside": [REPORT, others("price = 7"), SET],
    "an ID from outside that was looked up": [
        read("SELECT id, name FROM product WHERE id = {n}"),
        REPORT,
        others("price = 7"),
        SET,
    ],
    "a count that equals the ID": [
        read("SELECT count(*), sum(price) FROM product WHERE id <= {n}"),
        others("price = 7"),
        SET,
    ],
    "a read of other rows": [
        FIND,
        read(f"SELECT * FROM product WHERE id > {COUNT - 2}"),
        read(f"SELECT price FROM product WHERE id = {COUNT}"),
        others("price = 7"),
        SET,
    ],
    "a total after the value itself": [read("SELECT * FROM product"), REPORT, others("price = 7"), SET],
    "the same query again": [ROUNDED, RAISED, ROUNDED, SET],
    "an own write": [ROUNDED, ("write", "price = 900"), SET],
    "an own addition": [ROUNDED, ADD, SET],
    "a total that an own write changed": [FIND, REPORT, ANOTHER, SET],
    "a total that an own undo changed": [ANOTHER, FIND, REPORT, ("undo",), SET],
    "a total that an own row changed": [
        FIND,
        read("SELECT sum(price) FROM product"),
        ("write", f"INSERT INTO product (id, price) VALUES ({COUNT + 100}, 5)"),
        SET,
    ],
    "another row's cell without an ID": [others("maker_id = 2", "id > 0"), BY_TOWN, others("price = 7"), SET],
    "shown again without its ID": [("edit", "maker_id = 2"), BY_TOWN, RAISED, read(f"{BY_TOWN[1]} ORDER BY 1"), SET],
    "a fallback that is taken": [ROUNDED, RAISED, ("write", "note = 'x', price = coalesce(NULL, price)")],
    "a value for NULL": [ROUNDED, RAISED, ("write", "price = coalesce(price, 0) + 1")],
    "a tested value": [ROUNDED, RAISED, ("write", "price = CASE WHEN price > 9 THEN price - 9 ELSE 0 END")],
    "the ID of another table in a union": [
        read(
            "SELECT 'product', id FROM product WHERE id = 69 AND price = 1000 "
            "UNION SELECT 'part', product_id FROM part WHERE product_id = {n} AND amount = 1"
        ),
        ("write", "UPDATE product SET price = 3 WHERE id = 69"),
        ("write", "UPDATE part SET amount = 2 WHERE product_id = {n}"),
        SET,
    ],
    "a column that the list did not use": [UNPAID, RAISED, others("state = 'paid'"), CANCEL],
    "deleted after such a change": [UNPAID, RAISED, DELETE],
    "left the condition by an own write": [UNPAID, CANCEL, NOTE],
    "left the condition by the same change": [UNPAID, ("edit", "state = 'cancelled'"), CANCEL],
    "still meets the condition": [read("SELECT id FROM product WHERE price > 500"), RAISED, NOTE],
    "pushed beyond the limit": [
        ("edit", "weight = 600"),
        read("SELECT id, price * 2 FROM product WHERE weight > 0 ORDER BY weight DESC LIMIT 1"),
        others("weight = 700"),
        SET,
    ],
    "the write tests the new state": [
        UNPAID,
        PAID,
        ("write", "UPDATE product SET note = 'Thanks' WHERE id = {n} AND state = 'paid'"),
    ],
    "a text in parts": [
        read("SELECT substr(note, 1, 5) FROM product WHERE id = {n}"),
        read("SELECT substr(note, 6) FROM product WHERE id = {n}"),
        NOTE,
    ],
}


def start_again(system):
    forget_reads(system.agent.desk)
    system.store.sql(RESET)


def named_query(refusal):
    return message(refusal).partition("Read again with: ")[2] or "SELECT 1"


async def outcomes_of_stale_jobs(system, jobs):
    """Return the jobs that lose the edit, or that the query which their refusal names does not settle."""
    wrong = {}
    for number, (name, steps) in enumerate(jobs.items(), start=1):
        start_again(system)
        refused = await system.play(number, steps)
        if refused.get("error_code") != "changed_since_read":
            wrong[name] = refused["state"]
            continue
        done = await system.play(number, [read(named_query(refused)), steps[-1]])
        if done["state"] != "SUCCESS":
            wrong[name] = done
    return wrong


async def test_an_edit_survives_and_the_named_read_settles_the_refusal(desk, any_db):
    async with rows(desk, any_db, schema=SCHEMA) as system:
        assert await outcomes_of_stale_jobs(system, STALE) == {}


async def test_changes_that_the_write_does_not_lose_stop_nothing(desk, any_db):
    stopped = {}
    async with rows(desk, any_db, schema=SCHEMA) as system:
        for number, (name, steps) in enumerate(HARMLESS.items(), start=1):
            start_again(system)
            status = await system.play(number, steps)
            if status["state"] != "SUCCESS":
                stopped[name] = status
    assert stopped == {}


async def test_an_undo_by_a_person_is_no_edit_of_the_value_that_was_read(desk, lite):
    async with rows(desk, lite, schema=SCHEMA) as system:
        done = await system.play(1, [("read",), CANCEL])
        undo = (await desk.asks("undo", done["command_id"])).document
        await system.agent.approve(await system.agent.settled(undo | {"next_action": "wait"}))
        assert system.value(1, "state") == "unpaid"
        assert (await system.write(1, "state = 'late'"))["state"] == "SUCCESS"


async def test_a_plan_is_refused_as_a_whole(desk, lite):
    calls = [call("shop_sql", **sql_call(number, CANCEL[1])) for number in (1, 2)]
    async with rows(desk, lite, schema=SCHEMA) as system:
        await system.play(2, [UNPAID, PAID])
        refused = await system.agent.plan(*calls)
        assert refused["error_code"] == "changed_since_read"
        assert lite.sql("SELECT state FROM product WHERE id < 3") == [("unpaid",), ("paid",)]
        await system.read(0, named_query(refused))
        assert (await system.agent.run_plan(*calls))["state"] == "SUCCESS"


async def test_a_read_that_cannot_be_run_again_counts_as_stale(desk, lite):
    async with rows(desk, lite, schema=SCHEMA) as system:
        await system.read(1, "SELECT * FROM offer")
        lite.sql("DROP VIEW offer; CREATE VIEW offer AS SELECT missing(id) FROM product")
        assert (await system.write(1, SET[1]))["error_code"] == "changed_since_read"


async def test_a_limit_is_not_reported_as_an_edit(desk, lite, monkeypatch):
    reports = [read(f"SELECT kind, sum(price) / {number} FROM product GROUP BY kind") for number in range(1, 15)]
    many = ", ".join(f"({n}, 'bulk', 1000)" for n in range(1000, 1600))
    async with rows(desk, lite, schema=SCHEMA) as system:
        assert (await system.play(1, [FIND, *reports, SET]))["state"] == "SUCCESS"

        start_again(system)
        lite.sql(f"INSERT INTO product (id, kind, price) VALUES {many}")
        large = ("write", ("UPDATE product SET price = price + 1 WHERE kind = 'bulk'", 600))
        after_large_write = await system.play(1000, [ROUNDED, large, SET])

        start_again(system)
        monkeypatch.setattr(second_runs, "RUNS_MAX", 13)
        after_many_reports = await system.play(2, [FIND, *reports, SET])
    for waiting in (after_large_write, after_many_reports):
        assert "reached a limit" in waiting["warnings"][0]
        assert "since the agent read" in waiting["approval"]["why_manual"]


async def test_a_person_decides_where_no_single_read_can_settle_it(desk, lite):
    many = ", ".join(f"({n}, 'bulk', 1000)" for n in range(1000, 2100))
    async with rows(desk, lite, schema=SCHEMA) as system:
        lite.sql(f"INSERT INTO product (id, kind, price) VALUES {many}")
        await system.play(1000, [read("SELECT avg(price) FROM product WHERE kind = 'bulk'"), RAISED])
        waiting = await system.write(0, ("UPDATE product SET price = 5 WHERE kind = 'bulk'", 1100))
        assert "since the agent read" in waiting["approval"]["why_manual"]
        waiting = await system.play(1, [("edit", f"note = '{'x' * 10_050}'"), ("read",), NOTE])
        assert "since the agent read" in waiting["approval"]["why_manual"]
    assert lite.sql("SELECT price FROM product WHERE id = 1000") == [(2500,)]


async def test_the_named_read_repeats_the_condition_if_it_cannot_list_the_keys(desk, any_db):
    everything = ("write", ("UPDATE product SET price = 5 WHERE weight > 0", COUNT))
    async with rows(desk, any_db, schema=SCHEMA) as system:
        assert await outcomes_of_stale_jobs(system, {"many rows": [ROUNDED, RAISED, everything]}) == {}


async def test_a_row_without_a_key_is_known_by_the_write_s_condition(desk, lite):
    schema = "CREATE TABLE product (id integer, price integer); INSERT INTO product VALUES (1, 1000), (2, 1000)"
    async with rows(desk, lite, schema=schema) as system:
        refused = await system.play(1, [("read",), RAISED, SET])
        assert refused["error_code"] == "changed_since_read"
        assert "since the agent read" not in str(await system.play(1, [read(named_query(refused)), SET]))
