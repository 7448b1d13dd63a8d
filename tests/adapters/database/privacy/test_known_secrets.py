"""A secret is masked by its value wherever a read or a page would have it, and never reaches the home."""

import json
import re
from dataclasses import replace
from unittest.mock import patch

import pytest

from adapters.database.markers import Marker
from adapters.database.preview import forecast
from adapters.database.privacy import secret_sources
from adapters.database.privacy.known_secrets import KnownSecrets
from adapters.database.undo.layouts import WITHHELD
from adapters.database.write.tool import SQL_WRITE
from remit import CREDENTIAL_MASK as MASK
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import Writer, dump, hiding, numbers
from tests.support.connectors import connected, connector_home
from tests.support.database.reads import member, query, refusal

SITE = """
CREATE TABLE site_settings (id integer PRIMARY KEY, name varchar(50), value text);
CREATE TABLE s (id integer PRIMARY KEY, path varchar(50), value text);
CREATE TABLE integration (id integer PRIMARY KEY, title text, config json, hook text);
CREATE TABLE log (id integer PRIMARY KEY, line text);
CREATE VIEW v AS SELECT name AS setting, value AS shown FROM site_settings;
CREATE VIEW w AS SELECT value AS shown FROM s;
INSERT INTO site_settings VALUES (1, 'smtp_password', 'HUSH-setting-1'), (2, 'title', 'My admin site'),
  (3, 'ftp_password', 'admin');
INSERT INTO s VALUES (3, 'smtp_password', 'HUSH'), (4, 'motto', 'Hello');
INSERT INTO integration VALUES (1, 'Pay', '{"mode": "live", "api_key": "HUSH, doc-2"}', NULL);
INSERT INTO log VALUES (1, 'admin');
"""
MASKING = {"mask_credentials": True, "settings_tables": ("site_settings.value=name",)}


async def propose_accepted(writer, *statements):
    """Preview a copy of a secret, which is refused unless the call was accepted before the secret was there."""
    assert (await writer.refused(writer.propose(*statements))).code == "masked_value", statements
    with patch.object(forecast, "refuse_probes"):
        return await writer.propose(*statements)


@pytest.mark.parametrize("others", [0, 200])
def test_a_known_secret_is_found_under_any_quoting_but_not_as_a_word_of_a_sentence(others):
    known = KnownSecrets()
    known.add(['k3y"with\\quote', "line1\nline2", "admin", *(f"other-{n}-secret" for n in range(others))])
    for text in ('(1,"k3y""with\\\\quote")', 'x=K3Y"WITH\\QUOTE', json.dumps("line1\nline2"), "{a,admin}"):
        assert known.spans(text), text
    for text in ("the admin left", "administrator", "admin@example.com", "k3y"):
        assert not known.spans(text), text


@pytest.mark.parametrize("secret", ["İstanbul-1453", "1-ΟΔΟΣ-ΟΔΟΣ"])
def test_a_secret_is_found_whatever_the_lower_case_of_its_letters(secret):
    known = KnownSecrets()
    known.add([secret])
    assert known.spans(f'İ "{secret}x') == [(3, 3 + len(secret))]


@pytest.mark.parametrize("form", ["pw{:04}", "{:04}-hunter2-pass"])
def test_ten_times_the_secrets_add_no_work_for_one_value(form):
    secret = form.format(7)
    text = json.dumps({"password": secret})
    counts = []
    for size in (200, 2000):
        known = KnownSecrets()
        known.add(map(form.format, range(size)))
        with patch.object(re, "compile") as compiled:
            assert [text[start:end] for start, end in known.spans(text)] == [secret]
        assert compiled.call_count == 0
        counts.append(len(list(known._candidates(text))))
    assert counts[0] == counts[1] < 50


