"""Values that arrive after setup are judged before an agent or a page gets them, and ordinary data stays visible."""

import json
import pickle
import random
from types import SimpleNamespace

import pytest

from adapters.database.connection.session import Session
from adapters.database.privacy import first_values
from adapters.database.privacy.known_secrets import KnownSecrets
from adapters.database.privacy.samples import SampleSql
from adapters.database.privacy.secret_sources import finder_of
from adapters.database.reads.query import Query, run_query
from remit import CREDENTIAL_MASK as MASK
from remit import Rejected
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer, dump, hiding

SEED = "JBSWY3DPEHPK3PXPK5QXE3LFNZ2GK4TB"
DIGEST = "9c48db6ecce9c1477b0174dc5c7bffe8"
USERS = """
CREATE TABLE users (id integer PRIMARY KEY, name text, pairing_key text, note text);
CREATE TABLE device (id integer PRIMARY KEY, user_id integer REFERENCES users ON DELETE CASCADE, pairing_key text);
CREATE VIEW people AS SELECT name, pairing_key AS extra FROM users;
INSERT INTO users (id, name) VALUES (1, 'Ann'), (2, 'Bob'), (3, 'Cy');
"""
FIRST_SEED = f"UPDATE users SET pairing_key = '{SEED}', note = 'Calls on Fridays' WHERE id = 1"
SEED_READS = (
    "SELECT * FROM users",
    "SELECT pairing_key AS name FROM users",
    "SELECT /* Ann's */ lower(pairing_key) FROM users WHERE name = 'Ann'",
    "WITH t AS (SELECT max(pairing_key) AS k FROM users) SELECT k FROM t",
)


async def read(client, sql):
    """Return the rows, or the code of the refusal."""
    try:
        return (await run_query(SimpleNamespace(client=client, args=Query(sql=sql))))["rows"]
    except Rejected as error:
        return error.code


@on_all_databases
async def test_the_first_secret_in_an_empty_column_is_not_returned(db):
    writer = Writer(db, USERS, mask_credentials=True)
    assert await read(writer.client, "SELECT * FROM users WHERE id = 1") == [["1", "Ann", None, None]]
    db.sql(FIRST_SEED)
    for sql in (*SEED_READS, "SELECT id FROM users WHERE pairing_key LIKE 'J%'"):
        assert await read(writer.client, sql) == "left_out", sql
    assert await read(writer.client, "SELECT note FROM users WHERE id = 1") == [["Calls on Fridays"]]
    restarted = db.connect(mask_credentials=True)
    through_view = await read(restarted, "SELECT extra FROM people WHERE name = 'Ann'")
    assert through_view == ([[MASK]] if db.is_mysql else "left_out")
    included = db.connect(mask_credentials=True, include=(f"{db.schema}.users.pairing_key",))
    assert await read(included, "SELECT pairing_key FROM users WHERE id = 1") == [[SEED]]


@on_all_databases
async def test_a_write_neither_copies_nor_shows_a_first_secret(db):
    writer = Writer(db, USERS, mask_credentials=True)
    db.sql(f"{FIRST_SEED}; INSERT INTO device VALUES (1, 1, '{DIGEST}')")
    assert (await writer.refused(writer.propose("UPDATE users SET note = pairing_key WHERE id = 1"))).code == "left_out"
    before = dump(db)
    done = await writer.run("DELETE FROM users WHERE id = 1")
    undone = await done.undo()
    shown = str([done.preview, done.result, undone.preview, undone.result])
    assert (SEED in shown, DIGEST in shown, "Fridays" in shown) == (False, False, True)
    assert dump(db) == before


@on_all_databases
async def test_a_first_secret_beyond_the_sampled_rows_is_masked(db, monkeypatch):
    writer = Writer(db, USERS + FIRST_SEED, mask_credentials=True)
    monkeypatch.setattr(SampleSql.of(writer.client.settings.kind), "rows_max", 2)
    monkeypatch.setattr(first_values, "WATCHED_ROWS_MAX", 2)
    for sql in (*SEED_READS, "SELECT extra FROM people"):
        rows = str(await read(writer.client, sql))
        assert (SEED in rows.upper(), MASK in rows) == (False, True), sql
    done = await writer.run("UPDATE users SET note = pairing_key WHERE id = 1")
    assert SEED not in str([done.preview, done.result])


@pytest.mark.services
async def test_functions_partitions_and_new_columns_are_judged(pg):
    pg.sql(f"""{USERS}
        CREATE FUNCTION extra() RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN max(pairing_key) FROM users; END $$;
        CREATE TABLE visit (id integer, entry_key text) PARTITION BY RANGE (id);
        CREATE TABLE visit_1 PARTITION OF visit DEFAULT""")
    client = pg.connect(mask_credentials=True)
    assert await read(client, "SELECT * FROM device") == []
    pg.sql(f"""{FIRST_SEED}; INSERT INTO visit VALUES (1, '{DIGEST}');
        ALTER TABLE device RENAME pairing_key TO sync_key; INSERT INTO device VALUES (1, 1, '{DIGEST}')""")
    assert await read(client, "SELECT extra()") == [[MASK]]
    assert await read(client, "SELECT v FROM visit_1 v") == "left_out"
    assert await read(client, "SELECT * FROM device") == "left_out"


