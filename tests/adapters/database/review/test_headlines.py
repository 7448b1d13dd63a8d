"""The first line that an approver reads about a change's rows, and that ordinary changes get no flag."""

from dataclasses import replace

from adapters.database.write.tool import SQL_WRITE
from execution.core.calls.change_context import context_json, with_context
from tests.adapters.database.writing import Writer

TICKETS = """
CREATE TABLE account (id integer PRIMARY KEY, name varchar(40));
CREATE TABLE city (id integer PRIMARY KEY, name varchar(40));
CREATE TABLE event (
    id integer PRIMARY KEY, account_id integer, city_id integer, name varchar(40), starts_on date,
    FOREIGN KEY (account_id) REFERENCES account (id), FOREIGN KEY (city_id) REFERENCES city (id)
);
CREATE TABLE ticket (
    id integer PRIMARY KEY, event_id integer NOT NULL, name varchar(40), is_hidden_without_code boolean, price integer,
    FOREIGN KEY (event_id) REFERENCES event (id)
);
CREATE TABLE guest (
    id integer PRIMARY KEY, event_id integer NOT NULL, ticket_id integer NOT NULL, city_id integer, name varchar(40),
    status varchar(20), seat varchar(20), deleted_at date,
    FOREIGN KEY (event_id) REFERENCES event (id), FOREIGN KEY (ticket_id) REFERENCES ticket (id),
    FOREIGN KEY (city_id) REFERENCES city (id)
);
INSERT INTO account VALUES (1, 'Lantern');
INSERT INTO city VALUES (1, 'Leeds'), (2, 'York');
INSERT INTO event VALUES (1, 1, 1, 'Jazz', '2027-02-06'), (2, 1, 1, 'Jazz', '2027-03-06'), (3, 1, 2, 'Films', NULL);
INSERT INTO ticket VALUES (1, 1, 'VIP', false, 100), (2, 1, 'Basic', false, 40), (3, 3, 'Day', false, 20),
    (4, 3, 'Night', false, 60);
INSERT INTO guest VALUES (1, 1, 1, 1, 'Ann', 'open', NULL, NULL), (2, 1, 1, 2, 'Ben', 'open', NULL, NULL),
    (3, 1, 2, 1, 'Cleo', 'paid', NULL, NULL), (4, 1, 2, 2, 'Dev', 'open', NULL, NULL),
    (5, 1, 2, 1, 'Eva', 'open', NULL, NULL), (6, 3, 3, 2, 'Finn', 'open', NULL, '2026-12-01');
"""
LIBRARY = """
CREATE TABLE branches (branchcode varchar(3) PRIMARY KEY, branchname varchar(40));
CREATE TABLE kinds (code varchar(3) PRIMARY KEY, description varchar(40));
CREATE TABLE patrons (id integer PRIMARY KEY, surname varchar(40), forename varchar(40), joined date);
CREATE TABLE works (id integer PRIMARY KEY, title varchar(40), medium varchar(10));
CREATE TABLE loans (
    id integer PRIMARY KEY, patron_id integer, work_id integer, branchcode varchar(3), due timestamp NULL, fee integer,
    note varchar(40), FOREIGN KEY (patron_id) REFERENCES patrons (id) ON DELETE SET NULL,
    FOREIGN KEY (work_id) REFERENCES works (id), FOREIGN KEY (branchcode) REFERENCES branches (branchcode)
);
INSERT INTO branches VALUES ('NOR', 'Northgate'), ('NFD', 'Northfield');
INSERT INTO kinds VALUES ('BK', 'Book');
INSERT INTO patrons VALUES (1, 'Lee', 'Ann', '2020-01-01'), (2, 'Roy', 'Ben', '2021-01-01'), (3, 'Fox', 'Cy', NULL);
INSERT INTO works VALUES (1, 'Dune', 'book'), (2, 'Dune', 'DVD'), (3, 'Emma', 'book');
INSERT INTO loans VALUES (1, 1, 1, 'NOR', '2027-06-20 18:00:00', 1, NULL),
    (2, 1, 1, 'NOR', '2027-06-21 18:00:00', 2, NULL),
    (3, 1, 3, 'NOR', '2027-06-23 18:00:00', 3, NULL), (4, 1, 3, 'NOR', NULL, 4, NULL),
    (5, 2, 3, 'NFD', NULL, 35, NULL), (6, 1, 3, 'NFD', '2027-06-23 18:00:00', 6, NULL);
"""


