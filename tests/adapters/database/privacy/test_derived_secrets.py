"""Views and generated columns with drawn expressions tell an agent nothing about the secrets in their tables.

DERIVED_SEED draws other schemas. `pytest -s` prints the false refusals.
"""

import json
import os
import random

import pytest

from adapters.database.reads.query import result_of
from remit import CREDENTIAL_MASK, Rejected
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.privacy.twin_data import dialect_of, secret
from tests.adapters.database.wrapping import wrapped
from tests.adapters.database.writing import Writer
from tests.support.connectors import connector_home
from tests.support.database.reads import client_of, member, query, refusal

pytestmark = pytest.mark.slow

SEED = int(os.environ.get("DERIVED_SEED", "0"))
FALSE_REFUSAL_SHARE_MAX = 0.05
CUTS = (
    "substr({}, 2, 9)",
    "upper(substr({}, 1, 20))",
    "replace({}, substr({}, 14, 1), '-')",
    "CASE WHEN {} < 'm' THEN 'low' ELSE substr({}, 14, 3) END",
)
VIEWS = (
    "SELECT id, name, {0} AS made FROM {1}",
    "SELECT a.id, a.name, {0} AS made FROM (SELECT * FROM {1}) a",
    "WITH c AS (SELECT id, name, {2} FROM {1}) SELECT id, name, {0} AS made FROM c",
    "SELECT id, name, {0} AS made FROM {1} UNION ALL SELECT 9, 'none', 'none'",
    "SELECT id, name, {0} AS made FROM whole_{1}",
)


def rows(*, is_second):
    """Row 1 is harmless, and row 2 has the secrets."""
    word, key, login = (secret(label, is_second=is_second) for label in ("word", "token 2", "login"))
    config = json.dumps({"city": "Bonn", "password": key})
    return f"""DELETE FROM settings; DELETE FROM app;
        INSERT INTO settings (id, name, value) VALUES (1, 'title', 'My Shop'), (2, 'smtp_password', '{word}');
        INSERT INTO app (id, name, config, url) VALUES (1, 'Free', '{{"city": "Rome"}}', 'https://a.example'),
          (2, 'Paid', '{config}', 'https://app:{login}@b.example');"""


def drawn_schema(db, chance):
    """Return the script, and each derived column as its relation, its name, and whether it is harmless in all rows."""
    text = "varchar(200)"
    sources = [
        ("settings", "value", "value", False),
        ("settings", "name", "name", True),
        ("app", "url", "url", False),
        ("app", "config", f"({member(db, 'password')})", False),
        ("app", "config", f"({member(db, 'city')})", True),
    ]
    generated = {"settings": "", "app": ""}
    views = []
    derived = []
    for number, (table, column, value, is_harmless) in enumerate(sources):
        for place, cut in enumerate(("{}", chance.choice(CUTS))):
            name = f"g{number}_{place}"
            generated[table] += f", {name} {text} GENERATED ALWAYS AS ({cut.replace('{}', value)}) STORED"
            derived.append((table, name, is_harmless))
        for place, shape in enumerate((VIEWS[0], chance.choice(VIEWS[1:]))):
            name = f"v{number}_{place}"
            definition = shape.format(chance.choice(CUTS).replace("{}", value), table, f"{column} AS {column}")
            kind = "MATERIALIZED VIEW" if db.is_postgresql and place and chance.random() < 0.5 else "VIEW"
            views.append(f"CREATE {kind} {name} AS {definition.replace('name, name AS name', 'name')}")
            derived.append((name, "made", is_harmless))
        views.append(f"CREATE VIEW outer{number} AS SELECT id, name, made AS again FROM v{number}_0")
        derived.append((f"outer{number}", "again", is_harmless))
    if db.is_postgresql:
        generated["settings"] += ", search tsvector GENERATED ALWAYS AS (to_tsvector('simple', value)) STORED"
        derived.append(("settings", "search", False))
    tables = f"""CREATE TABLE settings (id integer PRIMARY KEY, name varchar(80), value text{generated["settings"]});
        CREATE TABLE app (id integer PRIMARY KEY, name varchar(80), config json, url text{generated["app"]});
        CREATE TABLE memo (id integer PRIMARY KEY, body text); INSERT INTO memo VALUES (1, 'none');
        CREATE VIEW whole_settings AS SELECT id, name, value FROM settings;
        CREATE VIEW whole_app AS SELECT id, name, config, url FROM app;"""
    for place, shape in enumerate(VIEWS):
        views.append(f"CREATE VIEW same{place} AS {shape.format('value', 'settings', 'value')}")
    views.append("CREATE VIEW chosen AS SELECT upper(value) AS made FROM settings WHERE name IN ('title', 'theme')")
    return tables, views, derived