async def test_a_default_in_many_rows_does_not_clear_a_column(lite):
    rows = ", ".join(f"({number}, 'none')" for number in range(4, 60))
    lite.sql(f"{USERS} INSERT INTO users (id, pairing_key) VALUES {rows}")
    client = lite.connect(mask_credentials=True)
    assert await read(client, "SELECT max(pairing_key) FROM users") == [["none"]]
    lite.sql(FIRST_SEED)
    assert await read(client, "SELECT pairing_key FROM users") == "left_out"


async def test_a_warm_search_is_one_request(db, monkeypatch):
    db.sql(f"{USERS} CREATE TABLE options (name text, value text)")
    client = db.connect(mask_credentials=True, settings_tables=("options.value=name",))
    await read(client, "SELECT upper(name) FROM people")
    requests = []
    run = Session.run_until_error
    async with client.reading() as session:
        monkeypatch.setattr(Session, "run_until_error", lambda self, sent: requests.append(sent) or run(self, sent))
        await finder_of(client).learn(session, "SELECT lower(name) AS other FROM people", KnownSecrets())
        assert len(list(filter(None, requests))) == 1


@on_all_databases
async def test_a_settings_table_is_recognized_by_its_shape_and_keys(db):
    shapes = [("app_config", "name", "data"), ("site", "k", "content"), ("things", "item", "payload"), ("t", "a", "b")]
    schema = "".join(f"CREATE TABLE {t} ({k} varchar(50) PRIMARY KEY, {v} text);" for t, k, v in shapes)
    writer = Writer(db, f"{schema} CREATE TABLE audit (action text, actor text)", mask_credentials=True)
    for table, key, value in shapes:
        assert await read(writer.client, f"SELECT * FROM {table}") == []
        db.sql(f"INSERT INTO {table} VALUES ('s3_key', 'backups/a.tgz'), ('smtp_password', 'tulip'), ('title', 'Shop')")
        rows = [["s3_key", "backups/a.tgz"], ["smtp_password", MASK], ["title", "Shop"]]
        assert await read(writer.client, f"SELECT * FROM {table} ORDER BY 1") == rows
        assert await read(writer.client, f"SELECT {value} FROM {table} ORDER BY {key}") == [row[1:] for row in rows]
    assert "tulip" not in str((await writer.propose("DELETE FROM t WHERE a = 'smtp_password'")).preview)
    db.sql("INSERT INTO audit VALUES ('reset_password', 'ann')")
    assert await read(writer.client, "SELECT * FROM audit") == [["reset_password", "ann"]]


@on_all_databases
async def test_a_pickle_with_a_password_is_masked(db):
    db.sql(f"CREATE TABLE xcom (id integer PRIMARY KEY, value {'bytea' if db.is_postgresql else 'blob'})")
    for number, value in enumerate([{"password": "tulip"}, {"table": "orders"}]):
        digits = pickle.dumps(value).hex()
        literal = f"'\\x{digits}'" if db.is_postgresql else f"X'{digits}'"
        db.sql(f"INSERT INTO xcom VALUES ({number}, {literal})")
    client = db.connect(mask_credentials=True)
    for item in ("value", "encode(value, 'escape')" if db.is_postgresql else "hex(value)"):
        mask = MASK.encode().hex().upper() if item == "hex(value)" else MASK  # a function sees the mask
        assert [mask in text for (text,) in await read(client, f"SELECT {item} FROM xcom ORDER BY id")] == [True, False]


@on_all_databases
async def test_a_weak_password_is_masked_only_where_it_is_the_secret(db):
    config = json.dumps({"password": "admin", "role": "admin", "admin": True})
    masked = config.replace("admin", MASK, 1)
    schema = "CREATE TABLE staff (id integer PRIMARY KEY, role text, config text);"
    writer = Writer(db, f"{schema} INSERT INTO staff VALUES (1, 'admin', '{config}')", mask_credentials=True)
    role = "config::json ->> 'role'" if db.is_postgresql else "replace(json_extract(config, '$.role'), '\"', '')"
    rows = await read(writer.client, f"SELECT role, upper(role), {role}, trim(config) FROM staff")
    assert rows == [["admin", "ADMIN", "admin", masked]]
    deleted = str((await writer.propose("DELETE FROM staff WHERE config IS NOT NULL")).shown)
    assert (deleted.count(MASK), "'role': 'admin'" in deleted) == (1, True)
    done = await writer.run("UPDATE staff SET role = 'guest', config = replace(config, 'true', 'false')")
    sides = ({"role": "admin", "config.admin": True}, {"role": "guest", "config.admin": False})
    assert done.shown[0][2:] == sides
    assert (await done.propose_undo()).shown[0][2:] == sides[::-1]


