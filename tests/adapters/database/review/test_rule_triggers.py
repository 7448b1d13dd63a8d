"""A rule approves a change only if its triggers update or delete rows of the tables that the signer was shown."""

import asyncio

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.triggers import trigger
from tests.support.connectors import connected
from tests.support.database.rule_triggers import (
    EMPTY_WALLET,
    STATUS_RULE,
    WALLETS,
    assert_waits_for,
    close_customer,
    wallet_trigger,
)
from tests.support.database.writes import home_for
from tests.support.wrapping.rules import approve_similar


@on_all_databases
async def test_a_trigger_that_the_signer_was_not_shown_waits_for_a_person(db, tmp_path):
    db.sql(WALLETS + trigger(db, "tidy", "AFTER DELETE", "customer", "DELETE FROM wallet WHERE id = OLD.id"))
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    assert (await desk.asks(*STATUS_RULE)).document["trigger_tables"] == {"default": []}
    async with connected(desk, "--allow-rules") as agent:
        db.sql(trigger(db, "logged", "AFTER UPDATE", "customer", "INSERT INTO log VALUES (NEW.id)"))
        assert (await close_customer(agent, 1))["state"] == "SUCCESS"

        db.sql(wallet_trigger(db))
        assert_waits_for(await close_customer(agent, 2), "wallet")
        assert db.sql("SELECT sum(cents) FROM wallet") == [(400,)]

        assert (await desk.asks("rule", "revoke", "status")).code == 0
        assert (await desk.asks(*STATUS_RULE)).document["trigger_tables"] == {"default": ["wallet"]}
        assert (await close_customer(agent, 3))["state"] == "SUCCESS"

        db.sql(trigger(db, "deeper", "AFTER UPDATE", "wallet", "DELETE FROM log"))
        assert_waits_for(await close_customer(agent, 4), "log")
    assert db.sql("SELECT id FROM wallet WHERE cents = 0") == [(3,)]


async def test_a_rule_without_facts_lists_the_triggers_of_every_table(lite, tmp_path):
    lite.sql(WALLETS + wallet_trigger(lite) + trigger(lite, "purge", "AFTER INSERT", "log", "DELETE FROM customer"))
    desk = await asyncio.to_thread(home_for, lite, tmp_path)
    added = await desk.asks("rule", "add", "all", "--system", "shop", "--count", "9")
    assert added.document["trigger_tables"] == {"default": ["customer", "wallet"]}


async def test_a_rule_that_is_signed_during_an_outage_allows_no_such_trigger(lite, tmp_path):
    lite.sql(WALLETS + wallet_trigger(lite))
    desk = await asyncio.to_thread(home_for, lite, tmp_path)
    away = lite.path.rename(lite.path.with_suffix(".away"))
    added = await desk.asks(*STATUS_RULE)
    away.rename(lite.path)
    assert "could not read shop" in added.document["warnings"][0]
    async with connected(desk, "--allow-rules") as agent:
        assert_waits_for(await close_customer(agent, 1), "wallet")


async def test_allow_similar_lists_the_tables_of_the_approved_call(lite, tmp_path):
    lite.sql(WALLETS + wallet_trigger(lite))
    desk = await asyncio.to_thread(home_for, lite, tmp_path)
    async with connected(desk, "--allow-rules") as agent:
        first = await close_customer(agent, 1)
        assert (await approve_similar(desk, first)).code == 0
        await agent.settled(first)
        (rule,) = (await desk.asks("rule", "ls")).document["rules"]
        assert rule["trigger_tables"] == {"default": ["wallet"]}
        assert (await close_customer(agent, 2))["state"] == "SUCCESS"
        lite.sql(trigger(lite, "purge", "AFTER UPDATE", "customer", "DELETE FROM log"))
        assert_waits_for(await close_customer(agent, 3), "log")


async def test_a_trigger_whose_writes_are_unknown_is_listed_by_its_name(pg, tmp_path):
    pg.sql(WALLETS)
    desk = await asyncio.to_thread(home_for, pg, tmp_path)
    assert (await desk.asks(*STATUS_RULE)).code == 0
    pg.sql(trigger(pg, "built", "AFTER UPDATE", "customer", f"EXECUTE '{EMPTY_WALLET}' || NEW.id"))
    async with connected(desk, "--allow-rules") as agent:
        assert_waits_for(await close_customer(agent, 1), "any table (through the trigger built on customer)")
        assert (await desk.asks("rule", "revoke", "status")).code == 0
        assert (await desk.asks(*STATUS_RULE)).code == 0
        assert (await close_customer(agent, 2))["state"] == "SUCCESS"
