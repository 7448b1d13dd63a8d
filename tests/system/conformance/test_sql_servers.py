"""Business tables on real SQLite, PostgreSQL and PgBouncer: startup races, poolers, schemas, errors and locks."""

import uuid
from contextlib import aclosing
from dataclasses import replace

import pytest
import sqlalchemy as sa

from adapters.business_tables.connection import default_bounds
from adapters.business_tables.provisioning import SqlServices
from execution.core.outcomes import CannotTell, FailureClass, Landed, Refused, Unprepared
from execution.ports import Severity
from tests.execution.store.postgres import fresh_database
from tests.support.availability import require_service
from tests.support.intents.built_in import CHANGED, SERVICE
from tests.system.conformance.beds import carry_out
from tests.testbeds.pgbouncer import PROGRAM, pgbouncer

APPLY = "INSERT INTO remit_applications VALUES ('a-1', 'Ada', 'Fibre', 'ada@x.test', 2, 2, 2, true, CURRENT_TIMESTAMP)"
COUNT = "SELECT count(*) FROM remit_entitlements"
UNPAY = "UPDATE remit_applications SET paid = false"


def sql(url, *statements):
    with sa.create_engine(url, poolclass=sa.NullPool).begin() as connection:
        results = [connection.exec_driver_sql(statement) for statement in statements]
        return results[-1].scalar() if results[-1].returns_rows else None


def before(services, prefixes, action):
    """Run `action` once, just before the adapter's first statement with one of the prefixes. Returns its results."""
    results = []

    @sa.event.listens_for(services.database.engine, "before_cursor_execute")
    def hook(connection, cursor, statement, *_):
        if not results and statement.lstrip().startswith(prefixes):
            results.append(action())

    return results


@pytest.fixture
def pg(postgres):
    return fresh_database(postgres, f"d{uuid.uuid4().hex}")


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.services)])
def url(request, tmp_path):
    return f"sqlite:///{tmp_path}/s.db" if request.param == "sqlite" else request.getfixturevalue("pg")


@pytest.fixture
async def services(pg):
    async with aclosing(SqlServices(pg)) as adapter:
        adapter.create_table()
        sql(pg, APPLY)
        yield adapter


def test_a_worker_starts_when_another_creates_the_tables_after_its_check(url):
    worker = SqlServices(url)
    overtaken = before(worker, ("BEGIN", "CREATE"), SqlServices(url).create_table)
    worker.create_table()
    assert overtaken
    assert sql(url, COUNT) == 0


def test_an_interrupted_start_leaves_no_table_without_its_unique_index(url):
    def fail():
        raise sa.exc.OperationalError("CREATE", {}, OSError())

    worker = SqlServices(url)
    before(worker, "CREATE UNIQUE INDEX", fail)
    with pytest.raises(Unprepared):
        worker.create_table()
    SqlServices(url).create_table()
    indexes = sa.inspect(worker.database.engine).get_indexes("remit_entitlements")
    assert [index["name"] for index in indexes] == ["remit_entitlements_one"]


async def test_options_in_the_database_url_are_applied(pg):
    sql(pg, "CREATE SCHEMA crm")
    url = pg.replace("postgresql:", "postgres:") + "&options=-csearch_path%3Dcrm%20-cwork_mem%3D7MB"
    async with aclosing(SqlServices(url)) as services:
        services.create_table()
        assert await services.database.read(lambda c: c.exec_driver_sql("SHOW work_mem").scalar()) == "7MB"
    assert sql(pg, "SELECT array_agg(schemaname::text) FROM pg_tables WHERE tablename ~ '^remit'") == ["crm"] * 3


@pytest.mark.services
async def test_pgbouncer_works_and_session_settings_do_not_leak(pg):
    require_service("pgbouncer", PROGRAM)
    sql(pg, "CREATE SCHEMA crm")
    with pgbouncer(pg) as pooled:
        async with aclosing(SqlServices(f"{pooled}&options=-csearch_path%3Dcrm")) as services:
            services.create_table()
            sql(pg, "SET search_path = crm", APPLY)
            assert {symptom.code for symptom in await services.probe()} == {"table_ready"}
            assert isinstance(await carry_out(services.entitle(SERVICE)), Landed)
            assert await services.database.read(lambda c: c.exec_driver_sql("SHOW statement_timeout").scalar()) == "5s"
        assert sql(pooled, "SHOW statement_timeout") == "0"
    assert sql(pg, "SET search_path = crm", COUNT) == 1


