"""Random schemas, rows and statements, with another writer at work. DATABASE_EXAMPLES sets the number of examples.

The page is the oracle: applying its entries to the tables must give exactly what the database then holds. Nested
triggers keep a log and a total and may delete tags. Every write is retried, and a column may be added before its undo.
The database's own client is a second oracle, also for times in a zone with summer time.
"""

import asyncio
import contextlib
import os
import re
from collections import Counter
from unittest.mock import patch

import pytest
from hypothesis import HealthCheck, event, given, settings
from hypothesis import strategies as st

from adapters.database import markers
from adapters.database.write.tool import SQL_WRITE
from execution.intents.model import Rejected
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.own_client import FAILURES, tried
from tests.adapters.database.triggers import trigger
from tests.adapters.database.writing import Writer
from tests.adapters.database.zones import in_utc, on_all_zones
from tests.support.database.reads import query
from tests.support.database.schemas import ROWS, filled, instants

TABLES = ("t0", "t1", "t2")
COLUMNS = ("id", "parent", "n", "s")
ALL_ROWS = " UNION ALL ".join(f"SELECT '{name}', {', '.join(COLUMNS)} FROM {name}" for name in TABLES)
RULES = ("CASCADE", "CASCADE", "SET NULL", "SET DEFAULT", "NO ACTION", "RESTRICT")
IN_MYSQL = {
    "SET DEFAULT": "SET NULL",
    "(n, s) = (id + 20, s || 'x')": "n = id + 20, s = CONCAT(s, n)",
    "CONFLICT DO NOTHING": "DUPLICATE KEY UPDATE id = id",
    "CONFLICT (id) DO UPDATE SET s = excluded.s": "DUPLICATE KEY UPDATE s = VALUES(s)",
}
SIDE_TABLES = """
    CREATE TABLE log (row_id integer); CREATE TABLE total (id integer PRIMARY KEY, n integer);
    CREATE TABLE tag (id integer PRIMARY KEY); INSERT INTO total VALUES (1, 0); INSERT INTO tag VALUES (2), (6)"""
tables = st.sampled_from(TABLES)
events = st.dictionaries(st.sampled_from(["insert", "update", "delete"]), tables)
added_columns = st.none() | st.tuples(tables, st.sampled_from(["id > 4", "id = 1"]))
ids = st.integers(1, 5)
texts = st.sampled_from(["NULL", "'NULL'", "''", "'100%'", "':a;'", "'it''s'"])
conditions = st.one_of(
    ids.map("id = {}".format),
    ids.map("id <= {}".format),
    ids.map("parent = {}".format),
    st.just("s IS NOT NULL"),
    tables.map("id = (SELECT min(id) FROM {} WHERE s IS NULL)".format),
    tables.map("id IN (SELECT parent FROM {})".format),
)
assignments = st.one_of(
    texts.map("s = {}".format),
    ids.map("parent = {}".format),
    st.sampled_from(["n = n + 10", "id = id + 10", "parent = NULL", "(n, s) = (id + 20, s || 'x')"]),
    tables.map("n = id + 10 * (SELECT count(*) FROM {})".format),
)
rows = st.builds("({}, {}, {}, {})".format, st.integers(4, 8), ids | st.just("NULL"), st.integers(4, 9), texts)
conflicts = st.sampled_from(["", " ON CONFLICT DO NOTHING", " ON CONFLICT (id) DO UPDATE SET s = excluded.s"])
statements = st.one_of(
    st.builds("UPDATE {} SET {} WHERE {}".format, tables, assignments, conditions),
    st.builds("DELETE FROM {} WHERE {}".format, tables, conditions),
    st.builds("INSERT INTO {} VALUES {}{}".format, tables, rows, conflicts),
    st.builds("INSERT INTO {} SELECT id + 30, NULL, n + 30, s FROM {} WHERE {}".format, tables, tables, conditions),
)
others = st.none() | statements
EXAMPLES = int(os.environ.get("DATABASE_EXAMPLES", "0"))
example_settings = settings(
    max_examples=EXAMPLES or 12,
    derandomize=not EXAMPLES,
    deadline=None,
    database=None,
    suppress_health_check=list(HealthCheck),
)


