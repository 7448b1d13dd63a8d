"""A statement cannot cut a masked secret, encode it, or test a guess at a part of it."""

import json
from unittest.mock import Mock

import pytest

from adapters.database.privacy.probes import rows as probe_rows
from execution.secrets import credentials
from remit import CREDENTIAL_MASK as MASK
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import Writer, hiding, numbers
from tests.support.connectors import connected
from tests.support.database.reads import client_of, member, query, refusal

MAIL = 'a:2:{s:4:"host";s:3:"old";s:7:"api_key";s:6:"HUSH-2";}'
TOKEN = "sk_live_" + "HUSH7Lm2Xv9Rt4Bn8Kc3Wd6Z"
SITE = f"""
CREATE TABLE options (id integer PRIMARY KEY, option_name varchar(50) UNIQUE, option_value text, autoload text);
CREATE TABLE provider (id integer PRIMARY KEY, name text, config json, note text);
CREATE VIEW v AS SELECT option_name AS setting, option_value AS shown FROM options;
INSERT INTO options VALUES (1, 'title', 'My site', 'y'), (2, 'size', '5', 'y'), (3, 'smtp_password', 'HUSH-1', 'y'),
  (4, 'mail', '{MAIL}', 'n');
INSERT INTO provider VALUES (1, 'Free', '{{"mode": "test"}}', 'none'),
  (2, 'Pay', '{{"mode": "live", "auth": {{"password": "HUSH-3"}}}}', 'it''s 100% {TOKEN} now');
"""
MASKING = {"mask_credentials": True, "settings_tables": ("options.option_value=option_name",)}


def as_text(db):
    return f"CAST(config AS {'char' if db.is_mysql else 'text'})"


def with_mode(db, value):
    if db.is_postgresql:
        return f"jsonb_set(config::jsonb, '{{mode}}', '\"{value}\"')::json"
    return f"json_set(config, '$.mode', '{value}')"


@on_all_databases
async def test_functions_and_conditions_of_a_read_see_the_mask(db):
    db.sql(SITE)
    client = db.connect(**MASKING)
    for sql, rows in {
        "SELECT substr(option_value, 46, 5) FROM options WHERE option_name = 'mail'": [[MASK[:5]]],
        "SELECT id FROM options WHERE option_value LIKE 'HU%' OR option_value LIKE '%HUSH-2%'": [],
        "SELECT id FROM options WHERE option_value = 'HUSH-1'": [],
        f"SELECT o.id FROM {db.schema}.options o WHERE o.option_value BETWEEN 'HUS' AND 'HUT'; -- end": [],
        "WITH s (a, b) AS (SELECT id, option_value FROM options) SELECT a FROM s WHERE b LIKE 'HU%'": [],
        "SELECT id FROM (SELECT * FROM (SELECT * FROM options) a) b WHERE option_value LIKE 'HU%'": [],
        "SELECT id FROM provider WHERE EXISTS (SELECT 1 FROM options WHERE option_value LIKE 'HU%')": [],
        "SELECT count(*) FROM provider p LEFT JOIN options o ON option_value LIKE 'HU%' WHERE o.id IS NULL": [["2"]],
        f"SELECT id FROM provider WHERE {as_text(db)} LIKE '%HUSH%'": [],
        f"SELECT id FROM provider WHERE {member(db, 'auth')} LIKE '%HUSH%'": [],
        "SELECT substr(note, 1, 20) FROM provider ORDER BY id": [["none"], [f"it's 100% {MASK[:10]}"]],
        "SELECT * FROM options WHERE option_value LIKE '%old%'": [["4", "mail", MAIL.replace("HUSH-2", MASK), "n"]],
        "SELECT option_name FROM options WHERE option_value LIKE 'My%'": [["title"]],
        f"SELECT {member(db, 'mode')} FROM provider WHERE {as_text(db)} LIKE '%auth%'": [["live"]],
        "SELECT id FROM options WHERE option_value = " + ("'5'" if db.is_postgresql else "5"): [["2"]],
    }.items():
        assert (await query(db.connect(**MASKING), sql))["rows"] == rows, sql
        assert (await query(client, sql))["rows"] == rows, sql
    assert MASK in (await query(client, "SELECT id FROM options WHERE option_value LIKE 'HU%'"))["note"]
    assert "HUSH" not in str(await query(client, "EXPLAIN SELECT id FROM options WHERE option_value LIKE 'H%'"))
    for ordinary in (
        f"SELECT id FROM provider WHERE lower({member(db, 'mode')}) = 'live'",
        "SELECT upper(option_value) FROM options WHERE option_name = 'title'",
    ):
        assert (await query(client, ordinary)).keys() == {"columns", "rows"}


