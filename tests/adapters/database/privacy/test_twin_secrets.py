"""Two databases differ only in their secrets, so an agent must get the same response from both.

MASK_STATEMENTS sets the number of drawn statements, and MASK_FIRST_SEED the first one. `pytest -s` prints how they
ended, and which harmless ones did not return plain SQL's rows.
"""

import asyncio
import os
import re
import sqlite3
from collections import Counter
from contextlib import closing
from dataclasses import dataclass, replace

import psycopg
import pymysql
import pytest

from adapters.database.privacy.masks import PSEUDONYM
from adapters.database.write.tool import SQL_WRITE
from remit import CREDENTIAL_MASK, Rejected
from tests.adapters.database.beds import PostgresqlBed, SqliteBed
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.privacy import twin_data
from tests.adapters.database.privacy.twin_catalog import catalog_of
from tests.adapters.database.privacy.twin_drawing import SCHEMA, Drawn, draw
from tests.adapters.database.wrapping import wrapped
from tests.adapters.database.writing import call_of
from tests.support.connectors import connector_home
from tests.support.database.reads import client_of, query, refusal

pytestmark = pytest.mark.slow

SAMPLE = 60
STATEMENTS = int(os.environ.get("MASK_STATEMENTS", SAMPLE))
FIRST_SEED = int(os.environ.get("MASK_FIRST_SEED", "0"))
STATEMENTS_PER_CLIENT = 20
"""A client remembers the secrets that it has seen, which must not be what protects them."""
TELLING_SHARE_MIN = 0.25
FALSE_REFUSAL_SHARE_MAX = 0.25
EXAMPLES_MAX = 3
RESPONSE_CHARS_MAX = 300


class Side:
    """One of the two databases, after a default setup."""

    def __init__(self, db, home):
        self.db = db
        self.desk = connector_home(home)
        self.client = None

    async def set_up(self, dialect, *, is_second):
        self.db.sql(twin_data.script(dialect, is_second=is_second))
        await wrapped(self.desk, self.db, *twin_data.SETUP_OPTIONS)
        if self.db.is_sqlite:
            self.connection = sqlite3.connect(self.db.path, isolation_level=None)
            self.connection.text_factory = lambda value: value.decode(errors="replace")
        elif self.db.is_mysql:
            self.connection = self.db.server.connect(
                self.db.name, conv={}, client_flag=pymysql.constants.CLIENT.FOUND_ROWS
            )
        else:
            self.connection = psycopg.connect(self.db.owner_url, autocommit=True, prepare_threshold=None)

    async def restart(self):
        if self.client:
            await self.db.clients.pop().aclose()
        self.client = client_of(self.desk, self.db)

    def compact(self):
        """PostgreSQL's estimates count the pages that plain SQL's writes have left, which depend on the secrets."""
        tables = [*twin_data.DOCUMENT_TABLES, *twin_data.SETTINGS_TABLES, *twin_data.TYPED_TABLES]
        tables += ["person", "memo", '"Odd Name"']
        self.connection.execute(f"VACUUM (FULL, ANALYZE) {', '.join(tables)}")

    def plainly(self, drawn):
        """Return the rows as text, the number of rows that a write changes, or None after an error."""
        with closing(self.connection.cursor()) as cursor:
            cursor.execute("BEGIN")
            try:
                for sql in drawn.statements:
                    cursor.execute(sql.replace(SCHEMA, self.db.schema))
                return _text_rows(cursor) if cursor.description else cursor.rowcount
            except sqlite3.Error, psycopg.Error, pymysql.Error, UnicodeDecodeError:
                return None
            finally:
                cursor.execute("ROLLBACK")

    async def respond(self, drawn, rows):
        statements = [sql.replace(SCHEMA, self.db.schema) for sql in drawn.statements]
        try:
            if not drawn.is_write:
                return await query(self.client, *statements)
            preview = await SQL_WRITE.dry_run(call_of(self.client, *((sql, rows) for sql in statements)))
        except Rejected as error:
            return {"error": error.code, "message": error.message}
        changes = [replace(change, whole=None) for change in preview.changes.changes]
        return {"changes": changes, "warning": preview.warning, "facts": preview.facts, "limits": preview.undo_limits}

    def comparable(self, response):
        """Remove the keyed pseudonyms, and the names that setup has drawn."""
        text = PSEUDONYM.sub("PSEUDONYM", repr(response))
        text = re.sub(r"""["`]t[0-9a-f]*\\?'""", "", text)  # MySQL cuts a quoted expression, even in a database's name
        return re.sub(r"remit_shop\w+", "REMIT", text.replace(getattr(self.db, "name", "shop.db"), "DATABASE"))


@dataclass
class Finding:
    drawn: Drawn
    responses: tuple[str, str]


@pytest.fixture
async def sides(db, tmp_path, request, new_mysql_bed):
    if db.is_mysql:
        twin = new_mysql_bed(db.server.product, is_portable=True)
    elif db.is_sqlite:
        (tmp_path / "twin").mkdir()
        twin = SqliteBed(tmp_path / "twin")
    else:
        twin = PostgresqlBed(request.getfixturevalue("postgres"))
    first = Side(db, tmp_path / "first")
    second = Side(twin, tmp_path / "second")
    await first.set_up(twin_data.dialect_of(db), is_second=False)
    await second.set_up(twin_data.dialect_of(db), is_second=True)
    with closing(first.connection), closing(second.connection):
        yield first, second
    if not db.is_mysql:
        await twin.aclose()
    if db.is_postgresql:
        twin.drop()