@st.composite
def schemas(draw):
    script = [f"DROP TABLE IF EXISTS {name}" for name in (*reversed(TABLES), "log", "total", "tag")]
    for index, name in enumerate(TABLES):
        parent = draw(st.sampled_from(TABLES[: index + 1]))
        rules = f"ON DELETE {draw(st.sampled_from(RULES))} ON UPDATE {draw(st.sampled_from(RULES))}"
        unique = draw(st.sampled_from(["", "UNIQUE"]))
        script.append(
            f"CREATE TABLE {name} (id integer PRIMARY KEY, parent integer DEFAULT 1 REFERENCES {parent} {rules}, "
            f"n integer {unique}, s text)"
        )
        values = (f"({n}, {draw(st.integers(1, n if parent == name else 4))}, {n}, {draw(texts)})" for n in range(1, 5))
        script.append(f"INSERT INTO {name} VALUES {', '.join(values)}")
    return ";".join([*script, SIDE_TABLES])


def in_dialect(db, sql):
    if sql and db.is_mysql:
        for standard, own in IN_MYSQL.items():
            sql = sql.replace(standard, own)
        # MySQL lets a subquery read the statement's own table only through a derived table.
        sql = re.sub(r"(\(SELECT \S+ FROM) (t\d)", r"\1 (SELECT * FROM \2 LIMIT 1000) AS d", sql)
    return sql


def nested_triggers(db, events, deletes):
    """Each event logs its row. The log's own trigger counts it, and may delete a tag."""
    script = (
        ""
        if db.is_sqlite or db.is_mysql
        else "DROP FUNCTION IF EXISTS logged, on_insert, on_update, on_delete CASCADE;"
    )
    tidy = "; DELETE FROM tag WHERE id = NEW.row_id" if deletes else ""
    script += trigger(db, "logged", "AFTER INSERT", "log", f"UPDATE total SET n = n + 1{tidy}")
    for action, table in events.items():
        row = "OLD" if action == "delete" else "NEW"
        script += trigger(db, f"on_{action}", f"AFTER {action}", table, f"INSERT INTO log VALUES ({row}.id)")
    return script


def side_counts(db):
    return db.read("SELECT (SELECT count(*) FROM log), (SELECT count(*) FROM tag), n FROM total")[0]


def require_reported(db, earlier, result):
    """The result must have the true numbers of logged and deleted rows, and mention the total if that changed."""
    logged, tags, total = (now - before for now, before in zip(side_counts(db), earlier, strict=True))
    reported = {each["table"]: each for each in (result.output or {}).get("by_triggers", ())}
    expected = {"log": (logged, 0, 0), "tag": (0, 0, -tags), "total": (0, min(total, 1), 0)}
    found = {name: (each["inserted"], each["updated"], each["deleted"]) for name, each in reported.items()}
    assert found == {name: counts for name, counts in expected.items() if any(counts)}
    return -tags


def read(db):
    return by_key(db.read(ALL_ROWS))


def by_key(found):
    return {(row[0], row[1]): dict(zip(COLUMNS, row[1:], strict=True)) for row in found}


def as_shown(state, changes):
    """Apply a page's entries, and require the old values that it shows."""
    state = dict(state)
    for change in changes:
        table, key = change.name.split()
        row = state.pop((table, int(key))) if change.before else {}
        assert row.items() >= (change.before or {}).items()
        if change.after:
            row = row | change.after
            assert (table, row["id"]) not in state
            state[table, row["id"]] = row
    return state


async def propose_with_right_counts(writer, texts):
    """Learn each count from its refusal, as an agent could."""
    counts = [0] * len(texts)
    while True:
        try:
            return await writer.propose(*zip(texts, counts, strict=True))
        except Rejected as error:
            if error.code != "row_count_differs":
                raise
            index = int(error.message.split()[1][:-1]) - 1 if len(texts) > 1 else 0
            counts[index] = int(error.message.partition("It would ")[2].split()[1])


