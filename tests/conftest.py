"""Fixtures that start real services, and the tie between tests and the manifest of required behaviours."""

import gc
import importlib
import os
import uuid
from collections.abc import Iterator
from contextlib import nullcontext

import pytest
from hypothesis import HealthCheck, settings

from server.cli.main import GC_THRESHOLDS
from tests.execution.store.postgres import drop_database, fresh_database, missing_programs, postgres_server
from tests.stage import caches, starter
from tests.support import availability, empty_account, loop_clock, ports, result_schemas, sampling
from tests.support.availability import require_service, require_services
from tests.support.case_sample import current_turn, omitted_tests, turn_of_date
from tests.support.early_failures import EarlyFailures
from tests.support.file_times import FileTimes
from tests.support.services import (
    Mailbox,
    WordPress,
    missing_services,
    smtp_server,
    wordpress_for_run,
    wordpress_version,
)
from tests.support.suites import (
    ALSO_ON_POSTGRESQL,
    COLD,
    IN_ONE_PROCESS,
    ONLY_ON_POSTGRESQL,
    has_only_slow_tests,
    is_regression_seed,
    is_slow,
)
from tests.testbeds import nats_server
from tests.testbeds.fault_proxy import FaultProxy, fault_proxy_before
from tests.testbeds.github.emulator import Emulator, emulator, missing_emulator
from tests.testbeds.pgbouncer import pgbouncer

# Property tests use a fixed seed and no time limits. Pass --hypothesis-profile=default to try random examples.
settings.register_profile("steady", derandomize=True, deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("steady")
# A test must never reach the journal, home or clients that the developer's shell points to.
for variable in ("REMIT_DATABASE_URL", "REMIT_DATABASE_URL_FILE", "WSL_DISTRO_NAME"):
    os.environ.pop(variable, None)
os.environ["XDG_STATE_HOME"] = os.devnull
sampling.set_full_variables()
ports.use_for_new_homes()
result_schemas.validate_everywhere()
starter.install()
# Workers import this on first use. If a test had then replaced `lapse_reason`, it would keep the replacement for good.
importlib.import_module("execution.articles.added_steps.runner")
caches.install()
gc.set_threshold(*GC_THRESHOLDS)
SHARED_SERVICES = ("wordpress", "github_emulator")


def pytest_sessionstart():
    """Forked processes import this module too, and must not each prepare a starter."""
    starter.install(prepare="PYTEST_XDIST_WORKER" in os.environ)


def pytest_ignore_collect(collection_path, config):
    """Each process of `make test` would otherwise import the slow suite, only to deselect it."""
    if config.getoption("markexpr") == "not slow" and collection_path.is_relative_to(config.rootpath):
        return has_only_slow_tests(collection_path.relative_to(config.rootpath).as_posix()) or None
    return None


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Keep the collected tests out of garbage collections, which would scan them again and again."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_addoption(parser):
    parser.addoption(
        "--journal", choices=["postgresql", "pgbouncer"], help="run the selected tests with the journal in PostgreSQL"
    )
    parser.addoption(
        "--sample", action="store_true", help="run only some cases of each test, as tests/support/suites.py says"
    )
    parser.addoption("--sample-turn", type=int, metavar="N", help="choose this sample, instead of the commit's")
    parser.addoption(
        "--sample-date", dest="sample_turn", type=turn_of_date, metavar="DATE", help="choose the sample by a date"
    )
    parser.addoption("--file-times", type=int, metavar="N", help="show the N slowest test files")


def pytest_configure(config):
    config.add_cleanup(empty_account.enter())
    if files_max := config.getoption("--file-times"):
        config.pluginmanager.register(FileTimes(files_max))
    if os.environ.get("CI") and "PYTEST_XDIST_WORKER" not in os.environ:
        config.pluginmanager.register(EarlyFailures(config))
    if config.option.sample and config.option.sample_turn is None:
        config.option.sample_turn = current_turn(config.rootpath)


def pytest_terminal_summary(terminalreporter, config):
    if os.environ.get("TEST_WORDPRESS"):
        terminalreporter.write_line(f"WordPress: {wordpress_version() or 'not downloaded'}")
    if config.option.sample and not sampling.IS_FULL:
        terminalreporter.write_line(f"To repeat this sample, pass --sample --sample-turn={config.option.sample_turn}")


def pytest_generate_tests(metafunc):
    on_postgresql = pytest.param(metafunc.config.getoption("--journal") or "postgresql", marks=pytest.mark.services)
    if metafunc.config.getoption("--journal") or metafunc.definition.nodeid.startswith(ONLY_ON_POSTGRESQL):
        metafunc.parametrize("journal_database", [on_postgresql], indirect=True)
    elif metafunc.definition.nodeid.startswith(ALSO_ON_POSTGRESQL):
        on_sqlite = pytest.param("sqlite", id=pytest.HIDDEN_PARAM)
        metafunc.parametrize("journal_database", [on_sqlite, on_postgresql], indirect=True)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    availability.is_fast_test = item.get_closest_marker("slow") is None
    starter.end_idle()
    with starter.cold() if item.nodeid.startswith(COLD) else nullcontext():
        return (yield)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """A file's tests of one service run in one process, one after the other, unless they name a group of their own."""
    for item in items:
        for service in SHARED_SERVICES:
            if service in getattr(item, "fixturenames", ()):
                item.add_marker(pytest.mark.services)
                if item.get_closest_marker("xdist_group") is None:
                    item.add_marker(pytest.mark.xdist_group(f"{service}-{item.path.stem}"))
        if "postgres" in getattr(item, "fixturenames", ()):
            item.add_marker(pytest.mark.services)
        if item.nodeid.startswith(IN_ONE_PROCESS) and item.get_closest_marker("xdist_group") is None:
            item.add_marker(pytest.mark.xdist_group(item.path.stem))
        if is_slow(item):
            item.add_marker(pytest.mark.slow)
    if config.getoption("--sample") and not sampling.IS_FULL:
        optional = [item.nodeid for item in items if not is_regression_seed(item)]
        omitted = omitted_tests(optional, config.option.sample_turn)
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in omitted])
        items[:] = [item for item in items if item.nodeid not in omitted]


