"""After a restart, MySQL and MariaDB give the number of a lost session to another one."""

from contextlib import aclosing

import pytest

from adapters.database.mysql.control import MysqlControl
from execution.intents.model import Unavailable
from tests.adapters.database.beds import MysqlBed
from tests.adapters.database.conftest import MYSQL_PRODUCTS
from tests.adapters.database.writing import Writer
from tests.testbeds.mysql_server import private_server

pytestmark = pytest.mark.parametrize("product", MYSQL_PRODUCTS)
TABLE = "CREATE TABLE note (id INT PRIMARY KEY)"


def start_s(server):
    """Return the second in which the server started, or the next one."""
    ((_, uptime_s),) = server.sql("SHOW GLOBAL STATUS LIKE 'Uptime'")
    ((now_s,),) = server.sql("SELECT UNIX_TIMESTAMP()")
    return now_s - int(uptime_s)


async def had_ended(client, identity):
    async with aclosing(await MysqlControl.connect(client.settings, is_writer=False)) as control:
        return await control.end(identity)


async def identity_of(session):
    await session.run("SELECT 1")
    return session.transaction.identity


async def test_a_restart_in_the_second_of_a_lost_session_does_not_end_the_one_that_has_its_number(product):
    with private_server(product) as server:
        async with aclosing(MysqlBed(server)) as db:
            client = Writer(db, TABLE).client
            async with client.reading() as session:
                lost = await identity_of(session)
            await client.aclose()
            server.restart()

            async with client.reading() as session:
                new = await identity_of(session)
                assert await had_ended(client, lost._replace(number=new.number, seen_at_s=start_s(server)))
                assert (await session.run("SELECT 2")).rows == [("2",)]


@pytest.mark.parametrize("doubt", ["opened as the server started", "the clock was set back"])
async def test_a_session_is_ended_if_the_server_has_not_restarted(product, doubt, new_mysql_bed):
    db = new_mysql_bed(product)
    client = Writer(db, TABLE).client
    started_s = start_s(db.server)
    changes = {
        "opened as the server started": {"seen_at_s": started_s},
        "the clock was set back": {"seen_at_s": started_s + 60, "clock_sequence": "other"},
    }
    with pytest.raises(Unavailable):  # noqa: PT012 - the session must be open while it is ended
        async with client.reading() as session:
            identity = await identity_of(session)
            assert not await had_ended(client, identity._replace(**changes[doubt]))
            await session.run("SELECT SLEEP(1)")