@on_all_databases
async def test_expressions_views_rows_and_statistics_return_no_known_secret(db):
    db.sql(SITE)
    client = db.connect(**MASKING)
    reads = {
        f"SELECT {member(db, 'api_key')}, {member(db, 'mode')} FROM integration": [[MASK, "live"]],
        "SELECT * FROM v ORDER BY 1": [["ftp_password", MASK], ["smtp_password", MASK], ["title", "My admin site"]],
        "SELECT max(shown) FROM v WHERE setting = 'smtp_password'": [[MASK]],
        "SELECT value FROM s ORDER BY id": [[MASK], ["Hello"]],
        "SELECT * FROM w WHERE shown <> 'Hello'": [[MASK]],
        "SELECT line FROM log": [["admin"]],
    }
    for sql, rows in reads.items():
        assert (await query(db.connect(**MASKING), sql))["rows"] == rows, sql
        assert (await query(client, sql))["rows"] == rows, sql
    if db.is_postgresql:
        body = "SELECT config ->> 'api_key' FROM integration"
        db.sql(f"CREATE FUNCTION key_of() RETURNS text LANGUAGE sql AS $$ {body} $$; ANALYZE site_settings, s")
        for sql in (
            "SELECT i FROM integration i",
            "SELECT array_agg(integration) FROM integration",
            "SELECT b FROM integration, json_each_text(config) AS e (a, b)",
            "SELECT key_of()",
            "SELECT histogram_bounds FROM pg_stats WHERE tablename = 'site_settings' AND attname = 'value'",
            "SELECT histogram_bounds FROM pg_stats WHERE schemaname = current_schema",
        ):
            told = str((await query(db.connect(**MASKING), sql))["rows"])
            assert MASK in told, sql
            assert "HUSH" not in told, sql
        error = await refusal(client, "SELECT (config ->> 'api_key')::integer FROM integration")
        assert MASK in error.message
        assert "HUSH" not in error.message


@on_all_databases
async def test_a_secret_that_is_written_later_is_masked_at_once_and_so_are_its_copies(db):
    db.sql(SITE)
    client = db.connect(**MASKING)
    await query(client, "SELECT * FROM log")
    db.sql("""
        UPDATE site_settings SET value = 'HUSH-later-3' WHERE id = 1;
        UPDATE log SET line = 'from HUSH-setting-1 to HUSH-later-3';
        UPDATE integration SET hook = 'postgres://app:HUSH-url-4@db.example.com/app'
    """)
    assert (await query(client, "SELECT * FROM log"))["rows"] == [["1", f"from {MASK} to {MASK}"]]
    assert (await query(client, "SELECT hook FROM integration"))["rows"] == [
        [f"postgres://app:{MASK}@db.example.com/app"]
    ]
    assert (await query(client, "SELECT substr(hook, 16, 10) FROM integration"))["rows"] == [[MASK[:10]]]


@on_all_databases
async def test_a_short_secret_in_a_document_stays_masked_on_later_reads_and_after_it_changes(db):
    db.sql(SITE)
    db.sql(f"CREATE VIEW part AS SELECT {member(db, 'api_key')} AS shown FROM integration")
    client = db.connect(**MASKING)
    for secret in ("first", "first", "other"):
        db.sql(f"UPDATE integration SET config = '{json.dumps({'api_key': secret})}'")
        assert (await query(client, "SELECT shown FROM part"))["rows"] == [[MASK]]


@on_all_databases
async def test_beyond_the_rows_that_are_searched_the_extracted_key_decides(db, monkeypatch):
    monkeypatch.setattr(secret_sources, "DOCUMENT_ROWS_MAX", 0)
    db.sql(SITE)
    inner = f"SELECT {member(db, 'api_key')} AS k, {member(db, 'mode')} AS m FROM integration"
    for sql in (inner, f"SELECT * FROM ({inner}) AS t", f"WITH t AS ({inner}) SELECT lower(k), m FROM t"):
        assert (await query(db.connect(**MASKING), sql))["rows"] == [[MASK, "live"]], sql


async def test_one_secret_is_found_among_many_similar_values(lite):
    urls = "CASE i WHEN 50 THEN 'https://app:HUSH-9@example.com/' ELSE 'https://example.com/' END || i"
    keys = """'{"' || CASE i WHEN 50 THEN 'pw' ELSE 'id' END || '": "1234' || i || '"}'"""
    rows = (await query(lite.connect(mask_credentials=True), f"{numbers(99)} SELECT {urls}, {keys} FROM n"))["rows"]
    assert [row for row in rows if MASK in str(row)] == [[f"https://app:{MASK}@example.com/50", f'{{"pw": "{MASK}"}}']]