@pytest.fixture(scope="session")
def wordpress() -> Iterator[WordPress]:
    """A real WordPress with real limits, one per test process: a test makes its own slugs and asserts on those."""
    require_services(missing=missing_services())
    with wordpress_for_run(uuid.uuid4().hex) as site:
        yield site


@pytest.fixture
def wordpress_proxy(wordpress: WordPress) -> Iterator[FaultProxy]:
    """A proxy before the site, which loses, delays or falsifies what a test arms; its `url` instead of the site's."""
    with fault_proxy_before(wordpress.url) as proxy:
        yield proxy


@pytest.fixture(scope="session")
def github_emulator() -> Iterator[Emulator]:
    """An independent emulator of GitHub's interface: a test makes its own branches and asserts on those."""
    require_services(missing=missing_emulator())
    with emulator() as running:
        yield running


@pytest.fixture(scope="session")
def postgres() -> Iterator[str]:
    """The URL of a PostgreSQL server that the tests of this process share."""
    require_services(missing=missing_programs())
    with postgres_server() as url:
        yield url


@pytest.fixture
def postgres_url(postgres: str) -> Iterator[str]:
    """The URL of a new, empty PostgreSQL database."""
    name = f"t{uuid.uuid4().hex}"
    yield fresh_database(postgres, name)
    drop_database(postgres, name)


@pytest.fixture(autouse=True)
def journal_database(request):
    """In a test's PostgreSQL variant, make every home and every `remit.db` refer to one new database."""
    if getattr(request, "param", "sqlite") == "sqlite":
        yield
        return
    from execution.store import opening
    from execution.store.drivers import engine

    route = pgbouncer if request.param == "pgbouncer" else nullcontext
    with route(request.getfixturevalue("postgres_url")) as url, pytest.MonkeyPatch.context() as patch:
        patch.setenv("REMIT_DATABASE_URL", url)
        patch.setattr(
            opening, "database_url", lambda to: engine.database_url(url if str(to).endswith("/remit.db") else to)
        )
        yield


@pytest.fixture(autouse=True)
def ordinary_umask():
    """Commands that run in this process can tighten the umask, and servers under other users must read test files."""
    os.umask(0o022)
    yield
    os.umask(0o022)


@pytest.fixture
async def steady_timeouts():
    """Keep a busy machine from using up the event loop's timeouts."""
    with loop_clock.without_stalls():
        yield


@pytest.fixture
def patient_connections(monkeypatch):
    """For tests that count requests or connections. Remit would take a stall of two seconds for a dead connection."""
    monkeypatch.setattr("adapters.http.read_pool.SILENCE_S", 60)
    monkeypatch.setattr("adapters.database.connection.server_session._FIRST_RESPONSE_TIMEOUT_S", 60)


@pytest.fixture
def smtp() -> Iterator[Mailbox]:
    """A real SMTP server on loopback with an empty mailbox."""
    with smtp_server() as mailbox:
        yield mailbox


@pytest.fixture
def broker():
    require_service("nats-server", nats_server.PROGRAM)
    with nats_server.private_nats() as server:
        yield server