@on_all_databases
async def test_rows_beyond_those_that_are_read_first_are_masked_too(db, monkeypatch):
    monkeypatch.setattr(probe_rows, "SETTING_ROWS_MAX", 1)
    monkeypatch.setattr(probe_rows, "ROWS_MAX", 1)
    writer = Writer(db, SITE, **MASKING)
    for sql, rows in {
        "SELECT substr(note, 11, 5) FROM provider WHERE id = 2": [[MASK[:5]]],
        "SELECT id FROM options WHERE option_value LIKE '%HUSH%'": [],
        "SELECT id FROM options WHERE option_value LIKE '%\"old\"%\"[redacted%' OR option_value = '5'": [["2"], ["4"]],
        f"SELECT substr({as_text(db)}, 1, 1) FROM provider WHERE id = 2": [["{"]],
        f"SELECT id FROM provider WHERE {as_text(db)} LIKE '%HUSH%'": [],
        f"SELECT {member(db, 'mode')} FROM provider WHERE {as_text(db)} LIKE '%auth%'": [["live"]],
    }.items():
        assert (await query(writer.client, sql))["rows"] == rows, sql
    error = await writer.refused(writer.propose("DELETE FROM options WHERE option_value LIKE 'HU%'"))
    assert error.code == "masked_value"


@on_all_databases
async def test_a_scan_of_one_member_finds_a_secret_beyond_the_rows_that_are_read_first(db, monkeypatch):
    monkeypatch.setattr(probe_rows, "ROWS_MAX", 1)
    db.sql(f"{SITE} INSERT INTO provider VALUES (3, 'Late', '{json.dumps({'mode': f'use {TOKEN}'})}', '')")
    sql = f"SELECT substr({member(db, 'mode')}, 1, 16) FROM provider ORDER BY id"
    assert (await query(db.connect(**MASKING), sql))["rows"] == [["test"], ["live"], [f"use {MASK[:12]}"]]


async def test_the_first_read_of_a_member_scans_each_document_once(lite, monkeypatch):
    config = "json_object('mode', 'live', 'password', hex(randomblob(8)))"
    lite.sql(f"{SITE} {numbers(100)} INSERT INTO provider SELECT i + 2, 'A', {config}, '' FROM n")
    client = lite.connect(**MASKING)
    await query(client, "SELECT * FROM provider WHERE id = 1")  # the table's sample
    scan = Mock(wraps=credentials._scanner())
    monkeypatch.setattr(credentials, "_scanner", lambda: scan)
    monkeypatch.setattr(credentials, "_recent_scans", credentials._RecentScans())
    assert (await query(client, f"SELECT max({member(lite, 'mode')}) FROM provider"))["rows"] == [["test"]]
    assert sum(call.args[0].startswith('{"mode":"live"') for call in scan.call_args_list) == 100


@on_all_databases
async def test_what_cannot_be_shadowed_is_refused_only_if_it_can_reach_a_secret(db):
    db.sql(SITE + "CREATE TABLE jobs (payload text); INSERT INTO jobs VALUES ('{\"token\": \"HUSH-4\"}'), ('{}')")
    client = db.connect(**MASKING)
    refused = [
        "SELECT substr(shown, 1, 3) FROM v",
        "SELECT setting FROM v WHERE shown LIKE 'HU%'",
        "SELECT setting FROM v ORDER BY shown",
        "SELECT * FROM v ORDER BY 2",
        "SELECT substr(payload, 12, 3) FROM jobs",
    ]
    if db.is_postgresql:
        body = "SELECT option_value FROM options WHERE id = 3"
        db.sql(f"CREATE FUNCTION stored() RETURNS text LANGUAGE sql AS '{body}'; ANALYZE options")
        refused += [
            "SELECT id FROM ONLY options WHERE option_value LIKE 'HU%'",
            "SELECT left(stored(), 3)",
            "SELECT left(x, 3) FROM stored() x",
            "SELECT query_to_xml('SELECT left(option_value, 3) FROM options', true, true, '')",
            "SELECT left(histogram_bounds::text, 9) FROM pg_stats WHERE tablename = 'options'",
        ]
        assert await query(client, "SELECT left(histogram_bounds::text, 9) FROM pg_stats WHERE tablename = 'x'")
    for sql in refused:
        assert (await refusal(db.connect(**MASKING), sql)).code == "masked_value", sql
    one_row = "SELECT substr(shown, 1, 3) FROM v WHERE setting = 'smtp_password'"
    assert (await query(client, one_row))["rows"] == [[MASK[:3]]]
    assert (await query(client, "SELECT upper(shown) FROM v WHERE setting = 'title'"))["rows"] == [["MY SITE"]]
    assert (await query(client, "SELECT setting FROM v WHERE shown = '5'"))["rows"] == [["size"]]