async def attempt(db, proposed, other):
    """Apply it with another's statement after the last preview. Return the tables then, and whether it committed."""
    claimed = markers.claimed
    states = []

    def interfering(call):
        with contextlib.suppress(*FAILURES):
            db.sql(other or "SELECT 1")
        states.extend([read(db), side_counts(db)])
        return claimed(call)

    with (
        patch.object(markers, "claimed", interfering),
        patch("adapters.database.undo.transaction.claimed", interfering),
    ):
        try:
            await proposed.apply()
        except Rejected as error:
            assert [read(db), side_counts(db)] == states
            return states[0], error.code
    assert read(db) == as_shown(states[0], proposed.changes)
    deleted_tags = require_reported(db, states[1], proposed.result)
    assert proposed.irreversible or not deleted_tags
    return states[0], ""


async def retry(db, proposed):
    """Sending it again must return the first result and change nothing."""
    state = (read(db), side_counts(db), proposed.result)
    await proposed.apply()
    assert (read(db), side_counts(db), proposed.result) == state


async def require_true_repeat(writer, proposed):
    """An identical call may count as new only if it sets the same values on the same rows."""
    if SQL_WRITE.is_idempotent(proposed.call.args):
        with contextlib.suppress(Rejected):
            if await SQL_WRITE.still_shows(proposed.call) is False:
                again = await writer.propose(*((each.sql, each.rows) for each in proposed.call.args.statements))
                assert [(each.name, each.after) for each in again.changes] == [
                    (each.name, each.after) for each in proposed.changes
                ]


async def undo_after_migration(db, proposed, table, condition):
    """The values that someone has put into a new column must survive the undo."""
    db.sql(f"ALTER TABLE {table} ADD extra text")
    db.sql(f"UPDATE {table} SET extra = 'kept' WHERE {condition}")
    kept = f"SELECT count(extra) FROM {table}"
    count = db.read(kept)
    try:
        await proposed.undo()
    except Rejected as error:
        if error.code != "changed_since":
            raise
    assert db.read(kept) == count


def in_own_client(db, texts):
    """Return the tables as the database's own client would leave them, or None if it refuses a statement."""
    if db.is_mysql:  # Remit chooses all rows first. In the server's own DELETE, a cascade can change which ones match.
        chosen = r"DELETE FROM \1 WHERE id IN (SELECT id FROM (SELECT id FROM \1 \2 LIMIT 1000) AS c) ORDER BY id"
        texts = [re.sub(r"DELETE FROM (\w+) (.*)", chosen, sql) for sql in texts]
    try:
        return by_key(tried(db, texts, ALL_ROWS))
    except FAILURES:
        return None


async def play(db, writer, texts, before_write, before_undo, added_column, deletes_tags):
    start = read(db)
    expected = in_own_client(db, texts)
    try:
        proposed = await propose_with_right_counts(writer, texts)
    except Rejected as error:
        # If a new row conflicts with two rows, MySQL updates either, and Remit refuses on purpose.
        is_ambiguous = error.code == "ambiguous_update" and "conflicts with two rows" in error.message
        if not (is_ambiguous or expected is None):
            raise AssertionError(error.message) from error
        return "refused in the preview"
    assert read(db) == start
    assert not proposed.irreversible
    if sum(each.count for each in proposed.changes) > len(proposed.changes):
        return "too many rows for the page"
    before, refusal = await attempt(db, proposed, before_write)
    if refusal == "not_undoable":
        assert before != start or (await propose_with_right_counts(writer, texts)).irreversible
        if before == start:
            assert (await attempt(db, await propose_with_right_counts(writer, texts), None))[1] == ""
        return "asked again"
    if refusal:
        assert before != start or expected is None, refusal
        return "refused at the write"
    assert before != start or read(db) == expected
    await retry(db, proposed)
    await require_true_repeat(writer, proposed)
    if added_column:
        await undo_after_migration(db, proposed, *added_column)
        return "column added"
    written = read(db)
    undo = await proposed.propose_undo()
    undone_from, refusal = await attempt(db, undo, before_undo)
    if undone_from == written and not (refusal == "changed_since" and deletes_tags):
        assert (refusal, read(db)) == ("", before)
    if not refusal:
        await retry(db, undo)
    return "undo refused" if refusal else "undone"


