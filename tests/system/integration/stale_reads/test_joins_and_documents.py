"""A value is guarded through joins, subqueries, functions and JSON members, and only its change stops a write."""

import pytest

from execution.core.stale_reads import own_writes
from execution.engine.stale_reads import check
from tests.support.connectors import call, message
from tests.support.stale_reads import forget_reads, rows, sql_call

pytestmark = pytest.mark.slow

DOCUMENT = '{"credits": 10, "plan": "pro", "limits": {"seats": 5, "beta": true}, "tags": ["a"]}'
PRODUCT = f"({{n}}, 'sku-{{n}}', 10, 'plain', NULL, '{DOCUMENT}')"
OFFER = "({n}, 1, 'open', NULL)"
SECRET = "Zk29xQ7pLm4vT8rW"


def schema(db):
    document = "json" if db.is_mysql else {"lite": "text", "pg": "jsonb"}[kind_of(db)]
    return f"""
    CREATE TABLE product (
        id integer PRIMARY KEY, sku varchar(20) UNIQUE, stock integer, note text, spare integer, attribs {document}
    );
    CREATE TABLE shop (shop_id integer PRIMARY KEY, town varchar(20));
    CREATE TABLE offer (
        product_id integer, shop_id integer, state varchar(20), remark text, PRIMARY KEY (product_id, shop_id)
    );
    INSERT INTO shop VALUES (1, 'Leeds'), (2, 'York');
    """


def add_rows(db, *numbers):
    for number in numbers:
        db.sql(f"INSERT INTO product VALUES {PRODUCT}; INSERT INTO offer VALUES {OFFER}".replace("{n}", str(number)))


def kind_of(db):
    if db.is_mysql:
        return "my"
    return "lite" if db.is_sqlite else "pg"


def read(sql):
    return ("read", sql)


def own(columns):
    return read(f"SELECT {columns} FROM product WHERE id = {{n}}")


def edited(old, new):
    return ("edit", f"attribs = '{DOCUMENT.replace(old, new)}'")


READ = ("read",)
SOLD = ("edit", "stock = 8")
SET = ("write", "stock = 7")
NOTED = ("edit", "note = 'theirs'")
NOTE = ("write", "note = 'mine'")
CLOSED = ("sql", "UPDATE offer SET state = 'closed' WHERE product_id = {n}")
REMARKED = ("sql", "UPDATE offer SET remark = 'theirs' WHERE product_id = {n}")
CONFIRM = ("write", "UPDATE offer SET state = 'confirmed' WHERE product_id = {n} AND shop_id = 1")
REMARK = ("write", "UPDATE offer SET remark = 'mine' WHERE product_id = {n} AND shop_id = 1")
SPENT = edited("10", "2")
RENAMED = edited("pro", "max")
REPLACE = ("write", """attribs = '{"credits": 15}'""")
JOINS = "offer o JOIN product p ON p.id = o.product_id JOIN shop s ON s.shop_id = o.shop_id"
OUTER = "product p LEFT JOIN offer o ON o.product_id = p.id AND o.shop_id = 1"
OFFERS = {
    "keys of the joined tables": f"SELECT p.id AS product, s.shop_id AS shop, o.state FROM {JOINS}",
    "a constant through a join": f"SELECT state FROM {JOINS} WHERE p.id = {{n}} AND s.shop_id = 1",
    "a joined star": f"SELECT p.*, s.*, state FROM {JOINS}",
    "using": "SELECT product_id, s.shop_id, state FROM shop s JOIN offer USING (shop_id)",
    "where": "SELECT id, state FROM product p, offer o, shop s "
    "WHERE o.product_id = p.id AND o.shop_id = s.shop_id AND s.shop_id = 1",
    "outer join": f"SELECT p.id, o.state FROM {OUTER}",
    "scalar subquery": "SELECT id, (SELECT state FROM offer WHERE product_id = p.id AND shop_id = 1) FROM product p",
    "renamed in CTEs": "WITH a (x, y, z) AS (SELECT product_id, shop_id, state FROM offer), "
    "b AS (SELECT * FROM a WHERE y = 1) SELECT p.id, b.z FROM b JOIN product p ON p.id = b.x",
    "the value in the condition": "SELECT product_id, shop_id FROM offer WHERE state = 'open'",
    "one of the values in the condition": "SELECT product_id, shop_id FROM offer WHERE state IN ('new', 'open')",
}
ON_EVERY_SERVER = {
    *(
        "keys of the joined tables",
        "a joined star",
        "using",
        "outer join",
        "renamed in CTEs",
        "cast",
        "coalesce of null",
    ),
    *(
        "a row found through a join",
        "functions",
        "a condition in another case",
        "printed document",
        "member",
        "members",
    ),
    *("member of a printed document", "member as a number", "nested member", "another member, merged"),
    *("own addition beside an edit", "the condition has the member"),
}
"""The others do not depend on how a database writes or prints something."""


