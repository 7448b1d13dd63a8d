"""A fresh database for each test. TEST_POSTGRESQL selects PostgreSQL's release.

`pg` and `lite` are one database each, and `db` runs a test on both. `my` runs it on MySQL and MariaDB, and `any_db` on
all four. The mark `on_all_databases` extends `db`, and the fixtures that use it, to all four.
TEST_DISTANCE_MS puts the servers that far from Remit.
"""

import functools
import math
from contextlib import ExitStack

import pytest

from adapters.database.connection.session import with_parameters
from adapters.database.postgresql.pipeline import Pipeline
from adapters.database.preview import time_limit
from tests.adapters.database import zones
from tests.adapters.database.beds import MysqlBed, PostgresqlBed, SqliteBed
from tests.adapters.database.distance import at_distance
from tests.support.availability import require_service
from tests.support.connectors import connector_home
from tests.testbeds import mysql_server

MYSQL_PRODUCTS = [pytest.param(name, marks=pytest.mark.services) for name in ("mysql", "mariadb")]
ALL_DATABASES = [pytest.param("pg", marks=pytest.mark.services), "lite", *MYSQL_PRODUCTS]
on_all_databases = pytest.mark.parametrize("db", ALL_DATABASES, indirect=True)
on_servers = pytest.mark.parametrize("db", [each for each in ALL_DATABASES if each != "lite"], indirect=True)


@pytest.fixture(autouse=True)
def steady_notes(monkeypatch):
    """A stall during a preview would add a note about the time of its locks. Returns the real threshold."""
    threshold_s = time_limit._BRIEF_LOCK_S
    monkeypatch.setattr(time_limit, "_BRIEF_LOCK_S", math.inf)
    return threshold_s


@pytest.fixture
async def pg(postgres):
    bed = PostgresqlBed(postgres)
    with at_distance(bed):
        yield bed
        await bed.aclose()
    bed.drop()


@pytest.fixture
async def lite(tmp_path):
    bed = SqliteBed(tmp_path)
    yield bed
    await bed.aclose()


@pytest.fixture(params=ALL_DATABASES[:2])
def db(request):
    return _portable_bed(request)


@pytest.fixture(params=ALL_DATABASES)
def any_db(request):
    return _portable_bed(request)


def _portable_bed(request):
    if request.param in ("pg", "lite"):
        return request.getfixturevalue(request.param)
    return request.getfixturevalue("new_mysql_bed")(request.param, is_portable=True)


@pytest.fixture(scope="session")
def mysql_servers():
    """A function that returns this process's server for `mysql` or `mariadb`, and starts it on first use."""
    with ExitStack() as cleanup:

        @functools.cache
        def server(product, start=mysql_server.shared_server):
            require_service(product, mysql_server.program(product))
            return cleanup.enter_context(start(product))

        yield server


@pytest.fixture
async def new_mysql_bed(mysql_servers):
    beds = []

    def create(product, *, start=None, **options):
        server = mysql_servers(product, start) if start else mysql_servers(product)
        beds.append(MysqlBed(server, **options))
        return relays.enter_context(at_distance(beds[-1]))

    with ExitStack() as relays:
        yield create
        for bed in beds:
            await bed.aclose()
            bed.drop()


@pytest.fixture
def sent(monkeypatch, patient_connections):
    """The text of each round trip to PostgreSQL. On a busy machine, a relay would count a long request twice."""
    requests = []
    send = Pipeline.send

    def recording(pipeline, groups, opening=()):
        requests.append("; ".join(with_parameters(each)[0] for group in groups for each in group))
        send(pipeline, groups, opening)

    monkeypatch.setattr(Pipeline, "send", recording)
    return requests


@pytest.fixture
def zoned(request):
    """A database with summer time in its `zone`. The marks in `zones` choose the databases."""
    product, zone = request.param
    if product != "pg":
        bed = request.getfixturevalue("new_mysql_bed")(product, start=zones.mysql_server_with_zones)
        bed.server.sql(f"SET GLOBAL time_zone = '{zone}'")
    else:
        bed = request.getfixturevalue("pg")
        bed.sql(f"ALTER DATABASE {bed.name} SET timezone = '{zone}'")
    bed.zone = zones.SYSTEM if zone == "SYSTEM" else zones.NAMED
    return bed


@pytest.fixture(params=MYSQL_PRODUCTS)
def my(request, new_mysql_bed):
    return new_mysql_bed(request.param)


@pytest.fixture
def desk(tmp_path):
    return connector_home(tmp_path / "home")
