"""Drawn statements run natively on a twin database, with which the page, the write and the undo must agree.

DATABASE_SCHEMAS sets the number of schemas, each of which gets ten calls, and DATABASE_FIRST_SEED the first one.
`pytest -s` prints how the cases ended.
"""

import os
import random
import re
import sqlite3
import uuid
from collections import Counter
from contextlib import closing
from dataclasses import replace

import psycopg
import pytest

from adapters.database.batches.restoring import NEEDS_CHOICE
from remit import Rejected
from tests.adapters.database.batches.running import propose as propose_in_batches
from tests.adapters.database.beds import PostgresqlBed, SqliteBed
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.own_client import FAILURES
from tests.adapters.database.write.drawing import FIRST_SERIAL, PREPARATION, draw_call, draw_schema
from tests.adapters.database.write.trigger_drawing import COMPUTED, draw_edit, draw_shop, draw_write
from tests.adapters.database.writing import Writer

SCHEMAS = int(os.environ.get("DATABASE_SCHEMAS", "3"))
FIRST_SEED = int(os.environ.get("DATABASE_FIRST_SEED", "0"))
CALLS_PER_SCHEMA = 10
COLUMNS = {
    "parent": ("code", "stock"),
    "item": ("id", "parent", "name", "region", "n", "period", "low"),
    "note": ("id", "item"),
}
CONSTRAINT_ERRORS = (1452, 3819, 4025)
"""MySQL's and MariaDB's numbers for a missing parent and a failed CHECK."""
ANY = object()


@pytest.fixture
async def twin(db, tmp_path, request, new_mysql_bed):
    if db.is_mysql:
        yield new_mysql_bed(db.server.product)
    elif db.is_sqlite:
        (tmp_path / "twin").mkdir()
        yield SqliteBed(tmp_path / "twin")
    else:
        bed = PostgresqlBed(request.getfixturevalue("postgres"))
        yield bed
        await bed.aclose()
        bed.drop()


def rows_of(read):
    return {
        table: [
            dict(zip(names, row, strict=True)) for row in read(f"SELECT {', '.join(names)} FROM {table} ORDER BY 1")
        ]
        for table, names in COLUMNS.items()
    }


def comparable(tables):
    """Return the rows in any order, and without serial numbers."""
    items = (row | {"id": min(row["id"], FIRST_SERIAL)} for row in tables["item"])
    return sorted(map(repr, [*tables["parent"], *items, *tables["note"]]))


def natively(twin, statements):
    """Return the statements with their counts, and the tables after them or the error. They are rolled back."""
    if twin.is_sqlite:
        connection = sqlite3.connect(twin.path)
        connection.execute("PRAGMA foreign_keys = ON")
    else:
        connection = twin.session() if twin.is_mysql else psycopg.connect(twin.owner_url)
    with closing(connection), closing(connection.cursor()) as cursor:

        def read(query):
            cursor.execute(query)
            return cursor.fetchall()

        counted = []
        try:
            if twin.is_mysql:
                connection.begin()
            for statement in statements:
                counted.append((statement.sql, read(statement.count)[0][0]))
                cursor.execute(statement.sql)
                if not twin.is_mysql:  # which counts an upsert's update twice, and an unchanged row not at all
                    counted[-1] = (statement.sql, cursor.rowcount)
            return counted, rows_of(read)
        except FAILURES as error:
            return counted, error
        finally:
            connection.rollback()


def plain(values):
    """Return an entry's values without the labels of the rows that they refer to."""
    found = {name: ANY if "known only" in str(value) else value for name, value in values.items()}
    if isinstance(found.get("item"), str):
        found["item"] = int(found["item"].split()[0])
    return found


def require_true_page(proposed, before, after):
    """Applying the page's entries must give the stored rows, apart from what it leaves to the write or to triggers."""
    notes = " ".join(proposed.preview.changes.notes)
    expected = {table: [dict(row) for row in rows] for table, rows in before.items()}
    for change in proposed.changes:
        table, key = re.match(r"(?:new row (?:of|in) )?(\w+):? ?(\w*)", change.name).groups()
        shown = plain(change.after or {})
        if "may adjust name" in notes and "name" in shown:
            shown["name"] = ANY
        if change.action == "create":
            expected[table].append(shown)
            continue
        row = next((row for row in expected[table] if str(row[COLUMNS[table][0]]) == key), None)
        row = row or next(row for row in expected[table] if row[COLUMNS[table][0]] is ANY)
        for name, value in plain(change.before).items():
            assert row[name] == value or ANY in (row[name], value), (change, row)
        if change.action == "delete":
            expected[table].remove(row)
        else:
            row.update(shown, low=ANY)
    for table, rows in expected.items():
        stored = list(after[table])
        skipped = "stock" if "Triggers can write to" in notes and "parent" in notes else ""
        patterns = [
            {name: value for name, value in row.items() if value is not ANY and name != skipped} for row in rows
        ]
        for pattern in sorted(patterns, key=len, reverse=True):
            matching = [row for row in stored if row.items() >= pattern.items()]
            assert matching, pattern
            stored.remove(matching[0])
        assert not stored


