"""A change that leaves JSON or PHP-serialized data unreadable has a warning, and no rule approves it."""

import asyncio
import json

import pytest

from tests.adapters.database.batches import running
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import Writer, arguments, numbers
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import call, connected
from tests.support.database.writes import TOOL, home_for

PHP = "breaks PHP-serialized data"
JSON = "breaks JSON"
SITE = 'a:2:{s:3:"url";s:13:"http://a.test";s:4:"name";s:5:"Café";}'
OPTIONS = "CREATE TABLE opt (id integer PRIMARY KEY, val text, note text);"
TO_HTTPS = "UPDATE opt SET val = replace(val, 'http:', 'https:')"
LONG = f'a:2:{{i:0;s:12000:"{"x" * 12_000}";i:1;s:5:"http:";}}'
CASES = [
    (SITE, SITE.replace("http:", "https:"), PHP),
    (SITE, SITE.replace("Café", "Cafe"), PHP),
    (SITE, SITE.replace('s:5:"Café"', 's:4:"Thés"'), PHP),
    (SITE, f"{SITE} and more", PHP),
    (SITE, "", PHP),
    (LONG, LONG.replace("http:", "https:"), PHP),
    ('s:12:"s:5:"http:";";', 's:13:"s:5:"https:";";', PHP),
    ('{"a": "b"}', '{"a": "b"c"}', JSON),
    (" [1, 2]", "[1, NaN]", JSON),
    ('s:7:"{"a":1}";', 's:7:"{"a";1}";', JSON),
    (SITE, SITE.replace('s:13:"http:', 's:14:"https:'), ""),
    (SITE, SITE.replace("a.test", "b.test"), ""),
    (SITE, None, ""),
    (SITE.replace("13", "12"), "anything", ""),
    ('{"a": "http:"}', '{"a": "https:"}', ""),
    ("12", "twelve", ""),
    ("[draft] A title", "A title", ""),
    ("i: a list", "ii: a list", ""),
]


def options(rows):
    """Return a table in which only row 77 is serialized."""
    return f"""{OPTIONS} {numbers(rows)} INSERT INTO opt SELECT i, 'http://a.test', NULL FROM n;
        UPDATE opt SET val = '{SITE}' WHERE id = 77;"""


@on_all_databases
async def test_only_a_value_that_no_longer_parses_has_a_warning(db):
    rows = ", ".join(f"({number}, '{old}')" for number, (old, _, _) in enumerate(CASES))
    writer = Writer(db, f"{OPTIONS} INSERT INTO opt (id, val) VALUES {rows}")
    for number, (_, new, said) in enumerate(CASES):
        value = "NULL" if new is None else f"'{new}'"
        warning = (await writer.propose(f"UPDATE opt SET val = {value} WHERE id = {number}")).preview.warning
        assert f"{said} in opt.val of 1 row (opt {number})" in warning if said else warning == "", number


@on_all_databases
async def test_every_form_of_a_change_is_judged(db):
    writer = Writer(db, options(300) + f"UPDATE opt SET note = '{SITE}' WHERE id = 300")
    conflict = "ON DUPLICATE KEY UPDATE" if db.is_mysql else "ON CONFLICT (id) DO UPDATE SET"
    upsert = f"INSERT INTO opt (id, val) VALUES (77, '') {conflict} val = replace(opt.val, 'http:', 'https:')"
    for statement in (upsert, (TO_HTTPS, 300)):
        assert f"{PHP} in opt.val of 1 row (opt 77)" in (await writer.propose(statement)).preview.warning

    batches = await running.propose(writer, TO_HTTPS.replace("val", "note"), 300)
    assert f"{PHP} in opt.note of at least 1 row (opt 300)" in batches.preview.warning

    corrected = "UPDATE opt SET val = replace(val, 's:13:', 's:14:') WHERE id = 77"
    assert (await writer.propose(f"{TO_HTTPS} WHERE id = 77", corrected)).preview.warning == ""

    unknown = f"UPDATE opt SET val = replace(val, 'http', CAST({'rand' if db.is_mysql else 'random'}() AS char(9)))"
    assert "may break PHP" in (await writer.propose(f"{unknown} WHERE id = 77")).preview.warning
    assert (await writer.propose(f"{unknown} WHERE id = 78")).preview.warning == ""

    planned = {}
    await writer.propose(f"UPDATE opt SET val = '{SITE}' WHERE id = 1", planned=planned)
    assert PHP in (await writer.propose(f"{TO_HTTPS} WHERE id = 1", planned=planned)).preview.warning


