"""Secrets in settings rows and inside documents are masked for agents, and stay intact in the database."""

import json
import re
from dataclasses import replace

import pytest

from adapters.database.privacy.credentials import Masker
from adapters.database.reads.results import RESULT_BYTES_MAX, json_size
from adapters.database.write.tool import SQL_WRITE
from remit import CREDENTIAL_MASK as MASK
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, section, wrapped
from tests.adapters.database.writing import Writer, dump, numbers
from tests.support.connectors import connected
from tests.support.database.reads import client_of, query, refusal

SITE = """
CREATE TABLE options (id integer PRIMARY KEY, option_name text UNIQUE, option_value text);
CREATE TABLE provider (id integer PRIMARY KEY, name text, config json);
INSERT INTO options VALUES (1, 'auth_key', 'HUSH-1'), (2, 'title', 'My site'), (3, 'smtp_pass', ''),
  (4, 'mail', 'a:2:{s:4:"host";s:3:"old";s:7:"api_key";s:6:"HUSH-2";}');
INSERT INTO provider VALUES (1, 'Pay', '{"mode": "live", "webhook_secret": "HUSH-3"}');
"""
MASKING = {"mask_credentials": True, "settings_tables": ("options.option_value=option_name",)}


@pytest.mark.parametrize(
    ("text", "masked"),
    [
        (r'{"a": {"apiKey": "x\"y"}, "b": 1}', '{"a": {"apiKey": "#"}, "b": 1}'),
        ('{"credentials": {"a": ["}"]}, "b": 1}', '{"credentials": "#", "b": 1}'),
        ('[{"name": "DB_PASSWORD", "value": "abc"}]', '[{"name": "DB_PASSWORD", "value": "#"}]'),
        (r'{"body": "{\"token\": \"abc\"}"}', r'{"body": "{\"token\": \"#\"}"}'),
        (r'{"body": "{\"token\": \"ab', r'{"body": "{\"token\": \"#\"'),
        ('1, "secret_key_live": "cut of', '1, "secret_key_live": "#"'),
        ('"password"=>"abc", "a"=>"b"', '"password"=>"#", "a"=>"b"'),
        ('s:4:"pass";s:7:"éé";x";s:1:"a";', 's:4:"pass";s:7:"#";s:1:"a";'),
        ('s:2:"by";s:2:"pw";s:2:"pw";s:3:"abc";', 's:2:"by";s:2:"pw";s:2:"#";s:3:"#";'),
        ('s:6:"tokens";a:1:{i:0;s:2:""}";}s:1:"a";', 's:6:"tokens";#s:1:"a";'),
        ("---\n:token: abc\nsecret: |\n  a\n  b\nhost: c\n", '---\n:token: "#"\nsecret: "#"\nhost: c\n'),
    ],
)
def test_only_the_secret_of_a_document_is_masked(text, masked):
    assert Masker().value(text) == masked.replace("#", MASK)


def test_a_number_is_masked_only_if_it_is_a_known_secret_or_its_setting_is_one():
    masker = Masker()
    masker.known.add(["482913"])
    assert [masker.value(text) for text in ("482913", "482914", "-12.50")] == [MASK, "482914", "-12.50"]
    assert masker.value("482914", ["smtp_password"]) == MASK


def test_switches_counts_prose_and_settings_about_secrets_stay_readable():
    document = {"total_tokens": 12345, "password": "", "secret": True, "key": "color", "token_type": "bearer"}
    for text in (json.dumps(document), "My password: forgotten", 's:4:"type";s:8:"password";s:5:"label";'):
        assert Masker().value(text) == text
    for name in ("password_reset_subject", "stripe_publishable_key", "min_password_length", "Top Secret"):
        assert Masker().value("some text", [name]) == "some text"


@on_all_databases
async def test_ordinary_reads_get_the_other_values_and_no_secret(db):
    db.sql(SITE)
    client = db.connect(**MASKING)
    everything = await query(client, "SELECT * FROM options ORDER BY id")
    assert [row[2] for row in everything["rows"][:3]] == [MASK, "My site", ""]
    assert MASK in everything["note"]
    q = "`" if db.is_mysql else '"'
    for sql, row in {
        "SELECT option_value FROM options WHERE option_name = 'title'": ["My site"],
        "SELECT option_value FROM options WHERE option_name = 'title' OR option_name IN ('x')": ["My site"],
        f"SELECT id, option_value AS v FROM {db.schema}.options WHERE option_name = 'auth_key'; -- x": ["1", MASK],
        "SELECT option_name n, substr(option_value, 1, 5) FROM options WHERE id = 1": ["auth_key", MASK],
        "SELECT o.*, lower(option_value) FROM options o WHERE id = 1": ["1", "auth_key", MASK, MASK],
        "WITH s AS (SELECT option_name n, option_value v FROM options WHERE id = 1) SELECT * FROM s": [
            "auth_key",
            MASK,
        ],
        "SELECT max(CASE WHEN option_name = 'title' THEN option_value END) FROM options": ["My site"],
        "SELECT name, (SELECT option_value FROM options WHERE option_name = 'auth_key') FROM provider": ["Pay", MASK],
        "SELECT length(option_value), octet_length(option_value) FROM options WHERE id = 1": ["6", "6"],
        f"SELECT {q}option_value{q} FROM {q}options{q} WHERE {q}option_name{q} = 'auth_key'": [MASK],
        "SELECT id FROM options WHERE option_value = 'My site'": ["2"],
        "SELECT config FROM provider": [f'{{"mode": "live", "webhook_secret": "{MASK}"}}'],
    }.items():
        portable = sql.replace("octet_", "") if db.is_sqlite else sql
        assert (await query(client, portable))["rows"] == [row], sql
    for sql in (
        "SELECT option_value FROM options",
        "SELECT option_value FROM options WHERE option_name NOT IN ('title')",
        "SELECT option_value FROM options WHERE option_name = 'title' OR id = 1",
        "SELECT b.option_value FROM options a, options b WHERE a.option_name = 'title'",
        "SELECT name FROM provider UNION SELECT option_value FROM options",
        *(["SELECT o FROM options o", "SELECT json_agg(o.*) FROM options o"] if db.is_postgresql else []),
    ):
        assert "Select option_name too" in (await refusal(client, sql)).message, sql
    converting = "SELECT id FROM options WHERE CAST(option_value AS decimal) = 7"
    told = (await refusal(client, converting)).message if db.is_postgresql else await query(client, converting)
    assert "HUSH" not in str([everything, told])


