"""What lets an approver recognize a change's rows, and who else must not get it."""

import json
import re
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta

import pytest

from adapters.database.preview import prediction
from adapters.database.write.tool import SQL_WRITE
from execution.core.calls.change_context import context_json
from execution.core.calls.changes import ChangeList
from execution.intents.previews.change_results import stored_changes
from execution.views.results.change_lists import count_changes
from tests.adapters.database.review.food_bank import FOOD_BANK
from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import Writer, hiding
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import call, connected

COMPLETE = "UPDATE deliveries SET state = 10, updated_at = CURRENT_TIMESTAMP WHERE id = 22"


async def listed(writer, *statements):
    """Return the changes as an approver gets them."""
    proposed = await writer.propose(*statements)
    return (await SQL_WRITE.preview(replace(proposed.call, stage="turn", planned={}))).changes


def stored(changes):
    return context_json(changes, 50, str)


def highlights(changes):
    return json.loads(stored(changes))["highlights"]


async def test_a_row_is_named_by_what_it_is_and_by_all_its_parents(any_db):
    writer = Writer(any_db, FOOD_BANK)
    (release,) = (await listed(writer, "UPDATE releases SET is_withdrawn = true WHERE id = 19")).changes
    assert release.full_name == "releases 19 (2.1.0) of packages 4 (quill-cli) and users 5 (Emil Lee)"
    assert release.name == "releases 19 of users 5 (Emil Lee, emil@example.org)"
    (link,) = (await listed(writer, "UPDATE memberships SET role = 'admin' WHERE id = 2")).changes
    assert link.full_name == "memberships 2 of users 1 (Ann Lee) and organizations 2 (Hillcrest)"
    (line,) = (await listed(writer, "UPDATE line_items SET quantity = 1 WHERE id = 3")).changes
    assert "deliveries 22 (issued_on 2027-01-22)" in line.full_name
    assert line.context["delivery's partner"] == "St Mary Shelter"


async def test_a_wide_row_shows_its_parents_and_its_date_before_its_flags(any_db):
    (row,) = (await listed(Writer(any_db, FOOD_BANK), COMPLETE)).changes
    assert list(row.context.items())[:5] == [
        ("partner", "St Mary Shelter, mary@example.org"),
        ("warehouse (probably)", "Main"),
        ("created_by", "Ann Lee, ann@riverside.example"),
        ("partner's organization", "Riverside"),
        ("issued_on", "2027-01-22"),
    ]
    assert row.context.keys().isdisjoint({"state", "uuid", "updated_at", "cancelled_at", "lock_version"})
    assert row.minor_fields == ("updated_at",)


async def test_a_row_that_a_call_edits_twice_counts_once(any_db):
    rise = "UPDATE items SET value_in_cents = value_in_cents + 10 WHERE "
    writer = Writer(any_db, FOOD_BANK)
    found = await listed(writer, (f"{rise} id = 1", 1), (f"{rise} category = 'Diapers'", 5))
    assert count_changes([ChangeList.from_json(stored_changes(found, ()))]) == "5 rows edited."
    assert found.summary == (
        "Exception: value_in_cents becomes 45 in 1 row of items: items 1 (Diapers size 1).",
        "value_in_cents rises by 10 in 4 rows of items.",
    )
    assert "Total of 5 rows: value_in_cents 135 → 195." in highlights(found)


async def test_a_total_names_one_of_several_tables_and_has_one_currency(any_db):
    schema = """
        CREATE TABLE invoice (id integer PRIMARY KEY, currency varchar(3), amount integer);
        CREATE TABLE fee (id integer PRIMARY KEY, invoice_id integer REFERENCES invoice (id), amount integer);
        INSERT INTO invoice VALUES (1, 'EUR', 10), (2, 'EUR', 20), (3, 'JPY', 30);
        INSERT INTO fee VALUES (1, 1, 2), (2, 2, 3), (3, 3, 4);
    """
    writer = Writer(any_db, schema)

    async def totals(last):
        rise = f"SET amount = amount + 5 WHERE id <= {last}"
        found = await listed(writer, (f"UPDATE invoice {rise}", last), (f"UPDATE fee {rise}", last))
        return [each for each in highlights(found) if each.startswith("Total")]

    assert await totals(2) == ["Total of 2 rows of invoice: amount 30 → 40.", "Total of 2 rows of fee: amount 5 → 15."]
    assert await totals(3) == []