@on_all_databases
async def test_binary_columns_are_judged_too(db):
    kind = "bytea" if db.is_postgresql else "blob"
    old, new = (
        f"'\\x{text.hex()}'" if db.is_postgresql else f"X'{text.hex()}'"
        for text in (b's:1:"\xff";', b's:1:"\xff\xff";')
    )
    writer = Writer(db, f"CREATE TABLE cache (id integer PRIMARY KEY, val {kind}); INSERT INTO cache VALUES (1, {old})")
    assert PHP in (await writer.propose(f"UPDATE cache SET val = {new}")).preview.warning


async def test_lengths_can_count_the_bytes_of_latin1(my):
    old = 'a:1:{s:4:"Café";s:5:"http:";}'
    writer = Writer(
        my, f"{OPTIONS.replace('val text', 'val text CHARSET latin1')} INSERT INTO opt VALUES (1, '{old}', '')"
    )
    assert PHP in (await writer.propose(TO_HTTPS)).preview.warning
    assert (await writer.propose("UPDATE opt SET val = replace(val, 'http', 'HTTP')")).preview.warning == ""


@pytest.mark.services
async def test_arrays_and_ranges_are_no_json_but_data_inside_json_is_judged(pg):
    job = json.dumps({"command": SITE})
    schema = f"""CREATE TABLE job (id integer PRIMARY KEY, tags text[], span numrange, payload jsonb);
        INSERT INTO job VALUES (1, '{{}}', '[1,5]', '{job}')"""
    writer = Writer(pg, schema)
    assert (await writer.propose("UPDATE job SET tags = '{a}', span = '[1,5)'")).preview.warning == ""
    replaced = await writer.propose("UPDATE job SET payload = replace(payload::text, 'http:', 'https:')::jsonb")
    assert PHP in replaced.preview.warning


async def test_a_row_outside_the_sample_of_a_large_change_is_judged(lite):
    proposed = await Writer(lite, options(20_001)).propose((TO_HTTPS, 20_001))
    assert f"{PHP} in opt.val of 1 row (opt 77)" in proposed.preview.warning


async def test_a_value_with_a_secret_is_judged_and_the_advice_keeps_it_valid(lite, tmp_path):
    secret = "Zq7mR41KpVw9sLb2"
    stored = f'a:2:{{s:3:"url";s:13:"http://a.test";s:8:"password";s:16:"{secret}";}}'
    lite.sql(f"{OPTIONS} INSERT INTO opt VALUES (1, 'plain', NULL)")
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, lite)
    lite.sql(f"UPDATE opt SET val = '{stored}'")
    async with connected(desk) as agent:
        read = json.dumps(await agent.read("shop_sql", sql="SELECT id, val FROM opt"))
        assert (secret in read, "length in bytes" in read) == (False, True)
        page = await agent.page(await agent.propose("shop_sql", change(TO_HTTPS)))
        assert (secret in page, PHP in page) == (False, True)
        advised = """UPDATE opt SET val = replace(val, 's:13:"http://a.test"', 's:14:"https://a.test"')"""
        assert PHP not in await agent.page(await agent.propose("shop_sql", change(advised)))


async def test_a_masked_column_is_judged_for_the_approver(lite, tmp_path):
    lite.sql(options(77))
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, lite, "--mask", "opt.val")
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", change("UPDATE opt SET val = 'a:1:{' WHERE id = 77"))
        assert PHP in await agent.page(waiting)


async def test_no_rule_approves_it_alone_or_in_a_plan(lite, tmp_path):
    lite.sql(options(77))
    desk = await asyncio.to_thread(home_for, lite, tmp_path)
    waived = ("--any", "statements", "--any", "tables", "--any", "columns", "--any", "rows")
    assert (await desk.asks("rule", "add", "all", "--system", "shop.sql", "--count", "9", *waived)).code == 0
    breaking = arguments(f"{TO_HTTPS} WHERE id = 77")
    async with connected(desk, "--allow-rules", "--open", "20") as agent:
        assert (await agent.propose(TOOL, arguments(f"{TO_HTTPS} WHERE id = 1")))["state"] == "SUCCESS"
        waiting = await agent.propose(TOOL, breaking)
        assert (waiting["state"], PHP in await agent.page(waiting)) == ("AWAITING_APPROVAL", True)
        calls = [call(TOOL, **arguments(f"{TO_HTTPS} WHERE id IN ({number})")) for number in (2, 77)]
        waiting = await agent.plan(*calls)
        assert (waiting["state"], PHP in await agent.page(waiting)) == ("AWAITING_APPROVAL", True)
    assert lite.sql("SELECT val FROM opt WHERE id = 77") == [(SITE,)]
