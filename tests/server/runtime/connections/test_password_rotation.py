"""A running process follows a rotated PostgreSQL login on every kind of connection."""

import logging

import pytest

from execution.store.drivers.postgresql import connection_parameters
from execution.store.errors import StoreError
from execution.store.incarnation import clock_high_ms, record_tick
from execution.store.maintenance import diagnostics
from server.app import open_installation
from server.configuration.loader import load_config
from server.runtime.connections.bus import bus_server
from tests.support.backups import write_script
from tests.support.desk import Desk
from tests.support.engine.postgresql import Database
from tests.system.cluster.deployment import configure


@pytest.fixture
def database(postgres, tmp_path):
    return Database(postgres, tmp_path / "database.url")


@pytest.fixture
def desk(database, tmp_path, monkeypatch, caplog):
    caplog.set_level(logging.INFO, "remit")
    monkeypatch.setenv("REMIT_DATABASE_URL_FILE", str(database.file))
    made = Desk(tmp_path / "home")
    assert made.remit("init").code == 0
    yield made
    assert not [record for record in caplog.get_records("call") if "hunter" in record.getMessage()]


async def write(at):
    await record_tick(at.store, now_ms=at.clock.now_ms(), vouched_ms=0)


async def read(at):
    await at.store.read(clock_high_ms)


async def hot_read(at):
    await at.store.hot(clock_high_ms)


async def vacuum(at):
    diagnostics.vacuum(at.store.engine, "acts")


async def notify(at):
    connect, _ = bus_server(at, consume=True)
    async with connect() as channel:
        await channel.send([b"hello"])
        assert await channel.receive(60) == [b"hello"]


async def test_each_kind_of_connection_rereads_the_password_file(desk, database):
    async with open_installation(load_config(desk.home)) as at:
        for number, use in enumerate(2 * [write, read, hot_read, vacuum, notify], start=2):
            password = f"hunter{number}"
            await use(at)
            database.write(password)
            database.rotate(password)
            await use(at)
            assert connection_parameters(at.store.engine.url)["password"] == password


async def test_password_file_may_be_rotated_before_or_after_the_server_password(desk, database):
    async with open_installation(load_config(desk.home)) as at:
        database.write("hunter2")
        database.rotate("hunter1")
        await write(at)
        database.rotate("hunter3")
        for broken in ("", "postgresql://a:hunter@b@c", "hunter"):
            database.file.write_text(broken)
            with pytest.raises(StoreError, match="rejected the login") as error:
                await write(at)
            assert "hunter" not in str(error.value)
        database.write("hunter3")
        await write(at)


async def test_url_file_may_name_another_user_but_not_another_database(desk, database, monkeypatch, caplog):
    monkeypatch.delenv("REMIT_DATABASE_URL_FILE")
    assert load_config(desk.home).settings.database.url_file == str(database.file)
    user = f"{database.name}_b"
    database.sql(f"CREATE ROLE {user} LOGIN PASSWORD 'hunter2' IN ROLE {database.name}")
    async with open_installation(load_config(desk.home)) as at:
        database.rotate("unknown")
        database.write("hunter2", user=user, database="postgres")
        with pytest.raises(StoreError, match="rejected the login"):
            await write(at)
        assert "restart this process" in caplog.text
        database.write("hunter2", user=user)
        await write(at)


async def test_bus_rereads_its_url_file_after_a_password_rotation(desk, database, postgres, tmp_path):
    bus = Database(postgres, tmp_path / "bus.url")
    desk.rewrite("[gateway]", f'[bus]\nurl_file = "{bus.file}"\n[gateway]')
    async with open_installation(load_config(desk.home)) as at:
        connect, _ = bus_server(at, consume=True)
        bus.write("hunter2")
        bus.rotate("hunter2")
        async with connect() as channel:
            assert channel.sender.info.dbname == bus.name


async def test_the_journals_url_can_come_from_a_script_that_an_export_keeps(desk, database, tmp_path, monkeypatch):
    monkeypatch.delenv("REMIT_DATABASE_URL_FILE")
    write_script(desk.home / "secrets/database.url", f"cat {database.file}")
    configure(desk.home, database={"url_file": "secrets/database.url"})
    assert (await desk.asks("export-home", "worker", str(tmp_path / "worker"))).code == 0
    async with open_installation(load_config(tmp_path / "worker")) as at:
        for number, use in enumerate([write, read], start=2):
            database.write(f"hunter{number}")
            database.rotate(f"hunter{number}")
            await use(at)