async def undo_without_taking_stock(written):
    """Have the stock put back if the undo asks, or if its batches have skipped rows for that choice."""
    undo = await written.propose_undo()
    if not await needs_choice(undo):
        return undo
    undo = await asked_again(undo, "parent.stock")
    return await undo.apply()


async def needs_choice(undo):
    try:
        await undo.apply()
    except Rejected as error:
        if error.code != "choice_needed":
            raise
        return True
    return NEEDS_CHOICE in (undo.result.output or {}).get("left_rows", ())


async def asked_again(undo, *put_back):
    again = await undo.previewed_again(*put_back)
    again.call = replace(again.call, command_id=uuid.uuid4().hex)
    return again


async def require_true_undo(db, written, before, after):
    """Only stock that the write's own triggers moved may stay as they left it, and the result must say so."""
    undo = await undo_without_taking_stock(written)
    restored = rows_of(db.read)
    if undo.result.data.get("stored_differently") != ["parent.stock"]:
        assert restored == before, undo.result
        return "undone"
    assert restored | {"parent": before["parent"]} == before
    left = {row["code"]: row["stock"] for row in after["parent"]}
    for row, old in zip(restored["parent"], before["parent"], strict=True):
        # A deleted row comes back with what it held when it was deleted.
        assert row in (old, old | {"stock": left.get(old["code"], left.get("new", row["stock"]))})
    return "undone, except for what the write's triggers did"


async def play(db, writer, twin, statements):
    before = rows_of(db.read)
    counted, expected = natively(twin, statements)
    try:
        proposed = await writer.propose(*counted)
    except Rejected as error:
        if isinstance(expected, Exception):
            return "refused by the preview and by the twin"
        if error.code == "ambiguous_update":  # servers differ in what such a statement does
            return "refused: an upsert that reaches a row twice"
        if db.is_mysql and "cannot tell which rows" in error.message:
            return "refused: an upsert with a computed unique key"
        if db.is_mysql and "A trigger may adjust" in error.message:
            return "refused: an upsert that copies what a trigger sets"
        # As a new row it is invalid, and if the trigger makes it conflict, the write would be rolled back.
        if error.code == "constraint_violated" and any(each.has_adjusted_key for each in statements):
            return "refused: an upsert whose key a trigger sets"
        raise AssertionError(error.message) from error
    assert rows_of(db.read) == before
    try:
        await proposed.apply()
    except Rejected as error:
        message = error.message
    else:
        return await check_write(db, proposed, before, expected)
    assert rows_of(db.read) == before
    if isinstance(expected, Exception):
        return "refused by the write and by the twin"
    if "rows are unknown" in proposed.preview.warning and "conflicts with two rows" in message:
        return "refused: an upsert that reaches a row twice"
    if "rows are unknown" in proposed.preview.warning and "A trigger may adjust" in message:
        return "refused: an upsert that copies what a trigger sets"
    assert "Remit cannot tell whether" in " ".join(proposed.preview.changes.notes), message
    return "rolled back, as the page said it might be"


async def check_write(db, written, before, expected):
    after = rows_of(db.read)
    if isinstance(expected, Exception):
        # MySQL also tests a proposed row that it will not store. Remit writes only the approved ones there.
        assert db.is_mysql, expected
        assert expected.args[0] in CONSTRAINT_ERRORS, expected
    else:
        assert comparable(after) == comparable(expected)
    if "rows are unknown" in written.preview.warning:
        return "no undo: unknown rows"
    require_true_page(written, before, after)
    if written.irreversible:
        assert "already violate a constraint" in written.irreversible
        return "no undo: invalid old rows"
    return "changed nothing" if after == before else await require_true_undo(db, written, before, after)