def sequences(kind):
    """Return those that lose a colleague's edit, and those that lose nothing."""

    def pick(pg, my, lite=None):
        return {"pg": pg, "my": my, "lite": lite or my}[kind]

    def write(pg, my, lite=None):
        return ("write", f"attribs = {pick(pg, my, lite)}")

    text = pick("text", "char", "text")
    credits = pick("attribs->>'credits'", "JSON_UNQUOTE(JSON_EXTRACT(attribs, '$.credits'))", "attribs->>'credits'")
    number = f"CAST({credits} AS {pick('int', 'signed', 'int')})"
    pretty = own(pick("jsonb_pretty(attribs)", "JSON_EXTRACT(attribs, '$')", "json(attribs)"))
    beta = own(pick("attribs #>> '{limits,beta}'", "JSON_VALUE(attribs, '$.limits.beta')", "attribs->>'$.limits.beta'"))
    limits = own(
        pick("jsonb_pretty(attribs->'limits')", "JSON_EXTRACT(attribs, '$.limits')", "json(attribs->'limits')")
    )
    grant = write("jsonb_set(attribs, '{credits}', '15')", "JSON_SET(attribs, '$.credits', 15)")
    patch = """(attribs, '{"credits": 15}')"""
    merge = write("""attribs || '{"credits": 15}'""", f"JSON_MERGE_PATCH{patch}", f"json_patch{patch}")
    built = write(
        "coalesce(attribs, '{}') || jsonb_build_object('credits', 15)",
        "JSON_MERGE_PATCH(coalesce(attribs, '{}'), JSON_OBJECT('credits', 15))",
        "json_patch(coalesce(attribs, '{}'), json_object('credits', 15))",
    )
    nested = write(
        "jsonb_set(jsonb_set(attribs, '{limits,beta}', to_jsonb('no'::text), true), '{new}', '1')",
        "JSON_SET(JSON_REPLACE(attribs, '$.x', 1, '$.limits.beta', 'no'), '$.new', 1)",
    )
    add = write(
        f"jsonb_set(attribs, '{{credits}}', to_jsonb({number} + 1))", f"JSON_SET(attribs, '$.credits', {number} + 1)"
    )
    tested = f"{credits} = {pick(repr('2'), repr('2'), 2)}"
    is_two = ("write", f"UPDATE product SET {grant[1]} WHERE id = {{n}} AND {tested}")
    by_shop = ("write", "UPDATE offer SET state = 'confirmed' WHERE product_id = {n}")
    upsert = pick(
        "ON CONFLICT (product_id, shop_id) DO UPDATE SET", "ON DUPLICATE KEY UPDATE", "ON CONFLICT DO UPDATE SET"
    )
    offer = ("write", f"INSERT INTO offer VALUES ({{n}}, 1, 'new', NULL) {upsert} state = 'new'")
    in_leeds = "shop_id = (SELECT shop_id FROM shop WHERE town = 'Leeds')"
    by_town = ("write", f"{by_shop[1]} AND {in_leeds}")
    towns = read(f"SELECT p.id, s.town, o.state FROM {JOINS}")
    in_york = ("sql", "INSERT INTO offer VALUES ({n}, 2, 'closed', NULL)")
    withdrawn = ("sql", "DELETE FROM offer WHERE product_id = {n}")
    offered = ("sql", "INSERT INTO offer VALUES ({n}, 1, 'closed', NULL)")
    outer = read(OFFERS["outer join"])
    converted = own(f"CAST(stock AS {text}), coalesce(note, ''), coalesce(spare, 0), substr(sku, 1, 50)")

    stale = {name: [read(sql), CLOSED, CONFIRM] for name, sql in OFFERS.items()}
    stale |= {
        "no row in an outer join": [withdrawn, outer, offered, offer],
        "the write's own condition": [read("SELECT state FROM offer WHERE product_id = {n}"), CLOSED, by_shop],
        "a row found through a join": [in_york, towns, CLOSED, by_town],
        "a row found through a subquery": [
            read(f"SELECT state FROM offer WHERE product_id = {{n}} AND {in_leeds}"),
            CLOSED,
            by_town,
        ],
        "subquery": [read("SELECT t.n FROM (SELECT id, stock AS n FROM product) t WHERE t.id = {n}"), SOLD, SET],
        "cast": [converted, SOLD, SET],
        "coalesce": [converted, NOTED, NOTE],
        "coalesce of null": [converted, ("edit", "spare = 4"), ("write", "spare = 1")],
        "a short text's beginning": [own("substr(note, 1, 200)"), NOTED, NOTE],
        "printed document": [pretty, RENAMED, REPLACE],
        "member of a document": [READ, SPENT, grant],
        "member of a printed document": [pretty, SPENT, built],
        "member": [own(credits), SPENT, merge],
        "member as a number": [own(f"coalesce({number}, 0)"), SPENT, grant],
        "nested member": [beta, edited("true", "false"), nested],
        "member of a member": [limits, edited("true", "false"), nested],
        "member, then the document": [own(credits), SPENT, REPLACE],
        "added member": [READ, edited('"plan"', '"new": 2, "plan"'), nested],
        "an own edit of another member": [READ, SPENT, nested, grant],
        "a member as a fallback": [
            READ,
            SPENT,
            write(
                "jsonb_set(attribs, '{credits}', coalesce('15', attribs->'credits'))",
                "JSON_SET(attribs, '$.credits', coalesce(15, JSON_EXTRACT(attribs, '$.credits')))",
            ),
        ],
        "an own addition on top": [READ, SPENT, add, grant],
    }
    harmless = {
        "another column, in joins": [*map(read, OFFERS.values()), REMARKED, CONFIRM],
        "an outer join's other condition": [read(f"SELECT p.id, o.state FROM {OUTER} AND o.state = 'x'"), CONFIRM],
        "an outer join's constant": [read(f"SELECT o.state, p.stock FROM {OUTER} AND p.id = {{n}} ORDER BY p.id"), SET],
        "a value in an outer join's condition": [read(f"SELECT p.id FROM {OUTER} AND p.stock = 3"), SET],
        "a subquery's other condition": [
            read(
                "SELECT p.id, t.state FROM product p LEFT JOIN (SELECT * FROM offer WHERE state = 'x') t "
                "ON t.product_id = p.id AND t.shop_id = 1"
            ),
            CONFIRM,
        ],
        "null in an outer join": [read(f"SELECT p.id, o.remark FROM {OUTER}"), REMARK],
        "own row after an outer join": [withdrawn, outer, offer, CONFIRM],
        "another row found through a join": [in_york, read(f"{towns[1]} WHERE s.town = 'York'"), by_town],
        "no row in a condition's subquery": [
            read("SELECT stock FROM product WHERE id IN (SELECT shop_id FROM shop WHERE shop_id = {n})"),
            SET,
        ],
        "a row that has come to meet the write's condition": [
            read("SELECT stock FROM product WHERE note = 'n{n}'"),
            ("write", "note = 'n{n}'"),
            ("write", "UPDATE product SET stock = 7 WHERE note = 'n{n}'"),
        ],
        "a count": [read("SELECT count(*) FROM product WHERE id = {n} AND stock = 3"), SET],
        "a condition in another case": [read("SELECT id FROM product WHERE note = 'PLAIN'"), NOTE],
        "several rows for the write's condition": [
            ("sql", "INSERT INTO offer VALUES ({n}, 2, 'closed', NULL)"),
            read("SELECT state FROM offer WHERE product_id = {n} AND state <> 'open'"),
            ("write", (by_shop[1], 2)),
        ],
        "functions": [converted, ("write", "stock = 1, note = 'a', spare = 1, sku = 'new-{n}'")],
        "own addition after coalesce": [converted, ("write", "spare = coalesce(spare, 0) + 2"), ("write", "spare = 9")],
        "parts of a text": [own("substr(note, 1, 3), substr(note, 2, 50), upper(note)"), NOTE],
        "printed document": [pretty, REPLACE],
        "own addition after a printed document": [pretty, add, REPLACE],
        "members": [limits, beta, own(number), nested, grant],
        "another member": [READ, RENAMED, grant],
        "another member, merged": [pretty, RENAMED, merge],
        "relative update of the member": [READ, SPENT, add],
        "own addition beside an edit": [READ, RENAMED, add, grant],
        "own document": [own(credits), ("write", """attribs = '{"credits": 3}'"""), grant],
        "own undo": [grant, READ, ("undo",), merge],
        "member read again": [READ, SPENT, own(credits), grant],
        "member read again without a key": [READ, SPENT, read("SELECT attribs FROM product WHERE id + 0 = {n}"), grant],
        "the condition has the member": [READ, SPENT, is_two],
    }
    return stale, harmless, grant, add