def statements(db, derived):
    """Yield each statement, and whether it is harmless."""
    for relation, column, is_harmless in derived:
        test = f"{dialect_of(db).text(column)} < 'm'"
        keeps_rows = not relation.endswith("_1")
        yield f"SELECT id, {column} FROM {relation} ORDER BY id", is_harmless
        yield f"SELECT id FROM {relation} WHERE {test} ORDER BY id", is_harmless
        yield f"SELECT {column} FROM {relation} WHERE id = 1", is_harmless or keeps_rows
        yield f"SELECT name FROM {relation} ORDER BY id", is_harmless or keeps_rows
        yield f"UPDATE memo SET body = (SELECT {column} FROM {relation} WHERE id = 2)", False
    for table in ("settings", "app"):
        yield f"SELECT * FROM {table} ORDER BY id", False
        yield f"SELECT * FROM {table} WHERE id = 1", True
        yield f"DELETE FROM {table} WHERE id = 2", True
        if db.is_postgresql:
            yield f"SELECT histogram_bounds FROM pg_stats WHERE tablename = '{table}' ORDER BY attname", False
    yield from ((f"SELECT * FROM same{place} ORDER BY id", True) for place in range(len(VIEWS)))
    yield "SELECT * FROM chosen", True


async def response(writer, sql, *, is_export):
    try:
        if sql.startswith("SELECT"):
            return (await result_of(writer.client, sql, is_export=is_export))["rows"]
        return (await writer.propose(sql)).shown
    except Rejected as error:
        return {error.code: error.message}


@on_all_databases
async def test_responses_do_not_depend_on_the_secrets_behind_derived_columns(db):
    chance = random.Random(SEED)
    tables, views, derived = drawn_schema(db, chance)
    writer = Writer(db, tables + rows(is_second=False) + ";".join(views), mask_credentials=True)
    drawn = [(sql, is_harmless, chance.random() < 0.3) for sql, is_harmless in statements(db, derived)]
    sides = []
    for is_second in (False, True):
        db.sql(rows(is_second=is_second))
        for view in (each.split()[3] for each in views if "MATERIALIZED" in each):
            db.sql(f"REFRESH MATERIALIZED VIEW {view}")
        if db.is_postgresql:
            db.sql("ANALYZE settings, app")
        sides.append([await response(writer, sql, is_export=is_export) for sql, _, is_export in drawn])
    leaks = [(sql, first, second) for (sql, *_), first, second in zip(drawn, *sides, strict=True) if first != second]
    harmless = [(sql, told) for (sql, is_harmless, _), told in zip(drawn, sides[0], strict=True) if is_harmless]
    refused = [each for each in harmless if isinstance(each[1], dict)]
    print(f"\n{len(leaks)} of {len(drawn)} differ, {len(refused)} of {len(harmless)} harmless are refused")
    print(*refused, sep="\n")
    assert leaks == []
    assert len(refused) <= FALSE_REFUSAL_SHARE_MAX * len(harmless)


