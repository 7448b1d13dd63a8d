"""Choosing PostgreSQL for a home: settings, errors, time, and the guards against switching by accident."""

import sys
import time
import uuid
from types import SimpleNamespace

import psycopg
import pytest

from execution.store.drivers.engine import database_url
from execution.store.drivers.postgresql import connection_parameters
from execution.store.incarnation import clock_high_ms
from execution.store.opening import open_store
from execution.store.sql.statements import fetch
from server import machine
from server.app import open_installation
from server.configuration.loader import load_config
from tests.execution.store.building import accept
from tests.execution.store.postgres import fresh_database
from tests.support.desk import Desk

VARIABLE = "REMIT_DATABASE_URL"
PASSWORD = "hunter2%40hunter3"


@pytest.fixture
def new(tmp_path):
    return Desk(tmp_path / "new")


@pytest.fixture
def owner_url(postgres):
    """A database with a linguistic collation, owned by an ordinary role that logs in with a password."""
    name = f"o{uuid.uuid4().hex}"
    with psycopg.connect(postgres, autocommit=True) as admin:
        admin.execute(f"CREATE ROLE {name} LOGIN PASSWORD 'hunter2@hunter3'")
        admin.execute(f"CREATE DATABASE {name} OWNER {name} TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en'")
    return postgres.replace("postgresql://remit@/postgres", f"postgres://{name}:{PASSWORD}@/{name}")


def refusal(desk, *words):
    done = desk.remit(*words)
    assert done.code != 0
    assert "hunter" not in done.stdout + done.stderr
    return done.stdout


def test_a_home_works_as_an_ordinary_role_and_never_stores_the_password(new, owner_url, monkeypatch, tmp_path):
    monkeypatch.setenv(VARIABLE, owner_url)
    for words in ("init", "ls", "migrate", "upgrade --check", "token issue --agent writer"):
        done = new.remit(*words.split())
        assert done.code == 0, done
        assert "hunter" not in done.stdout + done.stderr
    assert not any(b"hunter" in file.read_bytes() for file in new.home.rglob("*") if file.is_file())
    assert "already holds" in refusal(Desk(tmp_path / "second"), "init")
    monkeypatch.delenv(VARIABLE)
    assert VARIABLE in refusal(new, "ls")
    (tmp_path / "url").touch(0o600)
    (tmp_path / "url").write_text(owner_url + "\n")
    monkeypatch.setenv(f"{VARIABLE}_FILE", str(tmp_path / "url"))
    assert new.remit("ls").code == 0
    assert not (new.home / "remit.db").exists()


def test_connection_errors_name_the_cause_and_leave_no_home(new, owner_url, monkeypatch):
    name = database_url(owner_url).database
    for url, cause in {
        owner_url.replace(PASSWORD, "hunter4"): "rejected the login",
        owner_url.replace(f"@/{name}", "@/missing"): "does not exist",
        owner_url.replace(f"@/{name}", "@/postgres"): "denied access",
        owner_url + "&port=1": "cannot be reached",
        "postgresql://127.0.0.1?password=hunter2@127.0.0.1:1": "percent-encode",
        owner_url + "&colour=red": "colour",
        **{owner_url.replace("%40", bad): "percent-encode" for bad in "@/% "},
        owner_url.replace("postgres:", "mysql:"): "postgresql://",
    }.items():
        monkeypatch.setenv(VARIABLE, url)
        assert cause in refusal(new, "init"), url
        assert not new.home.exists()


def test_a_missing_driver_is_named(new, monkeypatch):
    monkeypatch.setenv(VARIABLE, "postgresql://127.0.0.1/remit")
    monkeypatch.delitem(sys.modules, "execution.store.drivers.postgresql")
    monkeypatch.setitem(sys.modules, "psycopg", None)
    assert "pip install" in refusal(new, "init")


@pytest.mark.parametrize("key", ["url", "url_file", "url_env"])
@pytest.mark.parametrize("url", [f"postgres://u:{PASSWORD}@127.0.0.1/d", f"postgres:///d?password={PASSWORD}"])
def test_a_password_in_the_configuration_is_refused(desk, key, url):
    desk.rewrite("[gateway]", f'[database]\n{key} = "{url}"\n[gateway]')
    assert "config_invalid" in refusal(desk, "ls")


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("postgres://u:a%2Fb@h:6543/d?pgbouncer=true&sslmode=require", {"password": "a/b", "sslmode": "require"}),
        ("postgresql://u@a:1,[::1]:2/d?target_session_attrs=read-write", {"host": "a,::1", "port": "1,2"}),
        ("postgresql+psycopg://u@/d?host=a:1&host=b:2", {"host": "a,b", "port": "1,2"}),
        ("postgresql://a,b/d?connect_timeout=9", {"host": "a,b", "dbname": "d", "connect_timeout": "9"}),
    ],
)
def test_urls_are_accepted_as_providers_write_them(url, expected):
    assert connection_parameters(database_url(url)).items() >= expected.items()


def test_a_used_sqlite_home_does_not_start_an_empty_journal(desk, postgres_url, monkeypatch):
    assert desk.remit("token", "issue", "--agent", "writer").code == 0
    monkeypatch.setenv(VARIABLE, postgres_url)
    for command in ("ls", "migrate"):
        assert "move-to-postgresql" in refusal(desk, command)
    monkeypatch.delenv(VARIABLE)
    assert desk.remit("ls").code == 0


def test_unused_home_can_switch_to_postgresql_only_once(desk, postgres, postgres_url, monkeypatch):
    monkeypatch.setenv(VARIABLE, postgres_url)
    assert desk.remit("ls").code == 0
    monkeypatch.setenv(VARIABLE, fresh_database(postgres, f"t{uuid.uuid4().hex}"))
    assert "contains no journal" in refusal(desk, "ls")
    monkeypatch.delenv(VARIABLE)
    assert VARIABLE in refusal(desk, "ls")


async def test_text_sorts_by_code_point_whatever_the_locale(owner_url):
    store, names = open_store(owner_url), ["B", "_z", "a", "a-c", "ab", "é"]
    for name in names:
        await accept(store, name, steps=0)
    found = await store.read(lambda conn: fetch(conn, "SELECT command_id FROM commands ORDER BY 1"))
    await store.close()
    assert [name for (name,) in found] == names


@pytest.mark.parametrize("days", [1, -1])
async def test_a_wrong_local_clock_is_ignored(new, postgres_url, monkeypatch, days):
    wrong = SimpleNamespace(time_ns=lambda: time.time_ns() + days * 86_400 * 10**9, monotonic=time.monotonic)
    monkeypatch.setattr(machine, "time", wrong)
    monkeypatch.setenv(VARIABLE, postgres_url)
    assert (await new.asks("init")).code == 0
    async with open_installation(load_config(new.home)) as at:
        days *= 2  # the clock also jumps while the process runs
        for time_ms in (at.clock.now_ms(), await at.store.read(clock_high_ms)):
            assert time_ms / 1000 == pytest.approx(time.time(), abs=3600)