async def play_in_batches(db, writer, twin, statements):
    """A page in batches is only a sample, and says nothing about the work of the write's triggers."""
    before = rows_of(db.read)
    ((sql, count),), expected = natively(twin, statements)
    try:
        proposed = await propose_in_batches(writer, sql, count)
    except Rejected as error:
        is_impossible = isinstance(expected, Exception) or not count
        assert is_impossible or "identifies the rows" in error.message, error.message  # noqa: PT017 (most calls are accepted)
        return "in batches: refused by the twin too, or no rows" if is_impossible else "in batches: refused a new key"
    try:
        await proposed.apply()
    except Rejected as error:
        assert isinstance(expected, Exception), error.message  # noqa: PT017 (most calls succeed)
    if isinstance(expected, Exception):
        return "in batches: refused by the twin too, or no rows"
    assert comparable(rows_of(db.read)) == comparable(expected)
    if proposed.irreversible or "An undo cannot restore" in proposed.text:
        return "in batches: no complete undo"
    await undo_without_taking_stock(proposed)
    restored = rows_of(db.read)
    if re.search(r"Triggers can write to [^.]*parent", proposed.text):
        restored["parent"] = before["parent"]
    assert restored == before
    return "in batches: undone"


async def undo_in_parts(db, written, draw):
    """Undo drawn rows until none is left, or then the rest as a whole. Return how many parts have run."""
    names = [change.key for change in (await written.propose_undo()).changes]
    draw.shuffle(names)
    parts = 0
    while names and draw.random() < 0.9:
        size = draw.randint(1, 2)
        rows, names = names[:size], names[size:]
        before = rows_of(db.read)
        try:
            undo = await written.propose_undo(rows=rows)
            if await needs_choice(undo):
                undo = await (await asked_again(undo)).apply()
        except Rejected as error:
            assert error.code == "row_needs_other_row" or "by themselves" in error.message, (rows, error.message)  # noqa: PT017 (most parts run)
            assert rows_of(db.read) == before
            continue
        parts += 1
        assert not (await written.propose_undo(rows=rows)).changes
        if not undo.result.data["remaining"]:
            return parts
    undo = await written.propose_undo()
    if await needs_choice(undo):
        await (await asked_again(undo)).apply()
    return parts


async def play_in_parts(db, writer, twin, draw):
    schema = draw_schema(db, draw)
    calls = [[*draw_call(db, draw, schema), *draw_call(db, draw, schema)] for _ in range(CALLS_PER_SCHEMA)]
    twin.sql(schema.script)
    for statements in calls:
        counted, expected = natively(twin, statements)
        if isinstance(expected, Exception):
            continue
        outcomes = []
        for is_in_parts in (False, True):
            db.sql(schema.script)
            try:
                written = await writer.run(*counted)
                if written.irreversible or "rows are unknown" in written.preview.warning:
                    break
                if not is_in_parts and await needs_choice(undo := await written.propose_undo()):
                    await (await asked_again(undo)).apply()
            except Rejected:  # the other test judges whole calls
                break
            parts = await undo_in_parts(db, written, draw) if is_in_parts else 0
            outcomes.append(rows_of(db.read))
        else:
            assert outcomes[0] == outcomes[1], counted
            yield parts


@on_all_databases
async def test_all_parts_of_an_undo_together_leave_what_the_whole_undo_leaves(db, twin):
    grant_on_new_tables(db)
    if db.is_postgresql:
        db.sql(PREPARATION)
        twin.sql(PREPARATION)
    writer = Writer(db, draw_schema(db, random.Random(0)).script)
    counts = Counter()
    failures = []
    for seed in range(FIRST_SEED, FIRST_SEED + SCHEMAS):
        try:
            counts.update([parts async for parts in play_in_parts(db, writer, twin, random.Random(seed))])
        except (AssertionError, Rejected) as error:
            failures.append(f"seed {seed}: {getattr(error, 'message', error)}")
    print("calls by their number of parts:", dict(counts))
    assert not failures, "\n".join(failures)
    assert max(counts) > 1


def grant_on_new_tables(db):
    if db.is_postgresql:
        grants = db.settings()
        db.sql(f"ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO {grants.reader}")
        db.sql(f"ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO {grants.writer}")


