"""Calls the write tool's functions as the engine does, without a journal, and reads whole databases."""

import uuid
from dataclasses import dataclass, replace

import pytest

from adapters.database.settings import quoted
from adapters.database.write.tool import SQL_WRITE, SqlWrite
from execution.intents.connectors.definition import Call, Done, Preview
from execution.intents.model import Rejected

SHOP = """
CREATE TABLE customer (id integer PRIMARY KEY, name text NOT NULL, email text UNIQUE, note text, password_hash text);
CREATE TABLE ticket (id integer PRIMARY KEY, customer_id integer NOT NULL REFERENCES customer, subject text);
CREATE TABLE message (id integer PRIMARY KEY, ticket_id integer REFERENCES ticket ON DELETE CASCADE, body text);
CREATE TABLE account (id integer PRIMARY KEY, balance integer NOT NULL CHECK (balance >= 0));
INSERT INTO customer VALUES (1, 'Ann', 'ann@example.com', NULL, 'HASH-ONE'), (2, 'Bob', NULL, NULL, 'HASH-TWO');
INSERT INTO ticket VALUES (7, 1, 'Late');
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 12)
INSERT INTO message SELECT i, 7, 'm' FROM n;
INSERT INTO account VALUES (1, 100), (2, 10);
"""


def numbers(count):
    return f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count})"


def arguments(*statements):
    """Each statement is its SQL, which expects one row, or a pair of SQL and rows, which may be `at_most`."""
    pairs = [(each, 1) if isinstance(each, str) else each for each in statements]
    counts = [rows if isinstance(rows, dict) else {"rows": rows} for _, rows in pairs]
    return {"title": "A change", "statements": [{"sql": sql, **n} for (sql, _), n in zip(pairs, counts, strict=True)]}


def at_most(rows):
    return {"rows_max": rows}


def call_of(client, *statements, planned=None, key=None):
    key = key or uuid.uuid4().hex[:24]
    return Call(
        args=SqlWrite(**arguments(*statements)),
        client=client,
        settings=client.settings,
        place="",
        step="call",
        key=key,
        write_key=key,
        undo_key=f"undo{key}",
        key_of=str,
        results={},
        command_id=uuid.uuid4().hex,
        planned={} if planned is None else planned,
    )


def hiding(db, *names):
    return {"leave_out": tuple(f"{db.schema}.{name}" for name in names)}


def dump(db):
    """Return every table's rows, exactly and in a fixed order."""
    if db.is_sqlite:
        listed = (
            "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT IN ('remit_writes', 'sqlite_sequence')"
        )
        return {name: sorted(map(repr, db.sql(f"SELECT * FROM {quoted(name)}"))) for (name,) in db.sql(listed)}
    if db.is_mysql:
        names = [
            name for name, _ in db.read("SHOW FULL TABLES WHERE Table_type <> 'VIEW'") if not name.startswith("remit_")
        ]
        return {name: sorted(map(repr, db.read(f"SELECT * FROM `{name.replace('`', '``')}`"))) for name in names}
    rows = """
        SELECT schemaname || '.' || tablename, query_to_xml(
          format('SELECT whole::text FROM ONLY %I.%I whole ORDER BY 1', schemaname, tablename), true, true, '')::text
        FROM pg_tables WHERE tableowner = current_user AND tablename <> 'remit_writes'
    """
    return dict(db.read(rows))


@dataclass
class Proposed:
    """A previewed write or undo."""

    operation: object
    call: Call
    preview: Preview
    result: object = None

    @property
    def changes(self):
        return self.preview.changes.changes

    @property
    def shown(self):
        return [(each.action.value, each.name, each.before, each.after) for each in self.changes]

    @property
    def irreversible(self):
        return " ".join({each.irreversible for each in self.changes}).strip()

    def approve(self):
        """Return the call as the engine sends it after the approval."""
        saved = self.call.saved or (self.operation.save and self.operation.save(self.call))
        self.call = replace(self.call, approved=self.preview.state, saved=saved, planned={})
        self.call = replace(self.call, is_undoable=not self.irreversible, memo=self.preview.memo)
        self.call = replace(self.call, timeout_s=max(self.operation.timeout_s, self.preview.timeout_s))
        return self.call

    async def apply(self):
        self.result = await self.operation.apply(self.approve())
        return self

    async def propose_undo(self, planned=None, rows=()):
        done = Done(key=self.call.key, approved=self.call.approved, saved=self.call.saved, result=self.result)
        call = replace(self.call, key=self.call.undo_key, original=done, approved=None, saved=None)
        call = replace(call, command_id=uuid.uuid4().hex, planned={} if planned is None else planned)
        if rows:
            call = replace(call, key=call.command_id[:24], part=tuple(rows))
        return Proposed(SQL_WRITE.undo, call, await SQL_WRITE.undo.preview(call))

    async def undo(self, *rows):
        undo = await (self.propose_undo(rows=rows) if rows else self.propose_undo())
        return await undo.apply()

    async def previewed_again(self, *put_back):
        """Return an undo with the page that the engine makes after `choice_needed`, or for another choice."""
        call = replace(self.call, approved=None, memo=None, progress=None, planned={}, put_back=frozenset(put_back))
        return type(self)(self.operation, replace(call, put_back=None), await self.operation.preview(call))

    @property
    def cells(self):
        return {(each.name, row): tuple(values) for each in self.preview.choices for row, *values in each.values}


class Writer:
    """Creates a schema and connects to it."""

    def __init__(self, db, schema="", **settings):
        self.db = db
        if schema:
            db.sql(schema)
        self.client = db.connect(**settings)

    async def propose(self, *statements, planned=None, key=None):
        call = call_of(self.client, *statements, planned=planned, key=key)
        return Proposed(SQL_WRITE, call, await SQL_WRITE.preview(call))

    async def run(self, *statements):
        return await (await self.propose(*statements)).apply()

    async def round_trip(self, *statements):
        """Require that the preview writes nothing, that the write does, and that the undo restores every table."""
        before = dump(self.db)
        proposed = await self.propose(*statements)
        assert (proposed.irreversible, proposed.preview.warning) == ("", "")
        assert dump(self.db) == before
        await proposed.apply()
        assert dump(self.db) != before
        await proposed.undo()
        assert dump(self.db) == before
        return proposed

    async def asked_again(self, written, *put_back):
        """Require that the undo is rolled back for a choice, and return it with its second page."""
        undo = await written.propose_undo()
        assert (await self.refused(undo.apply())).code == "choice_needed"
        return await undo.previewed_again(*put_back)

    async def refused(self, pending):
        """Require that an awaitable is rejected and changes nothing, and return the error."""
        before = dump(self.db)
        with pytest.raises(Rejected) as caught:
            await pending
        assert dump(self.db) == before
        return caught.value
