"""Every count and total on the page of a drawn call is compared with what the call then does to the database."""

import random
import re
from collections import Counter
from dataclasses import replace
from decimal import Decimal

from adapters.database.write.tool import SQL_WRITE
from execution.core.calls.change_context import context_json, with_context
from execution.core.calls.changes import ChangeList
from execution.intents.previews.change_results import LISTED_CHANGES_MAX, stored_changes
from execution.views.results.change_lists import count_changes
from tests.adapters.database.writing import Writer
from tests.support.sampling import sampled

SEEDS = sampled([*range(30, 60), 228, 270], full=range(500))
SCHEMA = """
    CREATE TABLE account (
        id integer PRIMARY KEY, currency varchar(3), credit integer, points integer, discount integer
    );
    CREATE TABLE fee (
        id integer PRIMARY KEY, account_id integer, amount decimal(8, 2),
        FOREIGN KEY (account_id) REFERENCES account (id) ON DELETE CASCADE
    );
"""
COLUMNS = {"account": ("id", "currency", "credit", "points", "discount"), "fee": ("id", "account_id", "amount")}
ASSIGNMENTS = {
    "account": [
        *["credit = credit + 10"] * 3,
        "credit = credit + 10, points = points + 1",
        "points = points + 2",
        "discount = discount + 5",
        "credit = CASE WHEN id = 3 THEN NULL ELSE credit + 7 END",
    ],
    "fee": ["amount = amount + 0.25"],
}
TOTAL = re.compile(r"Total of (\d+) rows(?: of (\w+))?: (.*)\.")
RULE = re.compile(r"(?:Exception: )?(\w+) rises by ([\d.]+) in (\d+) rows? of (\w+)")


def number(text):
    return Decimal(str(text or 0).replace(",", ""))


def fill(db, draw):
    size = draw.choice([6, 12, 70])
    currencies = draw.choice([["EUR"], ["EUR"], ["EUR", "JPY"]])
    accounts = [
        f"({n}, '{draw.choice(currencies)}', {draw.randint(2, 900)}, {draw.randint(2, 50)}, 20)"
        for n in range(1, size + 1)
    ]
    fees = [f"({n}, {draw.randint(1, size)}, {draw.randint(8, 400) / 4})" for n in range(1, size + 1)]
    db.sql("DELETE FROM account")
    db.sql(f"INSERT INTO account VALUES {', '.join(accounts)}")
    db.sql(f"INSERT INTO fee VALUES {', '.join(fees)}")
    return size


def draw_call(draw, size):
    """Return the statements, and the assignments that each row gets."""

    def some_ids():
        first = draw.randint(1, size // 2)
        return range(first, draw.randint(first, size) + 1)

    if draw.random() < 0.3:
        ids = some_ids()
        return [(f"DELETE FROM account WHERE id BETWEEN {ids[0]} AND {ids[-1]}", len(ids))], {}
    statements, assigned = [], {}
    for table in draw.choices(["account", "fee"], [4, 1], k=draw.randint(1, 3)):
        ids, assignment = some_ids(), draw.choice(ASSIGNMENTS[table])
        statements.append((f"UPDATE {table} SET {assignment} WHERE id BETWEEN {ids[0]} AND {ids[-1]}", len(ids)))
        for each in ids:
            assigned.setdefault((table, each), []).append(frozenset(re.findall(r"(?:^|, )(\w+) =", assignment)))
    if draw.random() < 0.3:
        new = [f"({1000 + n}, {draw.randint(1, size)}, {draw.randint(8, 400) / 4})" for n in range(3)]
        statements.append((f"INSERT INTO fee VALUES {', '.join(new)}", len(new)))
    return statements, assigned


def rows_of(db):
    return {
        (table, row[0]): dict(zip(names, row, strict=True))
        for table, names in COLUMNS.items()
        for row in db.sql(f"SELECT {', '.join(names)} FROM {table}")
    }


async def page_of(proposed):
    """Return the list as a page gets it from the journal."""
    listed = (await SQL_WRITE.preview(replace(proposed.call, stage="turn", planned={}))).changes
    return with_context(ChangeList.from_json(stored_changes(listed, ())), context_json(listed, LISTED_CHANGES_MAX, str))


def true_totals(before, after, assigned):
    """Return, for each set of rows to which the same happens, its size, table, a column and that column's sums."""
    sets = {}
    for key in before.keys() | after.keys():
        for kind in assigned.get(key) or [(key in before, key in after)]:
            sets.setdefault((key[0], kind), set()).add(key)
    totals = set()
    for (table, kind), keys in sets.items():
        rows = before | after
        owners = (rows[key] if table == "account" else rows["account", rows[key]["account_id"]] for key in keys)
        if kind != (True, True) and len({owner["currency"] for owner in owners}) == 1:
            for name in {"credit", "points", "amount"}.intersection(COLUMNS[table]):
                sides = [side for side in (before, after) if keys <= side.keys()]
                totals.add((len(keys), table, name, *(sum(number(side[key][name]) for key in keys) for side in sides)))
    return totals


async def test_every_count_and_total_is_what_the_database_shows_afterwards(any_db):
    writer = Writer(any_db, SCHEMA)
    checked = Counter()
    for seed in SEEDS:
        draw = random.Random(seed)
        statements, assigned = draw_call(draw, fill(any_db, draw))
        before = rows_of(any_db)
        proposed = await writer.propose(*statements)
        page = await page_of(proposed)
        await proposed.apply()
        after = rows_of(any_db)
        case = (seed, statements, page.summary, page.highlights)

        counts = {"deleted": len(before.keys() - after.keys()), "created": len(after.keys() - before.keys())}
        counts["edited"] = len(assigned)
        said = {verb: int(count) for count, verb in re.findall(r"(\d+)(?: rows?)? (\w+)", count_changes([page]))}
        assert said == {verb: count for verb, count in counts.items() if count}, case
        checked["repeats"] += page.repeats

        for count, table in re.findall(r"also delete (\d+) rows? of (\w+)", page.changes[0].caution):
            assert int(count) == sum(key[0] == table for key in before.keys() - after.keys()), case
            checked["cascades"] += 1

        tables = {key[0] for key in (before.keys() ^ after.keys()) | assigned.keys()}
        for count, named, sums in (found.groups() for found in map(TOTAL.fullmatch, page.highlights) if found):
            (table,) = [named] if named else tables
            for name, _, values in (each.partition(" ") for each in sums.split("; ")):
                total = (int(count), table, name, *map(number, values.split(" → ")))
                assert total in true_totals(before, after, assigned), case
                checked["totals"] += 1

        for name, step, count, table in (found.groups() for found in map(RULE.match, page.summary) if found):
            writes = {columns for key, each in assigned.items() for columns in each if name in columns}
            if len(writes) == 1:  # otherwise each sentence is about one statement's step
                keys = (key for key in assigned if key[0] == table and after[key][name] is not None)
                steps = Counter(number(after[key][name]) - number(before[key][name]) for key in keys)
                assert steps[number(step)] == int(count), case
                checked["rules"] += 1

        for found in filter(None, (re.fullmatch(r"currency: (.*)\.", text) for text in page.highlights)):
            changed = (row for key, row in before.items() if key[0] == "account" and row != after.get(key))
            split = {value: int(count) for value, count in re.findall(r"(\w+) \((\d+)\)", found[1])}
            assert split == Counter(row["currency"] for row in changed), case
            checked["splits"] += 1
    assert min(checked[name] for name in ("repeats", "cascades", "totals", "rules", "splits")) > 0, checked