async def test_the_rows_of_a_cascade_have_a_total_unless_their_owners_differ_in_currency(any_db):
    schema = """
        CREATE TABLE account (id integer PRIMARY KEY, currency varchar(3));
        CREATE TABLE invoice (id integer PRIMARY KEY, account_id integer REFERENCES account (id) ON DELETE CASCADE);
        CREATE TABLE fee (
            id integer PRIMARY KEY, invoice_id integer REFERENCES invoice (id) ON DELETE CASCADE, amount integer
        );
        INSERT INTO account VALUES (1, 'EUR'), (2, 'EUR'), (3, 'JPY');
        INSERT INTO invoice VALUES (1, 1), (2, 2), (3, 3);
        INSERT INTO fee VALUES (1, 1, 20), (2, 2, 30), (3, 3, 40);
    """
    writer = Writer(any_db, schema)

    async def totals(table, last):
        found = await listed(writer, (f"DELETE FROM {table} WHERE id <= {last}", last))
        return [each for each in highlights(found) if each.startswith("Total")]

    for table in ("account", "invoice"):
        assert await totals(table, 2) == ["Total of 2 rows of fee: amount 50."]
        assert await totals(table, 3) == []


async def test_null_and_the_empty_text_are_told_apart(any_db):
    schema = """
        CREATE TABLE task (id integer PRIMARY KEY, status varchar(9), note varchar(9));
        INSERT INTO task (id, status) VALUES (1, 'open'), (2, 'open'), (3, 'open'), (4, ''), (5, ''), (6, NULL);
    """
    found = await listed(Writer(any_db, schema), ("UPDATE task SET note = 'x' WHERE id < 9", 6))
    assert "status: open (3), empty text (2), none (1)." in highlights(found)


async def test_several_rows_say_where_they_differ(any_db):
    writer = Writer(any_db, FOOD_BANK)
    found = await listed(writer, ("UPDATE items SET value_in_cents = 30 WHERE category = 'Diapers'", 5))
    assert highlights(found) == [
        "organization (probably): Riverside (3), Hillcrest (2).",
        "The same in all 5 rows: category: Diapers.",
        "Total of 5 rows: value_in_cents 135 → 150.",
    ]
    assert found.changes[4].context["organization (probably)"] == "Hillcrest"


async def test_counted_rows_are_compared_in_their_sample_and_have_no_total(any_db, monkeypatch):
    async def too_many(derivation, rows, *, is_ceiling):
        raise prediction.TooManyRows

    monkeypatch.setattr(prediction, "list_rows", too_many)
    found = await listed(Writer(any_db, FOOD_BANK), ("UPDATE deliveries SET box_count = 9 WHERE id <= 19", 19))
    split = "partner's organization in a sample of 10 rows of deliveries: Riverside (7), Hillcrest (3)."
    assert split in highlights(found)
    assert found.changes[0].context["issued_on"] == "2027-01-01"
    assert "Total" not in stored(found)


GUESSES = """
CREATE TABLE teams (
  id integer PRIMARY KEY, name text, parent_id integer, FOREIGN KEY (parent_id) REFERENCES teams (id));
CREATE TABLE projects (id integer PRIMARY KEY, name text);
CREATE TABLE owners (id integer PRIMARY KEY, name text);
CREATE TABLE tags (id integer PRIMARY KEY, name text);
CREATE TABLE a (id integer PRIMARY KEY, lead_id integer, FOREIGN KEY (lead_id) REFERENCES teams (id));
CREATE TABLE b (id integer PRIMARY KEY, lead_id integer, FOREIGN KEY (lead_id) REFERENCES owners (id));
CREATE TABLE task (
  id integer PRIMARY KEY, parent_id integer, lead_id integer, owner_id integer, owner_type text, tag_id text,
  project_id integer, size integer);
INSERT INTO teams VALUES (1, 'Wrong', NULL);
INSERT INTO owners VALUES (1, 'Wrong');
INSERT INTO tags VALUES (1, 'Wrong');
INSERT INTO projects VALUES (1, 'Website');
INSERT INTO task VALUES (1, 1, 1, 1, 'Team', '1', 1, 0);
"""


