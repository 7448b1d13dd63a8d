"""An application that keeps updating single rows of `item` while a change runs."""

import random
import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import psycopg

INTERVAL_S = 0.02


def connection_to(db):
    if db.is_sqlite:
        return sqlite3.connect(db.path, isolation_level=None, timeout=60)
    return db.session() if db.is_mysql else psycopg.connect(db.owner_url, autocommit=True)


@contextmanager
def writing_beside(connect, rows):
    """Add 1 to `other` in random rows. Yields a list that gains the duration of each write."""
    durations_s = []
    stop = threading.Event()

    def write():
        choices = random.Random(0)
        with closing(connect()) as connection:
            while not stop.wait(INTERVAL_S):
                began_s = time.perf_counter()
                connection.cursor().execute(f"UPDATE item SET other = other + 1 WHERE id = {choices.randint(1, rows)}")
                durations_s.append(time.perf_counter() - began_s)

    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        try:
            yield durations_s
        finally:
            stop.set()
        writing.result()
