"""Three commands put back 60 changes to PostgreSQL, files and WordPress, and lose nobody's edit."""

import asyncio
import sys

import httpx
import psycopg
import pytest

from execution.core.plans.groups import progress_of
from server.app import open_installation
from server.configuration.loader import load_config
from tests.adapters.database.wrapping import target, wrapped
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.profiled import FILES, edit, move, write
from tests.support.agent_work import Operator, reasons, sql_call, values, working
from tests.support.connectors import call
from tests.support.desk import furnish
from tests.support.sampling import sampled
from tests.support.wrapping.undo import contents
from tests.system.editorial.steps import new_article, swap
from tests.testbeds.child import Child

SHOP = """
CREATE TABLE customer (id serial PRIMARY KEY, name text, credit integer);
CREATE TABLE invoice (id serial PRIMARY KEY, customer_id integer REFERENCES customer ON DELETE CASCADE, total integer);
INSERT INTO customer (name, credit) SELECT 'Customer ' || n, 100 FROM generate_series(1, 40) AS n;
INSERT INTO invoice (customer_id, total) VALUES (40, 5), (40, 6), (39, 7);
"""
ACCESS = ("--intent", "publish,shop,files")


def set_credit(customer, credit):
    return f"UPDATE customer SET credit = {credit} WHERE id = {customer}"


def customers(database):
    return {number: (name, credit) for number, name, credit in database.sql("TABLE customer")}


@pytest.fixture
def folder(tmp_path):
    made = tmp_path / "notes"
    made.mkdir()
    for number in range(12):
        (made / f"{number}.md").write_text(f"note {number}")
    return made


@pytest.fixture
async def posts(wordpress):
    editor = wordpress.users["editor"]
    login = (editor.login, editor.application_password)
    url = f"{wordpress.url}/wp-json/wp/v2/posts"
    async with httpx.AsyncClient(base_url=url, auth=login, timeout=60, trust_env=False) as client:
        yield client


@pytest.fixture
async def desk(tmp_path, wordpress, pg, folder):
    made = WrapDesk(tmp_path / "home")
    made.home.mkdir()
    editor = wordpress.users["editor"]
    furnish(made.home, installation="test", url=wordpress.url, smtp_port=1, user=editor.login)
    made.settings.write_text(made.settings.read_text().partition("[site.shop]")[0] + "[engine]\nsweep_s = 0.05\n")
    (made.home / "secrets/blog.password").write_text(editor.application_password)
    made.create_journal()
    pg.sql(SHOP)
    await wrapped(made, pg)
    await made.wrapped("files", command=[FILES(), folder])
    return made


async def change_rows(bot):
    """Make 38 changes, and return those of the first 30 customers by their number."""
    by_customer = {number: await bot.sql(set_credit(number, 0)) for number in range(1, 31)}
    for step in range(1, 6):
        await bot.sql(set_credit(31, f"credit + {step}"))
    await bot.sql("INSERT INTO customer (name, credit) VALUES ('Nobody', 1)")
    await bot.sql("UPDATE customer SET credit = 2 WHERE name = 'Nobody'")
    await bot.sql("DELETE FROM customer WHERE id = 40")
    return by_customer


async def change_files(bot, folder):
    """Make 16 changes, and return those of the first ten files and that of the new folder."""
    by_file = [await bot.does(*write(folder / f"{number}.md", "wrong")) for number in range(10)]
    await bot.does(*edit(folder / "0.md", "wrong", "worse"))
    new_folder = await bot.does("files_create_directory", {"path": str(folder / "old")})
    await bot.does(*move(folder / "1.md", folder / "old/1.md"))
    await bot.does(*write(folder / "old/1.md", "moved"))
    await bot.does(*write(folder / "new.md", "one"))
    await bot.does(*write(folder / "new.md", "two"))
    return by_file, new_folder


async def publish_and_edit(bot, posts, article):
    await bot.publishes(**article)
    (post,) = (await posts.get("", params={"search": article["title"]})).json()
    await bot.edits(post["id"], title="Wrong", **swap("plums", "pears"))
    await bot.edits(post["id"], **swap("pears", "figs"))
    return post["id"]


async def kill_worker_halfway(desk, at, work, database):
    """The oldest change's row is locked, so the worker cannot finish first."""
    with psycopg.connect(target(database)) as connection:
        connection.execute("SELECT FROM customer WHERE id = 1 FOR UPDATE")
        worker = Child([sys.executable, "-m", "remit", "worker", "--home", desk.home], desk.home.parent / "worker.log")
        try:
            async with asyncio.timeout(240):
                while len(progress_of(await at.status.saga(work["command_id"])).calls) < 28:
                    assert worker.poll() is None, worker.log.read_text()
                    await asyncio.sleep(0.1)
        finally:
            worker.kill()
            worker.stop()


@pytest.mark.parametrize("is_killed", sampled([True], full=[False, True]))
async def test_revoking_undoing_and_approving(desk, pg, folder, posts, is_killed):
    first_customers = customers(pg)
    first_invoices = pg.sql("TABLE invoice ORDER BY id")
    first_files = contents(folder)
    article = new_article()
    async with working(desk, *ACCESS) as bot:
        by_customer = await change_rows(bot)
        post_id = await publish_and_edit(bot, posts, article)
        by_file, new_folder = await change_files(bot, folder)
        file_call = call("files_write_file", path=str(folder / "11.md"), content="planned")
        await bot.plans(sql_call(set_credit(2, 5)), file_call, sql_call("DELETE FROM invoice WHERE id = 3"))
    pg.sql(set_credit(10, 777))
    pg.sql("UPDATE customer SET name = 'Renamed' WHERE id = 11")
    (folder / "5.md").write_text("a person's")

    async with working(desk, *ACCESS, "--agent", "colleague") as colleague:
        await colleague.sql(set_credit(20, 888))
        await colleague.does(*write(folder / "6.md", "an agent's"))
        assert (await desk.asks("revoke", "agent", "writer", "--reason", "a bad night")).code == 0
        work = await colleague.operator.proposes()
    edited = (by_customer[10], by_customer[20], by_file[5], by_file[6])
    assert reasons(work) == {**dict.fromkeys(edited, "edited"), new_folder: "harmless"}
    assert values(work, by_file[5]) == [('"note 5"', '"wrong"', '"a person\'s"')]
    assert (len(work["changes"]), work["can_still_write"]) == (55, False)

    async with open_installation(load_config(desk.home)) as at:
        await Operator(desk, at).signs(work)
        if is_killed:
            await kill_worker_halfway(desk, at, work, pg)
    async with working(desk, token=False) as colleague:
        result = await colleague.operator.result(work)
    assert (result["stage"], reasons(result)) == ("done", reasons(work))
    assert customers(pg) == first_customers | {10: ("Customer 10", 777), 11: ("Renamed", 100), 20: ("Customer 20", 888)}
    assert pg.sql("TABLE invoice ORDER BY id") == first_invoices
    assert contents(folder) == first_files | {"5.md": b"a person's", "6.md": b"an agent's"}
    post = (await posts.get(str(post_id), params={"context": "edit"})).json()
    assert (post["status"], post["title"]["raw"]) == ("draft", article["title"])
    assert "plums" in post["content"]["raw"]
