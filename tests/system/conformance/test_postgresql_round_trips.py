"""Statements that share a round trip behave as if each were sent alone, also when one fails."""

import psycopg
import pytest

from execution.store.drivers import postgresql

BEGIN = ("BEGIN", ())
COMMIT = ("COMMIT", ())
NOTES = ("SELECT body FROM notes ORDER BY body", ())


@pytest.fixture
def conn(journal_url):
    opened = postgresql._connect(postgresql.parse_url(journal_url))
    opened.execute("CREATE TEMP TABLE notes (body text)")
    yield opened
    opened.close()


def insert(body):
    return "INSERT INTO notes VALUES (%s)", (body,)


@pytest.mark.parametrize("limit", [0, 1, 100])
def test_results_do_not_depend_on_how_many_statements_are_prepared(conn, limit):
    conn.prepared.limit = limit
    values = ["%s $1 ' \0 é", 7, 2**40, True, 0.5, b"\xff", None]
    queries = [("SELECT %s, '100%%'", (value,)) for value in values]
    for _ in range(2):
        assert conn.fetch(queries) == [[(value, "100%")] for value in values]
    (kept,) = conn.execute("SELECT count(*) FROM pg_prepared_statements").fetchone()
    assert kept == min(limit, 6)


def test_requests_and_responses_may_both_exceed_the_socket_buffers(conn):
    text = "x" * 4_000_000
    assert conn.fetch([("SELECT %s", (text,))] * 4) == [[(text,)]] * 4


def test_a_failure_skips_the_commit_and_the_skipped_statements_work_later(conn):
    with pytest.raises(psycopg.errors.DivisionByZero):
        conn.send([BEGIN, insert("a"), ("SELECT 1 / %s", (0,)), NOTES, COMMIT])
    assert conn.is_uncommitted
    conn.rollback()
    _, inserted, notes, _ = conn.send([BEGIN, insert("b"), NOTES, COMMIT])
    assert inserted.rowcount == 1
    assert notes.fetchall() == [("b",)]


def test_a_value_that_cannot_be_encoded_leaves_the_transaction_open(conn):
    conn.queued = [BEGIN, insert("a"), ("SAVEPOINT job", ())]
    with pytest.raises(UnicodeEncodeError):
        conn.send([insert("b"), insert("\ud800"), COMMIT])
    conn.send([("ROLLBACK TO SAVEPOINT job", ()), COMMIT])
    assert conn.fetch([NOTES]) == [[("a",)]]


def test_a_constraint_that_fails_at_an_implicit_commit_is_reported(conn):
    conn.execute("ALTER TABLE notes ADD UNIQUE (body) DEFERRABLE INITIALLY DEFERRED")
    with pytest.raises(psycopg.errors.UniqueViolation):
        conn.send([insert("a"), insert("a")])
    assert conn.fetch([NOTES]) == [[]]


@pytest.mark.parametrize("change", ["DEALLOCATE ALL", "ALTER TABLE notes ALTER body TYPE varchar(9)"])
def test_an_outdated_statement_fails_only_once(conn, change):
    conn.send([insert("a"), NOTES])
    conn.execute(change)
    with pytest.raises(psycopg.DatabaseError):
        conn.fetch([NOTES])
    assert conn.fetch([NOTES]) == [[("a",)]]


def test_a_server_that_ends_the_connection_is_reported_with_its_reason(conn):
    with pytest.raises(psycopg.errors.AdminShutdown):
        conn.send([BEGIN, ("SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(30)", ()), COMMIT])
    assert conn.closed
    assert not conn.is_uncommitted
    with pytest.raises(psycopg.OperationalError, match="closed"):
        conn.fetch([NOTES])