def _text_rows(cursor):
    if isinstance(cursor, psycopg.Cursor):
        result = cursor.pgresult
        cells = ((result.get_value(row, column) for column in range(result.nfields)) for row in range(result.ntuples))
        return [[cell if cell is None else cell.decode() for cell in row] for row in cells]
    return [[_text(cell) for cell in row] for row in cursor.fetchall()]


def _text(cell):
    if isinstance(cell, bytes):
        return f"X'{cell.hex().upper()}'"
    return cell if cell is None else str(cell)


def has_plain_result(response, plain):
    """The order is not compared, because most statements leave it to the database."""
    if "rows" not in response:
        return "error" not in response
    if "truncated" in response:
        return True
    return Counter(map(tuple, response["rows"])) == Counter(map(tuple, plain))


def grouped(findings, drawn_with):
    """List each finding under the feature that best predicts it, with the shortest statements of each group."""
    lines = []
    while findings:
        counts = Counter(feature for each in findings for feature in each.drawn.features)
        feature = max(sorted(counts), key=lambda name: counts[name] / (drawn_with[name] + 4))
        group = sorted(
            (each for each in findings if feature in each.drawn.features), key=lambda each: len(each.drawn.sql)
        )
        findings = [each for each in findings if feature not in each.drawn.features]
        seeds = " ".join(str(each.drawn.seed) for each in group)
        lines.append(f"{feature} ({len(group)} of {drawn_with[feature]}), seeds {seeds}")
        for each in group[:EXAMPLES_MAX]:
            lines.append(f"  {each.drawn.seed}: {each.drawn.sql.replace('\n', '\\n')}")
            different = (place for place, (a, b) in enumerate(zip(*each.responses, strict=False)) if a != b)
            start = max(0, next(different, 0) - RESPONSE_CHARS_MAX // 3)
            lines += (f"      {text[start : start + RESPONSE_CHARS_MAX]}" for text in each.responses)
    return "\n".join(lines)


async def require_masks_in_plain_reads(side):
    """Setup could also pass this test by leaving the columns out."""
    await side.restart()
    typed = list(twin_data.typed_columns(twin_data.dialect_of(side.db)))
    if "words" in typed:  # a search vector may have been made from the other secrets in its row
        typed.remove("words")
        assert (await refusal(side.client, "SELECT words FROM parcel WHERE id = 2")).code == "masked_value"
    for sql in (
        "SELECT config, headers, url FROM app WHERE id = 2",
        "SELECT config, headers, url FROM delivery WHERE id = 2",
        "SELECT option_value FROM options WHERE option_name = 'smtp_password'",
        f"SELECT {', '.join(typed)} FROM parcel WHERE id = 2",
    ):
        (row,) = (await query(side.client, sql))["rows"]
        assert all(CREDENTIAL_MASK in value for value in row), row


@on_all_databases
async def test_responses_do_not_depend_on_secrets(db, sides):
    first, second = sides
    catalog = catalog_of(db)
    await require_masks_in_plain_reads(first)
    counts = Counter()
    drawn_with = Counter()
    harmless_with = Counter()
    leaks = []
    refusals = []
    for seed in range(FIRST_SEED, FIRST_SEED + STATEMENTS):
        if seed == FIRST_SEED or seed % STATEMENTS_PER_CLIENT == 0:
            await asyncio.gather(first.restart(), second.restart())
        drawn = draw(seed, twin_data.dialect_of(db), catalog)
        plain = first.plainly(drawn)
        second_plain = second.plainly(drawn)
        if db.is_postgresql and "read: estimated plan" in drawn.features:
            first.compact()
            second.compact()
        rows = plain if isinstance(plain, int) else 1
        responses = await asyncio.gather(first.respond(drawn, rows), second.respond(drawn, rows))
        texts = (first.comparable(responses[0]), second.comparable(responses[1]))
        drawn_with.update(drawn.features)
        counts["writes" if drawn.is_write else "reads"] += 1
        counts["failing in plain SQL"] += plain is None
        counts["telling in plain SQL"] += plain != second_plain
        counts["refused"] += plain is not None and "error" in responses[0]
        if texts[0] != texts[1]:
            leaks.append(Finding(drawn, texts))
        if drawn.is_harmless and plain is not None:
            counts["harmless"] += 1
            harmless_with.update(drawn.features)
            if not has_plain_result(responses[0], plain):
                refusals.append(Finding(drawn, (texts[0], f"plain SQL: {plain}")))
    print(f"\n{twin_data.dialect_of(db).name}: {len(leaks)} differ, {len(refusals)} false refusals, {dict(counts)}")
    print(f"False refusals:\n{grouped(refusals, harmless_with)}")
    if leaks:
        pytest.fail(f"{len(leaks)} responses depend on a secret:\n{grouped(leaks, drawn_with)}", pytrace=False)
    if FIRST_SEED == 0 and STATEMENTS >= SAMPLE:  # a short run of other seeds can miss these shares by chance
        assert counts["telling in plain SQL"] >= TELLING_SHARE_MIN * STATEMENTS
        assert len(refusals) <= FALSE_REFUSAL_SHARE_MAX * counts["harmless"]
