"""Invoices that a trigger forbids reopening once they are void."""

from tests.adapters.database.triggers import refusing

REFUSAL = "A void invoice cannot be reopened"


def create_invoices(db, count=4):
    rows = ", ".join(f"({number}, 'new', {number * 10}, 'n')" for number in range(1, count + 1))
    db.sql("CREATE TABLE invoice (id integer PRIMARY KEY, status varchar(20), total integer, note varchar(20))")
    db.sql(f"INSERT INTO invoice VALUES {rows}")
    condition = "OLD.status = 'void' AND NEW.status <> 'void'"
    db.sql(refusing(db, "stays_void", "BEFORE UPDATE", "invoice", condition, REFUSAL))


def update(number, **values):
    assignments = ", ".join(f"{name} = {value!r}" for name, value in values.items())
    return f"UPDATE invoice SET {assignments} WHERE id = {number}"


def column(db, name):
    return [value for (value,) in db.sql(f"SELECT {name} FROM invoice ORDER BY id")]


def causes(work):
    return {stay["command_id"]: (stay["reason"], stay["blocked_by"]) for stay in work["stays"]}


def detail(work, command_id):
    return next(stay["detail"] for stay in work["stays"] if stay["command_id"] == command_id)
