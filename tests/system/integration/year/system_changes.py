"""The application is deployed, its database is restored or moved, and the MCP server updates itself."""

import json

from tests.system.integration.year.life import CREDIT, RESTOCK
from tests.testbeds.flags_mcp import TEXT, record


async def a_deployment_adds_a_table(life):
    life.shop.deploy("CREATE TABLE coupon (id integer PRIMARY KEY, percent integer); INSERT INTO coupon VALUES (1, 5)")
    assert await life.until(lambda: life.rows("SELECT percent FROM coupon")) == [["5"]]
    await life.write(life.change("UPDATE coupon SET percent = percent + 1 WHERE id = 1"))
    assert life.shop.value("SELECT percent FROM coupon") == 6


async def a_deployment_adds_a_column(life):
    life.shop.deploy("ALTER TABLE customer ADD city text DEFAULT 'Oslo'")
    assert await life.until(lambda: life.rows("SELECT DISTINCT city FROM customer")) == [["Oslo"]]


async def a_deployment_adds_a_secret(life):
    life.shop.deploy("ALTER TABLE product ADD api_token text DEFAULT 'never-shown', ADD colour text DEFAULT 'red'")
    await life.until(lambda: life.rows("SELECT colour FROM product"))
    for columns in ("api_token", "*"):
        assert "never-shown" not in json.dumps(await life.query(f"SELECT {columns} FROM product"))


async def a_deployment_adds_a_cascade(life):
    life.shop.deploy(
        "CREATE TABLE address (id integer PRIMARY KEY, customer integer REFERENCES customer ON DELETE CASCADE);"
        "INSERT INTO address VALUES (1, 2)"
    )
    await life.until(lambda: life.rows("SELECT id FROM address"))
    deleted = await life.write(life.change("DELETE FROM customer WHERE id = 2"))
    assert life.shop.value("SELECT count(*) FROM address") == 0
    await life.undo(deleted)
    assert life.shop.value("SELECT password_hash FROM customer JOIN address ON customer = customer.id") == "x2"


async def a_deployment_adds_an_audit_trigger(life):
    life.shop.deploy(
        "CREATE TABLE coupon_log (id serial PRIMARY KEY, percent integer);"
        "CREATE FUNCTION log_coupon() RETURNS trigger LANGUAGE plpgsql AS "
        "'BEGIN INSERT INTO coupon_log (percent) VALUES (NEW.percent); RETURN NEW; END';"
        "CREATE TRIGGER logged AFTER UPDATE ON coupon FOR EACH ROW EXECUTE FUNCTION log_coupon()"
    )
    await life.until(lambda: life.rows("SELECT count(id) FROM coupon_log"))
    await life.write(life.change("UPDATE coupon SET percent = 9 WHERE id = 1"))
    assert life.shop.value("SELECT array_agg(percent) FROM coupon_log") == [9]


async def a_deployment_renames_a_column_and_drops_a_table(life):
    life.shop.deploy("ALTER TABLE customer RENAME city TO town; DROP TABLE address")
    assert await life.until(lambda: life.rows("SELECT DISTINCT town FROM customer")) == [["Oslo"]]


async def a_deployment_rebuilds_a_table(life):
    life.shop.deploy(
        "CREATE TABLE rebuilt (LIKE coupon INCLUDING ALL); INSERT INTO rebuilt TABLE coupon;"
        "DROP TABLE coupon; ALTER TABLE rebuilt RENAME TO coupon"
    )
    assert await life.until(lambda: life.rows("SELECT percent FROM coupon")) == [["9"]]


async def a_deployment_adds_a_schema(life):
    life.shop.deploy("CREATE SCHEMA billing; CREATE TABLE billing.invoice (id integer PRIMARY KEY)")
    await life.take_step(await life.notified("schema billing"))
    await life.until(lambda: life.rows("SELECT count(id) FROM billing.invoice"))


async def a_migration_tool_drops_the_marker_table(life):
    with life.shop.credited(1):
        status = await life.propose(life.change(CREDIT))
        table = life.shop.value("SELECT oid::regclass::text FROM pg_class WHERE relname = 'remit_writes'")
        life.shop.deploy(f"DROP TABLE {table} CASCADE")
        await life.approve(status)
        await life.take_step(await life.notified("remit_writes"))
        await life.resumes_after_setup(status)


async def the_database_is_restored_from_an_older_dump(life):
    life.shop.dump()
    with life.shop.credited(0):
        lost = await life.write(life.change(CREDIT))
        life.shop.restore()
    audit = await life.desk.asks("audit", "--since", "30d")
    assert {each for each in life.approved if each in audit.stdout} == {lost["command_id"]}, audit.stdout


async def the_database_moves_while_a_write_is_approved(life):
    with life.shop.credited(1):
        status = await life.propose(life.change(CREDIT))
        life.shop.move()
        await life.approve(status)
        await life.agent_hears(status, "If it has moved")
        await life.take_step((await life.status(status))["say_to_user"])
        await life.write(life.change(RESTOCK))
        await life.resumes_after_setup(status)


async def the_server_gains_an_option_between_a_write_and_its_undo(life):
    status = await life.write(life.flag())
    life.flags.add_option("comment")
    await life.undo(status)
    assert life.flags.writes()[1:] == [("beta", None)]


async def the_server_is_updated_while_a_proposal_waits(life):
    status = await life.propose(life.flag())
    life.flags.add_option("project")
    await life.finish(status)
    assert life.flags.value("beta")


async def the_server_gains_structured_results(life):
    before = life.flags.value("beta")
    with life.flags.update() as tools:
        tools["get_flag"]["outputSchema"] = record(flag=record(value=TEXT))
    await life.undo(await life.write(life.flag()))
    assert life.flags.value("beta") == before


async def the_server_changes_a_default(life):
    with life.flags.update() as tools:
        tools["set_flag"]["inputSchema"]["properties"]["notify"] = {"type": "boolean", "default": True}
    refused = await life.reaches(await life.send(life.flag()), "FAILED")
    assert refused["error_code"] == "tool_schema_changed"
    await life.take_step(await life.notified("flags has changed.*set_flag"))
    await life.write(life.flag())
