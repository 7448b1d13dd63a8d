"""A read does not concern a row merely because it has the same name for a table, a view or a kind of row."""

import pytest

from tests.support.stale_reads import forget_reads, rows

pytestmark = pytest.mark.slow

TENANT = """
CREATE TABLE {0}loan (id integer PRIMARY KEY, title text, due date);
CREATE VIEW {0}loans AS SELECT title, due FROM {0}loan;
INSERT INTO {0}loan SELECT i, 'Book ' || chr(64 + i), date '2030-01-01' + 2 * i FROM generate_series(1, 25) i;
"""
PEOPLE = """
CREATE TABLE person (id integer PRIMARY KEY);
CREATE TABLE attribute (
    person_id integer, code varchar(20), choice varchar(20), PRIMARY KEY (person_id, code),
    FOREIGN KEY (person_id) REFERENCES person (id)
);
INSERT INTO person VALUES (41), (42), (43), (44);
INSERT INTO attribute VALUES (41, 'GRADE', 'low'), (42, 'GRADE', 'low'), (43, 'GRADE', 'high'), (44, 'GRADE', 'high');
"""


async def outcome(system, query, edit, write):
    forget_reads(system.agent.desk)
    status = await system.play(0, [("read", query), ("sql", edit), ("write", write)])
    return status.get("error_code") or status["state"]


@pytest.mark.services
async def test_the_tables_and_views_of_another_schema_are_told_apart(desk, pg):
    other = f"{pg.schema}_other"
    schema = f"{TENANT.format('')} CREATE SCHEMA {other}; {TENANT.format(f'{other}.')}"
    first = f"SELECT title, due FROM {pg.schema}.loans ORDER BY due LIMIT 5"
    try:
        async with rows(desk, pg, schema=schema) as system:
            write = "UPDATE loan SET due = '2031-01-01' WHERE id = {}"
            edit = "UPDATE {} SET due = due + 1 WHERE id = {}"
            assert await outcome(system, first, edit.format("loan", 1), write.format(20)) == "SUCCESS"
            assert await outcome(system, first, edit.format("loan", 2), write.format(2)) == "changed_since_read"
            for source in ("loan", "loans"):
                query = f"SELECT max(due) FROM {other}.{source}"
                by_title = f"UPDATE loan SET due = '2032-01-01' WHERE title LIKE '%{'U' if source == 'loan' else 'V'}'"
                assert await outcome(system, query, edit.format(f"{other}.loan", 25), by_title) == "SUCCESS"
    finally:
        pg.sql(f"DROP SCHEMA IF EXISTS {other} CASCADE")


async def test_a_report_on_one_kind_of_row_does_not_name_each_persons(desk, lite):
    report = "SELECT choice, count(*) FROM attribute WHERE code = 'GRADE' GROUP BY 1"
    edit = "UPDATE attribute SET choice = 'none' WHERE person_id = {}"
    write = "UPDATE attribute SET choice = 'top' WHERE person_id = {} AND code = 'GRADE'"
    async with rows(desk, lite, schema=PEOPLE) as system:
        assert await outcome(system, report, edit.format(41), write.format(43)) == "SUCCESS"
        own = "SELECT max(choice) FROM attribute WHERE person_id = 42 AND code = 'GRADE'"
        assert await outcome(system, own, edit.format(42), write.format(42)) == "changed_since_read"
        listed = "SELECT choice FROM attribute WHERE code = 'GRADE'"
        assert await outcome(system, listed, edit.format(44), write.format(44)) == "changed_since_read"
