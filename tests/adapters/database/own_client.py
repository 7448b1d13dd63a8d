"""Runs statements as the database's own client would, for a comparison with Remit."""

import sqlite3
from contextlib import closing

import psycopg
import pymysql

from tests.testbeds.mysql_server import run_script

FAILURES = (psycopg.Error, sqlite3.Error, pymysql.Error)


def tried(db, statements, query):
    """Return the rows of a query after the statements, which are then rolled back. Raises the driver's errors."""
    if db.is_mysql:
        with db.session() as connection:
            try:
                return run_script(connection, "; ".join(["BEGIN", *statements, query]))
            finally:
                connection.rollback()
    if db.is_sqlite:
        return db.sql("; ".join(["BEGIN", *statements, query]))
    with closing(psycopg.connect(db.owner_url)) as connection:
        cursor = connection.execute("; ".join([*statements, query]))
        while cursor.nextset():
            pass
        return cursor.fetchall()