async def test_masks_do_not_make_a_result_too_large(lite):
    document = json.dumps([{"pw": "a"}] * 20)
    result = await query(lite.connect(**MASKING), f"{numbers(150)} SELECT '{document}' AS d FROM n")
    assert json_size(result["rows"]) <= RESULT_BYTES_MAX
    assert f"first {len(result['rows'])} rows" in result["truncated"]


@on_all_databases
async def test_after_the_default_setup_changes_are_undone_exactly_and_tell_the_agent_no_secret(db, desk):
    db.sql(SITE)
    assert any("options.option_value" in note for note in (await wrapped(desk, db))["notes"])
    before = dump(db)
    told = []
    async with connected(desk) as agent:
        for sql in (
            "UPDATE options SET option_value = replace(option_value, 'old', 'new') WHERE option_name = 'mail'",
            "UPDATE options SET option_value = 'rotated' WHERE id = 1",
            "DELETE FROM provider",
        ):
            preview = await agent.send("propose_shop_sql", {"arguments": change(sql), "preview": True})
            assert MASK in str(preview)
            assert "no value changes" not in str(preview)
            waiting = await agent.propose("shop_sql", change(sql))
            assert "HUSH" not in await agent.page(waiting)
            done = await agent.approve(waiting)
            assert dump(db) != before
            assert MASK not in str(dump(db))
            undo = await agent.propose_undo(done)
            told += [preview, waiting, done, undo, await agent.approve(undo)]
            asked = {"command_id": waiting["command_id"], "detail": "detailed"}
            told.append(await agent.send("query_command_status", asked))
            assert dump(db) == before
    assert "HUSH" not in str(told)


@on_all_databases
async def test_the_mask_is_not_written(db):
    writer = Writer(db, SITE, **MASKING)
    for value in (f"'a {MASK}'", f"replace('{MASK.replace(':', '!')}', '!', ':')"):
        error = await writer.refused(writer.propose(f"UPDATE options SET option_value = {value} WHERE id = 1"))
        assert error.code == "masked_value"


async def test_rows_that_triggers_change_and_samples_of_large_changes_are_masked(lite):
    trigger = (
        "CREATE TRIGGER t AFTER UPDATE ON provider BEGIN UPDATE options SET option_value = 'HUSH' WHERE id = 1; END"
    )
    writer = Writer(lite, SITE + trigger, **MASKING)
    result = (await writer.run("UPDATE provider SET name = 'Other'")).result
    lite.sql(f"{numbers(20_001)} INSERT INTO options SELECT i + 9, i || '_token', 'HUSH' FROM n")
    large = await writer.propose(("UPDATE options SET option_value = option_value || 'x' WHERE id > 9", 20_001))
    preview = await SQL_WRITE.dry_run(replace(large.call, planned={}))
    assert preview.changes.changes[0].name == "options 10 (1_token)"
    assert sum(each.count for each in preview.changes.changes) == 20_001
    for told in (result.output, [preview.changes.summary, *((c.before, c.after) for c in preview.changes.changes)]):
        assert MASK in str(told)
        assert "HUSH" not in str(told)


async def test_an_operator_can_unmask_a_name_and_setup_does_not_turn_masking_on_later(lite, desk):
    lite.sql(SITE)
    await wrapped(desk, lite)
    switch = "mask_credentials = true"
    for replacement, readable in ((f'{switch}\nunmasked_names = ["api_key"]', ["2"]), ("", ["1", "2"])):
        desk.settings.write_text(desk.settings.read_text().replace(switch, replacement))
        notes = (await wrapped(desk, lite))["notes"]
        assert re.findall(r"HUSH-(\d)", str(await query(client_of(desk, lite), "SELECT * FROM options"))) == readable
    assert "settings_tables" not in section(desk)
    assert any(switch in note for note in notes)