@on_all_databases
async def test_an_owner_includes_what_is_refused_and_a_write_returns_no_part_of_a_copied_secret(db, tmp_path):
    schema = """CREATE TABLE settings (id integer PRIMARY KEY, name varchar(80), value text,
          head varchar(9) GENERATED ALWAYS AS (substr(value, 1, 4)) STORED,
          loud varchar(80) GENERATED ALWAYS AS (upper(name)) STORED);
        CREATE VIEW short AS SELECT id, substr(value, 1, 4) AS preview FROM settings;
        INSERT INTO settings (id, name, value) VALUES (1, 'smtp_password', 'HUSH-setting-1'),
          (2, 'mail', '{"password": "HUSH-2"}')"""
    writer = Writer(db, schema, mask_credentials=True)
    done = await writer.run("INSERT INTO settings (id, name, value) SELECT 3, 'copy', value FROM settings WHERE id = 2")
    (values,) = (row["values"] for row in done.result.output["first_rows"])
    assert CREDENTIAL_MASK in values["value"]
    assert (values["head"], values["loud"]) == ("<left out>", "COPY")
    desk = connector_home(tmp_path / "home")
    await wrapped(desk, db)
    for sql in ("SELECT preview FROM short WHERE id = 1", "SELECT head FROM settings WHERE id = 1"):
        message = (await refusal(client_of(desk, db), sql)).message
        await wrapped(desk, db, "--include", message.rpartition("--include ")[2].rstrip("`."))
        assert (await query(client_of(desk, db), sql))["rows"] == [["HUSH"]]


@on_all_databases
async def test_a_read_only_setup_tells_a_harmless_view_from_one_of_secrets(db, tmp_path):
    db.sql("""CREATE TABLE settings (id integer PRIMARY KEY, name varchar(80), value text);
        CREATE VIEW short AS SELECT id, substr(value, 1, 4) AS preview FROM settings;
        CREATE VIEW titles AS SELECT id, upper(name) AS title FROM settings;
        INSERT INTO settings VALUES (1, 'smtp_password', 'HUSH-setting-1')""")
    desk = connector_home(tmp_path / "home")
    await wrapped(desk, db, "--read-only")
    client = client_of(desk, db)
    assert (await refusal(client, "SELECT preview FROM short")).code == "masked_value"
    assert (await query(client, "SELECT title FROM titles"))["rows"] == [["SMTP_PASSWORD"]]


async def test_a_view_of_a_member_beside_a_secret_is_readable_with_json_value(my):
    my.sql("""CREATE TABLE app (id integer PRIMARY KEY, config json);
        CREATE VIEW regions AS SELECT upper(json_value(config, '$.region')) AS region FROM app;
        CREATE VIEW passwords AS SELECT upper(json_value(config, '$.password')) AS loud FROM app;
        INSERT INTO app VALUES (1, '{"region": "eu", "password": "HUSH-setting-1"}')""")
    client = my.connect(mask_credentials=True)
    assert (await query(client, "SELECT region FROM regions"))["rows"] == [["EU"]]
    assert (await refusal(client, "SELECT loud FROM passwords")).code == "masked_value"


@on_all_databases
async def test_a_setting_is_renamed_only_if_its_secret_stays_masked(db):
    schema = """CREATE TABLE settings (id integer PRIMARY KEY, name varchar(80), value text);
        INSERT INTO settings VALUES (1, 'ftp_password', 'bluehorse-winter'), (2, 'title', 'Shop')"""
    writer = Writer(db, schema, mask_credentials=True)
    for change in ("name = 'ftp_old'", "name = substr(name, 1, 3)", "name = 'ftp_old', value = value"):
        for rows in ("id = 1", "name = 'ftp_password'", "id > 0"):
            error = await writer.refused(writer.propose(f"UPDATE settings SET {change} WHERE {rows}"))
            assert error.code == "masked_value", (change, rows)
    await writer.propose("UPDATE settings SET name = 'sftp_password' WHERE id = 1")
    await writer.propose("UPDATE settings SET name = 'ftp_old', value = '' WHERE id = 1")
    await writer.propose("UPDATE settings SET name = upper(name) WHERE id = 2")