async def test_a_left_out_value_is_not_known_so_a_mask_confirms_no_guess(lite):
    lite.sql(SITE)
    client = lite.connect(**MASKING, **hiding(lite, "site_settings.value"))
    assert (await query(client, "SELECT 'HUSH-setting-1' FROM site_settings LIMIT 1"))["rows"] == [["HUSH-setting-1"]]


@on_all_databases
async def test_pages_name_the_setting_and_show_only_the_secrets_that_the_agent_wrote(db):
    writer = Writer(db, SITE, **MASKING)
    proposed = await writer.propose("UPDATE s SET value = 'new' WHERE id = 3")
    assert proposed.shown == [("change", "s 3 (smtp_password)", {"value": MASK}, {"value": "new"})]
    db.sql("UPDATE s SET value = 'other' WHERE id = 3")
    assert (await writer.refused(proposed.apply())).code == "current_value_changed"
    done = await writer.run("UPDATE s SET value = 'new' WHERE id = 3")
    assert (await done.propose_undo()).shown[0][2:] == ({"value": MASK}, {"value": f"{MASK} (changed)"})

    def edited(old, new):
        if db.is_postgresql:
            return f"UPDATE integration SET config = replace(config::text, '{old}', '{new}')::json"
        return f"UPDATE integration SET config = replace(config, '{old}', '{new}')"

    for sql, sides in {
        edited("live", "test"): ({"config.mode": "live"}, {"config.mode": "test"}),
        edited("HUSH, doc-2", "doc-3"): ({"config.api_key": MASK}, {"config.api_key": "doc-3"}),
        f"UPDATE log SET line = (SELECT {member(db, 'api_key')} FROM integration)": ({"line": "admin"}, {"line": MASK}),
    }.items():
        proposed = await (propose_accepted(writer, sql) if "log" in sql else writer.propose(sql))
        assert proposed.shown[0][2:] == sides, sql
        with patch.object(forecast, "refuse_probes"):
            assert "HUSH" not in str([proposed.preview, await SQL_WRITE.dry_run(replace(proposed.call, planned={}))])


async def test_the_summary_of_many_rows_keeps_its_patterns_and_quotes_no_secret(lite):
    config = """json_object('mode', 'live', 'token', 'HUSH-all-5', 'n', i)"""
    rows = f"{numbers(9)} INSERT INTO integration SELECT i + 1, 'A', {config}, '' FROM n"
    writer = Writer(lite, SITE + rows, **MASKING)
    harmless = await writer.propose(("UPDATE integration SET config = json_set(config, '$.mode', 'x') WHERE id > 1", 9))
    assert 'gets mode = "x" in 9 rows' in harmless.preview.changes.summary[0]
    for value in ("json_set(config, '$.mode', config ->> 'token')", "config || (config ->> 'token')"):
        proposed = await propose_accepted(writer, (f"UPDATE integration SET config = {value} WHERE id > 1", 9))
        assert "HUSH" not in str([proposed.preview, proposed.preview.changes.all_changes])


@on_all_databases
async def test_after_a_change_and_its_undo_the_old_secret_is_in_no_file_of_the_home(db, tmp_path):
    db.sql(SITE)
    home = tmp_path / "home"
    desk = connector_home(home)
    await wrapped(desk, db)
    before = dump(db)

    def files_with_secret():
        return [path for path in home.rglob("*") if path.is_file() and b"HUSH" in path.read_bytes()]

    async with connected(desk) as agent:
        for sql in ("UPDATE s SET value = 'new' WHERE id = 3", "DELETE FROM integration"):
            waiting = await agent.propose("shop_sql", change(sql))
            assert MASK in await agent.page(waiting)
            done = await agent.approve(waiting)
            assert dump(db) != before
            await agent.approve(await agent.propose_undo(done))
            assert dump(db) == before
        assert any(b"smtp_password" in path.read_bytes() for path in home.rglob("*") if path.is_file())
        assert files_with_secret() == []
    assert files_with_secret() == []


async def test_the_sample_in_a_marker_has_no_digest_of_a_secret(lite):
    writer = Writer(lite, SITE, **MASKING, **hiding(lite, "integration.title"))
    done = await writer.run("DELETE FROM s WHERE id = 4", "UPDATE integration SET hook = 'none'")
    async with writer.client.reading_markers() as session:
        document = await Marker(session, done.call.key, done.call.saved).document()
    rows = [row for _, _, layout in document["layouts"] for row in layout["sample"].values()]
    assert [{name for name in row if row[name] == WITHHELD} for row in rows] == [{"value"}, {"title", "config"}]