async def test_a_reference_is_guessed_only_if_nothing_speaks_against_it(any_db):
    found = await listed(Writer(any_db, GUESSES), "UPDATE task SET size = 2")
    assert found.changes[0].full_name == "task 1 of probably projects 1 (Website)"
    assert "Wrong" not in stored(found)


async def test_an_insert_names_the_rows_behind_its_ids_and_marks_its_odd_rows(any_db):
    values = "(10, 8, 1, 90), (11, 8, 4, 110), (12, 8, 4, 110), (13, 8, 2, 9000)"
    insert = f"INSERT INTO line_items (id, delivery_id, item_id, quantity) VALUES {values}"
    found = await listed(Writer(any_db, FOOD_BANK), (insert, 4))
    first = found.changes[0]
    assert first.value_notes["item_id"] == "Diapers size 1"
    assert first.value_notes["delivery_id"].startswith("deliveries 8 (issued_on 2027-01-08) · partner: Family Center")
    assert first.after.keys() - first.minor_fields == {"delivery_id", "item_id", "quantity"}
    assert highlights(found)[:2] == [
        "Outlier: quantity is 9,000 in one row. In the other 3 it is 90 to 110.",
        "Duplicate: 2 rows are equal (quantity 110).",
    ]
    assert highlights(found)[-1] == "Total of 4 rows: quantity 9,310."


def in_two_weeks(db):
    if db.is_sqlite:
        return "date('now', '+14 days')"
    return "CURRENT_DATE + INTERVAL 14 DAY" if db.is_mysql else "current_date + 14"


def is_in_two_weeks(note):
    """The database may be in another time zone."""
    return abs(date.fromisoformat(note[:10]) - datetime.now(UTC).date() - timedelta(days=14)).days <= 1


async def test_an_expression_of_the_clock_shows_its_value_at_the_preview(any_db):
    writer = Writer(any_db, FOOD_BANK)
    sql = f"UPDATE notices SET ends_on = {in_two_weeks(any_db)} WHERE id = 1"
    (row,) = (await listed(writer, sql)).changes
    assert row.after["ends_on"].startswith("<known only at the write")
    assert is_in_two_weeks(row.value_notes["ends_on"])
    assert re.search(r"at the preview, [\d,]+ \w+ earlier$", row.value_notes["ends_on"])


async def test_an_estimate_can_use_the_rows_own_value(db):
    later = "max(ends_on, date('now'))" if db.is_sqlite else "greatest(n.ends_on, current_date)"
    (row,) = (await listed(Writer(db, FOOD_BANK), f"UPDATE notices AS n SET ends_on = {later}")).changes
    assert row.value_notes == {"ends_on": "2099-01-01 at the preview"}


async def test_a_text_that_depends_on_the_clock_has_no_estimate(db):
    (row,) = (await listed(Writer(db, FOOD_BANK), "UPDATE notices SET message = message || current_date")).changes
    assert row.value_notes == {}


async def test_an_upsert_shows_the_proposed_expression_and_signs_what_it_did_before(any_db):
    writer = Writer(any_db, FOOD_BANK)
    sql = f"INSERT INTO notices (id, ends_on) VALUES (1, {in_two_weeks(any_db)}) "
    if any_db.is_mysql:
        sql += "ON DUPLICATE KEY UPDATE ends_on = VALUES(ends_on)"
    else:
        sql += "ON CONFLICT (id) DO UPDATE SET ends_on = excluded.ends_on"
    (row,) = (await listed(writer, sql)).changes
    assert "excluded" not in row.after["ends_on"]
    assert is_in_two_weeks(row.value_notes["ends_on"])
    assert repr(prediction.Unknown("excluded.x", "now()")) == "Unknown(description='excluded.x')"


async def test_an_undo_has_the_same_context(any_db):
    done = await Writer(any_db, FOOD_BANK).run(COMPLETE)
    (row,) = (await done.propose_undo()).changes
    assert row.context["issued_on"] == "2027-01-22"


