"""A first setup masks card numbers, IBANs, and passport, tax and social security numbers."""

import pytest

from adapters.database.privacy.identifiers import kind_by_name, kind_by_values
from server.configuration.loader import load_config
from server.setup.database_privacy import find_open_databases
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, section, wrapped
from tests.support.connectors import connected
from tests.support.database.reads import client_of, query, refusal

IBAN = "DE89 3704 0044 0532 0130 00"
PEOPLE = f"""
CREATE TABLE customer (id integer PRIMARY KEY, name text, phone text, card_number text, payout text, ssn bigint,
  tax_number text, tax_id integer);
CREATE TABLE passports (id integer PRIMARY KEY, number text);
INSERT INTO customer VALUES (1, 'Ann', '555-0100', '4242424242424242', '{IBAN}', 123456789, '12/345/67890', 7);
"""
IDENTIFIERS = ("customer.card_number", "customer.payout", "customer.ssn", "customer.tax_number", "passports.number")


def test_names_and_check_digits_tell_the_kind():
    names = "creditCardNumber cc_num customer_iban IBAN passport_no taxId tax_identification_number social_security_no"
    assert [name for name in names.split() if not kind_by_name("t", name, "text")] == []
    others = "card_id card_last4 card_brand tax tax_rate tax_code passport_country has_passport scorecard_no number"
    assert [name for name in others.split() if kind_by_name("t", name, "text")] == []
    assert [kind_by_values([text]) for text in ("4242 4242 4242 4242", IBAN)] == ["card numbers", "IBANs"]
    assert not any(kind_by_values([text]) for text in ("4242424242424243", IBAN[:-1] + "1", "555-010-0100"))
    assert not kind_by_values([])


@on_all_databases
async def test_a_first_setup_masks_them_and_the_rows_can_still_be_changed(db, desk):
    db.sql(PEOPLE)
    await wrapped(desk, db)
    assert section(desk)["mask"] == [f"{db.schema}.{name}" for name in IDENTIFIERS]
    (row,) = (await query(client_of(desk, db), "SELECT * FROM customer"))["rows"]
    assert [value[:7] for value in row] == ["1", "Ann", "555-010", *["masked:"] * 4, "7"]
    async with connected(desk) as agent:
        await agent.approve(await agent.propose("shop_sql", change("UPDATE customer SET name = 'Anna' WHERE id = 1")))
    assert db.sql("SELECT name, payout FROM customer") == [("Anna", IBAN)]
    await wrapped(desk, db, "--include", "customer.payout")
    await wrapped(desk, db)
    assert (await query(client_of(desk, db), "SELECT payout FROM customer"))["rows"] == [[IBAN]]


@pytest.mark.slow
async def test_without_masks_they_are_left_out(db, desk):
    db.sql(PEOPLE)
    await wrapped(desk, db, "--read-only")
    assert section(desk)["leave_out"] == [f"{db.schema}.{name}" for name in IDENTIFIERS]
    assert "left out" in (await refusal(client_of(desk, db), "SELECT payout FROM customer")).message


async def test_an_earlier_home_keeps_its_settings_and_gets_one_step(lite, desk):
    lite.sql("CREATE TABLE note (id integer PRIMARY KEY)")
    await wrapped(desk, lite)
    assert list(find_open_databases(load_config(desk.home))) == []
    switch = "mask_identifiers = true\n"
    desk.settings.write_text(desk.settings.read_text().replace(switch, ""))
    lite.sql(PEOPLE)
    await wrapped(desk, lite)
    assert section(desk).keys().isdisjoint({"mask", "mask_identifiers"})
    (item,) = find_open_databases(load_config(desk.home))
    assert switch.strip() in item.step
    desk.settings.write_text(desk.settings.read_text().replace("[intent.shop]\n", f"[intent.shop]\n{switch}"))
    await wrapped(desk, lite)
    assert len(section(desk)["mask"]) == len(IDENTIFIERS)
    assert list(find_open_databases(load_config(desk.home))) == []
