"""Reads and writes of a database. Each job makes its own table, and most read it before they write."""

import json

from tests.adapters.database.wrapping import change
from tests.benchmarks.growth import inputs
from tests.support.connectors import call
from tests.support.database.files import as_prices, give, loading, price_list


def new_table(watch, rows, columns=2, value="' text ' || n"):
    """Return the names of the table and of its columns besides `id`. `value` can use the row's number, `n`."""
    table = watch.new_name()
    names = [f"field_{number}" for number in range(columns)]
    watch.database.sql(
        f"CREATE TABLE {table} (id integer PRIMARY KEY, {', '.join(f'{name} text' for name in names)});"
        f"WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {rows}) "
        f"INSERT INTO {table} SELECT n, {', '.join([value] * columns)} FROM numbers"
    )
    return table, names


def propose(watch, sql, rows):
    return watch.agent.propose("shop_sql", change(sql, rows))


async def update(watch, rows, columns, value):
    table, names = new_table(watch, rows, columns)
    await watch.read("shop_sql", sql=f"SELECT * FROM {table}")
    assignments = ", ".join(f"{name} = {value.format(name)}" for name in names)
    await watch.write(propose(watch, f"UPDATE {table} SET {assignments} WHERE id > 0", rows))


async def insert(watch, rows, columns, *, is_upsert=False):
    table, names = new_table(watch, rows if is_upsert else 1, columns)
    cells = ", ".join(["'new'"] * columns)
    values = ", ".join(f"({number + 2}, {cells})" for number in range(rows))
    sql = f"INSERT INTO {table} (id, {', '.join(names)}) VALUES {values}"
    if is_upsert:
        sql += " ON CONFLICT (id) DO UPDATE SET " + ", ".join(f"{name} = {name} || excluded.{name}" for name in names)
    await watch.write(propose(watch, sql, rows))


async def delete_with_children(watch, rows, columns):
    table, _ = new_table(watch, rows, columns)
    watch.database.sql(
        f"CREATE TABLE {table}_line (id integer PRIMARY KEY, parent integer REFERENCES {table} ON DELETE CASCADE);"
        f"CREATE INDEX {table}_parent ON {table}_line (parent); INSERT INTO {table}_line SELECT id, id FROM {table}"
    )
    await watch.read("shop_sql", sql=f"SELECT * FROM {table}")
    await watch.write(propose(watch, f"DELETE FROM {table} WHERE id > 0", rows))


async def export_orders(watch, rows):
    table = watch.new_name()
    watch.database.sql(
        f"CREATE TABLE {table} (id integer PRIMARY KEY, buyer text, email text, total real, placed_at text);"
        f"WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {rows}) "
        f"INSERT INTO {table} SELECT n, 'Buyer ' || n, n || '@example.com', n / 4.0, datetime(n * 999, 'unixepoch') "
        "FROM numbers"
    )
    result = await watch.read("shop_sql", sql=f"SELECT * FROM {table}", export=True)
    assert result["untrusted"]["exported_rows"] == rows
    await watch.open_pages(f"/exports/{result['command_id']}", f"/exports/{result['command_id']}/file")
    await watch.run_command("download", result["command_id"], "--out", str(watch.folder / f"{table}.csv"))


async def load_prices(watch, rows):
    table, _ = new_table(watch, rows, 1)
    with watch.stage("give"):
        ref = await give(watch.desk, price_list(rows, f"{table.removeprefix('item_')}.50"))
    await watch.open_pages("/files")
    sql = f"UPDATE {table} SET field_0 = f.unit_price FROM f WHERE id = CAST(f.sku AS integer)"
    await watch.write(watch.agent.propose("shop_sql", loading(sql, rows, as_prices(ref))))


async def undo_rows(watch, rows, named):
    table, _ = new_table(watch, rows)
    done = await watch.agent.approve(await propose(watch, f"UPDATE {table} SET field_0 = 'new' WHERE id > 0", rows))
    options = [word for key in _keys(named) for word in ("--row", f"{table} {key}")]

    async def propose_undo():
        return await watch.agent.settled((await watch.desk.asks("undo", done["command_id"], *options)).document)

    await watch.write(propose_undo(), undo=False)
    assert watch.database.sql(f"SELECT count(*) FROM {table} WHERE field_0 = 'new'") == [(rows - named,)]


async def replace_value(watch, before, after, rows=20):
    table, _ = new_table(watch, rows, 1, f"'{before}'")
    await watch.read("shop_sql", sql=f"SELECT * FROM {table}")
    await watch.write(propose(watch, f"UPDATE {table} SET field_0 = '{after}' WHERE id > 0", rows))


async def replace_document(watch, before, after):
    await replace_value(watch, json.dumps(before), json.dumps(after))


async def edit_text(watch, sentences):
    before = inputs.sentences(sentences)
    await replace_value(watch, " ".join(before), " ".join(inputs.edited(before, 7)), rows=3)


async def set_members(watch, members):
    document = json.dumps({f"key_{number}": number for number in range(members)})
    table, _ = new_table(watch, 20, 1, f"'{document}'")
    await watch.read("shop_sql", sql=f"SELECT * FROM {table}")
    pairs = ", ".join(f"'$.key_{number}', -1" for number in range(0, members, 5))
    await watch.write(propose(watch, f"UPDATE {table} SET field_0 = json_set(field_0, {pairs}) WHERE id > 0", 20))


async def with_condition(watch, condition, rows, *, table_rows=None):
    table, _ = new_table(watch, table_rows or rows)
    await watch.read("shop_sql", sql=f"SELECT * FROM {table} WHERE {condition}")
    await watch.write(propose(watch, f"UPDATE {table} SET field_0 = 'new' WHERE {condition}", rows))