async def listed(writer, *statements):
    proposed = await writer.propose(*statements)
    return (await SQL_WRITE.preview(replace(proposed.call, stage="turn", planned={}))).changes


async def headline(writer, *statements):
    return next(change.headline for change in (await listed(writer, *statements)).changes if change.headline)


async def test_a_row_has_its_status_its_parents_and_what_tells_it_from_a_namesake(any_db):
    writer = Writer(any_db, TICKETS)
    (entry,) = (await listed(writer, "UPDATE guest SET seat = 'A1' WHERE id = 1")).changes
    assert (entry.headline.name, entry.headline.facts) == ("Ann", (("", "open"), ("in", "Jazz"), ("\u203a", "VIP")))
    assert entry.context["ticket"] == "VIP", "a flag is no part of a name"
    namesake = await headline(writer, "UPDATE event SET city_id = 1, name = 'Blues' WHERE id = 2")
    assert namesake.facts == (("starts_on", "2027-03-06"), ("", "name not unique")), "all rows share the account"


async def test_what_stands_out_is_flagged(any_db):
    writer = Writer(any_db, TICKETS)
    for statement, flag in {
        ("DELETE FROM guest WHERE event_id = 1", 5): "1 paid",
        ("UPDATE guest SET status = 'void' WHERE event_id = 1", 5): "1 paid",
        "UPDATE guest SET seat = 'A1' WHERE id = 6": "deleted_at set",
        "UPDATE guest SET ticket_id = 3 WHERE id = 1": "ticket of another event",
        "INSERT INTO guest (id, event_id, ticket_id, name) VALUES (9, 1, 4, 'Gus')": "ticket of another event",
        "INSERT INTO ticket (id, event_id, name) VALUES (9, 1, 'VIP')": "exists already",
    }.items():
        assert (await headline(writer, statement)).flag == flag, statement


async def test_ordinary_changes_have_no_flag(any_db):
    writer = Writer(any_db, TICKETS)
    for statement in (
        "UPDATE guest SET ticket_id = 2 WHERE id = 1",
        "UPDATE guest SET event_id = 3, ticket_id = 3 WHERE id = 2",
        "UPDATE guest SET city_id = 2 WHERE id = 1",  # guests come from other cities than their event's
        "UPDATE guest SET deleted_at = NULL WHERE id = 6",
        "DELETE FROM guest WHERE id = 6",
        ("DELETE FROM guest WHERE event_id = 1 AND status = 'open'", 4),
        "INSERT INTO ticket (id, event_id, name) VALUES (9, 3, 'VIP')",
        "INSERT INTO event (id, account_id, city_id, name, starts_on) VALUES (9, 1, 1, 'Jazz', '2027-04-06')",
    ):
        assert (await headline(writer, statement)).flag == "", statement


async def test_the_comparisons_with_other_rows_share_the_round_trips_of_the_parents(pg, sent):
    writer = Writer(pg, TICKETS)
    counts = []
    for assignment in ("seat = 'warm'", "ticket_id = 2", "ticket_id = 3"):
        sent.clear()
        found = await headline(writer, f"UPDATE guest SET {assignment} WHERE id = 1")
        counts.append(len(sent))
    assert found.flag == "ticket of another event"
    assert counts[2] <= counts[1]


async def test_a_set_has_its_rule_once_and_counts_each_row_once(any_db):
    writer = Writer(any_db, TICKETS)
    found = await headline(writer, ("UPDATE ticket SET price = price * 105 / 100", 4))
    assert (found.count, found.fields) == (4, (("price", "", "+5%"),))
    assert ("in", "2 events: Jazz (2), Films (2)") in found.facts
    twice = ("UPDATE guest SET seat = 'A' WHERE id = 1", ("UPDATE guest SET status = 'paid' WHERE id <= 2", 2))
    assert (await headline(writer, *twice)).count == 2


async def test_a_headline_is_masked_and_stays_out_of_the_list_that_agents_get(any_db):
    changes = await listed(Writer(any_db, TICKETS), "UPDATE guest SET seat = 'A1' WHERE id = 1")
    stored = context_json(changes, 50, lambda text: text.replace("Jazz", "***"))
    assert "Jazz" not in stored
    assert ["in", "***"] in with_context(changes, stored).changes[0].headline.facts
    assert "headline" not in changes.to_json()


