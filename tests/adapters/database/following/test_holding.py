"""A new column that may have the data of a hidden or masked one waits for a person's click."""

import re

import pytest

from server.console.app import console_app
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.migrating import HASH, assert_hidden, running
from tests.adapters.database.wrapping import section, wrapped
from tests.server.setup.wrapping.console import Operator

pytestmark = pytest.mark.slow
STAFF = """CREATE TABLE employee (id integer PRIMARY KEY, name text, salary integer, phone text);
INSERT INTO employee VALUES (1, 'Ann', 5000, '555-0100')"""
CHOICES = ("--leave-out", "employee.salary", "--mask", "phone")
MIGRATION = f"""
CREATE TABLE contract (id integer PRIMARY KEY, employee_id integer, title text, salary integer);
CREATE TABLE phones (id integer PRIMARY KEY, employee_id integer, digits text, extra text);
CREATE TABLE payout (id integer PRIMARY KEY, account text, passport_no text);
CREATE VIEW dialing AS SELECT digits FROM phones;
INSERT INTO contract VALUES (1, 1, 'Cook', 5000); INSERT INTO phones VALUES (1, 1, '555-0100', '{HASH}');
INSERT INTO payout VALUES (1, 'DE89370400440532013000', 'X1')"""


async def console_of(agent, name="olivia"):
    operator = Operator(console_app(agent.installation))
    assert (await operator.logs_in(name)).status_code == 200
    return operator


async def click(operator, column, decision):
    page = await operator.get("/systems")
    form = next(each for each in page.text.split('<div class="held">')[1:] if column in each.partition("</div>")[0])
    fields = dict(re.findall(r'name="(system|source)" value="([^"]*)"', form.partition("</form>")[0]))
    return await operator.submit(page, "/systems/held", decision=decision, **fields)


@on_all_databases
async def test_moved_columns_wait_and_only_the_allowed_ones_become_readable(db, desk):
    db.sql(STAFF)
    await wrapped(desk, db, *CHOICES)
    hidden = ["SELECT salary FROM contract", "SELECT account FROM payout", "SELECT passport_no FROM payout"]
    async with running(desk) as agent:
        db.sql(MIGRATION)
        await assert_hidden(agent, db, hidden[0], hidden[2])
        assert await agent.follow() == ""
        await assert_hidden(agent, db, *hidden, "SELECT digits FROM phones", "SELECT digits FROM dialing")
        assert await agent.rows("SELECT title, p.employee_id FROM contract, phones p") == [["Cook", "1"]]
        operator = await console_of(agent)
        assert "contract.salary" in (await operator.get("/")).text

        assert (await click(operator, "phones.digits", "allow")).status_code == 200
        assert (await click(operator, "contract.salary", "keep")).status_code == 200
        await agent.follow()
        assert await agent.rows("SELECT p.digits, d.digits FROM phones p, dialing d") == [["555-0100"] * 2]
        await assert_hidden(agent, db, *hidden, "SELECT extra FROM phones")
        await agent.follow()
        inbox = (await operator.get("/")).text
        assert [name in inbox for name in ("contract.salary", "phones.digits", "payout.account")] == [
            False,
            False,
            True,
        ]
    await wrapped(desk, db)
    assert f"{db.schema}.payout.account" in section(desk)["mask"]
    async with running(desk) as agent:
        await agent.follow()
        await assert_hidden(agent, db, hidden[0])
        assert await agent.rows("SELECT digits FROM phones") == [["555-0100"]]
        assert "A migration added" not in (await (await console_of(agent)).get("/")).text


async def test_a_column_waits_in_an_earlier_home_and_only_an_administrator_decides(lite, desk):
    lite.sql(STAFF)
    await wrapped(desk, lite, *CHOICES)
    desk.rewrite("mask_identifiers = true\n", "")
    async with running(desk) as agent:
        lite.sql("ALTER TABLE employee DROP COLUMN salary")
        await agent.follow()
        lite.sql(MIGRATION)
        await agent.follow()
        operator = await console_of(agent)
        page = await operator.get("/systems")
        other = await operator.submit(page, "/systems/held", decision="allow", system="shop/default", source="schema")
        assert other.status_code == 409
        fields = dict(re.findall(r'name="(system|source)" value="([^"]*)"', page.text))
        people = agent.installation.config.settings.operator
        people["olivia"] = people["olivia"].model_copy(update={"roles": set(people["olivia"].roles) - {"issue"}})
        refused = await operator.submit(page, "/systems/held", decision="allow", **fields)
        assert "role_missing" in refused.text
        await agent.follow()
        await assert_hidden(agent, lite, "SELECT salary FROM contract", "SELECT account FROM payout")
