"""A full-text index has the words of a secret. Each statement runs on two databases that differ only in a secret."""

import pytest

from adapters.database.reads.query import result_of
from remit import Rejected
from tests.adapters.database.writing import Writer
from tests.support.database.reads import query, refusal

pytestmark = pytest.mark.slow

WORDS = ("Ht5GqL8mZx2VbN7cRw4KdP9sYf3JaE6tu2Yq", "Zk9WbT3nQa7XcM2vLs8HeR4yUd6GpF5jw1Nz")
ROWS = "(1, 'Late', 'my parcel is late'), (2, 'Login', 'My token ghp_{} gives 401')"
TICKETS = "CREATE TABLE tickets (id integer PRIMARY KEY, subject varchar(20), body text);"
SQLITE_INDEXES = {
    "own content": "fts5(subject, body)",
    "external content": "fts5(subject, body, content='tickets', content_rowid='id')",
    "trigrams": "fts5(subject, body, tokenize='trigram')",
    "fts4": "fts4(subject, body)",
}
SQLITE_PROBES = (
    "SELECT snippet(words) FROM words WHERE words MATCH '401'",
    "SELECT highlight(words, 1, '[', ']') FROM words WHERE words MATCH 'ghp'",
    "SELECT rowid FROM words WHERE body MATCH 'Ht5*'",
    "SELECT rowid FROM words('Ht5*')",
    "SELECT rowid FROM main.\"words\" /**/ ('Ht5*')",
    "SELECT rowid FROM words AS w WHERE w.words = 'Ht5*'",
    "SELECT rowid FROM words WHERE body LIKE '%Ht5%'",
    "SELECT rowid FROM words WHERE -- from\nwords = 'Ht5*'",
    "SELECT substr(body, 14) FROM words",
    "SELECT * FROM found",
    "SELECT * FROM terms",
    "SELECT * FROM words_content",
    "SELECT * FROM words",
)


async def response(db, sql):
    """A new client has seen no secret."""
    try:
        return (await result_of(db.connect(mask_credentials=True), sql))["rows"]
    except Rejected as error:
        return error.code


def with_index(module, rows):
    terms = "fts4aux(words)" if module.startswith("fts4") else "fts5vocab(words, row)"
    return f"""DROP TABLE IF EXISTS tickets; DROP TABLE IF EXISTS terms; DROP TABLE IF EXISTS words;
        {TICKETS} INSERT INTO tickets VALUES {rows};
        CREATE VIRTUAL TABLE words USING {module}; INSERT INTO words (rowid, subject, body) SELECT * FROM tickets;
        CREATE VIRTUAL TABLE terms USING {terms};
        CREATE VIEW IF NOT EXISTS found AS SELECT subject FROM words WHERE words MATCH 'Ht5*'"""


@pytest.mark.parametrize("module", SQLITE_INDEXES.values(), ids=SQLITE_INDEXES)
async def test_sqlites_index_tells_nothing_about_a_secret(lite, module):
    sides = []
    for word in WORDS:
        lite.sql(with_index(module, ROWS.format(word)))
        sides.append({sql: await response(lite, sql) for sql in SQLITE_PROBES})
    assert sides[0] == sides[1]
    assert await response(lite, "SELECT rowid FROM words WHERE body LIKE '%parcel%'") == [["1"]]
    assert await response(lite, "SELECT words.subject FROM words ORDER BY 1") == [["Late"], ["Login"]]
    client = lite.connect(mask_credentials=True, include=["main.words"])
    assert (await query(client, "SELECT rowid FROM words WHERE words MATCH 'parcel'"))["rows"] == [["1"]]


@pytest.mark.parametrize("module", SQLITE_INDEXES.values(), ids=SQLITE_INDEXES)
async def test_no_search_is_refused_in_an_index_without_secrets(lite, module):
    lite.sql(with_index(module, ROWS.replace("ghp_{}", "is old and")))
    assert [sql for sql in SQLITE_PROBES if await response(lite, sql) == "masked_value"] == []
    assert await response(lite, "SELECT rowid FROM words WHERE words MATCH 'parcel'") == [["1"]]


@pytest.mark.parametrize(("module", "part", "own"), [("fts5", "data", "segdir"), ("fts4", "segdir", "data")])
async def test_the_bytes_of_an_index_are_refused_because_they_keep_deleted_words(lite, module, part, own):
    lite.sql(with_index(f"{module}(subject, body)", ROWS.format(WORDS[0])))
    lite.sql(f"DELETE FROM words WHERE rowid = 2; CREATE TABLE words_{own} AS SELECT 1 AS id")
    assert WORDS[0].lower() in str(lite.sql(f"SELECT * FROM words_{part}"))
    assert await response(lite, f"SELECT * FROM words_{part}") == "masked_value"
    assert WORDS[0].lower() not in str(await response(lite, "SELECT * FROM terms"))
    assert await response(lite, f"SELECT * FROM words_{own}") == [["1"]]


async def test_a_table_whose_module_is_missing_does_not_stop_a_query_with_its_name(lite):
    code = "CREATE VIRTUAL TABLE subject USING vec0(a)"
    lite.sql(f"""{TICKETS} INSERT INTO tickets VALUES (1, 'Late', ''); PRAGMA writable_schema = ON;
        INSERT INTO sqlite_master VALUES ('table', 'subject', 'subject', 0, '{code}')""")
    assert await response(lite, "SELECT subject FROM tickets") == [["Late"]]


