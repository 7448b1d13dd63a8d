"""Drawn sessions of reads and writes, beside other sessions of the agent and a colleague.

1. If nobody but the session has written, no write is stopped.
2. The read that a refusal names is accepted, and settles it.
3. If someone else has changed a cell that a result showed, no write replaces it unseen.

Besides, a bot that has its IDs from outside is stopped only if someone has changed its row, and at most one in eight
of the other harmless writes is. DATABASE_SESSIONS sets the number of sessions, and DATABASE_FIRST_SEED the first.
`pytest -s` prints the counts.
"""

import json
import os
import re
from collections import Counter, defaultdict
from random import Random

import pytest

from tests.system.integration.stale_reads.agents import SESSIONS, Unjournalled, installed
from tests.system.integration.stale_reads.drawing import COLUMNS, MEMBERS, Desk, schema, stored

pytestmark = pytest.mark.slow

DRAWN = int(os.environ.get("DATABASE_SESSIONS", "40"))
FIRST_SEED = int(os.environ.get("DATABASE_FIRST_SEED", "0"))
INSTALLED_SHARE = 10
"""One in this many sessions also runs through a whole installation."""
STEPS = 10
COLLEAGUE = "colleague"
EDIT_BELOW = {"alone": 0, "chats": 0.4}
"""A step is a read below 0.3, else an edit below this number or 0.6, and else a write."""
CASTS = ("alone", "colleague", "colleague", "chats", "bot")


class Broken(Exception):
    """A property does not hold."""


