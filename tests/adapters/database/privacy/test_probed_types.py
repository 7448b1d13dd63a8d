"""Whatever the type of a column is, a statement sees no more of a secret than a plain read shows."""

import pickle
from types import SimpleNamespace

import pytest

from adapters.database.privacy.probes import rows as probe_rows
from adapters.database.reads.query import Query, run_query
from remit import CREDENTIAL_MASK as MASK
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer
from tests.support.database.reads import query, refusal

SECRET = "Dr7zebraUp41al9x"
SECRET_HEX = SECRET.encode().hex()
DOCUMENT = f'{{"host":"mail\\\\é","password":"{SECRET}"}}'
OPTION = f"--password={SECRET}"
BYTES = {
    2: DOCUMENT.encode(),
    3: b"\xff\0password=" + SECRET.encode(),
    4: b"a\0 password=" + SECRET.encode(),
    5: pickle.dumps({"password": SECRET}, protocol=4),
}
TYPES = """
CREATE EXTENSION hstore;
CREATE DOMAIN bytes AS bytea;
CREATE DOMAIN file AS bytes;
CREATE TYPE step AS (place integer, line text, tries integer);
CREATE TYPE upload AS (name text, body bytea);
CREATE TYPE year_plan AS (config jsonb);
"""
VALUES = {
    "bytes": f"convert_to('{DOCUMENT}', 'UTF8')",
    "file": f"convert_to('{DOCUMENT}', 'UTF8')",
    "bytea[]": f"ARRAY['a', convert_to('{DOCUMENT}', 'UTF8')]",
    "upload": f"ROW('a', convert_to('{DOCUMENT}', 'UTF8'))",
    "step": f"ROW(1, '{OPTION}', 3)",
    "step[]": f"ARRAY[ROW(1, 'run {OPTION}', 3)]",
    "year_plan": f"ROW('{DOCUMENT}')",
    "text[]": f"'[0:1][1:1]={{{{run}},{{{OPTION}}}}}'",
    "varchar(99)[]": f"ARRAY['https://a.example/?token={SECRET}', NULL]",
    "json[]": f"ARRAY['{DOCUMENT}']",
    "jsonb[]": f"ARRAY['{{}}', '{DOCUMENT}']",
    "hstore": f"'password=>{SECRET}, host=>mail'",
    "xml": f"'<a><password>{SECRET}</password></a>'",
    "tsvector": f"'run password={SECRET}'",
}


def binary(db, value):
    return f"'\\x{value.hex()}'" if db.is_postgresql else f"X'{value.hex()}'"


def as_hex(db, column):
    return f"encode({column}, 'hex')" if db.is_postgresql else f"lower(hex({column}))"


def with_bytes(db, values=BYTES):
    rows = dict.fromkeys(range(10, 30), b'{"host":"plain"}') | {1: b"\xff\0\\\x81\x80 a picture"} | values
    listed = ", ".join(f"({key}, {binary(db, value)}, '')" for key, value in rows.items())
    columns = f"id integer PRIMARY KEY, data {'bytea' if db.is_postgresql else 'blob'}, note text"
    return f"CREATE TABLE item ({columns}); INSERT INTO item VALUES {listed}"


def with_value(type_name, value):
    """A column that has only secrets would be left out."""
    ordinary = (
        value.replace(SECRET, "blue").replace("password", "color").replace("token", "page").replace("PRIVATE", "")
    )
    return f"""
    CREATE TABLE item (id integer PRIMARY KEY, data {type_name}, note text);
    INSERT INTO item VALUES (1, NULL, ''), (2, CAST({value} AS {type_name}), '');
    INSERT INTO item SELECT i, CAST({ordinary} AS {type_name}), '' FROM generate_series(10, 30) i;
    """


def assert_no_secret(response):
    assert SECRET.lower() not in str(response).lower()
    assert SECRET_HEX not in str(response).lower()


async def rows_of(db, sql):
    """A new client has seen no secret."""
    return (await query(db.connect(mask_credentials=True), sql))["rows"]


@on_all_databases
async def test_a_plain_read_an_export_and_a_preview_mask_binary_values(db):
    writer = Writer(db, with_bytes(db), mask_credentials=True)
    for key in BYTES:
        sql = f"SELECT data FROM item WHERE id = {key}"
        assert MASK in str(await rows_of(db, sql)), key
        export = await run_query(SimpleNamespace(client=writer.client, args=Query(sql=sql, export=True)))
        assert MASK in str(list(export.rows)), key
        shown = (await writer.propose(f"DELETE FROM item WHERE id = {key}")).shown
        assert MASK in str(shown), key
        assert_no_secret(shown)