@pytest.mark.services
async def test_a_settings_table_with_a_failing_or_filtering_policy_does_not_affect_other_reads(pg):
    pg.sql(f"{SITE} ALTER TABLE site_settings ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON site_settings USING (true)")
    for condition in ("id = 2", "id = current_setting('app.tenant')::integer"):
        pg.sql(f"ALTER POLICY p ON site_settings USING ({condition})")
        result = await query(pg.connect(**MASKING), "SELECT line FROM log")
        assert result == {"columns": ["line"], "rows": [["admin"]]}


@on_all_databases
async def test_secrets_under_plain_names_in_settings_rows_and_serialized_jobs_are_masked(db):
    random = "q7Lm2Xv9Rt4Bn8Kc" + "3Wd6Zp1Hs5Jf0YgA"
    binary = "varbinary(255)" if db.is_mysql else "text"
    job = json.dumps({"command": f'O:4:"Mail":1:{{s:5:"token";s:32:"{random[::-1]}";}}'})
    escaped = job.replace("\\", "\\\\") if db.is_mysql else job
    db.sql(f"""
        CREATE TABLE user_properties (up_user integer, up_property {binary}, up_value {binary});
        INSERT INTO user_properties VALUES (1, 'config_encryption', '{random}'), (2, 'watchlisttoken', 'HUSH-6'),
          (3, 'skin', 'vector');
        CREATE TABLE jobs (payload text); INSERT INTO jobs VALUES ('{escaped}')
    """)
    client = db.connect(mask_credentials=True)
    for items in ("*", "up_value"):
        rows = (await query(client, f"SELECT {items} FROM user_properties ORDER BY up_user"))["rows"]
        assert [row[-1] for row in rows] == [MASK, MASK, "vector"]
    assert (await query(client, "SELECT * FROM jobs"))["rows"] == [[job.replace(random[::-1], MASK)]]


@on_all_databases
async def test_a_new_value_that_equals_a_weak_password_is_masked_only_if_it_may_be_a_copy(db):
    schema = """CREATE TABLE staff (id integer PRIMARY KEY, role text, config json);
        INSERT INTO staff VALUES (1, 'guest', '{}'), (2, 'admin', '{"password": "admin", "team": "ops"}')"""
    writer = Writer(db, schema, mask_credentials=True)
    queries = {
        "SELECT role FROM staff WHERE id = 2": "admin",
        f"SELECT s.role FROM staff s WHERE {member(db, 'team')} = 'ops'": "admin",
        f"SELECT {member(db, 'password')} AS role FROM staff WHERE id = 2": MASK,
    }
    if db.is_postgresql:
        queries["SELECT to_json(s) #>> '{config,password}' FROM staff s WHERE id = 2"] = MASK
        queries["SELECT role ->> 'password' FROM staff s (id, other, role) WHERE id = 2"] = MASK
    for value, shown in queries.items():
        if db.is_mysql:  # it reads the changed table only through a derived one
            value = f"SELECT role FROM ({value} LIMIT 1) AS found"
        sql = f"UPDATE staff SET role = ({value}) WHERE id = 1"
        for statements in ([sql], [sql, "UPDATE staff SET role = 'guest' WHERE id = 2"]):
            proposed = await (propose_accepted(writer, *statements) if shown == MASK else writer.propose(*statements))
            assert proposed.shown[0][3] == {"role": shown}, statements


async def test_a_preset_is_changed_by_its_id_and_restored(lite):
    key = "3f2b8c1e-7a4d-4e9b-b6c5-0d1e2f3a4b5c"
    schema = f"CREATE TABLE LinkPreset (id text PRIMARY KEY, name text); INSERT INTO LinkPreset VALUES ('{key}', 'a')"
    writer = Writer(lite, schema, mask_credentials=True)
    done = await writer.run(f"UPDATE LinkPreset SET name = 'b' WHERE id = '{key}'")
    assert done.shown[0][2:] == ({"name": "a"}, {"name": "b"})
    await (await done.propose_undo()).apply()
    assert (await query(writer.client, "SELECT * FROM LinkPreset"))["rows"] == [[key, "a"]]
