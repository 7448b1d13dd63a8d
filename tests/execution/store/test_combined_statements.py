"""A combined statement is large, so SQLite must parse it only once."""

import sqlite3

import pytest
from sqlalchemy import create_engine

from execution.store.batches.combined import fetch_combined


@pytest.mark.parametrize(("limit", "values"), [("", ()), (" LIMIT ?", (1,)), (" LIMIT ? OFFSET ?", (1, 0))])
def test_other_values_do_not_make_sqlite_parse_it_again(limit, values):
    parsed = []

    def note_parsing(action, *names):
        if action == sqlite3.SQLITE_READ:
            parsed.append(names)
        return sqlite3.SQLITE_OK

    def names(conn, *ids):
        queries = [(f"SELECT name FROM item WHERE id = ?{limit}", (each, *values)) for each in ids]
        return [[tuple(row) for row in rows] for rows in fetch_combined(conn, queries)]

    engine = create_engine("sqlite://")
    with engine.connect() as conn:
        conn.exec_driver_sql("CREATE TABLE item (id integer PRIMARY KEY, name text)")
        conn.exec_driver_sql("INSERT INTO item VALUES (1, 'a'), (2, 'b'), (3, 'c')")
        conn.connection.driver_connection.set_authorizer(note_parsing)
        assert names(conn, 1, 2) == [[("a",)], [("b",)]]
        assert parsed
        parsed.clear()
        assert names(conn, 3, 9, 1) == [[("c",)], [], [("a",)]]
    engine.dispose()
    assert parsed == []