PRIVATE = """
CREATE TABLE firm (id integer PRIMARY KEY, name text, tax_code varchar(20) UNIQUE, city text);
CREATE TABLE vault (id integer PRIMARY KEY, name text);
CREATE TABLE staff (
  id integer PRIMARY KEY, firm_id integer, vault_id integer, name text, salary integer, ssn text, note text,
  api_token text, grade integer, FOREIGN KEY (firm_id) REFERENCES firm (id));
CREATE TABLE settings (id integer PRIMARY KEY, name text, value text, autoload integer);
INSERT INTO firm VALUES (1, 'PRIVATE firm', 'PRIVATE-tax', 'Leeds');
INSERT INTO vault VALUES (1, 'PRIVATE vault');
INSERT INTO settings VALUES (1, 'smtp_password', 'PRIVATE1', 0);
INSERT INTO staff VALUES
  (1, 1, 1, 'PRIVATE Ann', 7771, 'PRIVATE-1', 'see postgres://app:PRIVATEpw9x@db/app', 'PRIVATEtoken1', 2),
  (2, 1, 1, 'PRIVATE Bo', 7772, 'PRIVATE-2', 'part time', 'PRIVATEtoken2', 2),
  (3, 1, 1, 'PRIVATE Cy', 777000, 'PRIVATE-3', 'part time', 'PRIVATEtoken3', 2);
"""


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE staff SET grade = 3 WHERE id = 1",
        ("UPDATE staff SET grade = 3", 3),
        ("UPDATE staff SET salary = 777", 3),
        ("DELETE FROM staff", 3),
        "INSERT INTO staff (id, firm_id, vault_id) VALUES (4, 1, 1)",
        "UPDATE settings SET autoload = 1",
    ],
)
async def test_no_left_out_masked_or_secret_value_reaches_a_name_or_the_context(any_db, statement):
    masked = hiding(any_db, "staff.name", "staff.salary", "firm.name")["leave_out"]
    left_out = hiding(any_db, "staff.ssn", "firm.tax_code", "vault.name")["leave_out"]
    mask = () if any_db.is_mysql else masked  # there, only setup can create the views of a mask
    writer = Writer(any_db, PRIVATE, mask=mask, leave_out=masked + left_out, mask_credentials=True)
    done = await writer.run(statement)
    undo = await done.propose_undo()
    await undo.apply()
    for changes in (await listed(writer, statement), undo.preview.changes):
        text = stored(changes)
        assert "PRIVATE" not in text
        assert "777" not in text


async def test_only_approvers_get_the_context_and_an_erasure_removes_it(db, tmp_path):
    db.sql(FOOD_BANK)
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, db)
    one = change(COMPLETE)
    batches = change("UPDATE deliveries SET box_count = 1", 28) | {"in_batches": True}
    told = []
    async with connected(desk) as agent:
        for arguments in (one, batches):
            told.append(
                await agent.send("propose_shop_sql", {"arguments": arguments, "preview": True, "wait_seconds": 20})
            )
        planned = [call("shop_sql", **change(COMPLETE.replace("22", number))) for number in ("5", "6")]
        told.append(
            await agent.send("propose_plan", {"title": "Two", "calls": planned, "preview": True, "wait_seconds": 20})
        )
        for each in told:
            assert "deliveries" in json.dumps(each), each
        finished = []
        for propose in (agent.propose("shop_sql", one), agent.plan(*planned), agent.propose("shop_sql", batches)):
            waiting = await propose
            assert "Maya Ortiz" in await agent.page(waiting)
            if not finished:  # the context is not compared at the write
                db.sql("UPDATE deliveries SET comment = 'Ring twice'")
            finished.append(await agent.approve(waiting))
            assert finished[-1]["state"] == "SUCCESS"
            told += [waiting, finished[-1]]
    assert not re.search("Maya Ortiz|side door|Riverside|Hillcrest", json.dumps(told))

    def journal():
        return b"".join(path.read_bytes() for path in desk.home.rglob("*") if path.is_file())

    assert b"Maya Ortiz" in journal()
    for each in finished:
        erased = await desk.asks("artifact", "erase", each["command_id"], "--reason", "asked", "--yes")
        assert erased.code == 0, erased.stdout
    assert b"Maya Ortiz" not in journal()