@on_all_databases
async def test_the_page_the_write_and_the_undo_agree_with_a_native_twin(db, twin):
    grant_on_new_tables(db)
    if db.is_postgresql:
        db.sql(PREPARATION)
        twin.sql(PREPARATION)
    writer = Writer(db, draw_schema(db, random.Random(0)).script)  # MySQL keeps the grants of a dropped table
    outcomes = Counter()
    failures = []
    for seed in range(FIRST_SEED, FIRST_SEED + SCHEMAS):
        draw = random.Random(seed)
        schema = draw_schema(db, draw)
        twin.sql(schema.script)
        start = rows_of(twin.read)
        is_used = True
        for _ in range(CALLS_PER_SCHEMA):
            if is_used:
                db.sql(schema.script)
            statements = draw_call(db, draw, schema)
            is_divisible = len(statements) == 1 and not statements[0].sql.startswith("INSERT")
            way = play_in_batches if is_divisible and draw.random() < 0.25 else play
            try:
                outcomes[await way(db, writer, twin, statements)] += 1
            except (AssertionError, Rejected) as error:
                sql = "; ".join(each.sql for each in statements)
                failures.append(f"seed {seed}, {way.__name__}: {sql}\n  {getattr(error, 'message', error)}")
            is_used = rows_of(db.read) != start
    print(dict(outcomes))
    assert not failures, "\n".join(failures)
    assert outcomes["undone"]


def cells_of(bed):
    """Return the shop's values under the names that a page gives them."""
    cells = {}
    for table, names in (("product", ("stock", *COMPUTED)), ("line", ("product", "amount", "is_marked"))):
        for key, *values in bed.read(f"SELECT id, {', '.join(names)} FROM {table}"):
            cells |= {
                (f"{table}.{name}", f"{table} {key}"): str(value) for name, value in zip(names, values, strict=True)
            }
    return cells


def stock_change(before, after):
    """Return by how much each product's stock has changed."""
    return {cell: int(after[cell]) - int(value) for cell, value in before.items() if cell[0] == "product.stock"}


async def play_with_triggers(db, writer, twin, draw):
    """The twin runs the write, a colleague's edit of another row, and then the write's inverse."""
    write = draw_write(draw)
    is_in_batches = not write.sql.startswith("INSERT") and draw.random() < 0.25
    start = cells_of(db)
    proposing = propose_in_batches(writer, write.sql, 1) if is_in_batches else writer.propose(write.sql)
    written = await (await proposing).apply()
    twin.sql(write.sql)
    taken = stock_change(start, cells_of(db))
    edit = draw_edit(draw)
    db.sql(edit)
    twin.sql(edit)
    before = cells_of(db)
    twin.sql(write.inverse)
    expected = cells_of(twin)

    undo = await written.propose_undo()
    if not await needs_choice(undo):
        assert cells_of(db) == expected
        moved = stock_change(before, expected)
        assert all(amount in (0, -taken[cell]) for cell, amount in moved.items()), "stock moved unasked"
        return "one approval"
    undo = await asked_again(undo)
    shown = undo.cells
    if not is_in_batches:
        assert cells_of(db) == before
        for cell, (old, new) in shown.items():
            assert new == expected[cell], cell
            assert cell[0].startswith("line.") or old.split()[0] == before[cell], cell
    is_needed = any(name == "product.stock" for name, _ in shown)
    if is_needed and draw.random() < 0.5:
        undo = await asked_again(undo, "product.stock")
        expected |= {cell: before[cell] for cell in (before if is_in_batches else shown) if cell[0] == "product.stock"}
    await undo.apply()
    assert cells_of(db) == expected
    return "asked about stock" if is_needed else "asked needlessly"


@on_all_databases
async def test_without_a_choice_an_undo_leaves_what_its_inverse_leaves_on_a_twin(db, twin):
    grant_on_new_tables(db)
    writer = Writer(db, draw_shop(db, random.Random(0)))
    outcomes = Counter()
    failures = []
    for seed in range(FIRST_SEED * CALLS_PER_SCHEMA, (FIRST_SEED + SCHEMAS) * CALLS_PER_SCHEMA, 2):
        draw = random.Random(seed)
        script = draw_shop(db, draw)
        db.sql(script)
        twin.sql(script)
        try:
            outcomes[await play_with_triggers(db, writer, twin, draw)] += 1
        except (AssertionError, Rejected) as error:
            failures.append(f"seed {seed}: {getattr(error, 'message', error)}")
    print(dict(outcomes))
    assert not failures, "\n".join(failures)
    assert outcomes.keys() == {"one approval", "asked about stock", "asked needlessly"}
