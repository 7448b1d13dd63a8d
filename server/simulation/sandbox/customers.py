"""The database demo's SQLite file, and the locks with which the demo stops a worker right after its commit."""

import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Final

CUSTOMERS: Final = 599
_WAIT_S: Final = 60.0
_TABLE: Final = """
CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT NOT NULL, credit INTEGER NOT NULL, password_hash TEXT)
"""
_FIRST_NAMES: Final = ("Ben", "Ann", "Chen", "Dara", "Eli")
_LAST_NAMES: Final = ("Novak", "Okafor", "Park", "Quinn", "Rossi", "Silva", "Lee")


def create_customers(path: Path) -> None:
    """Create a shop whose customers have no credit."""
    rows = [
        (number, f"{_FIRST_NAMES[number % len(_FIRST_NAMES)]} {_LAST_NAMES[number % len(_LAST_NAMES)]}")
        for number in range(1, CUSTOMERS + 1)
    ]
    with closing(sqlite3.connect(path)) as shop, shop:
        shop.execute(_TABLE)
        shop.executemany("INSERT INTO customer VALUES (?, ?, 0, hex(randomblob(16)))", rows)


def credits(path: Path) -> dict[int, int]:
    """Return the credit of each customer who has any."""
    with closing(sqlite3.connect(path, timeout=_WAIT_S)) as shop:
        return dict(shop.execute("SELECT id, credit FROM customer WHERE credit <> 0"))


def is_being_written(path: Path) -> bool:
    """Return whether a transaction has changed the file's pages and not yet committed."""
    return path.with_name(f"{path.name}-journal").exists()


def delay_commits(path: Path) -> closing[sqlite3.Connection]:
    """Hold a read lock for the block. A writer can run its statements, but waits at COMMIT."""
    connection = sqlite3.connect(path, timeout=_WAIT_S, isolation_level=None)
    connection.executescript("BEGIN; SELECT count(*) FROM customer")
    return closing(connection)


def delay_writes(path: Path) -> closing[sqlite3.Connection]:
    """Hold a SQLite database's write lock for the block."""
    connection = sqlite3.connect(path, timeout=_WAIT_S, isolation_level=None)
    connection.execute("BEGIN IMMEDIATE")
    return closing(connection)