@on_all_databases
async def test_functions_and_conditions_see_the_mask_in_binary_values(db):
    writer = Writer(db, with_bytes(db), mask_credentials=True)
    hexadecimal = as_hex(db, "data")
    guess = f"{hexadecimal} LIKE '%{SECRET_HEX[:8]}%'"
    assert await rows_of(db, f"SELECT id FROM item WHERE {guess}") == []
    ((picture,), (document,)) = await rows_of(db, f"SELECT {hexadecimal} FROM item WHERE id < 3 ORDER BY id")
    assert bytes.fromhex(picture) == b"\xff\0\\\x81\x80 a picture"
    assert bytes.fromhex(document).decode() == DOCUMENT.replace(SECRET, MASK)
    for key in BYTES:
        for sql in (
            f"DELETE FROM item WHERE id = {key} AND {guess}",
            f"UPDATE item SET note = {hexadecimal} WHERE id = {key}",
        ):
            assert (await writer.refused(writer.propose(sql))).code == "masked_value", sql
    await writer.run(f"UPDATE item SET note = {hexadecimal} WHERE id = 1")


@on_all_databases
async def test_a_write_cannot_store_the_mask_as_bytes(db):
    writer = Writer(db, with_bytes(db), mask_credentials=True)
    sql = f"UPDATE item SET data = {binary(db, b'\xff' + MASK.encode())} WHERE id = 2"
    assert (await writer.refused(writer.propose(sql))).code == "masked_value"


@on_all_databases
async def test_binary_values_are_masked_by_the_names_of_their_settings(db):
    columns = f"name varchar(50) PRIMARY KEY, value {'bytea' if db.is_postgresql else 'blob'}"
    rows = f"('title', {binary(db, b'My site')}), ('smtp_password', {binary(db, b'hush-1')})"
    db.sql(f"CREATE TABLE options ({columns}); INSERT INTO options VALUES {rows}")
    found = await rows_of(db, f"SELECT {as_hex(db, 'substr(value, 1, 4)')} FROM options ORDER BY name")
    assert [bytes.fromhex(each).decode() for (each,) in found] == [MASK[:4], "My s"]


@on_all_databases
async def test_binary_values_beyond_the_rows_that_are_read_first_are_masked_too(db, monkeypatch):
    monkeypatch.setattr(probe_rows, "ROWS_MAX", 2)
    db.sql(with_bytes(db, {40: BYTES[3]}))
    sql = f"SELECT id FROM item WHERE {as_hex(db, 'data')} LIKE '%{SECRET_HEX[:8]}%'"
    assert await rows_of(db, sql) == []
    db.sql("DROP TABLE item;" + with_bytes(db, dict.fromkeys(range(40, 50), BYTES[2])))
    assert await rows_of(db, sql) == []


@pytest.mark.services
@pytest.mark.parametrize("type_name", VALUES)
async def test_a_function_sees_a_valid_masked_value_of_each_type(pg, type_name):
    writer = Writer(pg, TYPES + with_value(type_name, VALUES[type_name]), mask_credentials=True)
    assert MASK in str(await rows_of(pg, "SELECT data FROM item"))
    ((backwards,),) = await rows_of(pg, "SELECT reverse(data::text) FROM item WHERE id = 2")
    assert_no_secret(backwards[::-1])
    assert MASK in backwards[::-1] or MASK.encode().hex() in backwards[::-1]
    assert_no_secret((await writer.propose("DELETE FROM item WHERE id = 2")).shown)
    error = await writer.refused(writer.propose("UPDATE item SET note = reverse(data::text) WHERE id = 2"))
    assert error.code == "masked_value"


@pytest.mark.services
async def test_the_other_elements_of_an_array_stay_readable(pg):
    pg.sql(with_value("text[]", f"ARRAY['run', '{OPTION}', 'fast', '{OPTION}']"))
    masked = f"--password={MASK}"
    for sql, value in {
        "SELECT data FROM item WHERE id = 2": f"{{run,{masked},fast,{masked}}}",
        "SELECT count(*) FROM item WHERE 'fast' = ANY (data)": "22",
        "SELECT data[2] FROM item WHERE id = 2": masked,
    }.items():
        assert await rows_of(pg, sql) == [[value]], sql


@on_all_databases
async def test_a_secret_with_a_comma_is_masked_whole_in_a_text_that_resembles_an_array(db):
    rows = dict.fromkeys(range(10, 30), "{color=blue,green}") | {2: f"{{password=ab12Xq9z,{SECRET}}}"}
    values = ", ".join(map(str, rows.items()))
    schema = f"CREATE TABLE item (id integer PRIMARY KEY, data text); INSERT INTO item VALUES {values}"
    writer = Writer(db, schema, mask_credentials=True)
    for selected in ("data", "data AS other", "substr(data, 20)"):
        assert_no_secret(await rows_of(db, f"SELECT {selected} FROM item WHERE id = 2"))
    assert await rows_of(db, "SELECT id FROM item WHERE data LIKE '%Dr7z%'") == []
    assert_no_secret((await writer.propose("DELETE FROM item WHERE id = 2")).shown)