async def test_a_set_counts_the_rows_that_its_condition_only_just_leaves_out(any_db):
    writer = Writer(any_db, LIBRARY)
    update = "UPDATE loans SET note = 'x' WHERE "
    for (condition, rows), expected in {
        ("branchcode = 'NOR' AND due BETWEEN '2027-06-16' AND '2027-06-23'", 2): (
            "1 with due later on 2027-06-23, 1 with due null"
        ),
        ("(loans.due >= '2027-06-01' AND due < '2027-07-01')", 4): "2 with due null",
        ("fee < 3 AND work_id IN (SELECT w.id FROM works AS w WHERE w.medium LIKE 'b%')", 2): "1 with fee 3",
        ("due IS NOT NULL AND due < '2027-07-01'", 4): None,
        ("due < '2027-07-01' OR due IS NULL", 6): None,
        ("fee < 3 OR fee = 3", 3): None,
        ("fee <= 3", 3): None,
        ("id < 3", 2): None,
        ("fee < 2", 1): None,
    }.items():
        assert dict((await headline(writer, (update + condition, rows))).facts).get("leaves out") == expected, condition
    completed = await headline(writer, (update + "due < '2027-07-01'", 4), (update + "due IS NULL", 2))
    assert "leaves out" not in dict(completed.facts)
    assert "leaves out" not in str((await listed(writer, (update + "fee < 3", 2))).to_json())


async def test_a_written_reference_is_told_from_its_namesakes(any_db):
    writer = Writer(any_db, LIBRARY)
    new = await headline(writer, "INSERT INTO loans (id, work_id, fee) VALUES (9, 2, 1)")
    assert ("work", "Dune (medium DVD)") in new.facts
    moved = await headline(writer, ("UPDATE loans SET work_id = 2 WHERE work_id = 3", 4))
    assert moved.fields == (("work_id", "Emma", "Dune (medium DVD)"),)
    assert ("work", "Emma") in (await headline(writer, "INSERT INTO loans (id, work_id, fee) VALUES (9, 3, 1)")).facts


async def test_references_that_move_by_one_amount_are_named(any_db):
    moved = await headline(Writer(any_db, TICKETS), ("UPDATE guest SET ticket_id = ticket_id + 1 WHERE id <= 5", 5))
    assert moved.fields == (("ticket_id", "", "Basic, Day"),)


async def test_a_new_row_shows_the_null_in_a_column_that_other_rows_fill(any_db):
    insert = "INSERT INTO loans (id, patron_id, work_id, branchcode) VALUES (9, 3, 3, 'NOR')"
    (entry,) = (await listed(Writer(any_db, LIBRARY), insert)).changes
    assert [name for name, _, new in entry.headline.fields if new == "null"] == ["fee"]
    assert {"fee", "due", "note"}.intersection(entry.minor_fields) == {"due", "note"}
    assert not entry.headline.flag


async def test_people_and_lookup_rows_have_their_names_only_outside_the_signed_text(any_db):
    writer = Writer(any_db, LIBRARY)
    for statement, names in {
        "UPDATE patrons SET joined = NULL WHERE id = 1": ("Ann Lee", "patrons 1"),
        "UPDATE branches SET branchname = 'North' WHERE branchcode = 'NOR'": ("Northgate", "branches NOR"),
        "DELETE FROM kinds WHERE code = 'BK'": ("Book", "kinds BK"),
    }.items():
        (entry,) = (await listed(writer, statement)).changes
        assert (entry.headline.name, entry.name) == names
    new = await headline(writer, "INSERT INTO loans (id, patron_id, due) VALUES (9, 1, '2027-07-01 18:00:00')")
    assert (new.facts, new.notes) == ((("patron", "Ann Lee"),), ())


async def test_a_deletion_says_which_few_rows_its_foreign_keys_reach(any_db):
    writer = Writer(any_db, LIBRARY)
    assert (await headline(writer, ("DELETE FROM patrons WHERE id >= 2", 2))).notes[0] == (
        "loans:",
        "fee 35 (Ben Roy)",
    )
    assert "loans:" not in dict((await headline(writer, "DELETE FROM patrons WHERE id = 1")).notes), "they are many"
