"""Draws the reads and writes of a session. Each says which cells it shows or changes, so no SQL is interpreted."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import count

STATUSES = ("open", "pending", "closed")
INBOXES = {1: "Support", 2: "Billing"}
SETTINGS = {1: "site_title", 2: "footer_text", 3: "greeting"}
TICKETS = 8
MEMBERS = ("meta.credits", "meta.plan")
COLUMNS = {
    "ticket": ("id", "title", "status", "cost", "note", "inbox_id", "meta"),
    "reply": ("id", "ticket_id", "body"),
    "hours": ("id", "inbox_id", "weekday", "opens"),
    "setting": ("id", "name", "value"),
}
EDITABLE = {
    "ticket": ("title", "status", "cost", "note", *MEMBERS),
    "reply": ("body",),
    "hours": ("opens",),
    "setting": ("value",),
}
NUMBERS = ("cost", "opens", "meta.credits")
SCHEMA = """
CREATE TABLE inbox (id integer PRIMARY KEY, name varchar(40));
CREATE TABLE ticket (
    id integer PRIMARY KEY, title varchar(40), status varchar(20), cost integer, note text, inbox_id integer,
    meta {document}
);
CREATE TABLE reply (
    id integer PRIMARY KEY, ticket_id integer, body text,
    FOREIGN KEY (ticket_id) REFERENCES ticket (id) ON DELETE CASCADE
);
CREATE TABLE hours (
    id integer PRIMARY KEY, inbox_id integer, weekday integer, opens integer, UNIQUE (inbox_id, weekday)
);
CREATE TABLE setting (id integer PRIMARY KEY, name varchar(40), value text);
CREATE VIEW backlog AS SELECT id AS entry, title, cost * 2 AS doubled FROM ticket WHERE status <> 'closed';
CREATE VIEW workload AS SELECT status, count(*) AS tickets FROM ticket GROUP BY status;
CREATE VIEW timetable AS SELECT i.name AS team, h.weekday, h.opens FROM hours h JOIN inbox i ON i.id = h.inbox_id;
INSERT INTO inbox VALUES (1, 'Support'), (2, 'Billing');
"""


def schema(kind):
    return SCHEMA.format(document={"postgresql": "jsonb", "mysql": "json", "sqlite": "text"}[kind])


@dataclass
class Read:
    """`shown` has cells as (table, id, column)."""

    sql: str
    shown: list = field(default_factory=list)


@dataclass
class Write:
    """`effects` gives each changed cell's new value from its present one. `replaced` are the cells that it can lose."""

    sql: str
    rows: int
    effects: dict[tuple, Callable] = field(default_factory=dict)
    replaced: list = field(default_factory=list)
    deleted: list = field(default_factory=list)
    inserted: dict = field(default_factory=dict)
    can_be_batched: bool = True

    @property
    def written_rows(self):
        return {cell[:2] for cell in self.effects} | set(self.deleted)


def literal(value):
    return f"'{value}'" if isinstance(value, str) else str(value)


def stored(row, column):
    if column == "meta":
        return json.dumps({"credits": row["meta.credits"], "plan": row["meta.plan"]})
    return row[column]


def insertion(table, rows):
    listed = (", ".join(literal(stored(row, column)) for column in COLUMNS[table]) for row in rows)
    return f"INSERT INTO {table} VALUES {', '.join(f'({each})' for each in listed)}"


