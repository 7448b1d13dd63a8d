"""A fresh database for each test: `pg`, `lite`, or `db` for one run on each. TEST_POSTGRESQL selects the release."""

import pytest

from tests.database.beds import PostgresqlBed, SqliteBed


@pytest.fixture
async def pg(postgres):
    bed = PostgresqlBed(postgres)
    yield bed
    await bed.aclose()
    bed.drop()


@pytest.fixture
async def lite(tmp_path):
    bed = SqliteBed(tmp_path)
    yield bed
    await bed.aclose()


@pytest.fixture(params=[pytest.param("pg", marks=pytest.mark.services), "lite"])
def db(request):
    return request.getfixturevalue(request.param)