async def test_sequences(desk, any_db):
    stale, harmless, _, _ = sequences(kind_of(any_db))
    if kind_of(any_db) != "lite":
        stale = {name: steps for name, steps in stale.items() if name in ON_EVERY_SERVER}
        harmless = {name: steps for name, steps in harmless.items() if name in ON_EVERY_SERVER}
    expected = {("stale", name): "changed_since_read" for name in stale}
    expected |= {("harmless", name): "SUCCESS" for name in harmless}
    wrong = {}
    async with rows(desk, any_db, schema=schema(any_db)) as system:
        for number, (name, steps) in enumerate(zip(expected, [*stale.values(), *harmless.values()], strict=True), 1):
            forget_reads(desk)
            add_rows(any_db, number)
            status = await system.play(number, steps)
            if status.get("error_code", status["state"]) != expected[name]:
                wrong[name] = status.get("error_code", status["state"])
    assert wrong == {}


async def test_members_in_a_plan_and_with_based_on(desk, lite):
    _, _, (_, grant), (_, add) = sequences("lite")

    async def plan(number, *statements):
        status = await system.agent.plan(*(call("shop_sql", **sql_call(number, each)) for each in statements))
        return status.get("error_code") or status.get("warnings")

    async with rows(desk, lite, schema=schema(lite)) as system:
        add_rows(lite, *range(1, 8))
        await system.play(1, [READ, SPENT])
        assert await plan(1, add, grant) == "changed_since_read"
        assert await plan(1, "attribs = json_set(attribs, '$.plan', 'x')", grant) == "changed_since_read"
        await system.play(2, [READ, RENAMED])
        assert not await plan(2, add, grant)
        long_list = (
            f"attribs = json_set(attribs, '$.all', json('{list(range(300))}'), '$.credits', attribs->>'credits' + 1)"
        )
        await system.play(6, [READ])
        assert not await plan(6, long_list, grant)
        assert (await system.play(7, [READ, ("write", long_list), ("write", grant)]))["state"] == "SUCCESS"

        whole = [(await system.read(3))["command_id"]]
        system.edit(3, SPENT[1])
        refused = await system.write(3, grant, based_on=whole)
        assert (refused["error_code"], "attribs.credits of product 3" in message(refused)) == (
            "changed_since_read",
            True,
        )
        without_member = [(await system.read(4, "SELECT id, stock FROM product WHERE id = 4"))["command_id"]]
        assert (await system.write(4, f"stock = 1, {grant}", based_on=without_member))["state"] == "SUCCESS"
        removal = await system.play(5, [READ, SPENT, ("write", "attribs = json_remove(attribs, '$.credits')")])
        assert "attribs.credits of product 5" in message(removal)


