"""A history table is recognized whether it and its original are named in the singular or the plural."""

import json

import pytest

from adapters.database.privacy.namesakes import contains_name
from adapters.database.setup.copies import Originals
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import doctors_warnings, wrapped
from tests.support.connectors import connector_home
from tests.support.database.reads import client_of, query, refusal
from tests.support.nested_secrets import SECRET, leaks

PAIRS = """
customer/customers movie/movies warehouse/warehouses salary/salaries survey/surveys address/addresses
status/statuses bonus/bonuses tax/taxes batch/batches cache/caches wish/wishes quiz/quizzes hero/heroes
shelf/shelves life/lives diagnosis/diagnoses matrix/matrices alumnus/alumni criterion/criteria medium/media
person/people child/children salesman/salesmen staff/staff order_entry/orders_entries
"""
NOUNS = dict(pair.split("/") for pair in PAIRS.split())
UNRELATED = {"rates": "rat", "planes": "plan", "salaries": "sale", "order_items": "item", "notes": "not"}


@pytest.mark.parametrize("form", ["{}_history", "{}_versions", "audit_{}", "historical{}", "{}history", "{}AuditLog"])
def test_a_history_is_named_after_its_table_in_either_number(form):
    tables = [("shop", name) for name in (*NOUNS, *NOUNS.values())]
    originals = Originals(tables)
    for pair in NOUNS.items():
        for name in pair:
            assert originals.of(("audit", form.format(name))) == {("shop", each) for each in pair}, name
            assert originals.of(("shop", name)) == set()
    for table, other in UNRELATED.items():
        assert Originals([("shop", table)]).of(("shop", form.format(other))) == set()


def test_a_migrations_copy_is_recognized_by_the_same_forms():
    assert [one for one, many in NOUNS.items() if not contains_name(f"{one}_new", many)] == []
    assert [one for one, many in NOUNS.items() if not contains_name(f"tmp_{many}", one)] == []
    assert [table for table, other in UNRELATED.items() if contains_name(f"{other}_new", table)] == []


@on_all_databases
async def test_setup_leaves_out_the_copies_and_a_read_masks_nested_secrets(db, tmp_path):
    tables = [*NOUNS.values(), *(f"{one}_history" for one in NOUNS), "rates", "rat_history"]
    db.sql("; ".join(f"CREATE TABLE {name} (id integer, amount integer)" for name in tables))
    db.sql("CREATE TABLE users (id integer PRIMARY KEY, twofa_key text, twofa_method text, profile text)")
    desk = connector_home(tmp_path / "home")
    chosen = [f"{name}.amount" for name in (*NOUNS.values(), "rates")]
    done = await wrapped(desk, db, *(word for name in chosen for word in ("--leave-out", name)))
    copies = [f"{one}_history.amount" for one in NOUNS]
    assert {entry.partition(".")[2] for entry in done["leave_out"]} == {*chosen, *copies, "users.twofa_key"}
    assert "secret_column_readable" not in await doctors_warnings(desk)

    rows = ", ".join(f"({number}, '{json.dumps(each)}')" for number, each in enumerate(SECRET))
    db.sql(f"INSERT INTO users (id, profile) VALUES {rows}")
    client = client_of(desk, db)
    assert "is left out" in (await refusal(client, "SELECT amount FROM salary_history")).message
    for start in range(0, len(SECRET), 50):
        result = await query(client, f"SELECT profile FROM users WHERE id >= {start} AND id < {start + 50}")
        assert (len(result["rows"]), leaks(result)) == (len(SECRET[start : start + 50]), [])
