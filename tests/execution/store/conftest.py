"""A store on a real file."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from execution.store.drivers.engine import database_url, writer_engine
from execution.store.opening import open_store
from execution.store.writer import Store


@pytest.fixture
def database(tmp_path: Path) -> Path:
    """Where a database is to be."""
    return tmp_path / "journal.db"


@pytest.fixture
async def store(database: Path) -> AsyncIterator[Store]:
    """An open store."""
    opened = open_store(database)
    yield opened
    await opened.close()


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.services)])
def target(request, database):
    return database if request.param == "sqlite" else request.getfixturevalue("postgres_url")


@pytest.fixture
def engine(target):
    made = writer_engine(database_url(target))
    yield made
    made.dispose()