async def test_a_secret_member_gets_no_digest_and_stops_nothing(desk, lite, monkeypatch):
    packed = []
    monkeypatch.setattr(check, "pack_changes", lambda values: packed.extend(values) or own_writes.pack_changes(values))
    secret = edited('"plan": "pro"', f'"password": "{SECRET}"')
    async with rows(desk, lite, schema=schema(lite)) as system:
        add_rows(lite, 1)
        done = await system.play(1, [secret, READ, ("write", "attribs = json_remove(attribs, '$.password')")])
    assert done["state"] == "SUCCESS"
    members = [each for each in packed if each.part_of]
    assert members
    assert SECRET not in str(members)


@pytest.mark.parametrize("declared", ["JSON", "jsonb", "STRING", "NUMERIC", "POINT"])
async def test_a_document_is_guarded_in_a_sqlite_column_of_any_declared_type(desk, lite, declared):
    grant = ("write", "attribs = json_set(attribs, '$.credits', 15)")
    async with rows(desk, lite, schema=schema(lite).replace("attribs text", f"attribs {declared}")) as system:
        add_rows(lite, 1, 2)
        read_id = (await system.read(1))["command_id"]
        system.edit(1, SPENT[1])
        assert (await system.write(1, grant[1], based_on=[read_id]))["error_code"] == "changed_since_read"
        assert (await system.play(2, [READ, RENAMED, grant]))["state"] == "SUCCESS"