class Session:
    """One seed. `known` has each cell's value as a session last saw or set it, and `authors` who changed each row.

    In every third session, most steps are about one cell, the `topic`.
    """

    def __init__(self, seed, db, agent, counts):
        self.rng = Random(seed)
        self.db = db
        self.agent = agent
        self.counts = counts
        self.cast = CASTS[seed % len(CASTS)]
        self.desk = Desk(self.rng, kind_of(db))
        topics = self.desk.cells("ticket", "meta") if seed % 2 else self.desk.editable_cells()
        self.topic = self.rng.choice(topics) if seed % 3 == 0 else None
        self.known = defaultdict(dict)
        self.authors = defaultdict(set)
        self.log = []

    async def run(self):
        self.agent.forget()
        self.db.sql(self.desk.filling())
        for step in range(STEPS):
            session = self.rng.randrange(SESSIONS) if self.cast == "chats" else 0
            chance = self.rng.random()
            if step < 2 or chance < 0.3:
                is_other = self.cast == "alone" and self.rng.random() < 0.2
                await self.read(1 if is_other else session)
            elif chance < EDIT_BELOW.get(self.cast, 0.6):
                self.edit()
            else:
                await self.propose(session)
        self.require(self.stored_rows() == self.expected_rows(), "the database has other rows than expected")

    def require(self, holds, fault):
        if not holds:
            raise Broken(fault)

    def wanted_cells(self):
        """Most changes go to cells that were read, or to their columns."""
        shown = {cell for cells in self.known.values() for cell in cells}
        chance = self.rng.random()
        if self.topic and self.rng.random() < 0.7:
            return [self.topic]
        if chance < 0.2:
            return self.desk.cells("ticket", "status cost")
        return shown if chance < 0.85 else ()

    async def read(self, session):
        wanted = self.topic if self.rng.random() < 0.7 else None
        read = self.desk.draw_read(wanted, returns_ids=self.cast != "bot")
        self.log.append(f"{session} reads {read.sql}")
        assert await self.agent.read(session, read.sql) is None
        self.known[session] |= {cell: self.desk.value(cell) for cell in read.shown}

    def edit(self):
        edit = self.desk.draw_edit(self.wanted_cells())
        self.log.append(f"{COLLEAGUE}: {edit.sql}")
        self.db.sql(edit.sql)
        self.record(COLLEAGUE, edit)

    def record(self, author, write, skipped=()):
        self.desk.apply(write, skipped)
        for row in {*write.written_rows, *write.inserted}.difference(skipped):
            self.authors[row].add(author)

    def stale_cells(self, session):
        return [cell for cell, value in self.known[session].items() if self.desk.value(cell) not in (None, value)]

    async def propose(self, session):
        stale = self.stale_cells(session)
        writes = [self.desk.draw_write(stale if stale and self.rng.random() < 0.5 else self.wanted_cells())]
        way = self.rng.choice(self.agent.ways)
        if way in ("statements", "plan"):
            writes.append(self.desk.draw_write(self.wanted_cells(), avoided=writes[0].deleted))
        if way == "batches" and not writes[0].can_be_batched:
            way = "single"
        self.log.append(f"{session} proposes ({way}) {'; '.join(each.sql for each in writes)}")
        ending = await self.agent.write(session, way, writes)
        self.log.append(f"  {ending}")
        skipped = self.skipped_rows(writes[0]) if way == "batches" and ending.state == "written" else set()
        self.check_stop(session, way, writes, is_stopped=ending.state != "written" or bool(skipped))
        if ending.state == "refused" and self.cast != "bot":
            ending = await self.settle(session, way, writes, ending)
        if ending.state == "written":
            for write in writes:
                self.check_write(session, write, skipped)

    def check_stop(self, session, way, writes, *, is_stopped):
        others = {row for row, authors in self.authors.items() if authors - {session}}
        stale = set(self.stale_cells(session))
        self.counts[f"writes: {way}"] += 1
        if not others:
            self.counts["writes with no other author"] += 1
            self.require(not is_stopped, "1: stopped although nobody else has written")
        elif any(stale.intersection(each.replaced) for each in writes):
            self.counts["writes over an unseen edit"] += 1
        elif all(others.isdisjoint(each.written_rows) for each in writes):
            kind = "harmless writes of bots" if self.cast == "bot" else "harmless writes"
            self.counts[kind] += 1
            self.counts[f"{kind} stopped"] += is_stopped
            is_by_key = all(each.rows == 1 for each in writes)
            self.require(not (is_stopped and self.cast == "bot" and is_by_key), "a bot was stopped")

    async def settle(self, session, way, writes, ending):
        """A plan's refusal is about one of its calls."""
        for _ in writes if way == "plan" else [None]:
            sql = ending.text.partition("Read again with: ")[2]
            error = await self.agent.read(session, sql)
            self.require(error is None, f"2: the named read is not accepted: {error}")
            self.counts["refusals settled"] += 1
            self.learn_from(session, sql)
            ending = await self.agent.write(session, way, writes)
            self.log.append(f"  after that read, {ending}")
            if ending.state != "refused":
                break
        self.require(ending.state == "written", "2: the named read does not settle the refusal")
        return ending

    def learn_from(self, session, sql):
        """The named read has plain columns, which begin with each table's ID. Several tables have aliases."""
        items, _, sources = re.sub('["`]', "", sql).removeprefix("SELECT ").partition(" FROM ")
        tables = {alias: table for table, alias in re.findall(r"JOIN (\w+) (t\d)", sources)} or {"": sources.split()[0]}
        for row in self.db.read(sql):
            ids = {}
            for item, value in zip(items.split(", "), row, strict=True):
                alias, _, column = item.rpartition(".")
                number = ids.setdefault(alias, value)
                if number is not None:
                    names = MEMBERS if column == "meta" else [column]
                    cells = [(tables[alias], int(number), name) for name in names]
                    self.known[session] |= {cell: self.desk.value(cell) for cell in cells}

    def check_write(self, session, write, skipped):
        known = self.known[session]
        stale = set(self.stale_cells(session))
        for cell in stale.intersection(write.replaced):
            present = self.desk.value(cell)
            is_kept = cell[:2] in skipped or (cell in write.effects and write.effects[cell](present) == present)
            self.require(is_kept, f"3: replaced {cell}, which was {known[cell]!r} when read and is {present!r}")
        self.record(session, write, skipped)
        for cell, effect in write.effects.items():
            if cell in known and cell[:2] not in skipped:
                known[cell] = effect(known[cell])

    def skipped_rows(self, write):
        """Return the rows that batches have left as they were."""
        found = self.stored_rows()
        before = self.expected_rows()
        value = self.desk.value
        changed = {cell[:2] for cell, effect in write.effects.items() if effect(value(cell)) != value(cell)}
        return {row for row in {*changed, *write.deleted} if found.get(row) == before[row]}

    def expected_rows(self):
        return {
            (table, number): normalized(table, [stored(row, column) for column in COLUMNS[table]])
            for table, rows in self.desk.tables.items()
            for number, row in rows.items()
        }

    def stored_rows(self):
        return {
            (table, int(row[0])): normalized(table, row)
            for table in COLUMNS
            for row in self.db.read(f"SELECT * FROM {table}")
        }


def normalized(table, row):
    *plain, last = row
    return [*map(str, plain), json.loads(last) if table == "ticket" and isinstance(last, str) else last]


def kind_of(db):
    if db.is_mysql:
        return "mysql"
    return "sqlite" if db.is_sqlite else "postgresql"


async def run_sessions(db, agent, number):
    """Return the counts, and the steps of the first sessions that break a property."""
    counts = Counter()
    faults = []
    for seed in range(FIRST_SEED, FIRST_SEED + number):
        session = Session(seed, db, agent, counts)
        try:
            await session.run()
        except Broken as fault:
            counts[f"broken: {str(fault).partition(':')[0]}"] += 1
            faults.append("\n".join([f"seed {seed}: {fault}", *session.log]))
    print(f"\n{number} sessions: {dict(sorted(counts.items()))}")
    return counts, "\n\n".join(faults[:8])


async def test_sessions(any_db, monkeypatch):
    agent = Unjournalled(any_db, schema(kind_of(any_db)), monkeypatch)
    counts, faults = await run_sessions(any_db, agent, DRAWN)
    assert not faults, faults
    assert counts["harmless writes stopped"] * 8 <= counts["harmless writes"]


async def test_sessions_in_an_installation(desk, any_db):
    async with installed(desk, any_db, schema(kind_of(any_db))) as agent:
        _, faults = await run_sessions(any_db, agent, max(DRAWN // INSTALLED_SHARE, 1))
    assert not faults, faults