@on_all_databases
async def test_exactly_the_approved_rows_change_or_none_and_an_undo_restores_them_or_changes_nothing(db):
    loop = asyncio.get_running_loop()
    outcomes = Counter()
    if not (db.is_sqlite or db.is_mysql):
        grants = db.settings()
        db.sql(f"ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO {grants.reader}")
        db.sql(f"ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO {grants.writer}")
    writer = Writer(db)

    @example_settings
    @given(
        schemas(), events, st.booleans(), st.lists(statements, min_size=1, max_size=3), others, others, added_columns
    )
    def check(schema, logged, deletes, texts, before_write, before_undo, added_column):
        given_sql = (schema, before_write, before_undo, *texts)
        schema, before_write, before_undo, *texts = (in_dialect(db, sql) for sql in given_sql)
        db.sql(f"PRAGMA foreign_keys = OFF; {schema}" if db.is_sqlite else schema)
        db.sql(f"{nested_triggers(db, logged, deletes)} DELETE FROM {writer.client.settings.marker}")
        if db.is_mysql:  # it has no default privileges
            db.settings()
        playing = play(db, writer, texts, before_write, before_undo, added_column, bool(logged) and deletes)
        outcome = asyncio.run_coroutine_threadsafe(playing, loop).result()
        event(outcome)
        outcomes[outcome] += 1

    await asyncio.to_thread(check)
    print(outcomes)
    assert outcomes["undone"]


@on_all_databases
async def test_a_key_that_one_call_gives_to_two_rows_is_refused_before_the_approval(db):
    writer = Writer(db, "CREATE TABLE t (id integer PRIMARY KEY); INSERT INTO t VALUES (1)")
    insert = "INSERT INTO t VALUES (2)"
    for texts in ([insert, insert], [(f"{insert}, (2)", 2)], [insert, "UPDATE t SET id = 2 WHERE id = 1"]):
        assert (await writer.refused(writer.propose(*texts))).code == "constraint_violated"


def time_statements(db):
    """Return a strategy for a condition and a statement that has it. Its times avoid the hour that has two instants."""
    times = st.sampled_from([f"'{db.zone.local(each)}'" for each in db.zone.instants[2:]] + ["'2025-07-01'"])
    day = "INTERVAL 1 DAY" if db.is_mysql else "INTERVAL '1 day'"
    time_conditions = st.one_of(
        st.builds("at {} {}".format, st.sampled_from(["<", ">="]), times),
        st.builds("CAST(at AS date) = CAST({} AS date)".format, times),
        st.builds("EXTRACT(HOUR FROM at) = {}".format, st.sampled_from([0, 1, 2, 3, 23])),
    )
    values = st.one_of(
        times.map("other = {}".format),
        times.map("at = {}".format),
        st.sampled_from([f"other = at + {day}", "n = EXTRACT(HOUR FROM at)"]),
    )
    writes = st.one_of(
        values.map("UPDATE t SET {}".format),
        st.just("DELETE FROM t"),
        st.just(f"INSERT INTO t (id, at) SELECT id + 100, at + {day} FROM t"),
    )
    return st.tuples(writes, time_conditions)


async def play_with_times(db, writer, steps):
    for _, condition in steps:
        select = f"SELECT CONCAT(id), CONCAT(at) FROM t WHERE {condition} ORDER BY id"
        assert list(map(tuple, (await query(writer.client, select))["rows"])) == db.sql(select)
    texts = [f"{write} WHERE {condition}" for write, condition in steps]
    before = instants(db)
    try:
        expected = tried(db, texts, in_utc(db, ROWS))
    except FAILURES:
        with pytest.raises(Rejected):
            await propose_with_right_counts(writer, texts)
        return False
    done = await (await propose_with_right_counts(writer, texts)).apply()
    assert instants(db) == expected
    if expected != before:
        await done.undo()
    assert instants(db) == before
    return expected != before


@pytest.mark.services
@on_all_zones
async def test_a_statement_with_times_does_what_it_does_in_the_databases_own_client(zoned):
    loop = asyncio.get_running_loop()
    writer = filled(zoned)
    changed = []

    @example_settings
    @given(st.lists(time_statements(zoned), min_size=1, max_size=2))
    def check(steps):
        changed.append(asyncio.run_coroutine_threadsafe(play_with_times(zoned, writer, steps), loop).result())

    await asyncio.to_thread(check)
    assert any(changed)
