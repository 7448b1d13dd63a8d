"""The work behind the operator's views does not grow with the number of finished commands."""

import asyncio
import sqlite3
from contextlib import AsyncExitStack

from tests.benchmarks.large_registry import home_with_history, open_views
from tests.stage.history import copy_saga


def test_views_execute_no_more_sqlite_instructions_on_a_longer_history(tmp_path, monkeypatch):
    home, done, waiting = home_with_history(tmp_path / "home", 4_000)  # the inbox reads the newest 200 commands
    connect, ticks = sqlite3.connect, []

    def counting(*arguments, **options):
        connection = connect(*arguments, **options)
        connection.set_progress_handler(lambda: ticks.append(1), 10)
        return connection

    async def measure():
        counts = {}
        with monkeypatch.context() as patch:
            for module in (sqlite3, sqlite3.dbapi2):
                patch.setattr(module, "connect", counting)
            async with AsyncExitStack() as stack:
                for name, view in (await open_views(stack, home, done, waiting)).items():
                    ticks.clear()
                    await view()
                    counts[name] = len(ticks) * 10
        return counts

    before = asyncio.run(measure())
    added = copy_saga(home.path / "remit.db", done, copies=2_000, first=1_000)
    growth = {name: count - before[name] for name, count in asyncio.run(measure()).items()}
    assert min(before.values()) > 0
    assert {name: count for name, count in growth.items() if count > added} == {}  # a scan takes several for each row