@on_all_databases
async def test_a_write_is_refused_only_if_it_can_probe_a_secret(db):
    writer = Writer(db, SITE, **MASKING)
    copy = "UPDATE provider SET name = (SELECT option_value FROM options WHERE id = 3) WHERE id = 1"
    for statements in (
        ["UPDATE options SET autoload = 'n' WHERE option_value LIKE 'HU%'"],
        ["UPDATE options SET autoload = 'n' WHERE option_value LIKE 'wrong%'"],
        ["UPDATE options SET autoload = substr(option_value, 1, 3) WHERE id = 3"],
        ["UPDATE options SET option_value = replace(option_value, 'HU', 'x') WHERE id = 4"],
        ["UPDATE options SET option_value = replace(option_value, 'wrong', 'x') WHERE id = 4"],
        ["INSERT INTO provider (id, name) SELECT 9, substr(option_value, 1, 3) FROM options WHERE id = 3"],
        [copy, "UPDATE provider SET note = substr(name, 1, 3) WHERE id = 1"],
        [
            "UPDATE options SET option_name = 'x' WHERE id = 4",
            "UPDATE options SET autoload = substr(option_value, 46, 3) WHERE option_name = 'x'",
        ],
    ):
        assert (await writer.refused(writer.propose(*statements))).code == "masked_value", statements
    conflict = "DUPLICATE KEY UPDATE" if db.is_mysql else "CONFLICT (option_name) DO UPDATE SET"
    upsert = f"INSERT INTO options (id, option_name) VALUES (2, 'size') ON {conflict}"
    for sql in (
        "UPDATE options SET option_value = upper(option_value) WHERE option_name = 'title' AND option_value LIKE 'M%'",
        f"{upsert} option_value = upper(options.option_value)",
        "UPDATE provider SET note = upper(note) WHERE name = 'Free'",
        "UPDATE options SET option_value = replace(option_value, 'old', 'new') WHERE id = 4",
        f"UPDATE provider SET config = {with_mode(db, 'off')} WHERE {member(db, 'mode')} LIKE 'li%'",
        "DELETE FROM options WHERE option_value = 'HUSH-1'",
    ):
        await writer.run(sql)
    assert db.sql("SELECT option_value FROM options ORDER BY id") == [
        ("MY SITE",),
        ("5",),
        (MAIL.replace("old", "new"),),
    ]
    ((config,),) = db.sql(f"SELECT {as_text(db)} FROM provider WHERE id = 2")
    assert json.loads(config) == {"mode": "off", "auth": {"password": "HUSH-3"}}


@on_all_databases
async def test_a_mistake_gets_its_own_error(db):
    writer = Writer(db, SITE, **MASKING)
    assert (await refusal(writer.client, "SELECT option_value FROM options WHERE id = = 1")).code == "invalid_sql"
    for sql, code in {
        "UPDATE options SET option_value = 'a' WHERE id = = 1": "invalid_sql",
        "DROP TABLE options": "unsupported_statement",
    }.items():
        assert (await writer.refused(writer.propose(sql))).code == code


async def test_a_write_that_was_accepted_earlier_still_runs(lite):
    writer = Writer(lite, SITE + "UPDATE options SET option_value = '' WHERE id > 2", **MASKING)
    proposed = await writer.propose("UPDATE options SET autoload = 'n' WHERE option_value LIKE 'My%'")
    lite.sql("UPDATE options SET option_value = 'HUSH' WHERE id = 3")
    await proposed.apply()
    assert lite.sql("SELECT autoload FROM options WHERE id = 1") == [("n",)]


async def test_a_test_for_null_does_not_get_around_the_shadow(lite):
    lite.sql(SITE)
    client = lite.connect(**MASKING, **hiding(lite, "options.autoload"))
    error = await refusal(client, "SELECT id FROM options WHERE autoload IS NOT NULL AND option_value LIKE 'HU%'")
    assert "autoload" in error.message


@pytest.mark.services
async def test_a_shadow_takes_no_round_trip_and_sends_no_secret(pg, sent):
    pg.sql(SITE)
    client = pg.connect(**MASKING)
    counts = []
    for sql in ["SELECT id FROM options"] * 2 + ["SELECT id FROM options WHERE option_value LIKE 'x%'"]:
        sent.clear()
        await query(client, sql)
        counts.append(len(sent))
    assert counts[1] == counts[2]
    assert MASK in str(sent)
    assert "HUSH" not in str(sent)


@on_all_databases
async def test_after_the_default_setup_shadows_work_beside_pseudonyms_and_proposals_are_refused(db, desk):
    db.sql(SITE)
    await wrapped(desk, db, "--mask", "options.autoload")
    sql = "SELECT autoload, substr(option_value, 46, 5) FROM options WHERE option_name = 'mail'"
    ((pseudonym, excerpt),) = (await query(client_of(desk, db), sql))["rows"]
    assert (pseudonym[:7], excerpt) == ("masked:", MASK[:5])
    probing = change("DELETE FROM options WHERE option_value LIKE 'HU%'")
    async with connected(desk) as agent:
        for arguments in (probing, probing | {"in_batches": True}):
            assert "masked_value" in str(
                await agent.send("propose_shop_sql", {"arguments": arguments, "preview": True})
            )
            assert "masked_value" in str(await agent.propose("shop_sql", arguments))
