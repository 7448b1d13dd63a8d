"""Release 0.13.0 took an upsert's unknown key for a new row, and let an undo's triggers take stock again."""

import pytest

from tests.adapters.database.beds import OWNER_PASSWORD
from tests.adapters.database.conftest import db as db
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.conftest import pg as pg
from tests.adapters.database.triggers import trigger
from tests.adapters.database.write.drawing import century
from tests.adapters.database.writing import arguments
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import ConnectorAgent
from tests.support.sampling import sampled
from tests.upgrades.connector_history import wrapped_home, write_history

pytestmark = pytest.mark.services
SCHEMA = """
CREATE TABLE takings (period text, shop text, cents integer, PRIMARY KEY (period, shop)); CREATE TABLE log (n integer);
INSERT INTO takings VALUES ('20', 'done', 100), ('20', 'undoing', 100), ('20', 'waiting', 100);
CREATE TABLE product (id integer PRIMARY KEY, stock integer); INSERT INTO product VALUES (1, 70);
CREATE TABLE line (id integer PRIMARY KEY, amount integer); INSERT INTO line VALUES (1, 30);
"""


def upsert(period, shop):
    sql = f"INSERT INTO takings VALUES ({period}, '{shop}', 4500) ON CONFLICT (period, shop) DO UPDATE SET cents = 4500"
    return "shop_sql", arguments(sql)


@pytest.mark.parametrize("release", ["d2c62a84"], indirect=True)
@pytest.mark.parametrize("db", sampled(["lite"], full=["pg", "lite"]), indirect=True)
async def test_no_undo_deletes_an_overwritten_row_without_a_warning(release, db, tmp_path):
    db.sql(SCHEMA + trigger(db, "logged", "AFTER UPDATE", "takings", "INSERT INTO log VALUES (1)"))
    db.sql(trigger(db, "taken", "AFTER INSERT", "line", "UPDATE product SET stock = stock - NEW.amount"))
    location = db.path if db.is_sqlite else f"{db.url}&user={db.owner}"
    old = wrapped_home(release, tmp_path, "shop", "--database", location, PGPASSWORD=OWNER_PASSWORD)
    calls = {name: upsert(century(db), name) for name in ("done", "undoing", "waiting")}
    calls["undoing with a plain key"] = upsert("'19'", "undoing")
    calls["undoing a deletion"] = ("shop_sql", arguments("DELETE FROM line"))
    calls["waiting for a new row"] = upsert(century(db), "new")
    statuses = {name: {"command_id": each} for name, each in (await write_history(old, calls)).items()}

    desk = WrapDesk(old.path)
    assert (await desk.asks("migrate")).code == 0
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        done = await agent.settled(statuses.pop("done"))
        assert "may have existed before" in await agent.page(await agent.propose_undo(done))
        ended = {name: await agent.approve(await agent.settled(status)) for name, status in statuses.items()}

    assert {name: status.get("error_code") or status["state"] for name, status in ended.items()} == {
        "undoing": "changed_since",
        "waiting": "current_value_changed",
        "undoing with a plain key": "SUCCESS",
        "undoing a deletion": "AWAITING_APPROVAL",
        "waiting for a new row": "SUCCESS",
    }
    assert db.sql("SELECT shop, cents FROM takings ORDER BY 1") == [
        ("done", 4500),
        ("new", 4500),
        ("undoing", 4500),
        ("waiting", 100),
    ]
    assert db.sql("SELECT stock, (SELECT count(*) FROM line) FROM product") == [(70, 0)]