async def case_for_each_row(watch, rows):
    table, _ = new_table(watch, rows)
    await watch.read("shop_sql", sql=f"SELECT * FROM {table}")
    cases = " ".join(f"WHEN {number + 1} THEN '{word}'" for number, word in enumerate(inputs.words(rows)))
    await watch.write(propose(watch, f"UPDATE {table} SET field_0 = CASE id {cases} END WHERE id > 0", rows))


def _one_row_updates(watch, count):
    table, _ = new_table(watch, count)
    return [f"UPDATE {table} SET field_0 = 'new' WHERE id = {number + 1}" for number in range(count)]


async def statements(watch, count):
    listed = [{"sql": sql, "rows": 1} for sql in _one_row_updates(watch, count)]
    await watch.write(watch.agent.propose("shop_sql", {"title": "A change", "statements": listed}))


async def plan(watch, count):
    await watch.write(watch.agent.plan(*(call("shop_sql", **change(sql)) for sql in _one_row_updates(watch, count))))


async def refused_as_stale(watch, rows, columns):
    table, names = new_table(watch, rows, columns)
    await watch.read("shop_sql", sql=f"SELECT id, {', '.join(f'upper({name})' for name in names)} FROM {table}")
    watch.database.sql(f"UPDATE {table} SET {', '.join(f'{name} = id' for name in names)}")
    with watch.stage("propose"):
        status = await propose(watch, f"UPDATE {table} SET {', '.join(f'{n} = 0' for n in names)} WHERE id > 0", rows)
    assert status["error_code"] == "changed_since_read", status


async def query_beside_secrets(watch, rows=20, expressions=2, subqueries=1):
    """Every tenth value has a credential, which the query must not be able to test."""
    value = "CASE n % 10 WHEN 0 THEN json_object('api_key', 'sk_' || hex(randomblob(12))) ELSE json_object('a', n) END"
    table, _ = new_table(watch, rows, 2, value)
    source = table
    for _ in range(subqueries):
        source = f"(SELECT id, field_0, field_1 FROM {source})"
    items = ", ".join(f"substr(field_{number % 2}, {number + 1}, 3)" for number in range(expressions))
    with watch.stage("read"):
        result = await watch.agent.read("shop_sql", sql=f"SELECT id, {items} FROM {source} WHERE field_0 LIKE '%a%'")
    assert "untrusted" in result, result


def _keys(count):
    return [str(number + 1) for number in range(count)]


JOBS = {
    "constants, rows": (50, lambda watch, n: update(watch, n, 5, "'new'")),
    "constants, columns": (30, lambda watch, n: update(watch, 20, n, "'new'")),
    "computed values, rows": (50, lambda watch, n: update(watch, n, 5, "trim({})")),
    "computed values, columns": (12, lambda watch, n: update(watch, 20, n, "trim({})")),
    "insert, rows": (100, lambda watch, n: insert(watch, n, 5)),
    "long insert, rows": (1000, lambda watch, n: insert(watch, n, 2)),
    "insert, columns": (30, lambda watch, n: insert(watch, 20, n)),
    "upsert, rows": (50, lambda watch, n: insert(watch, n, 5, is_upsert=True)),
    "upsert, columns": (15, lambda watch, n: insert(watch, 20, n, is_upsert=True)),
    "cascade, rows": (100, lambda watch, n: delete_with_children(watch, n, 5)),
    "cascade, columns": (30, lambda watch, n: delete_with_children(watch, 20, n)),
    "CASE, branches": (50, case_for_each_row),
    "IN list, keys": (100, lambda watch, n: with_condition(watch, f"id IN ({', '.join(_keys(n))})", n)),
    "OR, terms": (40, lambda watch, n: with_condition(watch, " OR ".join(f"id = {key}" for key in _keys(n)), n)),
    "parentheses, depth": (8, lambda watch, n: with_condition(watch, f"{'(' * n}id > 0{')' * n}", 20)),
    "text value, sentences": (100, edit_text),
    "JSON bits, items": (36, lambda watch, n: replace_document(watch, inputs.bits(n), inputs.bits(n, 1))),
    "JSON pattern, items": (36, lambda watch, n: replace_document(watch, [0, 1] * (n // 2), [0, 0, 1] * (n // 3))),
    "JSON records, items": (20, lambda watch, n: replace_document(watch, inputs.records(n), inputs.records(n)[1:])),
    "JSON value, depth": (9, lambda watch, n: replace_document(watch, inputs.nested(n, 1), inputs.nested(n, 2))),
    "json_set, members": (25, set_members),
    "statements, count": (10, statements),
    "plan of SQL, calls": (5, plan),
    "stale read, rows": (40, lambda watch, n: refused_as_stale(watch, n, 3)),
    "stale read, columns": (12, lambda watch, n: refused_as_stale(watch, 20, n)),
    "loaded file, rows": (1000, load_prices),
    "undo --row, changed rows": (500, lambda watch, n: undo_rows(watch, n, 1)),
    "undo --row, names": (200, lambda watch, n: undo_rows(watch, 2 * n, n)),
    "export, rows": (5000, export_orders),
    "masked query, rows": (300, lambda watch, n: query_beside_secrets(watch, rows=n)),
    "masked query, columns": (20, lambda watch, n: query_beside_secrets(watch, expressions=n)),
    "masked query, depth": (1, lambda watch, n: query_beside_secrets(watch, subqueries=n)),
}