@pytest.mark.parametrize(("kind", "value"), [("integer", "7"), ("numeric", "7"), ("uuid", str(uuid.UUID(int=171)))])
async def test_application_ids_need_not_be_text(services, pg, kind, value):
    sql(pg, f"ALTER TABLE remit_applications ALTER application_id TYPE {kind} USING '{value}'")
    assert (await services.application(value)).application_id == value
    for other in ("a-1", "007", "9" * 40, uuid.UUID(int=171).hex):
        assert await services.application(other) is None
    assert isinstance(await carry_out(services.entitle(replace(SERVICE, application_id=value))), Landed)
    assert sql(pg, COUNT) == 1


@pytest.mark.parametrize(
    ("old", "new", "code"), [("@/d", "@/x", "database_missing"), ("remit@", "x@", "not_authenticated")]
)
async def test_wrong_database_url_is_reported_with_a_specific_code(pg, old, new, code):
    async with aclosing(SqlServices(pg.replace(old, new))) as services:
        assert await services.application("a-1") == CannotTell(code=code)
        assert {symptom.code for symptom in await services.probe()} == {code}


async def test_a_read_only_server_is_a_transient_failure(services, pg):
    async with aclosing(SqlServices(f"{pg}&options=-cdefault_transaction_read_only%3Don")) as standby:
        refused = await carry_out(standby.entitle(SERVICE))
    assert refused == Refused(failure=FailureClass.TRANSIENT, code="database_read_only")


async def test_a_server_that_drops_the_session_before_commit_is_a_transient_failure(services, pg):
    others = "FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()"
    before(services, "INSERT", lambda: sql(pg, f"SELECT pg_terminate_backend(pid, 5000) {others}"))
    refused = await carry_out(services.entitle(SERVICE))
    assert refused == Refused(failure=FailureClass.TRANSIENT, code="database_unavailable")
    assert sql(pg, COUNT) == 0


async def test_a_violated_constraint_is_not_retried_whatever_its_name(services, pg):
    sql(pg, "ALTER TABLE remit_entitlements ADD CONSTRAINT column_locked_denied CHECK (version > 5)")
    refused = await carry_out(services.entitle(SERVICE))
    assert refused == Refused(failure=FailureClass.PERMANENT, code="constraint_violated")


async def test_the_application_is_locked_until_the_entitlement_commits(services, pg):
    def unpay():
        with pytest.raises(sa.exc.OperationalError) as blocked:
            sql(pg, "SET lock_timeout = 1", UNPAY)
        return blocked.value.orig.sqlstate

    states = before(services, "INSERT", unpay)
    assert isinstance(await carry_out(services.entitle(SERVICE)), Landed)
    assert states == ["55P03"]


async def test_without_the_right_to_lock_doctor_warns_and_the_application_is_reread(services, pg):
    role = f"r{uuid.uuid4().hex}"
    grants = f"GRANT SELECT ON remit_applications TO {role}; GRANT ALL ON remit_entitlements, remit_service_records"
    sql(pg, f"CREATE ROLE {role} LOGIN PASSWORD 'secret'; {grants} TO {role}")
    async with aclosing(SqlServices(pg.replace("remit@", f"{role}:secret@"))) as limited:
        assert [s.code for s in await limited.probe() if s.severity is not Severity.FINE] == ["application_not_locked"]
        assert isinstance(await carry_out(limited.record(SERVICE)), Landed)
        before(limited, "INSERT", lambda: sql(pg, UNPAY))
        assert await carry_out(limited.entitle(SERVICE)) == CHANGED
    assert sql(pg, COUNT) == 0


@pytest.mark.parametrize("dialect", ["mysql+pymysql", "mariadb", "mssql+pyodbc"])
def test_dialect_without_a_statement_timeout_has_no_quiescence_bound(dialect):
    assert default_bounds(f"{dialect}:///crm").quiescent_after_s() is None


async def test_a_full_unique_index_is_reported_as_a_conflict_instead_of_a_race(tmp_path):
    url = f"sqlite:///{tmp_path}/s.db"
    async with aclosing(SqlServices(url)) as services:
        services.create_table()
        sql(url, APPLY, "CREATE UNIQUE INDEX as_on_mysql ON remit_entitlements (application_id)")
        await carry_out(services.entitle(SERVICE))
        sql(url, "UPDATE remit_entitlements SET status = 'ended'")
        refused = await carry_out(services.entitle(replace(SERVICE, key="k2")))
    assert refused == Refused(failure=FailureClass.CONFLICT, code="ended_entitlement_exists")
