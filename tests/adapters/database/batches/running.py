"""Sends the batches of a change one by one, as the engine does, without a journal."""

import uuid
from dataclasses import replace

from adapters.database.batches.tool import SQL_TOOL, SqlArguments
from remit import Batch, Call, Done
from tests.adapters.database.writing import Proposed, arguments, dump, numbers

INCREMENT = "UPDATE item SET n = n + 1"


def items(count):
    return f"""
    CREATE TABLE item (id integer PRIMARY KEY, n integer NOT NULL, other integer NOT NULL, note varchar(10));
    {numbers(count)} INSERT INTO item SELECT i, 0, 0, NULL FROM n;
    """


def trigger(db, name, event, statement):
    head = f"CREATE TRIGGER {name} AFTER {event} FOR EACH ROW"
    if db.is_mysql:
        return f"{head} {statement};"
    if db.is_sqlite:
        return f"{head} BEGIN {statement}; END;"
    function = f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN {statement}; RETURN NULL; END$$"
    return f"{function}; {head} EXECUTE FUNCTION {name}();"


def in_batches(sql, rows):
    return arguments((sql, rows)) | {"in_batches": True}


class Batched(Proposed):
    """`result` is the result so far."""

    is_finished = False

    @property
    def text(self):
        listed = self.preview.changes
        return " ".join([self.preview.warning, *listed.summary, *listed.notes])

    async def send(self):
        response = await self.operation.apply(self.approve())
        self.is_finished = not isinstance(response, Batch)
        self.result = response if self.is_finished else response.result
        if not self.is_finished:
            self.call = replace(self.call, progress=response.progress)
        return response

    async def choose(self):
        """Send the request that chooses the rows, and changes none."""
        progress = (await self.send()).progress
        assert (progress.batches, progress.done) == (1, 0)
        return self

    async def first_batch(self):
        """Return how many rows it has done. A busy machine can set it back."""
        while not (self.call.progress and self.call.progress.done):
            await self.send()
        return self.call.progress.done

    async def apply(self):
        while not self.is_finished:
            await self.send()
        return self

    async def propose_undo(self):
        done = Done(key=self.call.key, approved=self.call.approved, saved=self.call.saved, result=self.result)
        call = replace(self.call, key=self.call.undo_key, original=done, approved=None, saved=None, progress=None)
        call = replace(call, command_id=uuid.uuid4().hex)
        return Batched(SQL_TOOL.undo, call, await SQL_TOOL.undo.preview(call))


async def propose(writer, sql, rows, key=None, **options):
    key = key or uuid.uuid4().hex[:24]
    call = Call(
        args=SqlArguments(**in_batches(sql, rows), **options),
        client=writer.client,
        settings=writer.client.settings,
        place="",
        step="call",
        key=key,
        write_key=key,
        undo_key=f"undo{key}",
        key_of=str,
        results={},
        command_id=uuid.uuid4().hex,
    )
    return Batched(SQL_TOOL, call, await SQL_TOOL.preview(call))


async def same_as_direct(writer, sql, rows, direct=None):
    """Require batches to do what the plain statement does, and their undo to restore every table."""
    before = dump(writer.db)
    change = await (await propose(writer, sql, rows)).apply()
    after = dump(writer.db)
    undo = await change.undo()
    assert (dump(writer.db), undo.result.data["left"]) == (before, 0)
    writer.db.sql(direct or sql)
    assert dump(writer.db) == after != before
    assert change.result.data["batches"] > 2
    return change