@on_all_databases
@pytest.mark.parametrize("key", ["id", "token"])
async def test_a_leaked_token_is_revoked_and_only_an_approved_write_tests_it(db, key):
    schema = f"""CREATE TABLE access_tokens (id integer, token varchar(50), note text, PRIMARY KEY ({key}));
        INSERT INTO access_tokens VALUES (1, 'right', ''), (2, 'other', '')"""
    writer = Writer(db, schema, mask_credentials=True, **hiding(db, "access_tokens.token"))
    right = await writer.propose("DELETE FROM access_tokens WHERE token = 'right'")
    wrong = await writer.propose("DELETE FROM access_tokens WHERE token = 'wrong'")
    assert str(right.preview).replace("'right'", "'wrong'") == str(wrong.preview)
    assert "access_tokens.token" in right.preview.warning
    for condition in ("token LIKE 'r%'", "token = note", "token = 'a' OR id = 1", "token = 'a' AND token > 'b'"):
        assert (await writer.refused(writer.propose(f"DELETE FROM access_tokens WHERE {condition}"))).code == "left_out"
    assert await read(writer.client, "EXPLAIN DELETE FROM access_tokens WHERE token = 'right'") in (
        "left_out",
        "permission_denied",
    )
    await writer.refused(wrong.apply())
    await right.apply()
    await writer.run("UPDATE access_tokens SET note = 'revoked' WHERE id > 0 AND token IN ('other', 'gone')")
    assert db.sql("SELECT id, note FROM access_tokens") == [(2, "revoked")]


@on_all_databases
async def test_a_session_id_is_judged_although_the_reader_cannot_see_the_token_beside_it(db):
    schema = "CREATE TABLE sessions (id varchar(64) PRIMARY KEY, token text, expires integer);"
    writer = Writer(db, schema, mask_credentials=True, leave_out=(f"{db.schema}.sessions.token",))
    db.sql(f"INSERT INTO sessions VALUES ('{DIGEST}', 'x', 1)")
    assert await read(writer.client, "SELECT id FROM sessions") == "left_out"
    assert await read(writer.client, "SELECT expires FROM sessions") == [["1"]]


@on_all_databases
async def test_unexplained_random_values_are_hidden_and_identifiers_stay_usable(db):
    schema = """CREATE TABLE bill (id varchar(40) PRIMARY KEY, qhash text, revision text, extra text);
        CREATE TABLE password_resets (id varchar(40) PRIMARY KEY, email text);
        CREATE TABLE invites (id varchar(40) PRIMARY KEY, token text);
        CREATE TABLE options (name varchar(40) PRIMARY KEY, value text)"""
    writer = Writer(db, schema, mask_credentials=True, **hiding(db, "invites.token"))
    row_id = "3f2b8c1e-7a4d-4e9b-b6c5-0d1e2f3a4b5c"
    commit = "3f786850e387550fdab836ed7e6dc881de23001b"
    extra = json.dumps({"pin": "482193", "batch": commit})
    db.sql(f"""INSERT INTO bill VALUES ('{commit}', '{DIGEST}', '{commit}', '{extra}');
        INSERT INTO password_resets VALUES ('{row_id}', 'ann'); INSERT INTO invites VALUES ('{row_id}', 'x');
        INSERT INTO options VALUES ('akismet', '{DIGEST}'), ('build', '{commit}')""")
    expected = {
        "SELECT qhash FROM bill": "left_out",
        "SELECT id, revision, extra FROM bill": [[commit, commit, extra.replace("482193", MASK)]],
        "SELECT id FROM password_resets": "left_out",
        "SELECT id FROM invites": [[row_id]],
        "SELECT * FROM options ORDER BY name": [["akismet", MASK], ["build", commit]],
    }
    assert {sql: await read(writer.client, sql) for sql in expected} == expected
    changed = await writer.run(f"UPDATE options SET value = '{DIGEST[::-1]}' WHERE name = 'akismet'")
    assert changed.shown[0][2:] == ({"value": MASK}, {"value": DIGEST[::-1]})
    deleted = await writer.round_trip("DELETE FROM password_resets WHERE email = 'ann'")
    assert row_id not in str(deleted.shown)


async def test_long_binary_data_is_a_secret_only_under_a_name_that_suggests_one(lite):
    data = random.Random(1).randbytes(200).hex()
    lite.sql(f"CREATE TABLE signer (rsa_key blob, scan blob); INSERT INTO signer VALUES (X'{data}', X'{data}')")
    client = lite.connect(mask_credentials=True)
    assert await read(client, "SELECT rsa_key FROM signer") == "left_out"
    assert await read(client, "SELECT length(scan) FROM signer") == [["200"]]