@pytest.mark.services
async def test_the_element_after_an_option_for_a_secret_is_masked(pg):
    pg.sql(with_value("text[]", f"ARRAY['--host', 'mail', '--password', '{SECRET}', 'fast']"))
    assert await rows_of(pg, "SELECT data FROM item WHERE id = 2") == [[f"{{--host,mail,--password,{MASK},fast}}"]]
    assert await rows_of(pg, "SELECT left(data[4], 5), data[2] FROM item WHERE id = 2") == [[MASK[:5], "mail"]]


@pytest.mark.services
async def test_a_secret_that_spans_elements_is_masked_in_each(pg):
    lines = f"'-----BEGIN PRIVATE KEY-----', '{SECRET * 4}', '-----END PRIVATE KEY-----'"
    pg.sql(with_value("text[]", f"ARRAY[{lines}]"))
    assert await rows_of(pg, "SELECT left(data[2], 5) FROM item WHERE id = 2") == [[MASK[:5]]]


@pytest.mark.services
async def test_bytes_inside_another_type_are_refused_where_they_are_too_many_to_read(pg, monkeypatch):
    monkeypatch.setattr(probe_rows, "ROWS_MAX", 2)
    pg.sql(f"""
        CREATE TABLE item (id integer PRIMARY KEY, data bytea[]);
        INSERT INTO item SELECT i, ARRAY['{{"host":"plain"}}'::bytea] FROM generate_series(1, 20) i;
        INSERT INTO item VALUES (21, {VALUES["bytea[]"]})
    """)
    sql = "SELECT id FROM item WHERE data[2] LIKE '%Dr7z%'"
    assert (await refusal(pg.connect(mask_credentials=True), sql)).code == "masked_value"
    assert await rows_of(pg, f"{sql} AND id = 21") == []


async def test_the_declared_type_of_a_sqlite_column_does_not_matter(lite):
    for type_name in ("bytea", "uuid", "integer", "datetime"):
        lite.sql(f"DROP TABLE IF EXISTS item; CREATE TABLE item (id integer PRIMARY KEY, data {type_name})")
        lite.sql(f"INSERT INTO item VALUES (1, 5), (2, '{DOCUMENT}'), (3, 'a' || char(0) || ' {OPTION}')")
        assert await rows_of(lite, "SELECT id FROM item WHERE instr(data, 'Dr7z')") == [], type_name


async def test_a_masked_table_can_be_read_without_its_indexes(lite):
    lite.sql(with_bytes(lite))
    for table in ("item", "item AS i"):
        assert await rows_of(lite, f"SELECT id FROM {table} NOT INDEXED WHERE instr(data, 'Dr7z')") == []


async def test_a_mask_takes_the_character_set_of_its_column(my):
    my.sql("CREATE TABLE item (id integer PRIMARY KEY, data text CHARACTER SET latin1)")
    my.sql(f"INSERT INTO item VALUES (1, 'é'), (2, 'café {OPTION}')")
    rows = await rows_of(my, "SELECT reverse(convert(data USING utf8mb4)) FROM item ORDER BY id")
    assert rows == [["é"], [f"café --password={MASK}"[::-1]]]


@on_all_databases
async def test_a_function_cannot_look_into_a_secret_in_a_key(db):
    urls = [f"https://a.example/?token={SECRET}", *(f"https://a.example/{page}" for page in range(30))]
    db.sql(f"CREATE TABLE page (url varchar(99) PRIMARY KEY); INSERT INTO page VALUES ('{"'), ('".join(urls)}')")
    error = await refusal(db.connect(mask_credentials=True), "SELECT count(*) FROM page WHERE url LIKE '%Dr7z%'")
    assert error.code == "masked_value"
    assert await rows_of(db, "SELECT count(*) FROM page a JOIN page b ON a.url = b.url") == [["31"]]


@pytest.mark.services
async def test_a_secret_after_long_files_is_masked(pg):
    pg.sql(with_bytes(pg, {}))
    pg.sql(f"""
        INSERT INTO item SELECT i, convert_to(repeat('a b ', 100000), 'UTF8'), '' FROM generate_series(40, 45) i;
        INSERT INTO item VALUES (50, {binary(pg, BYTES[3])}, '')
    """)
    assert await rows_of(pg, "SELECT id FROM item WHERE data LIKE '%Dr7z%'") == []


async def test_a_part_of_a_key_does_not_name_the_row_with_a_secret(lite, monkeypatch):
    monkeypatch.setattr(probe_rows, "ROWS_MAX", 2)
    rows = [f"(1, 'https://a:{SECRET}@a.example')", *(f"(2, 'p{page}')" for page in range(30))]
    lite.sql("CREATE TABLE page (site integer, url text, PRIMARY KEY (site, url))")
    lite.sql(f"INSERT INTO page VALUES {', '.join(rows)}, (1, 'p')")
    error = await refusal(lite.connect(mask_credentials=True), "SELECT count(*) FROM page WHERE url LIKE 'p%'")
    assert error.code == "masked_value"
