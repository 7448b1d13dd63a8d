"""Which statements count as spellings of one another."""

import asyncio

import pytest

from adapters.database.parts import KINDS
from adapters.database.tools import SqlStatement
from adapters.database.write.normal_form import normal_form
from tests.adapters.database.conftest import on_servers
from tests.adapters.database.writing import arguments
from tests.support.connectors import connected
from tests.support.database.writes import TOOL, home_for

CREDIT = "UPDATE customer SET credit = credit + 5 WHERE id = 1"
SUBQUERY = "DELETE FROM note WHERE id IN (SELECT id FROM old WHERE n <> -1.5e3 ORDER BY id)"
SAME = [
    *(
        (CREDIT, each)
        for each in (
            f"{CREDIT} ",
            f"\n\t{CREDIT} ;; ",
            f"{CREDIT}; -- again",
            f"/* try 2 */ {CREDIT}",
            CREDIT.lower(),
            CREDIT.upper(),
            "UPDATE customer\r\nSET credit=credit+5/**/WHERE -- which\nid=1",
            "UPDATE customer SET credit = ((credit + 5)) WHERE (id = 1) RETURNING id",
            "UPDATE customer SET credit = customer.credit + 5 WHERE customer . id = 1",
            "UPDATE customer AS c SET credit = c.credit + 5 WHERE c.id = 1",
        )
    ),
    (SUBQUERY, "delete from note where id in(select id from old where n!=- 1.5E3 order/* */by id)"),
    (SUBQUERY, SUBQUERY.replace("ORDER BY", "order\n  by")),
    (SUBQUERY, SUBQUERY.replace("ORDER BY", "ORDER -- again\nBY")),
    ("INSERT INTO t (a, b) VALUES (x'FF', NULL), (-1, TRUE)", "insert into t(a,b)values(X'ff',null),(- 1,true);"),
]
DIFFERENT = [
    (CREDIT, CREDIT.replace("5", "50")),
    (CREDIT, CREDIT.replace("+", "-")),
    (CREDIT, CREDIT.replace("= 1", "= 2")),
    (CREDIT, CREDIT.replace("5", "'5'")),
    ("UPDATE t SET a = (a + 1) * 2", "UPDATE t SET a = a + 1 * 2"),
    ("UPDATE one.t SET a = 1", "UPDATE two.t SET a = 1"),
    *(
        (f"UPDATE t SET a = {first}", f"UPDATE t SET a = {second}")
        for first, second in (
            ("'Paid'", "'paid'"),
            ("'a b'", "'a  b'"),
            ("'a;'", "'a'"),
            ("'a -- b'", "'a -- c'"),
            ("'/* b */'", "'/* c */'"),
            ("'b'", "b"),
            ("x'41'", "'41'"),
            (r"'a\nb'", r"'a\\nb'"),
        )
    ),
]


def is_same(first, second, kind):
    forms = [normal_form([SqlStatement(sql=sql, rows=1)], kind) for sql in (first, second)]
    return forms[0] == forms[1]


@pytest.mark.parametrize("kind", KINDS)
def test_spelling_does_not_count_and_values_do(kind):
    assert [pair for pair in SAME if not is_same(*pair, kind)] == []
    assert [pair for pair in DIFFERENT if is_same(*pair, kind)] == []


@pytest.mark.parametrize(
    ("kind", "other", "expected"),
    [
        ("postgresql", CREDIT.replace("customer", '"customer"'), True),
        ("postgresql", CREDIT.replace("customer", '"Customer"'), False),
        ("postgresql", CREDIT.replace("SET", "/* a /* nested */ comment */ SET"), True),
        ("postgresql", CREDIT.replace("UPDATE", "UPDATE /*+ no hint */"), True),
        ("postgresql", f"{CREDIT} # 2", False),
        ("postgresql", f"{CREDIT}--2", True),
        ("sqlite", CREDIT.replace("customer", "[Customer]"), True),
        ("sqlite", f"{CREDIT} /*! AND 0 */", True),
        ("sqlite", f"{CREDIT} /*+ no hint */", True),
        ("mysql", CREDIT.replace("customer", "`customer`"), True),
        ("mysql", f"{CREDIT} # again", True),
        ("mysql", f"{CREDIT}--2", False),
        ("mysql", f"{CREDIT} /*! AND 0 */", False),
        ("mysql", f"{CREDIT} /*M! AND 0 */", False),
    ],
)
def test_each_database_has_its_own_quotes_and_comments(kind, other, expected):
    assert is_same(CREDIT, other, kind) is expected


@pytest.mark.slow
@on_servers
async def test_a_rule_approves_one_spelling_of_several_statements(db, tmp_path):
    db.sql("CREATE TABLE customer (id integer PRIMARY KEY, credit integer); INSERT INTO customer VALUES (1, 0), (2, 0)")
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    assert (await desk.asks("rule", "add", "credits", "--intent", "shop.sql", "--count", "10")).code == 0
    second = CREDIT.replace("= 1", "= 2")
    async with connected(desk, "--allow-rules") as agent:
        states = [
            (await agent.propose(TOOL, arguments(*statements), request_id=ticket))["state"]
            for ticket, statements in {
                "T-1": (CREDIT, second),
                "T-2": (f"{CREDIT.replace('credit', 'CREDIT')};", f"/* again */ {second.lower()} "),
                "T-3": (CREDIT, second.replace("5", "7")),
            }.items()
        ]
    assert states == ["SUCCESS", "AWAITING_APPROVAL", "SUCCESS"]
    assert db.sql("SELECT credit FROM customer ORDER BY id") == [(10,), (12,)]
