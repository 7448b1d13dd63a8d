"""`remit wrap --mask`: agents get pseudonyms, and approvers get the values."""

import hashlib

from adapters.database.privacy.masks import PSEUDONYM
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, doctors_warnings, rows_as, section, traces, unwrap, wrap, wrapped
from tests.adapters.database.writing import Writer, dump
from tests.support.connectors import call, connected
from tests.support.database.reads import client_of, query, refusal, schema

SHOP = """
CREATE TABLE customer (id integer PRIMARY KEY, name text, email text UNIQUE, phone text, password text);
CREATE TABLE signup (id integer PRIMARY KEY, email text);
CREATE VIEW contact AS SELECT email AS address FROM customer;
INSERT INTO customer VALUES (1, 'Ann', 'ann@real.example', '1', 'x'), (2, 'Bob', NULL, '2', 'x');
INSERT INTO signup VALUES (1, 'ann@real.example'), (2, 'ann@real.example'), (3, 'eve@real.example');
"""


@on_all_databases
async def test_pseudonyms_join_and_group_and_no_query_reveals_a_value(db, desk):
    db.sql(SHOP)
    notes = (await wrapped(desk, db, "--mask", "email"))["notes"]
    personal = next(note for note in notes if "personal data" in note)
    assert "customer.phone" in personal
    assert "email" not in personal
    client = client_of(desk, db)
    qualified = f"{db.schema}.customer"
    result = await query(client, f"SELECT customer.* FROM {qualified} ORDER BY id; -- all")
    assert "customer.email" in result["note"]
    (_, _, pseudonym, _), bob = result["rows"]
    assert PSEUDONYM.fullmatch(pseudonym)
    assert pseudonym[-20:] not in hashlib.sha256(b"ann@real.example").hexdigest()
    assert bob == ["2", "Bob", None, "2"]
    joined = "SELECT s.email, count(*) FROM customer c JOIN signup s ON s.email = c.email GROUP BY s.email"
    for sql, rows in {
        joined: [[pseudonym, "2"]],
        f"SELECT id FROM customer WHERE email = '{pseudonym}'": [["1"]],
        "SELECT id FROM customer WHERE email = 'ann@real.example' OR email LIKE '%@%'": [],
        "SELECT upper(email) AS name FROM customer WHERE id = 1": [[pseudonym.upper()]],
        f"WITH customer AS (SELECT email FROM {qualified} WHERE id = 1) SELECT 1 FROM signup WHERE email = ''": [],
    }.items():
        assert (await query(client, sql))["rows"] == rows, sql
    if db.is_mysql:
        assert "masked column" in (await refusal(client, f"EXPLAIN {joined}")).message
    else:
        assert (await query(client, f"EXPLAIN {joined}"))["rows"]
    assert "note" not in await query(client, "SELECT name FROM customer")
    assert (await schema(client, "customer"))["tables"][0]["masked"] == ["email"]
    for sql in (
        "SELECT * FROM contact",
        "SELECT email, password FROM customer",
        f"SELECT email, (SELECT max(summary) FROM {client.settings.marker}) FROM customer",
        "SELECT email, query_to_xml('SELECT email FROM customer', true, true, '') FROM customer",
    ):
        assert "real.example" not in (await refusal(client, sql)).message, sql
    if not db.is_sqlite:
        assert rows_as(desk, db, "reader", "SELECT email FROM customer") == "denied"
        retyped = "MODIFY email" if db.is_mysql else "ALTER email TYPE"
        db.sql(f"ALTER TABLE signup {retyped} varchar(99); ALTER TABLE customer DROP phone")
        assert (await query(client, joined))["rows"] == [[pseudonym, "2"]]
    await wrapped(desk, db)
    assert (await query(client_of(desk, db), joined))["rows"] == [[pseudonym, "2"]]