@pytest.mark.services
async def test_a_search_vector_that_a_trigger_fills_is_judged_by_its_row(pg):
    schema = f"""{TICKETS} ALTER TABLE tickets ADD words tsvector;
        CREATE TRIGGER fill BEFORE INSERT OR UPDATE ON tickets FOR EACH ROW
          EXECUTE FUNCTION tsvector_update_trigger(words, 'pg_catalog.english', subject, body);
        INSERT INTO tickets VALUES {ROWS.format(WORDS[0])}"""
    writer = Writer(pg, schema, mask_credentials=True)
    for sql in ("SELECT words FROM tickets", "SELECT * FROM tickets", "SELECT id FROM tickets WHERE words @@ 'ht5:*'"):
        assert await response(pg, sql) == "masked_value", sql
    assert await response(pg, "SELECT word FROM ts_stat('SELECT words FROM tickets')") == "masked_value"
    assert await response(pg, "SELECT id FROM tickets WHERE to_tsvector(body) @@ to_tsquery('parcel')") == [["1"]]
    assert "parcel" in str(await response(pg, "SELECT words FROM tickets WHERE id = 1"))
    early = await refusal(writer.client, "SELECT id FROM tickets WHERE id = 1 AND words @@ to_tsquery('parcel')")
    assert "keys" not in early.message
    for key in (1, 2):
        done = await writer.run(f"UPDATE tickets SET subject = 'Solved' WHERE id = {key}")
        assert WORDS[0].lower() not in str([done.shown, done.result.output]).lower()
        await done.undo()
    await writer.round_trip("DELETE FROM tickets WHERE id = 2")


FILLING = """CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      DELETE FROM "Search" WHERE ticket = NEW.id;
      INSERT INTO public."Search"
        VALUES (NEW.id, to_tsvector(NEW.body), regexp_split_to_array(lower(NEW.body), '[ _-]'));
      RETURN NEW; END $$;
    CREATE TRIGGER fill AFTER INSERT OR UPDATE ON tickets FOR EACH ROW EXECUTE FUNCTION fill();"""


@pytest.mark.services
@pytest.mark.parametrize("token", ["ghp_{}", "xoxb-2837465918-4827361950-{}", "is old and"])
async def test_a_separate_search_table_is_judged_by_the_table_that_fills_it(pg, token):
    schema = f"""{TICKETS}
        CREATE TABLE "Search" (ticket integer PRIMARY KEY REFERENCES tickets ON DELETE CASCADE,
          doc tsvector, words text[]);
        CREATE TABLE by_app (ticket integer PRIMARY KEY REFERENCES tickets ON DELETE CASCADE, doc tsvector);
        CREATE TABLE notes (id integer PRIMARY KEY, ticket integer REFERENCES tickets, doc tsvector, tags text[]);
        {FILLING} INSERT INTO tickets VALUES {ROWS.replace("ghp_{}", token).format(WORDS[0])};
        INSERT INTO by_app SELECT id, to_tsvector(body) FROM tickets;
        INSERT INTO notes VALUES (1, 1, 'late', '{{new}}')"""
    writer = Writer(pg, schema, mask_credentials=True)
    reads = (
        'SELECT doc FROM "Search"',
        'SELECT words FROM "Search"',
        'SELECT unnest(words) FROM "Search" WHERE ticket = 2',
        "SELECT * FROM by_app",
        "SELECT word FROM ts_stat('SELECT doc FROM by_app')",
    )
    is_refused = [await response(pg, sql) == "masked_value" for sql in reads]
    assert is_refused == ["{}" in token] * len(reads)
    assert await response(pg, 'SELECT ticket FROM "Search" ORDER BY 1') == [["1"], ["2"]]
    assert await response(pg, "SELECT doc, tags FROM notes") == [["'late'", "{new}"]]
    for sql in ("DELETE FROM tickets WHERE id = 2", 'DELETE FROM "Search" WHERE ticket = 2'):
        assert WORDS[0].lower() not in str((await writer.propose(sql)).shown).lower(), sql
    await writer.round_trip('DELETE FROM "Search" WHERE ticket = 2')


@pytest.mark.services
@pytest.mark.parametrize("token", ["ghp_{}", "xoxb-2837465918-4827361950-{}", "glpat-{:.20}", "password={:.12}"])
async def test_an_audits_copy_of_a_row_has_no_words_of_its_secret(pg, token):
    pg.sql(f"""{TICKETS} CREATE TABLE audit (id integer PRIMARY KEY, new jsonb, line text);
        ALTER TABLE tickets ADD words tsvector GENERATED ALWAYS AS (to_tsvector('english', body)) STORED;
        INSERT INTO tickets VALUES {ROWS.replace("ghp_{}", token).format(WORDS[0])};
        INSERT INTO audit SELECT id, to_jsonb(tickets), tickets::text FROM tickets""")
    part = WORDS[0][:12].lower()
    for selected in ("new", "new ->> 'words'", "new - 'body'"):
        shown = str(await response(pg, f"SELECT {selected} FROM audit WHERE id = 2"))
        assert (part in shown.lower(), "401" in shown) == (False, True), selected
    assert part not in str(await response(pg, "SELECT line FROM audit")).lower()
    assert await response(pg, f"SELECT id FROM audit WHERE new ->> 'words' LIKE '%{part}%'") == []


async def test_mysqls_search_of_a_column_with_a_secret_is_refused_with_a_way_out(my):
    my.sql(
        f"{TICKETS} CREATE FULLTEXT INDEX words ON tickets (body); INSERT INTO tickets VALUES {ROWS.format(WORDS[0])}"
    )
    error = await refusal(
        my.connect(mask_credentials=True), "SELECT id FROM tickets WHERE MATCH (body) AGAINST ('parcel')"
    )
    assert (error.code, "LIKE" in error.message) == ("masked_value", True)
    assert await response(my, "SELECT id FROM tickets WHERE body LIKE '%parcel%'") == [["1"]]