class Desk:
    """A help desk's rows, as they must be in the database. Apart from a status, no value is used twice."""

    def __init__(self, rng, kind):
        self.rng = rng
        self.kind = kind
        self._numbers = count(1000, 37)
        self._ids = count(TICKETS + 1)
        self.tables = {table: {} for table in COLUMNS}
        for number in range(1, TICKETS + 1):
            self.tables["ticket"][number] = self._row("ticket", id=number, inbox_id=1 + number % 2)
            self.tables["reply"][number] = self._row("reply", id=number, ticket_id=TICKETS + 1 - number)
        for number in range(1, 7):
            self.tables["hours"][number] = self._row("hours", id=number, inbox_id=1 + number % 2, weekday=number % 3)
        for number, name in SETTINGS.items():
            self.tables["setting"][number] = self._row("setting", id=number, name=name)

    def _row(self, table, **given):
        return {column: self.new_value(column) for column in EDITABLE[table]} | given

    def new_value(self, column, present=None):
        if column == "status":
            return self.rng.choice([each for each in STATUSES if each != present])
        number = next(self._numbers)
        return number if column in NUMBERS else f"{column.removeprefix('meta.')} {number}"

    def value(self, cell):
        table, number, column = cell
        return self.tables[table].get(number, {}).get(column)

    def filling(self):
        emptying = [f"DELETE FROM {table}" for table in ("reply", "ticket", "hours", "setting")]
        return "; ".join([*emptying, *(insertion(table, rows.values()) for table, rows in self.tables.items())])

    def apply(self, write, skipped=()):
        for (table, number, column), effect in write.effects.items():
            if (table, number) not in skipped:
                self.tables[table][number][column] = effect(self.tables[table][number][column])
        for table, number in write.deleted:
            if (table, number) not in skipped:
                del self.tables[table][number]
        for (table, number), row in write.inserted.items():
            self.tables[table][number] = dict(row)

    def cells(self, table, columns, test=lambda row: True):
        names = [name for each in columns.split() for name in (MEMBERS if each == "meta" else [each])]
        return [(table, number, name) for number, row in self.tables[table].items() if test(row) for name in names]

    def draw_read(self, wanted=None, *, returns_ids=True):
        """Prefer a read that shows the `wanted` cell. Without `returns_ids`, no result has a key or a name."""
        rng = self.rng
        cells = self.cells
        number = rng.choice(list(self.tables["ticket"]))
        status = rng.choice(STATUSES)
        inbox = rng.choice(list(INBOXES))
        team = INBOXES[inbox]
        day = rng.randrange(3)
        credits = "JSON_EXTRACT(meta, '$.credits')" if self.kind == "mysql" else "meta ->> 'credits'"
        everything = "title status cost note meta"
        hours = f"hours h JOIN inbox i ON i.id = h.inbox_id WHERE i.name = '{team}'"
        top = sorted(self.tables["ticket"].values(), key=lambda row: -row["cost"])[:3]

        def one(row):
            return row["id"] == number

        def listed(row):
            return row["status"] == status

        def in_inbox(row):
            return row["inbox_id"] == inbox

        reads = [
            Read(f"SELECT * FROM ticket WHERE id = {number}", cells("ticket", everything, one)),
            Read(f"SELECT meta FROM ticket WHERE id = {number}", cells("ticket", "meta", one)),
            Read(f"SELECT {credits} FROM ticket WHERE id = {number}", cells("ticket", "meta.credits", one)),
            Read(f"SELECT cost * 3, upper(note) FROM ticket WHERE id = {number}", cells("ticket", "cost note", one)),
            Read("SELECT status, count(*) FROM ticket GROUP BY status"),
            Read("SELECT * FROM workload"),
            Read("SELECT inbox_id, sum(cost) FROM ticket GROUP BY inbox_id"),
            Read(f"SELECT count(*), sum(cost) FROM ticket WHERE status = '{status}'"),
            Read(f"SELECT h.weekday, h.opens FROM {hours}", cells("hours", "opens", in_inbox)),
            Read(f"SELECT h.opens / 60.0 AS hour FROM {hours}", cells("hours", "opens", in_inbox)),
            Read(
                f"SELECT opens FROM {hours} AND weekday = {day}",
                cells("hours", "opens", lambda row: in_inbox(row) and row["weekday"] == day),
            ),
            Read(f"SELECT weekday, opens FROM timetable WHERE team = '{team}'", cells("hours", "opens", in_inbox)),
            Read(
                f"SELECT note FROM ticket WHERE inbox_id IN (SELECT id FROM inbox WHERE name = '{team}')",
                cells("ticket", "note", in_inbox),
            ),
        ]
        with_ids = [
            Read("SELECT * FROM ticket", cells("ticket", everything)),
            Read("SELECT id, title FROM ticket ORDER BY id", cells("ticket", "title")),
            Read("SELECT id, meta FROM ticket", cells("ticket", "meta")),
            Read(f"SELECT id, title FROM ticket WHERE status = '{status}'", cells("ticket", "title status", listed)),
            Read(f"SELECT id, cost * 3 FROM ticket WHERE status = '{status}'", cells("ticket", "cost status", listed)),
            Read("SELECT title, cost, note FROM ticket", cells("ticket", "title cost note")),
            Read("SELECT id, cost FROM ticket ORDER BY cost DESC LIMIT 3", cells("ticket", "cost", top.__contains__)),
            Read("SELECT * FROM backlog", cells("ticket", "title cost", lambda row: row["status"] != "closed")),
            Read(
                "WITH t (a, b) AS (SELECT id, note FROM ticket) SELECT a, b FROM t ORDER BY a",
                cells("ticket", "note"),
            ),
            Read(
                "SELECT t.id, t.status, i.name FROM ticket t JOIN inbox i ON i.id = t.inbox_id "
                f"WHERE i.name = '{team}'",
                cells("ticket", "status", in_inbox),
            ),
            Read(
                f"SELECT 'ticket' AS kind, id FROM ticket WHERE status = '{status}' "
                "UNION SELECT 'hours', id FROM hours WHERE opens < 1500"
            ),
            Read("SELECT id, ticket_id, body FROM reply", cells("reply", "body")),
            Read("SELECT * FROM hours", cells("hours", "opens")),
            Read("SELECT name, value FROM setting", cells("setting", "value")),
        ]
        reads += with_ids * returns_ids
        return rng.choice([each for each in reads if wanted in each.shown] or reads)

    def draw_write(self, wanted=(), *, avoided=()):
        """Change one of the `wanted` cells if there is any, and no row among `avoided`."""
        rng = self.rng
        free = [cell for cell in self.editable_cells() if cell[:2] not in avoided]
        while True:
            cell = rng.choice([cell for cell in free if cell in wanted] or free)
            write = rng.choice(self._writes_of(cell))()
            if write.written_rows.isdisjoint(avoided):
                return write

    def _writes_of(self, cell):
        table, _, column = cell
        if column in MEMBERS:
            return [lambda: self._document(cell)] * 2 + [lambda: self.member(cell)]
        forms = [self.constant, self.constant, self._listed, self._with_fallback]
        forms += [self._relative] * (column in NUMBERS)
        forms += [self._computed] * (column in NUMBERS)
        forms += [self._deletion, self._insertion] * (table == "ticket" and len(self.tables[table]) > 4)
        return [lambda form=form: form(cell) for form in forms]

    def _condition(self, cell):
        table, number, _ = cell
        row = self.tables[table][number]
        if table == "hours":
            return f"inbox_id = {row['inbox_id']} AND weekday = {row['weekday']}"
        return f"name = '{row['name']}'" if table == "setting" else f"id = {number}"

    def _update(self, cell, assignment, effects, *, replaces=True):
        sql = f"UPDATE {cell[0]} SET {assignment} WHERE {self._condition(cell)}"
        return Write(sql, 1, effects, list(effects) if replaces else [])

    def constant(self, cell):
        value = self.new_value(cell[2], self.value(cell))
        return self._update(cell, f"{cell[2]} = {literal(value)}", {cell: lambda _: value})

    def _relative(self, cell):
        effects = {cell: lambda present: present + 1}
        return self._update(cell, f"{cell[2]} = {cell[2]} + 1", effects, replaces=False)

    def _computed(self, cell):
        table, number, column = cell
        base = self.new_value(column)
        value = base + self.tables[table][number]["inbox_id"]
        return self._update(cell, f"{column} = {base} + inbox_id", {cell: lambda _: value})

    def _document(self, cell):
        values = {name: self.new_value(name) for name in MEMBERS}
        effects = {(*cell[:2], name): lambda _, value=value: value for name, value in values.items()}
        return self._update(cell, f"meta = '{stored(values, 'meta')}'", effects)

    def member(self, cell):
        value = self.new_value(cell[2])
        name = cell[2].removeprefix("meta.")
        assignment = f"meta = json_set(meta, '$.{name}', {literal(value)})"
        if self.kind == "postgresql":
            assignment = f"meta = jsonb_set(meta, '{{{name}}}', '{json.dumps(value)}')"
        return self._update(cell, assignment, {cell: lambda _: value})

    def _listed(self, cell):
        table, number, column = cell
        rows = self.tables[table]
        if table == "hours":
            chosen = [each for each, row in rows.items() if row["inbox_id"] == rows[number]["inbox_id"]]
            condition = f"inbox_id = {rows[number]['inbox_id']}"
        else:
            chosen = sorted({number, *self.rng.sample(list(rows), 2)})
            condition = f"id IN ({', '.join(map(str, chosen))})"
        value = "archived" if column == "status" else self.new_value(column)
        effects = {(table, each, column): lambda _: value for each in chosen}
        sql = f"UPDATE {table} SET {column} = {literal(value)} WHERE {condition}"
        return Write(sql, len(chosen), effects, list(effects))

    def _with_fallback(self, cell):
        table, number, column = cell
        value = self.new_value(column, self.value(cell))
        assigned = self.rng.choice(["COALESCE(v.given, {0})", "CASE WHEN v.given IS NULL THEN {0} ELSE v.given END"])
        assigned = assigned.format(f"{table}.{column}")
        given = f"(SELECT {number} AS chosen, {literal(value)} AS given) v"
        sql = f"UPDATE {table} SET {column} = {assigned} FROM {given} WHERE v.chosen = {table}.id"
        if self.kind == "mysql":
            sql = f"UPDATE {table} JOIN {given} ON v.chosen = {table}.id SET {column} = {assigned}"
        return Write(sql, 1, {cell: lambda _: value}, [cell], can_be_batched=False)

    def _deletion(self, cell):
        _, number, _ = cell
        replaced = self.cells("ticket", " ".join(EDITABLE["ticket"]), lambda row: row["id"] == number)
        replaced += self.cells("reply", "body", lambda row: row["ticket_id"] == number)
        deleted = list(dict.fromkeys(each[:2] for each in replaced))
        return Write(f"DELETE FROM ticket WHERE id = {number}", 1, replaced=replaced, deleted=deleted)

    def _insertion(self, _):
        row = self._row("ticket", id=next(self._ids), inbox_id=1)
        return Write(insertion("ticket", [row]), 1, inserted={("ticket", row["id"]): row}, can_be_batched=False)

    def editable_cells(self):
        return [cell for table, columns in EDITABLE.items() for cell in self.cells(table, " ".join(columns))]

    def draw_edit(self, wanted=()):
        """Return a colleague's change of one cell."""
        every = self.editable_cells()
        cell = self.rng.choice([cell for cell in every if cell in wanted] or every)
        return self.member(cell) if cell[2] in MEMBERS else self.constant(cell)