@on_all_databases
async def test_doctor_notices_a_renamed_masked_column_and_unwrap_removes_the_masks(db, desk):
    db.sql(SHOP)
    assert "customer.email" in (await wrap(desk, db, "--mask", "customer.emial")).document["error"]["fix"]
    await wrapped(desk, db, "--mask", "signup.email")
    assert await doctors_warnings(desk) == {}
    db.sql("ALTER TABLE signup RENAME COLUMN email TO address")
    await refusal(client_of(desk, db), "SELECT address FROM signup")
    assert "signup.email" in (await doctors_warnings(desk))["left_out_missing"]
    await wrapped(desk, db, "--mask", "signup.address", "--mask", "customer.phone")
    await wrapped(desk, db, "--include", "customer.phone")
    assert [entry.partition(".")[2] for entry in section(desk)["mask"]] == ["signup.address"]
    ((address, phone),) = (
        await query(client_of(desk, db), "SELECT address, phone FROM signup, customer ORDER BY phone LIMIT 1")
    )["rows"]
    assert PSEUDONYM.fullmatch(address)
    assert phone == "1"
    await unwrap(desk, db)
    assert traces(db) == []


@on_all_databases
async def test_the_approver_sees_the_values_and_the_agent_never_does(db, desk):
    db.sql(SHOP)
    await wrapped(desk, db, "--mask", "email")
    before = dump(db)
    told = []
    async with connected(desk) as agent:
        for sql in (
            "UPDATE customer SET email = 'new@example.com' WHERE id = 1",
            "UPDATE customer SET name = 'Anna' WHERE id = 1",
            "DELETE FROM customer WHERE id = 1",
        ):
            told.append(await agent.send("propose_shop_sql", {"arguments": change(sql), "preview": True}))
            waiting = await agent.propose("shop_sql", change(sql))
            assert "ann@real.example" in await agent.page(waiting), sql
            asked = {"command_id": waiting["command_id"], "detail": "detailed"}
            told += [waiting, await agent.send("query_command_status", asked)]
            done = await agent.approve(waiting)
            assert done["state"] == "SUCCESS"
            assert dump(db) != before
            undo = await agent.propose_undo(done)
            assert "ann@real.example" in await agent.page(undo), sql
            told += [done, undo, await agent.approve(undo), await agent.send("query_command_status", asked)]
            assert dump(db) == before
        calls = [call("shop_sql", **change(f"DELETE FROM signup WHERE id = {key}")) for key in (1, 3)]
        plan = await agent.plan(*calls)
        assert "eve@real.example" in await agent.page(plan)
        told += [plan, await agent.approve(plan), await agent.send("query_command_status", {"detail": "detailed"})]
    assert db.sql("SELECT id FROM signup") == [(2,)]
    assert "real.example" not in str(told)


@on_all_databases
async def test_a_write_can_neither_test_nor_copy_a_masked_value(db, desk):
    db.sql(SHOP)
    await wrapped(desk, db, "--mask", "email")
    shop = Writer(db)
    shop.client = client_of(desk, db)
    ((pseudonym,),) = (await query(shop.client, "SELECT email FROM customer WHERE id = 1"))["rows"]
    for sql in (
        "UPDATE customer SET name = email WHERE id = 1",
        "DELETE FROM signup WHERE email LIKE 'e%'",
        f"UPDATE customer SET email = '{pseudonym}' WHERE id = 2",
    ):
        assert (await shop.refused(shop.propose(sql))).code == "left_out", sql
    proposed = await shop.propose(
        "INSERT INTO signup VALUES (4, 'a')",
        "UPDATE signup SET email = 'b' WHERE id = 4",
        "UPDATE signup SET email = NULL WHERE id = 3",
    )
    assert [(before, after["email"]) for _, _, before, after in proposed.shown] == [
        (None, "a"),
        ({"email": "a"}, "b"),
        ({"email": "eve@real.example"}, None),
    ]
    renamed = "UPDATE customer SET name = 'Anna' WHERE id = 1"
    state = (await shop.propose(renamed)).preview.state
    db.sql(f"UPDATE {shop.client.settings.marker} SET summary = 'another key'")
    assert (await shop.propose(renamed)).preview.state != state, "the signed digest must depend on the masks' key"
    proposed = await shop.propose("UPDATE signup SET email = NULL WHERE id = 3")
    db.sql("UPDATE signup SET email = 'moved@real.example' WHERE id = 3")
    error = await shop.refused(proposed.apply())
    assert (error.code, "real.example" in error.message) == ("current_value_changed", False)
